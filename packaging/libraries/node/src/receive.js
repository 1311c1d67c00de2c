// Webhook requests: Standard Webhooks signatures, and deduplication for each channel.
import { createHash, createHmac, timingSafeEqual } from 'node:crypto';

/** @import { Positions, RequestHeaders, WebhookEvent } from '../index.js' */

const TOLERANCE_SECONDS = 300;
const MAX_ORIGINS = 4;
const SECRET_PREFIX = 'whsec_';

export class SignatureError extends Error {
  name = 'SignatureError';
}

/** @implements {Positions} */
export class MemoryPositions {
  /** @type {Map<string, string>} */
  #ids = new Map();
  #limit;

  constructor(limit = 100_000) {
    this.#limit = limit;
  }

  /**
   * @param {string} key
   * @param {(position: string | undefined) => Promise<string>} handle
   */
  async update(key, handle) {
    const position = await handle(this.#ids.get(key));
    this.#ids.delete(key);
    this.#ids.set(key, position);
    if (this.#ids.size <= this.#limit) return;
    // 10% are evicted together, because each new iterator passes over the deleted entries again.
    for (const oldest of this.#ids.keys()) {
      if (this.#ids.size <= Math.ceil(0.9 * this.#limit)) break;
      this.#ids.delete(oldest);
    }
  }
}

const defaultPositions = new MemoryPositions();

/**
 * The end of each busy channel's queue of requests.
 * @type {Map<string, Promise<unknown>>}
 */
const queues = new Map();

/** @type {typeof import('../index.js').receive} */
export async function receive(body, headers, { secrets, positions }, handler) {
  if (typeof body !== 'string' && !(body instanceof Uint8Array) && !(body instanceof ArrayBuffer)) {
    throw new TypeError('the signature covers the raw body, so pass a string or bytes instead of parsed JSON; in Express, put express.raw() before express.json()');
  }
  const bytes = typeof body === 'string' ? Buffer.from(body) : Buffer.from(new Uint8Array(body));
  verify(bytes, headers, [secrets].flat());
  /** @type {{ app?: string, rule?: string, events?: WebhookEvent[] }} */
  const { app, rule, events } = JSON.parse(bytes.toString());
  if (!rule || !Array.isArray(events)) throw new TypeError('the request is not in the innkeeper format; remove target.format from the rule');

  // Channels are independent, and run concurrently. An event without a channel, such as a gap, keeps its place among all of them.
  /** @type {Map<string, WebhookEvent[]>} */
  const channels = new Map();
  const store = /** @type {Positions<any>} */ (positions ?? defaultPositions);
  const flush = async () => {
    const results = await Promise.allSettled([...channels].map(([key, own]) => enqueue(key, () => deliver(key, own, store, handler))));
    channels.clear();
    for (const result of results) {
      if (result.status === 'rejected') throw result.reason;
    }
  };
  for (const event of events) {
    if (!event.channel) await flush();
    const key = `${app}/${rule}/${createHash('sha256').update(event.channel ?? '').digest('hex')}`; // names can be long, and can contain NUL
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
    const key = secret.startsWith(SECRET_PREFIX) ? Buffer.from(secret.slice(SECRET_PREFIX.length), 'base64') : secret;
    const expected = Buffer.from(`v1,${createHmac('sha256', key).update(`${id}.${timestamp}.`).update(body).digest('base64')}`);
    if (given.some((signature) => signature.length === expected.length && timingSafeEqual(signature, expected))) return;
  }
  throw new SignatureError('the signature matches none of the secrets; check them, and pass the body exactly as it was received');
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
 * Runs a task after the earlier ones with the same key. A retry can arrive while its original is still being handled.
 * @param {string} key
 * @param {() => Promise<void>} task
 */
async function enqueue(key, task) {
  const turn = (queues.get(key) ?? Promise.resolve()).then(task, task);
  queues.set(key, turn);
  try {
    await turn;
  } finally {
    if (queues.get(key) === turn) queues.delete(key);
  }
}

/**
 * @param {string} key
 * @param {WebhookEvent[]} events of one channel, in order
 * @param {Positions<any>} positions
 * @param {(event: WebhookEvent, transaction?: any) => unknown} handler
 */
async function deliver(key, events, positions, handler) {
  for (const event of events) {
    const ordered = event.channel && placeOf(event.id);
    await positions.update(key, async (position, transaction) => {
      const next = ordered ? advance(position ?? '', event.id) : position ?? '';
      if (!ordered || next !== position) await handler(event, transaction);
      return next;
    });
  }
}

/**
 * Returns the place of an event in its channel's order, if it has one. Only ranks with the same origin are comparable.
 * @param {string} id
 */
function placeOf(id) {
  const state = /^([0-9A-Za-z]{1,8})-(\d+)$/.exec(id);
  if (state) return { origin: state[1], rank: state[2].padStart(20, '0') };
  const message = /^(\d{14}-\d{3})@\S*:(\d+)$/.exec(id);
  return message ? { origin: '@', rank: message[1] + message[2].padStart(20, '0') } : undefined;
}

/**
 * Returns the position after an event, which is unchanged for a duplicate. A position lists the latest event ID of each origin, because
 * a batch can have events from before and after a restore.
 * @param {string} position
 * @param {string} id
 */
function advance(position, id) {
  const event = placeOf(id);
  const ids = [id];
  for (const other of position.split(' ')) {
    const last = placeOf(other);
    if (!last || !event) continue;
    if (last.origin !== event.origin) ids.push(other);
    else if (last.rank >= event.rank) return position;
  }
  return ids.slice(0, MAX_ORIGINS).join(' ');
}
