// Waiting and repeating until a job stops. Racing a timer against job.stopped would leave one reaction on that promise for each wait.
import { setTimeout as delay } from 'node:timers/promises';

/** @import { Job } from '../index.js' */

/** Node fires a longer timer immediately. */
const MAX_DELAY = 2 ** 31 - 1;

/**
 * @param {number} ms
 * @param {number} least
 */
function check(ms, least) {
  const valid = typeof ms === 'number' && ms >= least && ms <= MAX_DELAY;
  if (!valid) throw new RangeError(`the duration is ${ms}; it must be a number of milliseconds from ${least} to ${MAX_DELAY}`);
}

/**
 * @param {Job} job
 * @param {number} ms
 */
export async function sleep(job, ms) {
  ms = Math.max(0, ms); // a deadline may have passed
  check(ms, 0);
  await delay(ms, undefined, { signal: job.signal }).catch(() => {}); // it rejects only for the stop
  return !job.reason;
}

/**
 * @param {Job} job
 * @param {number} interval
 * @param {(ms: number) => unknown} wait
 */
export async function* every(job, interval, wait = (ms) => sleep(job, ms)) {
  check(interval, 1);
  for (let round = 1; !job.reason; round++) {
    const due = performance.now() + interval;
    yield round;
    if (job.finalRun) return;
    await wait(due - performance.now());
  }
}
