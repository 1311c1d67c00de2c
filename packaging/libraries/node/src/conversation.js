// A job's loop over its messages: its position, the attempts of each message, and the replies.
import { InnkeeperError } from './client.js';
import { isStream, streamDraft } from './draft.js';
import { Inbox } from './inbox.js';
import { decode, encode } from './payload.js';

/** @import { Message, MessageOptions } from '../index.js' */
/** @import { Item } from './inbox.js' */
/** @import { Result, Run } from './job.js' */
/** @import { Position, Write } from './writer.js' */

/** @typedef {{ item: Item, controller: AbortController, acknowledged: boolean, replying?: Promise<unknown> | undefined }} Turn */

/** The shortest time between two writes that only acknowledge. */
const SAVE_INTERVAL = 1000;

export class Conversation {
  /** The handler is working on a message. */
  busy = false;
  /** A message was acknowledged. */
  progress = false;
  /** It has written a position, and a later write is not confirmed. The release then takes back the recorded attempt. */
  blocked = false;
  #recorded = false;
  #run;
  /** @type {Inbox | undefined} */
  #inbox;
  /** @type {Turn | undefined} */
  #turn;
  /** @type {Position} */
  #position = {};
  #unsaved = false;
  #saveAt = 0;
  #maxAttempts = 0;
  /** The backlog may have crashed the previous job, so each attempt is recorded before it begins. */
  #suspect;
  #stopped;
  /**
   * Orders the writes. It stays rejected after one with an unknown outcome, because another write could move the position back.
   * @type {Promise<unknown>}
   */
  #writes = Promise.resolve();

  /** @param {Run} run */
  constructor(run) {
    this.#run = run;
    this.#suspect = Boolean(run.assignment.failures);
    this.#stopped = Boolean(run.reason);
  }

