// The messages that a job has received and not yet handled.
import { Bell } from './bell.js';

/** @import { Line, Reader, Stream } from './stream.js' */

/** @typedef {Line & { cancelled?: boolean }} Item a message, or a position up to which nothing was selected */

/** With this much unread, a job receives nothing until it has caught up. */
const MAX_UNREAD = 1 << 20;

/** @param {Line} line */
const sizeOf = ({ name = '', data = '', extras = '' }) => 256 + name.length + data.length + extras.length;

/** @implements {Reader} */
export class Inbox {
  after = '';
  since = performance.now();
  bell = new Bell();
  /** It has received the backlog, and follows the live messages. */
  live = false;
  /** @type {Error | undefined} */
  refusal;
  /** @type {Item[]} */
  #items = [];
  #size = 0;
  #paused = false;
  #stream;
  #cancel;
  #listener;

  /**
   * @param {Pick<Stream, 'attach' | 'detach'>} stream
   * @param {string} channel
   * @param {readonly string[]} names
   * @param {string | undefined} cancel
   * @param {{ onCancel(): void, onGap(): void }} listener
   */
  constructor(stream, channel, names, cancel, listener) {
    this.channel = channel;
    this.names = cancel && names.length > 0 ? names.concat(cancel) : names;
    this.#stream = stream;
    this.#cancel = cancel;
    this.#listener = listener;
  }

  get drained() {
    return this.live && !this.#items.some(({ type }) => type === 'message');
  }

  /** @param {Line} line */
  receive(line) {
    if (line.type === 'live') this.live = true;
    else if (line.type === 'gap') this.#listener.onGap();
    else if (line.type === 'message' || line.type === 'skipped') this.#add(line);
    this.bell.ring();
  }

  /** @param {Error} error */
  fail(error) {
    this.refusal = error;
    this.bell.ring();
  }

  /** @param {Line} line */
  #add(line) {
    this.after = line.serial;
    if (this.#cancel && line.name === this.#cancel) {
      for (const item of this.#items) item.cancelled = true;
      this.#listener.onCancel();
      return;
    }
    this.#items.push(line);
    this.#size += sizeOf(line);
    if (this.#size < MAX_UNREAD) return;
    this.#paused = true;
    this.live = false;
    this.#stream.detach(this);
  }

  /** Returns nothing while the backlog is arriving, because that may cancel its first messages. */
  take() {
    const item = this.live || this.#paused ? this.#items.shift() : undefined;
    if (item) this.#size -= sizeOf(item);
    if (this.#paused && this.#items.length === 0) {
      this.#paused = false;
      this.#stream.attach(this);
    }
    return item;
  }
}
