// The turns of a conversation before a message.
import { setTimeout as sleep } from 'node:timers/promises';
import { MAX_SILENCE, RETRY_PAUSE, isPermanent } from './client.js';
import { decode } from './payload.js';
import { RETRY_SLOWDOWN, RETRY_TIME } from './writer.js';

/** @import { History, PastMessage, Turn } from '../index.js' */
/** @import { Client } from './client.js' */
/** @import { Line } from './stream.js' */

/**
 * @typedef {{ token: string | undefined, before: string, names: readonly string[], cancel: string | undefined, limit: number,
 *   published: boolean }} TurnsRequest
 */
/**
 * @typedef {{ turns: { question: Line, status: Turn['status'], reply?: Line | undefined, published?: Line[] }[], more?: boolean,
 *   expired?: boolean, published?: Line[] }} TurnsResponse
 */

/**
 * @param {Line} line
 * @returns {PastMessage}
 */
export const messageOf = (line) => ({
  name: line.name ?? '', data: decode(line), serial: line.serial, clientId: line.client_id, timestamp: line.time_ms ?? 0,
  extras: decode({ data: line.extras ?? '{}', encoding: 'json' }),
});

/**
 * @param {TurnsResponse} response
 * @returns {History}
 */
export const historyOf = ({ turns, more = false, expired = false, published = [] }) => ({
  turns: turns.map((turn) => ({
    question: messageOf(turn.question), status: turn.status, reply: turn.reply && messageOf(turn.reply), published: (turn.published ?? []).map(messageOf),
  })),
  more, expired, published: published.map(messageOf),
});

/**
 * Tries one node after the other, for as long as a write is retried.
 * @param {Client} client
 * @param {TurnsRequest} body
 * @param {AbortSignal} signal
 * @returns {Promise<TurnsResponse>}
 */
export async function fetchTurns(client, body, signal) {
  const began = performance.now(), elapsed = () => performance.now() - began;
  for (let node = client.urls.indexOf(client.url); ; node++) {
    const url = client.urls[node % client.urls.length];
    try {
      const timeout = MAX_SILENCE + elapsed(); // a long history may need more time
      return /** @type {TurnsResponse} */ (await client.request('POST', url, '/jobs/turns', { body, timeout, signal }));
    } catch (error) {
      signal.throwIfAborted();
      if (isPermanent(error) || elapsed() > RETRY_TIME) throw error;
      client.reportRetry(error);
      await sleep(Math.max(RETRY_PAUSE, elapsed() / RETRY_SLOWDOWN), undefined, { signal });
    }
  }
}
