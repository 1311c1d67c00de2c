// A worker that calls a function for each question.
import { setTimeout as sleep } from 'node:timers/promises';
import { checkMessageOptions } from './conversation.js';
import { MAX_VACATED_TIMEOUT, runWorker } from './worker.js';

/** @import { Message } from '../index.js' */

/** They span 31 seconds, because the cluster's backoff doubles from one second. */
const ATTEMPTS = 6;
/** The age of a question before which that attempt does not begin. A deployment or a departure shortens the backoffs. */
const OUTLASTED_OUTAGE = 32_000;
const TIMEOUT = 300_000;
/** Lets a job serve a burst of questions. */
const IDLE_TIMEOUT = 1000;

/** @type {typeof import('../index.js').answer} */
export async function answer(options, handler) {
  if (!options?.group || typeof handler !== 'function') throw new TypeError('answer needs a group and a handler: answer({ group, prefix }, handler)');
  const { question = 'question', reply = 'answer', cancel = 'cancel', cancelOwn, maxAttempts = ATTEMPTS, timeout = TIMEOUT } = options;
  const names = [question].flat(), loop = { cancel, cancelOwn, maxAttempts, timeout };
  if (names.length === 0) throw new TypeError("the option question is empty; give a name or a list, as in question: 'question'");
  checkMessageOptions(names, loop);
  await runWorker({ ...options, wake: names, idleTimeout: IDLE_TIMEOUT, vacatedTimeout: MAX_VACATED_TIMEOUT }, true, async (job) => {
    for await (const m of job.messages(names, loop)) await m.reply(reply, untilAborted(m.signal, call(handler, m)));
  });
}

/**
 * @param {(m: Message) => unknown} handler
 * @param {Message} m
 */
async function call(handler, m) {
  const wait = m.attempt === ATTEMPTS ? Math.min(OUTLASTED_OUTAGE, m.timestamp + OUTLASTED_OUTAGE - Date.now()) : 0;
  await (wait > 0 && sleep(wait, undefined, { signal: m.signal }));
  return handler(m);
}

/**
 * Rejects as soon as the signal is aborted, so that a handler which ignores it cannot block its channel.
 * @param {AbortSignal} signal
 * @param {Promise<unknown>} result
 */
const untilAborted = (signal, result) => new Promise((resolve, reject) => {
  signal.addEventListener('abort', () => reject(signal.reason));
  result.then(resolve, reject);
});
