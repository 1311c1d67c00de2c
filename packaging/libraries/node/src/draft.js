// Sends the text of a streamed reply while it is produced.
import { Bell } from './bell.js';

const APPEND_INTERVAL = 40;

/**
 * Accepts async iterables and generators. Arrays are values for JSON.
 * @param {any} data
 */
export const isStream = (data) => Boolean(data?.[Symbol.asyncIterator] || (data?.[Symbol.iterator] && typeof data.next === 'function'));

/**
 * Returns the whole text. It rejects as soon as the signal is aborted, even if the source ignores that.
 * @param {AsyncIterable<unknown> | Iterable<unknown>} source
 * @param {AbortSignal} signal
 * @param {(op: 'begin' | 'append', text: string) => Promise<{ deferred?: boolean }>} write
 */
export async function streamDraft(source, signal, write) {
  const bell = new Bell(), ring = () => bell.ring();
  let text = '', unsent = '', ended = false;
  const reading = (async () => {
    const decoder = new TextDecoder();
    for await (const chunk of source) {
      if (ended) return;
      const piece = chunk instanceof Uint8Array ? decoder.decode(chunk, { stream: true }) : chunk ?? '';
      if (typeof piece !== 'string') throw new TypeError(`a streamed reply has yielded a value of the type ${typeof piece}; yield only its text`);
      text += piece;
      unsent += piece;
      ring();
    }
  })();
  reading.catch(() => {}).then(() => {
    ended = true;
    ring();
  });
  signal.addEventListener('abort', ring);
  try {
    for (let due = 0, begun = false; !ended && !signal.aborted;) {
      const piece = unsent.replace(/[\uD800-\uDBFF]$/, ''); // half of a surrogate pair waits for the other
      if (!piece || performance.now() < due) {
        await bell.wait(piece ? due - performance.now() : undefined);
        continue;
      }
      due = performance.now() + APPEND_INTERVAL;
      const { deferred } = await write(begun ? 'append' : 'begin', piece);
      if (deferred) continue;
      unsent = unsent.slice(piece.length);
      begun = true;
    }
    signal.throwIfAborted(); // a source may end early and quietly when it is aborted
    await reading;
    return text;
  } finally {
    ended = true;
    signal.removeEventListener('abort', ring);
  }
}
