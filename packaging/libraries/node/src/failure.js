// Why a message gets no reply.
import { InnkeeperError } from './client.js';

/** @typedef {'error' | 'too_large' | 'timeout' | 'expired' | 'quota'} Failure users receive it, so it is never the text of an error */

const TOO_LARGE = 40009;
/** A monthly quota, and persist_app_bytes. */
const QUOTA_CODES = [40112, 50004];
/** Causes can form a cycle. */
const MAX_CAUSES = 8;

/**
 * Completes the sentence "the message was skipped" for the worker's log.
 * @param {Failure} reason
 * @param {number} attempts
 */
export const explain = (reason, attempts) => ({
  error: `after attempt ${attempts}`,
  too_large: 'because its reply exceeds the limit messageSize; shorten it, or raise the limit',
  timeout: 'because it has exceeded its time limit; raise timeout, or vacatedTimeout if its channel was vacant',
  expired: 'because it has expired; to keep messages longer, set persist on the namespace',
  quota: 'because the app has used up a monthly quota or persist_app_bytes; raise that limit',
})[reason];

/** @param {unknown} error of a write that is not retried */
export const isOverQuota = (error) => error instanceof InnkeeperError && QUOTA_CODES.includes(error.code);

/**
 * Reports whether an error comes from a write that exceeds the size limit. Another attempt would only repeat the cost.
 * @param {unknown} error
 */
export function isTooLarge(error) {
  for (let depth = 0; depth < MAX_CAUSES && error instanceof Error; depth++) {
    if (error instanceof InnkeeperError && error.code === TOO_LARGE) return true;
    error = error.cause;
  }
  return false;
}
