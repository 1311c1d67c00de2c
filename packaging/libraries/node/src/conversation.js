// A job's loop over its messages: its position, the attempts of each message, and the replies.
import { createHash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { InnkeeperError } from './client.js';
import { Draft, isStream } from './draft.js';
import { FinalError, causesOf, explain, isOverQuota, isTooLarge, userMessage, withCauses } from './failure.js';
import { historyOf, messageOf } from './history.js';
import { Inbox } from './inbox.js';
import { encode } from './payload.js';
import { PublishQueue } from './publishes.js';
import { RetryError } from './retry.js';

/** @import { Message, MessageOptions } from '../index.js' */
/** @import { Failure } from './failure.js' */
/** @import { Item } from './inbox.js' */
/** @import { Result, Run } from './job.js' */
/** @import { RetryPolicy } from './retry.js' */
/** @import { Position, Write } from './writer.js' */

/**
 * @typedef {{ item: Item, controller: AbortController, acknowledged: boolean, replying?: Promise<unknown> | undefined, draft?: Draft | undefined,
 *   draftName?: string, repeat: boolean, overQuota?: boolean, timedOut?: boolean, timer?: NodeJS.Timeout,
 *   waited?: boolean }} Turn
 */

/** The shortest time between two writes that only acknowledge. */
const SAVE_INTERVAL = 1000;
const MAX_TURNS = 1000;
const MAX_TIMEOUT = 2 ** 31 - 1;

/**
 * A quota has refused a write for a question that is still open. What the handler has done with that error does not matter.
 * @param {Turn} turn
 */
const failsAtQuota = (turn) => turn.overQuota && !turn.acknowledged && !turn.item.cancelled;

/**
 * Waits for a time, or until the message is cancelled or the job is stopped.
 * @param {Turn} turn
 * @param {number} ms
 */
const pause = ({ controller: { signal } }, ms) => sleep(ms, undefined, { signal }).catch(() => {});

/**
 * @param {readonly string[]} names
 * @param {MessageOptions} options
 */
export function checkMessageOptions(names, { cancel, maxAttempts = 1, timeout = 0 }) {
  if (names.length > 30 || ![...names, cancel ?? ''].every((name) => typeof name === 'string')) {
    throw new TypeError("job.messages() takes a name or a list of up to 30, as in job.messages('question', { cancel: 'cancel' })");
  }
  if (!(maxAttempts >= 1)) throw new RangeError(`the option maxAttempts is ${maxAttempts}; it must be at least 1`);
  if (!(timeout >= 0 && timeout <= MAX_TIMEOUT)) throw new RangeError(`the option timeout is ${timeout}; it must be from 0 to ${MAX_TIMEOUT} ms`);
}

/** @param {unknown} name */
function checkName(name) {
  if (typeof name !== 'string') throw new TypeError("a message needs a name, as in reply('answer', data)");
  return name;
}

/**
 * Adds the property idempotencyKey. Without a seed, it is not enumerable, so that only reading it by name throws.
 * @param {Omit<Message, 'idempotencyKey'>} message
 * @param {string | undefined} seed
 */
const withKey = (message, seed) => /** @type {Message} */ (Object.defineProperty(message, 'idempotencyKey', {
  enumerable: Boolean(seed),
  get() {
    if (!seed) throw new Error('the node has sent no key_seed, so idempotency keys would collide between channels; upgrade the nodes');
    return createHash('sha256').update(seed + message.serial).digest('hex').slice(0, 32);
  },
}));

export class Conversation {
  /** The handler is working on a message. */
  busy = false;
  /** The handler has asked for the loop, and has not left it. */
  reading = false;
  /** The job was stopped while the handler had a message, and the loop has not continued since. An error then stems from that abort. */
  aborted = false;
  /** It has ended on a vacated channel, and left no message unanswered. */
  settled = false;
  /** A message was acknowledged. */
  progress = false;
  /** It has written a position, and a later write is not confirmed. The release then takes back the recorded attempt. */
  blocked = false;
  #recorded = false;
  /**
   * The position at which the current message was taken, until a write records it.
   * @type {Position | undefined}
   */
  #unrecorded;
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
  #timeout = 0;
  /**
   * Only answer() has one.
   * @type {RetryPolicy | undefined}
   */
  #retries;
  /** @type {readonly string[]} */
  #names = [];
  /** @type {string | undefined} */
  #cancel;
  /** The backlog may have crashed the previous job, so each attempt is recorded before it begins. */
  #suspect;
  #stopped;
  /**
   * Orders the writes. It stays rejected after one with an unknown outcome, because another write could move the position back.
   * @type {Promise<unknown>}
   */
  #writes = Promise.resolve();
  /** @type {PublishQueue | undefined} */
  #publishes;

  /** @param {Run} run */
  constructor(run) {
    this.#run = run;
    this.#suspect = Boolean(run.assignment.failures);
    this.#stopped = Boolean(run.reason);
  }

  get hasLoop() {
    return Boolean(this.#inbox);
  }

  /**
   * @param {readonly string[]} names
   * @param {MessageOptions & { retries?: RetryPolicy }} options
   */
  messages(names, options) {
    const { cancel, maxAttempts = 3 } = options;
    if (this.#inbox) throw new Error('job.messages() was called twice; use one loop, and pass it a list of names');
    checkMessageOptions(names, options);
    this.#timeout = options.timeout ?? 0;
    this.#maxAttempts = maxAttempts;
    this.#retries = options.retries;
    this.#inbox = new Inbox(this.#run.environment.stream, this.#run.assignment.channel, names, options, this);
    this.#names = names;
    this.#cancel = cancel;
    this.reading = true;
    return this.#loop(this.#inbox);
  }

  /** @param {Inbox} inbox */
  async *#loop(inbox) {
    try {
      await this.#open(inbox);
      for (let turn; (turn = await this.#next(inbox));) yield* this.#offer(turn);
    } finally {
      this.reading = false;
      // If a message is open, the handler may be about to fail, which must use an attempt.
      const messageIsOpen = this.#turn && !this.#turn.acknowledged;
      if (this.#run.vacancy.state !== 'occupied' && !messageIsOpen) this.#run.stop('vacated');
    }
  }

  /** @param {Inbox} inbox */
  async #open(inbox) {
    const { gap } = await this.#write({ op: 'open' });
    if (gap) this.onGap();
    inbox.after = this.#position.after ?? '';
    if (!this.#stopped) this.#run.environment.stream.attach(inbox);
  }

  /**
   * Waits for the next message. It returns none if the loop must end.
   * @param {Inbox} inbox
   */
  async #next(inbox) {
    const { vacancy, environment: { idleTimeout } } = this.#run;
    let idleAt = Infinity;
    while (!this.#stopped) {
      if (inbox.refusal) throw inbox.refusal;
      if (this.#unsaved && performance.now() >= this.#saveAt) {
        await this.#write({ op: 'save' });
        continue;
      }
      const item = inbox.take();
      if (item?.type === 'message') return this.#take(item);
      if (item) {
        this.#position.after = item.serial;
        this.#unsaved = true;
      } else if (inbox.live && this.#position.question) {
        await this.#dropQuestion('expired');
      } else if (inbox.live && (this.#run.assignment.final_run || this.#run.failing || vacancy.state !== 'occupied')) {
        break;
      } else if (inbox.live && idleTimeout && (performance.now() >= idleAt || this.#run.environment.crowded)) {
        this.#run.stop('idle');
      } else {
        this.#suspect &&= !inbox.live;
        if (inbox.live) this.#run.environment.onIdle?.();
        idleAt = inbox.live && idleTimeout ? Math.min(idleAt, performance.now() + idleTimeout) : Infinity;
        const until = Math.min(idleAt, this.#unsaved ? this.#saveAt : Infinity);
        if (!this.#stopped) await inbox.bell.wait(until === Infinity ? undefined : until - performance.now());
      }
    }
    return undefined;
  }

  /**
   * Makes a message the current one, and counts its attempt.
   * @param {Item} item
   */
  async #take(item) {
    /** @type {Turn} */
    const turn = { item, controller: new AbortController(), acknowledged: false, repeat: this.#position.question === item.serial };
    this.#turn = turn;
    if (!turn.repeat) await this.#dropQuestion('expired');
    this.#position = { ...this.#position, question: item.serial, origin: item.origin, attempts: (this.#position.attempts ?? 0) + 1 };
    this.#unrecorded = { ...this.#position };
    return turn;
  }

  /**
   * Passes a message to the handler, unless it is cancelled or has used up its attempts.
   * @param {Turn} turn
   * @returns {AsyncGenerator<Message, void>}
   */
  async *#offer(turn) {
    const { item } = turn, attempt = this.#position.attempts ?? 1;
    if (item.cancelled) return this.#acknowledge(turn);
    if (attempt > this.#maxAttempts) return this.#giveUp(turn, 'error');
    if (this.#retries && attempt > 1) this.#announceRetry(turn, false);
    const delay = this.#retries?.delayBefore(attempt, Date.now() - (item.time_ms ?? 0));
    if (delay) await pause(turn, delay);
    if (this.#suspect) await this.#write({ op: 'save' });
    if (item.cancelled) return this.#acknowledge(turn); // during that pause or write
    if (this.#stopped) return;
    this.busy = true;
    if (this.#timeout > 0) turn.timer = setTimeout(() => this.#timeOut(turn), this.#timeout).unref();
    const { channel, key_seed: seed } = this.#run.assignment;
    try {
      yield withKey({
        ...messageOf(item), channel, attempt, repeat: turn.repeat, signal: turn.controller.signal,
        publish: (name, data) => this.publish(name, data),
        reply: (name, data) => this.#reply(turn, name, data),
        history: ({ limit = 20, published = false } = {}) => this.#history(turn, limit, published),
        published: async () => (await this.#history(turn, 1, true)).published,
      }, seed);
      await turn.replying; // in case the handler has not awaited it
      this.aborted = false;
      if (!this.#stopped) await (failsAtQuota(turn) ? this.#giveUp(turn, 'quota') : this.#acknowledge(turn));
    } finally {
      clearTimeout(turn.timer);
      this.busy = false;
    }
    if (this.#run.finishing) this.#run.stop('shutdown');
  }

  /**
   * Ends a message like a cancel, but with a failure.
   * @param {Turn} turn
   */
  #timeOut(turn) {
    if (turn.acknowledged || turn.controller.signal.aborted) return;
    turn.timedOut = turn.item.cancelled = true;
    turn.controller.abort(new DOMException('the message has exceeded its time limit', 'TimeoutError'));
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
      if (isStream(data)) {
        turn.draft = new Draft((op, text) => this.#write({ op, name, data: text }));
        turn.draftName = name;
        data = await turn.draft.stream(data, turn.controller.signal, this.#retries?.stallLimit(this.#position.attempts ?? 1));
      }
    } catch (error) {
      await this.#awaitRetry(turn, error);
      if (!turn.item.cancelled) throw error;
    }
    if (turn.item.cancelled) {
      await this.#acknowledge(turn);
      return 'cancelled';
    }
    turn.controller.signal.throwIfAborted(); // the data may be incomplete, or an apology for the interruption
    await this.#write({ op: 'reply', name, ...encode(data) });
    turn.acknowledged = this.progress = true;
    return 'complete';
  }

  /**
   * Waits for the time that a RetryError has asked for, if another attempt follows.
   * @param {Turn} turn
   * @param {unknown} error
   */
  async #awaitRetry(turn, error) {
    const causes = causesOf(error), retry = causes.find((cause) => cause instanceof RetryError);
    const isFinal = causes.some((cause) => cause instanceof FinalError);
    const hasAttempts = (this.#position.attempts ?? 1) < this.#maxAttempts;
    if (!this.#retries || !retry || isFinal || !hasAttempts || turn.controller.signal.aborted) return;
    clearTimeout(turn.timer);
    this.#report(`the message ${turn.item.serial} has failed: ${withCauses(error)}`);
    this.#announceRetry(turn, true);
    await pause(turn, retry.after);
    turn.waited = true;
  }

  /**
   * Shows viewers that a running job is between two attempts, or repeats a question. The answer neither waits for that nor depends on it.
   * @param {Turn} turn
   * @param {boolean} delayed this job makes no further attempt
   */
  #announceRetry({ item }, delayed) {
    const run = this.#run, ready = { value: { retrying: item.serial, delayed }, sequence: ++run.readyCalls };
    run.environment.ready(run.assignment, ready, run.controller.signal).catch(() => {});
  }

  /**
   * @param {string} name
   * @param {unknown} data
   */
  async publish(name, data) {
    const turn = this.busy ? this.#turn : undefined;
    const position = { question: turn?.item.serial, origin: turn?.item.origin }, message = { name: checkName(name), ...encode(data) };
    const queue = (this.#publishes ??= new PublishQueue((task) => this.#enqueue(task), (write) => this.#send(write)));
    await (turn?.draft ? turn.draft.interject(() => queue.add(position, message)) : queue.add(position, message));
  }

  /**
   * @param {Turn} turn
   * @param {number} limit
   * @param {boolean} published
   */
  async #history(turn, limit, published) {
    if (!Number.isInteger(limit) || limit < 1 || limit > MAX_TURNS) {
      throw new RangeError(`the option limit is the ${typeof limit} ${limit}; it must be a whole number from 1 to ${MAX_TURNS}`);
    }
    const request = { token: this.#run.assignment.token, before: turn.item.serial, names: this.#names, cancel: this.#cancel, limit, published };
    return historyOf(await this.#run.environment.turns(request, turn.controller.signal));
  }

  /**
   * Acknowledges a message that gets no reply.
   * @param {Turn} turn
   */
  async #acknowledge(turn) {
    if (turn.acknowledged) return;
    turn.acknowledged = this.progress = true;
    const { name, cancelled } = turn.item;
    const isOpen = this.#position.question === turn.item.serial; // a failure may have ended it
    if (isOpen && turn.timedOut) {
      await this.#notifyOfFailure(name, 'timeout');
    } else if (isOpen && cancelled && !this.#position.draft) {
      await this.#write({ op: 'cancel', name: `${name ?? 'message'}.cancelled` }).catch((error) => this.#tolerate(error));
    } else {
      await this.#closeDraft(cancelled ? 'cancel' : 'interrupt');
    }
    this.#unsaved = this.#position.after !== turn.item.serial;
    this.#position = { after: turn.item.serial };
  }

  /**
   * Acknowledges a message with a failure.
   * @param {Turn} turn
   * @param {Failure} reason
   * @param {FinalError} [final]
   */
  async #giveUp(turn, reason, final) {
    await this.#notifyOfFailure(turn.item.name, reason, final);
    await this.#acknowledge(turn);
  }

  /**
   * Ends the question of the position.
   * @param {string | undefined} name of that question
   * @param {Failure} reason
   * @param {FinalError} [final]
   */
  async #notifyOfFailure(name, reason, final) {
    const { question, attempts = 0 } = this.#position;
    const notice = encode({ question, reason, message: final && userMessage(final) }), detail = final ? `: ${withCauses(final)}` : '';
    await this.#closeDraft('interrupt');
    await this.#write({ op: 'fail', name: `${name ?? 'message'}.failed`, ...notice }).catch((error) => this.#tolerate(error));
    this.#report(`the message ${question} was skipped ${explain(reason, Math.min(attempts, this.#maxAttempts))}${detail}`);
  }

  /**
   * Ends a question that an earlier job has begun, without having its message.
   * @param {Failure} reason
   */
  async #dropQuestion(reason) {
    const erased = !this.#position.origin; // nothing may refer to an erased question
    if (this.#position.question && !erased) await this.#notifyOfFailure(this.#names[0], reason);
    else await this.#closeDraft('interrupt');
    this.#position = { after: this.#position.after };
  }

  /** @param {'cancel' | 'interrupt'} op */
  async #closeDraft(op) {
    const name = this.#turn?.draftName;
    if (this.#position.draft) await this.#write(name ? { op, name } : { op }).catch((error) => this.#tolerate(error));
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
    if ('name' in write) checkName(write.name);
    const result = await this.#enqueue(() => this.#send(write));
    if (result.deferred) return result;
    this.#position = result.position;
    this.#unsaved = false;
    this.#saveAt = performance.now() + SAVE_INTERVAL;
    return result;
  }

  /**
   * @template T
   * @param {() => Promise<T>} send
   */
  #enqueue(send) {
    this.#publishes?.seal();
    const written = this.#writes.then(send);
    this.#writes = written.then(() => {}, (error) => error instanceof InnkeeperError || Promise.reject(error));
    this.#writes.catch(() => {}); // the next write reports it
    return written;
  }

  /** Records that the handler has begun its message, without using an attempt. A deployment may kill the process before the job ends. */
  prepareForKill() {
    this.#enqueue(async () => {
      const start = this.#unrecorded;
      if (start) await this.#send({ op: 'save', position: { ...start, attempts: (start.attempts ?? 1) - 1 } });
    });
  }

  /** @param {Write} write */
  async #send(write) {
    const turn = this.#turn;
    // A publish records no position, so after a crash, the next job would not know that the handler has begun.
    const publishes = write.op === 'publish' || write.op === 'publish_many', belongsToQuestion = publishes && write.position?.question;
    if (belongsToQuestion && this.#unrecorded) await this.#send({ op: 'save', position: this.#unrecorded });
    const { environment, assignment: { token } } = this.#run;
    this.blocked = this.#recorded;
    try {
      const result = await environment.writer.write({ position: this.#position, ...write, token }, this.#run);
      this.blocked = false;
      const hasRecorded = write.op !== 'open' && !publishes && !result.deferred;
      this.#recorded ||= hasRecorded;
      if (hasRecorded && turn === this.#turn) this.#unrecorded = undefined;
      return result;
    } catch (error) {
      if (error instanceof InnkeeperError) this.blocked = false;
      if (turn && isOverQuota(error)) turn.overQuota = true;
      throw error;
    }
  }

  /** @param {string} text */
  #report(text) {
    this.#run.environment.client.report(new Error(`on ${JSON.stringify(this.#run.assignment.channel)}, ${text}`));
  }

  onMessage() {
    this.#run.vacancy.extend();
  }

  onGap() {
    this.#report('messages may have expired or been lost before a job read them; to keep them longer, set persist on the namespace');
  }

  /** @param {(item: Item) => boolean} covers */
  onCancel(covers) {
    if (!this.#turn || this.#turn.acknowledged || !covers(this.#turn.item)) return;
    this.#turn.item.cancelled = true;
    this.#turn.controller.abort(new DOMException('the message was cancelled', 'AbortError'));
  }

  /** Makes a waiting loop check its state again. */
  wake() {
    this.#inbox?.bell.ring();
  }

  /** Ends the loop. Writes remain possible. */
  stop() {
    this.aborted ||= this.busy && !this.#stopped;
    this.#stopped = true;
    this.#turn?.controller.abort(this.#run.controller.signal.reason);
    if (this.#inbox) this.#run.environment.stream.detach(this.#inbox);
    this.wake();
  }

  /**
   * Records how far the handler has come, and returns the outcome of the job. An iterator cannot tell a break from an exception, so the
   * last message is settled only here.
   * @param {Result} result
   * @returns {Promise<Result>}
   */
  async close(result) {
    const { reason, vacancy } = this.#run, turn = this.#turn, inbox = this.#inbox;
    this.stop();
    await turn?.replying?.catch(() => {});
    if (turn && !turn.acknowledged) result = await this.#settleOpenMessage(turn, result, reason);
    if (vacancy.expired && inbox) await this.#failRemaining(inbox);
    if (reason === 'vacated') await this.#closeDraft('interrupt');
    await (this.#unsaved ? this.#write({ op: 'save' }) : this.#writes);
    if (reason !== 'vacated') return result;
    const unanswered = (turn && !turn.acknowledged) || (inbox && !inbox.drained);
    this.settled = vacancy.expired || Boolean(inbox && !unanswered);
    return unanswered && result.outcome === 'finished' ? { outcome: 'released' } : result;
  }

  /**
   * Acknowledges or fails the message at which the handler has ended, or leaves it to the next job.
   * @param {Turn} turn
   * @param {Result} result
   * @param {Run['reason']} reason
   * @returns {Promise<Result>}
   */
  async #settleOpenMessage(turn, result, reason) {
    const { vacancy } = this.#run, attempts = this.#position.attempts ?? 1;
    const final = causesOf(result.outcome === 'failed' && result.error).find((cause) => cause instanceof FinalError);
    this.#unsaved = true;
    if (failsAtQuota(turn)) {
      await this.#giveUp(turn, 'quota');
    } else if (turn.item.cancelled || (!reason && result.outcome === 'finished')) {
      await this.#acknowledge(turn);
      if (result.outcome === 'failed') return { outcome: 'released' }; // the handler has let the cancellation propagate
    } else if (vacancy.expired) {
      await this.#giveUp(turn, 'timeout');
    } else if (final) {
      await this.#giveUp(turn, 'rejected', final);
      return { outcome: 'released' }; // a backoff would delay the next question
    } else if (result.outcome === 'failed' && isTooLarge(result.error)) {
      await this.#giveUp(turn, 'too_large');
    } else if (vacancy.hasNoSuccessor && reason !== 'lease-lost') {
      await this.#giveUp(turn, 'error');
    } else if (reason && reason !== 'timeout') {
      this.#position.attempts = attempts - 1;
    } else if (attempts >= this.#maxAttempts) {
      await this.#giveUp(turn, 'error');
    } else if (turn.waited) {
      return { outcome: 'released' }; // that wait replaces the backoff
    }
    return result;
  }

  /**
   * Ends the messages for which the limit of a vacated channel has left no time.
   * @param {Inbox} inbox
   */
  async #failRemaining(inbox) {
    for (const item of inbox.takeMessages()) {
      const turn = await this.#take(item);
      await (item.cancelled ? this.#acknowledge(turn) : this.#giveUp(turn, 'timeout'));
    }
    await this.#dropQuestion('timeout');
  }
}
