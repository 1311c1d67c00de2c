// Corrects a receiver from GET /occupied. After a gap marker, it compares all channels. On a new timeline, it compares only those whose
// last event the cluster has lost, so an ordinary restart changes nothing.
import { Client, InnkeeperError, isPermanent } from './client.js';
import { digest, enqueue, format, isState, parse, placeOf, withLatest } from './positions.js';

/** @import { ConnectionOptions, Positions, WebhookEvent } from '../index.js' */
/** @import { Occupancy, Position } from './positions.js' */

/** @typedef {{ as_of: number, cluster?: string, timeline: string, ended_timelines?: { id: string, last: number }[], next?: string, channels: Occupancy[] }} Page */
/**
 * @typedef {object} Receiver
 * @property {string} app
 * @property {string} rule
 * @property {ConnectionOptions} connection
 * @property {Positions<any>} positions
 * @property {(event: WebhookEvent, transaction?: any) => unknown} handler
 */

const PAGE_SIZE = '5000';
const REQUEST_TIMEOUT = 10_000;
const CONCURRENCY = 16;
const MAX_CAUSES = 4;
const MAX_RUNS = 10_000;
/** How long events are handled without a comparison after the cluster has refused the key. */
const POSTPONEMENT = 10_000;
/** Stored among the finished causes while the comparison for a gap is postponed. */
const OWED = 'owed';

/** The key or its app has lost access. The app's rules continue, and deliver its last vacated events. */
class RefusedKeyError extends Error {}

/**
 * The runs of each store that are in progress or have succeeded. A run can outlast the webhook's timeout, so retries wait for it.
 * @type {WeakMap<object, Map<string, { result: Promise<boolean>, repeatAt: number }>>}
 */
const runs = new WeakMap();

/**
 * Makes the corrections that must precede an event.
 * @param {Receiver} receiver
 * @param {WebhookEvent} event
 * @returns {Promise<boolean>} whether the floor of the event's channel may be from a lost history, and must not suppress the event
 */
export async function reconcile(receiver, event) {
  const timeline = isState(event) ? placeOf(event.id)?.origin : /^([0-9A-Za-z]{1,8})-gap-\d+-\d+$/.exec(event.id)?.[1];
  if (!timeline) return false;
  const cause = isState(event) ? timeline : event.id, name = `${receiver.app}/${receiver.rule}/${cause}`;
  const known = runs.get(receiver.positions) ?? new Map();
  runs.set(receiver.positions, known);
  // Cloudflare Workers drop the timers and callbacks of a request that has ended, so each caller checks for an expired or failed run.
  let run = known.get(name);
  if (!run || performance.now() >= run.repeatAt) {
    if (known.size >= MAX_RUNS) known.clear();
    const result = new Run(receiver, timeline, !isState(event)).once(cause).then(() => false, (error) => {
      if (!(error instanceof RefusedKeyError)) throw error;
      if (!isState(event)) { // the next event must find that a comparison is owed
        for (const other of known.keys()) {
          if (other.startsWith(`${receiver.app}/${receiver.rule}/`)) known.delete(other);
        }
        return false;
      }
      run.repeatAt = performance.now() + POSTPONEMENT;
      return true; // the timeline may be that of a restore
    });
    run = { result, repeatAt: Infinity };
    known.set(name, run);
  }
  try {
    return await run.result;
  } catch (error) {
    if (known.get(name) === run) known.delete(name);
    throw error;
  }
}

/** The history of the event log, as of a listing. */
class History {
  /** @param {Page} page */
  constructor({ as_of, timeline, ended_timelines = [] }) {
    this.seq = as_of;
    this.id = `${timeline}-${as_of}`;
    this.ends = new Map(ended_timelines.map(({ id, last }) => [id, last])).set(timeline, Infinity);
  }

  /** @param {Position} position */
  lacks({ ids: [latest = ''] }) {
    const place = placeOf(latest);
    return place !== undefined && Number(place.rank) > (this.ends.get(place.origin) ?? -1);
  }
}

/**
 * @param {Occupancy | undefined} a
 * @param {Occupancy | undefined} b
 */
const same = (a, b) => a?.seq === b?.seq && a?.since_ms === b?.since_ms;

/**
 * Returns the next step from a position to the listed state of its channel, if it needs one.
 * @param {Position} position
 * @param {Position | undefined} scanned the position before the listing began
 * @param {Occupancy | undefined} listed
 * @param {History} history
 * @returns {{ next: Position, change?: { type: string, channel: string, seq: number, time_ms: number, ends?: number } } | undefined}
 */
function correction(position, scanned, listed, history) {
  const { ids, floor, occupancy } = position, latest = Number(placeOf(ids[0] ?? '')?.rank ?? 0), lost = history.lacks(position);
  const newer = lost ? ids[0] !== scanned?.ids[0] : latest >= history.seq;
  if (newer || (floor === undefined && !listed) || (!lost && same(occupancy, listed))) return undefined;
  const next = { ids: withLatest(ids, history.id), floor: history.seq, occupancy: listed };
  if (occupancy && !same(occupancy, listed)) {
    return { next: listed ? { ids, floor } : next, change: { type: 'vacated', channel: occupancy.channel, seq: history.seq, time_ms: Date.now(), ends: occupancy.seq } };
  }
  if (!listed || occupancy || (!lost && latest === listed.seq)) return { next };
  return { next, change: { type: 'occupied', channel: listed.channel, seq: listed.seq, time_ms: listed.since_ms } };
}

