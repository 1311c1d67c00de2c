// A worker for the scenarios in conversations.mjs. README.md describes it.
import { get } from 'node:http';
import { createInterface } from 'node:readline';
import { work } from 'innkeeper';

const { GROUP, PREFIX, MODEL, NAME = 'question', CANCEL_OWN, VACATED_MS, LEASE_MS = '24000', FINISH_MS = '1' } = process.env;

/**
 * Like the clients of real models, it has its own error for an abort.
 * @param {string} question
 * @param {AbortSignal} signal
 * @returns {Promise<import('node:http').IncomingMessage>}
 */
const callModel = (question, signal) => new Promise((resolve, reject) => {
  get(`${MODEL}/${question}`, { signal }, resolve).on('error', () => reject(new Error('the request has ended')));
});

/**
 * @param {import('innkeeper').Job} job
 * @param {import('node:http').IncomingMessage} response
 */
async function* text(job, response) {
  for await (const line of createInterface(response)) {
    if (line === 'error') throw new Error('planted secret');
    if (line === 'tool') await job.publish('tool');
    else yield line;
  }
}

/** @param {import('innkeeper').Job} job */
async function handle(job) {
  try {
    for await (const m of job.messages(NAME, { cancel: 'cancel', cancelOwn: Boolean(CANCEL_OWN), maxAttempts: 2 })) {
      if (m.data.startsWith('history')) {
        const { turns, more, expired } = await m.history({ limit: Number(m.data.split(' ')[1]) });
        await m.reply('answer', { turns: turns.map(({ question, status, reply }) => `${question.data} ${status} ${reply?.data ?? '-'}`), more, expired });
      } else if (m.repeat && m.data === 'attempt') {
        await m.reply('answer', String(m.attempt));
      } else if (m.repeat && m.data.startsWith('refund')) {
        const [{ name }] = await m.published(), { turns } = await m.history({ published: true });
        await m.reply('answer', `${name} after ${turns.flatMap(({ published }) => published).length}`);
      } else {
        await m.reply('answer', text(job, await callModel(m.data, m.signal)));
      }
    }
  } finally {
    console.log(job.channel);
  }
}

const sleeping = process.env.IDLE_MS ? { wake: 'question', idleTimeout: Number(process.env.IDLE_MS) } : {};
const timeouts = { finishTimeout: Number(FINISH_MS), vacatedTimeout: VACATED_MS ? Number(VACATED_MS) : undefined };
await work({ ...sleeping, ...timeouts, group: GROUP, prefix: PREFIX, lease: Number(LEASE_MS) }, handle);