  /**
   * @param {readonly string[]} names
   * @param {MessageOptions} options
   */
  messages(names, { cancel, maxAttempts = 3 }) {
    if (this.#inbox) throw new Error('job.messages() was called twice; use one loop, and pass it a list of names');
    if (names.length > 30 || ![...names, cancel ?? ''].every((name) => typeof name === 'string')) {
      throw new TypeError("job.messages() takes a name or a list of up to 30, as in job.messages('question', { cancel: 'cancel' })");
    }
    if (!(maxAttempts >= 1)) throw new RangeError(`the option maxAttempts is ${maxAttempts}; it must be at least 1`);
    this.#maxAttempts = maxAttempts;
    this.#inbox = new Inbox(this.#run.environment.stream, this.#run.assignment.channel, names, cancel, this);
    return this.#loop(this.#inbox);
  }

  /** @param {Inbox} inbox */
  async *#loop(inbox) {
    const { gap } = await this.#write({ op: 'open' });
    if (gap) this.onGap();
    inbox.after = this.#position.after ?? '';
    if (!this.#stopped) this.#run.environment.stream.attach(inbox);
    while (!this.#stopped) {
      if (inbox.refusal) throw inbox.refusal;
      if (this.#unsaved && performance.now() >= this.#saveAt) {
        await this.#write({ op: 'save' });
        continue;
      }
      const item = inbox.take();
      if (item?.type === 'message') {
        yield* this.#offer(item);
      } else if (item) {
        this.#position.after = item.serial;
        this.#unsaved = true;
      } else if (inbox.live && this.#position.question) {
        await this.#forgetQuestion();
      } else if (inbox.live && this.#run.assignment.final_run) {
        return;
      } else {
        this.#suspect &&= !inbox.live;
        if (inbox.live) this.#run.environment.onIdle?.();
        if (!this.#stopped) await inbox.bell.wait(this.#unsaved ? this.#saveAt - performance.now() : undefined);
      }
    }
  }

  /**
   * Passes a message to the handler, unless it is cancelled or has used up its attempts.
   * @param {Item} item
   * @returns {AsyncGenerator<Message, void>}
   */
  async *#offer(item) {
    /** @type {Turn} */
    const turn = { item, controller: new AbortController(), acknowledged: false };
    this.#turn = turn;
    if (this.#position.question !== item.serial) await this.#forgetQuestion();
    const attempt = (this.#position.attempts ?? 0) + 1;
    this.#position = { ...this.#position, question: item.serial, origin: item.origin, attempts: attempt };
    if (item.cancelled) return this.#acknowledge(turn);
    if (attempt > this.#maxAttempts) return this.#giveUp(turn);
    if (this.#suspect) await this.#write({ op: 'save' });
    if (this.#stopped) return;
    this.busy = true;
    try {
      yield {
        name: item.name ?? '', data: decode(item), serial: item.serial, clientId: item.client_id, timestamp: item.time_ms ?? 0, attempt,
        extras: decode({ data: item.extras ?? '{}', encoding: 'json' }), signal: turn.controller.signal,
        reply: (name, data) => this.#reply(turn, name, data),
      };
      await turn.replying; // in case the handler has not awaited it
      if (!this.#stopped) await this.#acknowledge(turn);
    } finally {
      this.busy = false;
    }
    if (this.#run.finishing) this.#run.stop('shutdown');
  }

  /**
   * @param {Turn} turn
   * @param {string} name
   * @param {unknown} data
   */
  #reply(turn, name, data) {
    if (turn.acknowledged || turn.replying) {
      return Promise.reject(new Error('a message has one reply, before the loop continues; await it, and use job.publish() for further messages'));
    }
    const replying = this.#answer(turn, name, data).finally(() => (turn.replying = undefined));
    replying.catch(() => {}); // the loop reports it
    turn.replying = replying;
    return replying;
  }

  /**
   * @param {Turn} turn
   * @param {string} name
   * @param {any} data
   * @returns {Promise<'complete' | 'cancelled'>}
   */
  async #answer(turn, name, data) {
    try {
      data = await data;
      if (isStream(data)) data = await streamDraft(data, turn.controller.signal, (op, text) => this.#write({ op, name, data: text }));
    } catch (error) {
      if (!turn.item.cancelled) throw error;
    }
    if (turn.item.cancelled) {
      await this.#acknowledge(turn);
      return 'cancelled';
    }
    turn.controller.signal.throwIfAborted(); // the data may be incomplete, or an apology for the interruption
    await this.#conclude(turn, { op: 'reply', name, ...encode(data) });
    return 'complete';
  }

  /**
   * @param {string} name
   * @param {unknown} data
   */
  async publish(name, data) {
    await this.#write({ op: 'publish', position: { origin: this.busy ? this.#turn?.item.origin : undefined }, name, ...encode(data) });
  }

  /**
   * Acknowledges a message with a write.
   * @param {Turn} turn
   * @param {Write} write
   */
  async #conclude(turn, write) {
    await this.#write(write);
    turn.acknowledged = this.progress = true;
  }

  /**
   * Acknowledges a message that gets no reply.
   * @param {Turn} turn
   */
  async #acknowledge(turn) {
    if (turn.acknowledged) return;
    turn.acknowledged = this.progress = true;
    await this.#closeDraft(turn.item.cancelled ? 'cancel' : 'interrupt');
    this.#unsaved = this.#position.after !== turn.item.serial;
    this.#position = { after: turn.item.serial };
  }

  /** @param {Turn} turn */
  async #giveUp(turn) {
    const { name = 'message', serial } = turn.item;
    await this.#closeDraft('interrupt');
    await this.#conclude(turn, { op: 'fail', name: `${name}.failed`, ...encode({ question: serial }) }).catch((error) => this.#tolerate(error));
    await this.#acknowledge(turn);
    this.#report(`the message ${serial} was skipped after attempt ${this.#maxAttempts}`);
  }

  /** Drops the state of a message that is no longer retained or selected. */
  async #forgetQuestion() {
    await this.#closeDraft('interrupt');
    this.#position = { after: this.#position.after };
  }

  /** @param {'cancel' | 'interrupt'} op */
  async #closeDraft(op) {
    if (this.#position.draft) await this.#write({ op }).catch((error) => this.#tolerate(error));
    this.#position.draft = undefined;
  }

  /**
   * A notice that is refused, for example by a hook, must not block the channel.
   * @param {unknown} error
   */
  #tolerate(error) {
    if (!(error instanceof InnkeeperError)) throw error;
    this.#report(`the user was not notified: ${error.message}`);
  }

  /** @param {Write} write */
  async #write(write) {
    if ('name' in write && typeof write.name !== 'string') throw new TypeError("a message needs a name, as in reply('answer', data)");
    const written = this.#writes.then(() => this.#send(write));
    this.#writes = written.then(() => {}, (error) => error instanceof InnkeeperError || Promise.reject(error));
    this.#writes.catch(() => {}); // the next write reports it
    const result = await written;
    if (write.op === 'publish' || result.deferred) return result;
    this.#recorded ||= write.op !== 'open';
    this.#position = result.position;
    this.#unsaved = false;
    this.#saveAt = performance.now() + SAVE_INTERVAL;
    return result;
  }

  /** @param {Write} write */
  async #send(write) {
    const { environment, assignment: { token } } = this.#run;
    this.blocked = this.#recorded;
    try {
      const result = await environment.writer.write({ position: this.#position, ...write, token }, this.#run);
      this.blocked = false;
      return result;
    } catch (error) {
      if (error instanceof InnkeeperError) this.blocked = false;
      throw error;
    }
  }

  /** @param {string} text */
  #report(text) {
    this.#run.environment.client.report(new Error(`on ${JSON.stringify(this.#run.assignment.channel)}, ${text}`));
  }

  onGap() {
    this.#report('messages may have expired or been lost before a job read them; to keep them longer, set persist on the namespace');
  }

  onCancel() {
    if (!this.#turn || this.#turn.acknowledged) return;
    this.#turn.item.cancelled = true;
    this.#turn.controller.abort(new DOMException('the message was cancelled', 'AbortError'));
  }

  /** Ends the loop. Writes remain possible. */
  stop() {
    this.#stopped = true;
    this.#turn?.controller.abort(this.#run.controller.signal.reason);
    if (this.#inbox) this.#run.environment.stream.detach(this.#inbox);
    this.#inbox?.bell.ring();
  }

  /**
   * Records how far the handler has come, and returns the outcome of the job. An iterator cannot tell a break from an exception, so the
   * last message is settled only here.
   * @param {Result} result
   * @returns {Promise<Result>}
   */
  async close(result) {
    const { reason } = this.#run, turn = this.#turn;
    this.stop();
    await turn?.replying?.catch(() => {});
    let unfinished = reason === 'vacated' && this.#inbox && !this.#inbox.drained;
    if (turn && !turn.acknowledged) {
      const attempts = this.#position.attempts ?? 1;
      this.#unsaved = true;
      if (turn.item.cancelled || (!reason && result.outcome === 'finished')) {
        await this.#acknowledge(turn);
        if (result.outcome === 'failed') result = { outcome: 'released' }; // the handler has let the cancellation propagate
      } else if (reason && reason !== 'timeout') {
        this.#position.attempts = attempts - 1;
        unfinished = true;
      } else if (attempts >= this.#maxAttempts) {
        await this.#giveUp(turn);
      }
    }
    if (reason === 'vacated') await this.#closeDraft('interrupt');
    await (this.#unsaved ? this.#write({ op: 'save' }) : this.#writes);
    return unfinished && result.outcome === 'finished' ? { outcome: 'released' } : result;
  }
}