class Run {
  #receiver;
  #timeline;
  #isGap;
  #everything;
  #prefix;
  #client;

  /**
   * @param {Receiver} receiver
   * @param {string} timeline of the event that causes the run
   * @param {boolean} isGap
   */
  constructor(receiver, timeline, isGap) {
    const { app, rule, connection } = receiver;
    this.#client = new Client(connection);
    if (!connection.key?.trim().startsWith(`${app}.`)) throw new TypeError(`the option reconcileKey does not belong to the app ${app}, which has sent the request; pass a key of that app`);
    this.#receiver = receiver;
    this.#timeline = timeline;
    this.#isGap = isGap;
    this.#everything = isGap;
    this.#prefix = `${app}/${rule}/`;
  }

  /**
   * Does nothing if the store says that any process has finished a run with this cause.
   * @param {string} cause
   */
  async once(cause) {
    const finished = await this.#record([]), isOwed = finished.includes(OWED);
    if (finished.includes(cause) && !isOwed) return;
    this.#everything ||= isOwed;
    try {
      await this.#compare();
    } catch (error) {
      if (error instanceof RefusedKeyError) this.#client.report(error);
      if (error instanceof RefusedKeyError && this.#isGap) await this.#record([OWED]); // the gap will not be delivered again
      throw error;
    } finally {
      this.#client.close();
    }
    await this.#record([cause]);
  }

  /**
   * Adds to the rule's finished causes, and returns them.
   * @param {string[]} added
   */
  async #record(added) {
    const key = `${this.#prefix}reconciled`;
    const replaced = added.length > 0 && this.#everything ? [...added, OWED] : added;
    let causes = added;
    await enqueue(key, () => this.#receiver.positions.update(key, async (text) => {
      const kept = (text ? text.split(' ') : []).filter((cause) => !replaced.includes(cause));
      causes = [...added, ...kept].slice(0, MAX_CAUSES);
      return causes.join(' ');
    }));
    return causes;
  }

  /** The scan precedes the listing, so the listing knows the timeline of every scanned event that has survived. */
  async #compare() {
    const scanned = await this.#scan();
    if (scanned.size === 0 && !this.#everything) return;
    let page = await this.#page({ limit: PAGE_SIZE });
    const history = new History(page), { timeline } = page;
    /** @type {Map<string, Occupancy>} */
    const listed = new Map();
    for (;;) {
      for (const occupancy of page.channels) listed.set(this.#prefix + digest(occupancy.channel), occupancy);
      if (!page.next) break;
      page = await this.#page({ limit: PAGE_SIZE, cursor: page.next, timeline });
    }
    const keys = new Set([...scanned.keys(), ...(this.#everything ? listed.keys() : [])]).values();
    /** @type {unknown[]} */
    const errors = [];
    await Promise.all(Array.from({ length: CONCURRENCY }, async () => {
      for (const key of keys) await enqueue(key, () => this.#correct(key, scanned.get(key), listed.get(key), history)).catch((error) => (errors[0] ??= error));
    }));
    if (errors.length > 0) throw errors[0];
  }

  /** Returns the stored positions that may be wrong. */
  async #scan() {
    const history = new History(await this.#page({ limit: '1' }));
    if (!history.ends.has(this.#timeline)) {
      throw new Error(`the cluster at ${this.#client.url} does not know the timeline ${this.#timeline} of the request; set the option urls to the cluster that sends the webhooks`);
    }
    /** @type {Map<string, Position>} */
    const scanned = new Map();
    for await (const [key, text] of await this.#receiver.positions.scan?.(this.#prefix) ?? []) {
      const position = parse(text);
      if (key.startsWith(this.#prefix) && (history.lacks(position) || (this.#everything && position.occupancy))) scanned.set(key, position);
    }
    return scanned;
  }

  /**
   * Each step is one update of the store, so a failure repeats no earlier call of the handler.
   * @param {string} key
   * @param {Position | undefined} scanned
   * @param {Occupancy | undefined} listed
   * @param {History} history
   */
  async #correct(key, scanned, listed, history) {
    const { app, positions, handler } = this.#receiver;
    const stepFrom = (/** @type {Position} */ position) => (this.#everything || history.lacks(position) ? correction(position, scanned, listed, history) : undefined);
    for (let position = scanned ?? parse(''); stepFrom(position);) {
      await positions.update(key, async (text, transaction) => {
        const step = stepFrom(parse(text));
        if (step?.change) await handler({ id: `${history.id}-${step.change.type}-${key.slice(-16)}`, app, ...step.change, reconciled: true }, transaction);
        position = step?.next ?? parse(text);
        return format(position);
      });
    }
  }

  /**
   * Tries each node once. The webhook's retry is the next attempt.
   * @param {Record<string, string>} parameters
   */
  async #page(parameters) {
    const client = this.#client, path = `/occupied?${new URLSearchParams({ ...parameters, rule: this.#receiver.rule })}`;
    for (let left = client.urls.length; ; left--) {
      try {
        return /** @type {Page} */ (await client.request('GET', client.url, path, { timeout: REQUEST_TIMEOUT }));
      } catch (error) {
        if (error instanceof InnkeeperError && [401, 403].includes(error.status)) {
          throw new RefusedKeyError(`the events of ${this.#prefix.slice(0, -1)} are handled without corrections, because the cluster refuses the key: ${error.message}`);
        }
        if (left === 1 || isPermanent(error)) throw error;
        client.avoid(client.url);
      }
    }
  }
}
