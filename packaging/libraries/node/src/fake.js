// A job for unit tests. It runs the real loop, with lists in place of a cluster.
import { Client } from './client.js';
import { JobView, Run } from './job.js';
import { decode, encode } from './payload.js';

/** @import { SentMessage } from '../index.js' */

/** @type {typeof import('../index.js').fakeJob} */
export function fakeJob({ channel = 'test', messages = [] } = {}) {
  /** @type {SentMessage[]} */
  const sent = [];
  let attached = false;
  const run = new Run({ channel, fencing_token: 1, receipts: true }, {
    client: new Client({ urls: 'http://fake.invalid', key: 'fake.key:secret' }),
    stopTimeout: 0, finishTimeout: 0, finalRunTimeout: 0, onEnd() {}, onIdle: () => run.signalStop('vacated'),
    stream: {
      attach(reader) {
        attached = true;
        for (let i = Number(reader.after); attached && i < messages.length; i++) {
          const { name, data, clientId } = messages[i];
          if (reader.names.length > 0 && !reader.names.includes(name)) continue;
          reader.receive({ type: 'message', serial: String(i + 1), name, time_ms: Date.now(), ...encode(data), ...(clientId ? { client_id: clientId } : {}) });
        }
        if (attached) reader.receive({ type: 'live', serial: '' });
      },
      detach: () => (attached = false),
    },
    writer: {
      async write({ op, name = '', position = {}, ...payload }) {
        if (op === 'reply' || op === 'publish') sent.push({ name, data: decode(payload) });
        return { position: op === 'reply' ? { after: position.question } : position };
      },
    },
  });
  return Object.assign(new JobView(run), { sent, stop: () => run.signalStop('vacated') });
}
