// An exact copy of the set of occupied channels: a listing, followed by the events after it.
import { setTimeout as sleep } from 'node:timers/promises';
import { Client, InnkeeperError, isPermanent } from './client.js';

/** @import { Change, Occupied, WatchOptions } from '../index.js' */

/** @typedef {{ as_of: number, cluster?: string, timeline?: string, next?: string, channels: { channel: string, seq: number }[] }} Page */
/** @typedef {{ first: number, last: number, timeline?: string, events: { seq: number, type: string, channel: string, ends?: number }[] }} Events */

const POSITION_EXPIRED = 40011;
const PAGE_SIZE = 1000;
/** Long polling reveals a frozen node sooner than the heartbeats of an event stream. */
const WAIT = '4s';
const REQUEST_TIMEOUT = 10_000;
const MIN_BACKOFF = 100;
const MAX_BACKOFF = 2000;

/** The position is no longer valid, so the watcher needs a new listing. */
class OutOfSync extends Error {}

/** @type {typeof import('../index.js').watch} */
export async function watch(options, onChange) {
  try {
    await new Watcher(options, onChange).run();
  } catch (error) {
    if (!options.signal?.aborted || error !== options.signal.reason) throw error;
  }
}

class Watcher {
  #options;
  #onChange;
  #client;
  /** @type {Map<string, number>} */
  #occupied = new Map();
  #position = 0;
  /**
   * Identifies the cluster that the position belongs to.
   * @type {string | undefined}
   */
  #cluster;
  /**
   * Lets a node detect that its log has lost the position.
   * @type {string | undefined}
   */
  #timeline;

  /**
   * @param {WatchOptions} options
   * @param {(change: Change, occupied: Occupied) => unknown} onChange
   */
  constructor(options, onChange) {
    this.#options = options;
    this.#onChange = onChange;
    this.#client = new Client(options);
  }

  async run() {
    for (;;) {
      try {
        await this.#list();
        for (;;) await this.#follow();
      } catch (error) {
        if (!(error instanceof OutOfSync)) throw error;
        this.#client.reportRetry(new Error(`listing the occupied channels again, because ${error.message}`));
        await sleep(MIN_BACKOFF);
      }
    }
  }

  /** Reads all pages of a listing, and reports how it differs from the known channels. */
  async #list() {
    /** @type {Map<string, number>} */
    const listed = new Map();
    let cursor;
    this.#cluster = undefined;
    this.#timeline = undefined;
    do {
      const page = /** @type {Page} */ (await this.#get('/occupied', { prefix: this.#options.prefix, cursor }));
      for (const { channel, seq } of page.channels) listed.set(channel, seq);
      this.#position = page.as_of;
      this.#cluster ??= page.cluster;
      this.#timeline ??= page.timeline;
      cursor = page.next;
    } while (cursor);
    for (const [channel, seq] of this.#occupied) {
      if (listed.get(channel) !== seq) await this.#change('vacated', channel, seq);
    }
    for (const [channel, seq] of listed) {
      if (!this.#occupied.has(channel)) await this.#change('occupied', channel, seq);
    }
    await this.#options.onSync?.(this.#occupied);
  }

  /** Waits for the next events, and applies them. */
  async #follow() {
    const { first, last, timeline, events } = /** @type {Events} */ (await this.#get('/events', { after: String(this.#position), wait: WAIT }));
    this.#timeline = timeline;
    // For position 0, a node starts at its oldest event instead of reporting a gap.
    if (this.#position === 0 && first > 1) throw new OutOfSync('the first events are no longer retained');
    for (const { seq, type, channel, ends } of events) {
      this.#position = seq;
      if ((type !== 'occupied' && type !== 'vacated') || !channel.startsWith(this.#options.prefix ?? '')) continue;
      const since = this.#occupied.get(channel);
      if (since !== (type === 'vacated' ? ends : undefined)) throw new OutOfSync(`event ${seq} contradicts the state of ${JSON.stringify(channel)}`);
      await this.#change(type, channel, since ?? seq);
    }
    if (events.length < PAGE_SIZE) this.#position = Math.max(this.#position, last);
  }

  /**
   * @param {Change['type']} type
   * @param {string} channel
   * @param {number} seq
   */
  async #change(type, channel, seq) {
    this.#options.signal?.throwIfAborted();
    if (type === 'occupied') this.#occupied.set(channel, seq);
    else this.#occupied.delete(channel);
    await this.#onChange({ type, channel, seq }, this.#occupied);
  }

  /**
   * Tries one node after the other until a request succeeds or is refused.
   * @param {string} path
   * @param {{ prefix?: string | undefined, cursor?: string | undefined, after?: string, wait?: string }} parameters
   */
  async #get(path, parameters) {
    const { signal } = this.#options;
    const query = new URLSearchParams({ limit: String(PAGE_SIZE) });
    for (const [name, value] of Object.entries({ ...parameters, cluster: this.#cluster, timeline: this.#timeline })) {
      if (value) query.set(name, value);
    }
    for (let backoff = MIN_BACKOFF; ; backoff = Math.min(2 * backoff, MAX_BACKOFF)) {
      const { url } = this.#client;
      try {
        return await this.#client.request('GET', url, `${path}?${query}`, { timeout: REQUEST_TIMEOUT, signal });
      } catch (error) {
        signal?.throwIfAborted();
        if (error instanceof InnkeeperError && error.code === POSITION_EXPIRED) throw new OutOfSync(error.message);
        if (isPermanent(error)) throw error;
        this.#client.reportRetry(error);
        this.#client.avoid(url);
      }
      await sleep(backoff, undefined, { signal }).catch(() => signal?.throwIfAborted());
    }
  }
}
