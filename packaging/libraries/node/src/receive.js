// Webhook requests: Standard Webhooks signatures, and deduplication for each channel.
import { createHmac, timingSafeEqual } from 'node:crypto';
import { MemoryPositions, advance, digest, enqueue, format, parse, placeOf } from './positions.js';
import { reconcile } from './reconcile.js';

/** @import { Positions, RequestHeaders, WebhookEvent } from '../index.js' */
/** @import { Receiver } from './reconcile.js' */

const TOLERANCE_SECONDS = 300;
const SECRET_PREFIX = 'whsec_';

export class SignatureError extends Error {
  name = 'SignatureError';
}

const defaultPositions = new MemoryPositions();

/** @type {typeof import('../index.js').receive} */
export async function receive(body, headers, { secrets, positions, urls, reconcileKey }, handler) {
  if (typeof body !== 'string' && !(body instanceof Uint8Array) && !(body instanceof ArrayBuffer)) {
    throw new TypeError('the signature covers the raw body, so pass a string or bytes instead of parsed JSON; in Express, put express.raw() before express.json()');
  }
  const bytes = typeof body === 'string' ? Buffer.from(body) : Buffer.from(new Uint8Array(body));
  verify(bytes, headers, [secrets].flat());
  /** @type {{ app?: string, rule?: string, events?: WebhookEvent[] }} */
  const { app = '', rule, events } = JSON.parse(bytes.toString());
  if (!rule || !Array.isArray(events)) throw new TypeError('the request is not in the innkeeper format; remove target.format from the rule');

  const receiver = { app, rule, handler, connection: { urls, key: reconcileKey }, positions: /** @type {Positions<any>} */ (positions ?? defaultPositions) };
  /** @type {Set<string>} */
  const withoutFloor = new Set();
  if (reconcileKey) {
    if (!receiver.positions.scan) throw new TypeError('the option reconcileKey needs positions with the method scan; implement it, or remove the key');
    for (const event of events) {
      if (await reconcile(receiver, event)) withoutFloor.add(event.id);
    }
  }

  // Channels are independent, and run concurrently. An event without a channel, such as a gap, keeps its place among all of them.
  /** @type {Map<string, WebhookEvent[]>} */
  const channels = new Map();
  const flush = async () => {
    const results = await Promise.allSettled([...channels].map(([key, own]) => enqueue(key, () => deliver(key, own, receiver, withoutFloor))));
    channels.clear();
    for (const result of results) {
      if (result.status === 'rejected') throw result.reason;
    }
  };
  for (const event of events) {
    if (!event.channel) await flush();
    const key = `${app}/${rule}/${digest(event.channel ?? '')}`;
    const own = channels.get(key) ?? [];
    own.push(event);
    channels.set(key, own);
    if (!event.channel) await flush();
  }
  await flush();
}

/**
 * @param {Buffer} body
 * @param {RequestHeaders} headers
 * @param {readonly string[]} secrets
 */
function verify(body, headers, secrets) {
  if (secrets.length === 0 || !secrets.every((secret) => secret?.trim() && secret.trim() !== SECRET_PREFIX)) {
    throw new TypeError("the option secrets is missing or has an empty secret; pass the rule's target.secrets");
  }
  const [id, timestamp, signatures] = ['webhook-id', 'webhook-timestamp', 'webhook-signature'].map((name) => header(headers, name));
  if (!id || !timestamp || !signatures) throw new SignatureError('the request is not signed; set target.secrets in the rule');
  if (!(Math.abs(Date.now() / 1000 - Number(timestamp)) <= TOLERANCE_SECONDS)) {
    throw new SignatureError(`the request's timestamp is more than ${TOLERANCE_SECONDS} seconds from this machine's clock`);
  }
  const given = signatures.split(' ').map((signature) => Buffer.from(signature));
  for (const secret of secrets) {
    const expected = Buffer.from(sign(secret, id, timestamp, body));
    if (given.some((signature) => signature.length === expected.length && timingSafeEqual(signature, expected))) return;
  }
  throw new SignatureError('the signature matches none of the secrets; check them, and pass the body exactly as it was received');
}

/**
 * @param {string} secret
 * @param {string} id
 * @param {string} timestamp
 * @param {Buffer | string} body
 */
export function sign(secret, id, timestamp, body) {
  const key = secret.startsWith(SECRET_PREFIX) ? Buffer.from(secret.slice(SECRET_PREFIX.length), 'base64') : secret;
  return `v1,${createHmac('sha256', key).update(`${id}.${timestamp}.`).update(body).digest('base64')}`;
}

/**
 * @param {RequestHeaders} headers
 * @param {string} name in lower case
 */
function header(headers, name) {
  const value = typeof headers.get === 'function' ? headers.get(name) : Object.entries(headers).find(([key]) => key.toLowerCase() === name)?.[1];
  return [value ?? []].flat().join(' ');
}

/**
 * @param {string} key
 * @param {WebhookEvent[]} events of one channel, in order
 * @param {Receiver} receiver
 * @param {Set<string>} withoutFloor the IDs of the events that no floor suppresses
 */
async function deliver(key, events, { positions, handler, connection }, withoutFloor) {
  for (const event of events) {
    const ordered = event.channel && placeOf(event.id);
    await positions.update(key, async (position, transaction) => {
      const stored = parse(position);
      if (withoutFloor.has(event.id)) stored.floor = 0;
      const next = ordered && advance(stored, event, Boolean(connection.key));
      if (!ordered || next) await handler(event, transaction);
      return next ? format(next) : position ?? '';
    });
  }
}
