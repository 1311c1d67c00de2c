// A job for unit tests. It runs the real loop, with lists in place of a cluster.
import { Client } from './client.js';
import { JobView, Run } from './job.js';
import { decode, encode } from './payload.js';

/** @import { SentMessage } from '../index.js' */
/** @import { Line } from './stream.js' */

/**
 * @param {readonly string[]} names
 * @param {Line} line
 */
const selects = (names, { name = '' }) => names.length === 0 || names.includes(name);

/** @type {typeof import('../index.js').fakeJob} */
export function fakeJob({ channel = 'test', messages = [] } = {}) {
  /** @type {SentMessage[]} */
  const sent = [];
  /** @type {Line[]} */
  const lines = messages.map(({ name, data, clientId }, i) => (
    { type: 'message', serial: String(i + 1), name, time_ms: Date.now(), ...encode(data), ...(clientId ? { client_id: clientId } : {}) }));
  /** @type {Map<string | undefined, Line>} by the serial of their question */
  const replies = new Map();
  let attached = false;
  const run = new Run({ channel, fencing_token: 1, receipts: true }, {
    client: new Client({ urls: 'http://fake.invalid', key: 'fake.key:secret' }),
    stopTimeout: 0, finishTimeout: 0, finalRunTimeout: 0, vacatedTimeout: 0, onEnd() {}, onIdle: () => run.signalStop('vacated'),
    async turns({ before, names, cancel, limit }) {
      const earlier = lines.slice(0, Number(before) - 1).filter((line) => selects(names, line) && line.name !== cancel);
      return {
        turns: earlier.slice(-limit).map((question) => ({ question, status: replies.has(question.serial) ? 'complete' : 'unanswered', reply: replies.get(question.serial) })),
        more: earlier.length > limit,
      };
    },
    stream: {
      attach(reader) {
        attached = true;
        for (let i = Number(reader.after); attached && i < lines.length; i++) {
          if (selects(reader.names, lines[i])) reader.receive(lines[i]);
        }
        if (attached) reader.receive({ type: 'live', serial: '' });
      },
      detach: () => (attached = false),
    },
    writer: {
      async write({ op, name = '', position = {}, ...payload }) {
        if (op === 'reply' || op === 'publish') sent.push({ name, data: decode(payload) });
        if (op !== 'reply') return { position: op === 'begin' ? { ...position, draft: 'draft' } : position };
        replies.set(position.question, { serial: '', name, ...payload });
        return { position: { after: position.question } };
      },
    },
  });
  return Object.assign(new JobView(run), { sent, stop: () => run.signalStop('vacated') });
}
