// What a receiver remembers about each channel. The Python library uses the same keys and positions.
import { createHash } from 'node:crypto';

/** @import { Positions, WebhookEvent } from '../index.js' */

/** @typedef {{ channel: string, seq: number, since_ms: number }} Occupancy */
/**
 * @typedef {object} Position
 * @property {string[]} ids the latest event ID of each origin, newest first, because a batch can span a restart or a restore
 * @property {number | undefined} [floor] set if the channel's state is known; a listing has replaced the events up to this seq
 * @property {Occupancy | undefined} [occupancy] set if the channel is known to be occupied
 */

const MAX_ORIGINS = 8;

/** @implements {Positions} */
export class MemoryPositions {
  /** @type {Map<string, string>} */
  #occupied = new Map();
  /** @type {Map<string, string>} */
  #others = new Map();
  #limit;

  constructor(limit = 100_000) {
    this.#limit = limit;
  }

  /**
   * @param {string} key
   * @param {(position: string | undefined) => Promise<string>} handle
   */
  async update(key, handle) {
    const position = await handle(this.#occupied.get(key) ?? this.#others.get(key));
    this.#occupied.delete(key);
    this.#others.delete(key);
    (parse(position).occupancy ? this.#occupied : this.#others).set(key, position);
    const size = () => this.#occupied.size + this.#others.size;
    if (size() <= this.#limit) return;
    // 10% are evicted together, because each new iterator passes over the deleted entries again.
    for (const map of [this.#others, this.#occupied]) {
      for (const oldest of map.keys()) {
        if (size() <= Math.ceil(0.9 * this.#limit)) return;
        if (oldest !== key) map.delete(oldest);
      }
    }
  }

  /** @param {string} prefix */
  scan(prefix) {
    return [...this.#occupied, ...this.#others].filter(([key]) => key.startsWith(prefix));
  }
}

/**
 * Returns the end of a channel's key. Names can be long, and can contain NUL.
 * @param {string} channel
 */
export const digest = (channel) => createHash('sha256').update(channel).digest('hex');

/** @param {WebhookEvent} event */
export const isState = ({ type }) => type === 'occupied' || type === 'vacated';

/**
 * Returns the place of an event in its channel's order, if it has one. Only ranks with the same origin are comparable.
 * @param {string} id
 */
export function placeOf(id) {
  const state = /^([0-9A-Za-z]{1,8})-(\d+)$/.exec(id);
  if (state) return { origin: state[1], rank: state[2].padStart(20, '0') };
  const message = /^(\d{14}-\d{3})@\S*:(\d+)$/.exec(id);
  return message ? { origin: '@', rank: message[1] + message[2].padStart(20, '0') } : undefined;
}

/**
 * @param {string | null | undefined} text
 * @returns {Position}
 */
export function parse(text) {
  const ids = (text ?? '').split(' ').filter(placeOf);
  const state = /^=(\d+)(?:,(\d+),(\d+),(\S+))? /.exec(text ?? '');
  if (!state) return { ids };
  const [, floor, seq, since, name] = state;
  return { ids, floor: Number(floor), occupancy: name ? { channel: Buffer.from(name, 'base64').toString(), seq: Number(seq), since_ms: Number(since) } : undefined };
}

/**
 * Returns the text to store.
 * @param {Position} position
 */
export function format({ ids, floor, occupancy }) {
  if (floor === undefined) return ids.join(' ');
  const details = occupancy ? [occupancy.seq, occupancy.since_ms, Buffer.from(occupancy.channel).toString('base64')] : [];
  return `=${[floor, ...details].join(',')} ${ids.join(' ')}`;
}

/**
 * Makes an ID the newest one.
 * @param {string[]} ids
 * @param {string} id
 */
export const withLatest = (ids, id) => [id, ...ids.filter((other) => placeOf(other)?.origin !== placeOf(id)?.origin)].slice(0, MAX_ORIGINS);

/**
 * Returns the position after an event that has a place, or undefined for a duplicate.
 * @param {Position} position
 * @param {WebhookEvent} event
 * @param {boolean} reconciles
 * @returns {Position | undefined}
 */
export function advance({ ids, floor = 0 }, event, reconciles) {
  const place = placeOf(event.id), { channel = '', seq = 0, time_ms = 0 } = event;
  if (ids.map(placeOf).some((last) => last && last.origin === place?.origin && last.rank >= place.rank)) return undefined;
  if (!reconciles || !isState(event)) return { ids: withLatest(ids, event.id) };
  if (seq <= floor) return undefined;
  return { ids: withLatest(ids, event.id), floor, occupancy: event.type === 'occupied' ? { channel, seq, since_ms: time_ms } : undefined };
}

/**
 * The end of each busy channel's queue of requests.
 * @type {Map<string, Promise<unknown>>}
 */
const queues = new Map();

/**
 * Runs a task after the earlier ones with the same key. A retry can arrive while its original is still being handled.
 * @param {string} key
 * @param {() => Promise<unknown>} task
 */
export async function enqueue(key, task) {
  const turn = (queues.get(key) ?? Promise.resolve()).then(task, task);
  queues.set(key, turn);
  try {
    await turn;
  } finally {
    if (queues.get(key) === turn) queues.delete(key);
  }
}
