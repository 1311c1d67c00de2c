// Cloudflare Workers tie promises and timers to the request that has created them. A request that only waits for another one's promise is
// canceled as hung, and the promises of a canceled request never settle. So requests exclude each other with leases instead of queues.
import { setTimeout as sleep } from 'node:timers/promises';

export const isWorkerd = 'WebSocketPair' in globalThis;

const LEASE = 5000;
const RENEWAL_INTERVAL = 1000;
const POLL_INTERVAL = 20;

/** @type {Map<string, { until: number }>} */
const leases = new Map();

/**
 * Runs a task once no live request is running one with the same key.
 * @template T
 * @param {string} key
 * @param {() => Promise<T>} task
 */
export async function withLease(key, task) {
  while (Date.now() < (leases.get(key)?.until ?? 0)) await sleep(POLL_INTERVAL);
  const lease = { until: Date.now() + LEASE };
  leases.set(key, lease);
  const renewal = setInterval(() => (lease.until = Date.now() + LEASE), RENEWAL_INTERVAL);
  try {
    return await task();
  } finally {
    clearInterval(renewal);
    if (leases.get(key) === lease) leases.delete(key);
  }
}
