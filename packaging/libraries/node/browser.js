// Turns an Ably channel into the turns of a conversation. It imports nothing, so a page can load this file without a bundler.

/** @import { ChatChannel, ChatEvent, ChatJob, ChatMessage, ChatPage, ChatState, ChatStateChange, ChatTurn } from './browser.js' */
/** @typedef {Map<string, ChatMessage>} Messages the latest version of each message, by its serial */
/** @typedef {(message: ChatMessage) => 'question' | 'reply' | 'event' | undefined} KindOf */
/**
 * @typedef {object} Retry
 * @property {number} failedAt later replies belong to the next attempt; it is Infinity while the failed job still waits
 * @property {number} startedAt the earliest possible start of the failed job, or Infinity if that is unknown
 * @property {string} [question] its serial, if the worker has named it
 */

const PAGE_SIZE = 200;
/** Bounds the search in a channel that has mostly other messages. */
const MAX_PAGES = 25;
/** Bounds the events that a page collects while it stays open on such a channel. */
const MAX_LIVE_EVENTS = PAGE_SIZE * MAX_PAGES;
const RELOAD_PAUSE = 3000;
const JOB_STATE = '[meta]job';
const IN_PROGRESS = ['waiting', 'streaming', 'interrupted'];

/**
 * Nodes refuse a user's message with both headers, so nothing else can be trusted as a reply.
 * @param {ChatMessage} message
 */
const isReply = ({ extras }) => Boolean(extras?.headers?.status && extras.headers.question);

/** @param {ChatMessage} message */
const isDeleted = ({ action }) => action === 'message.delete';

/** @param {ChatMessage} message */
const versionOf = ({ version, serial = '' }) => version?.serial ?? serial;

/** @param {ChatMessage} message */
const changedAt = ({ version, timestamp = 0 }) => version?.timestamp ?? timestamp;

/**
 * Applies a message or an edit, unless it is already included.
 * @param {Messages} messages
 * @param {ChatMessage} message
 */
function apply(messages, message) {
  const { serial = '', action } = message, known = messages.get(serial);
  if (known && versionOf(message) <= versionOf(known)) return;
  if (action !== 'message.append') messages.set(serial, { ...message, data: message.data ?? known?.data, extras: message.extras ?? known?.extras });
  else if (known) messages.set(serial, { ...known, data: known.data + message.data, version: message.version });
}

/**
 * Gives a message that was loaded again the data object that the page already has.
 * @param {ChatMessage | undefined} known
 * @param {ChatMessage} loaded
 */
function withKnownData(known, loaded) {
  const unchanged = known && versionOf(known) === versionOf(loaded) && JSON.stringify(known.data) === JSON.stringify(loaded.data);
  return unchanged ? { ...loaded, data: known.data } : loaded;
}

/**
 * Returns the previous object or array if it has the same members, so that a page can skip what has not changed.
 * @template T
 * @param {any} previous
 * @param {T} next
 * @returns {T}
 */
function reuse(previous, next) {
  if (!previous || !next) return next;
  if (Array.isArray(next)) return next.length === previous.length && next.every((member, i) => member === previous[i]) ? previous : next;
  for (const key in next) if (previous[key] !== next[key]) return next;
  return previous;
}

/**
 * @param {Messages} messages
 * @param {ChatMessage | undefined} reply the latest of a question
 * @param {boolean} passed a later question has a reply, and workers answer in order
 * @returns {Pick<ChatTurn, 'status' | 'answer' | 'failure'>}
 */
function stateOf(messages, reply, passed) {
  if (!reply || isDeleted(reply)) return { status: reply || passed ? 'unanswered' : 'waiting', answer: undefined, failure: undefined };
  const { status, replaces } = reply.extras.headers;
  if (status === 'failed') return { status, answer: undefined, failure: { reason: reply.data?.reason, message: reply.data?.message } };
  return { status, answer: reply.data ?? messages.get(replaces)?.data, failure: undefined };
}

/**
 * Reports whether a job's failure concerns the question that is next for the workers, and they have written no reply since.
 * @param {Retry | undefined} retry
 * @param {ChatMessage} question
 * @param {ChatMessage | undefined} latestReply to any question
 */
function isRetried(retry, question, latestReply) {
  if (!retry) return false;
  const isConcerned = retry.question ? retry.question === question.serial : (question.timestamp ?? 0) <= retry.failedAt;
  if (!isConcerned) return false;
  if (!latestReply) return true;
  // A job also fails when it gives up on the previous question.
  const hasGivenUp = latestReply.extras.headers.status === 'failed' && changedAt(latestReply) >= retry.startedAt;
  return changedAt(latestReply) <= retry.failedAt && !hasGivenUp;
}

/**
 * Returns all turns and events, oldest first. An event that a job has published for a question is part of that turn.
 * @param {Messages} messages
 * @param {KindOf} kindOf
 * @param {Retry | undefined} retry
 * @param {ChatState['timeline']} previous its entries are reused where nothing has changed
 * @returns {(ChatTurn | ChatEvent)[]}
 */
function timelineOf(messages, kindOf, retry, previous) {
  const known = new Map(previous.flatMap((entry) => (entry.type === 'turn' ? [entry, ...entry.events] : [entry])).map((entry) => [entry.serial, entry]));
  const ordered = [...messages].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, message]) => message);
  const allReplies = ordered.filter(isReply), replies = new Map(allReplies.map((reply) => [reply.extras.headers.question, reply]));
  const questions = ordered.filter((message) => kindOf(message) === 'question' && !isDeleted(message));
  const latestAnswered = questions.map(({ serial }) => replies.has(serial)).lastIndexOf(true);
  const states = questions.map(({ serial }, i) => stateOf(messages, replies.get(serial), i < latestAnswered));
  const next = questions.findIndex(({ extras }, i) => i >= latestAnswered && !extras?.imported && IN_PROGRESS.includes(states[i].status));
  if (next >= 0 && isRetried(retry, questions[next], allReplies.at(-1))) states[next] = { ...states[next], status: 'retrying' };

  const eventsOf = new Map(questions.map(({ serial }) => [serial, /** @type {ChatEvent[]} */ ([])]));
  /** @type {(ChatTurn | ChatEvent)[]} */
  const timeline = [];
  for (const { serial = '', name = '', data, clientId, timestamp = 0, extras } of ordered.filter((message) => kindOf(message) === 'event' && !isDeleted(message))) {
    const ofTurn = clientId ? undefined : eventsOf.get(extras?.headers?.question); // users can set that header, but jobs have no client ID
    (ofTurn ?? timeline).push(reuse(known.get(serial), { type: 'event', serial, name, data, clientId, timestamp }));
  }
  questions.forEach(({ serial = '', data, clientId, timestamp = 0 }, i) => {
    const old = /** @type {Partial<ChatTurn> | undefined} */ (known.get(serial));
    const failure = reuse(old?.failure, states[i].failure), events = reuse(old?.events, eventsOf.get(serial) ?? []);
    timeline.push(reuse(old, { type: 'turn', serial, question: data, clientId, timestamp, ...states[i], failure, events }));
  });
  return timeline.sort((a, b) => (a.serial < b.serial ? -1 : 1));
}

/**
 * Reads backwards until it has enough questions. The list begins at `first`, and `older` continues before it. At the start of the history,
 * both are empty. `items` has everything that was read, which can begin before `first`.
 * @param {ChatPage} page
 * @param {KindOf} kindOf
 * @param {{ limit: number, until?: string | undefined, maxPages?: number }} extent it also reads as far as the serial `until`
 * @returns {Promise<{ items: ChatMessage[], first: string, older?: ChatPage }>}
 */
async function readHistory(page, kindOf, { limit, until, maxPages = MAX_PAGES }) {
  /** @type {ChatMessage[]} */
  const items = [];
  for (let pages = 1, questions = 0; ; pages++) {
    items.push(...page.items);
    let end = pages >= maxPages ? page.items.length : 0;
    for (const [i, message] of page.items.entries()) {
      if (kindOf(message) === 'question') questions++;
      if (questions < limit || (until && (message.serial ?? '') > until)) continue;
      end = i + 1;
      break;
    }
    const current = page, rest = page.items.slice(end);
    const hasOlder = page.hasNext() || rest.some((message) => kindOf(message) === 'question');
    if (end > 0 && hasOlder) {
      return { items, first: page.items[end - 1].serial ?? '', older: { items: rest, hasNext: () => current.hasNext(), next: () => current.next() } };
    }
    const next = await page.next();
    if (!next) return { items, first: '' };
    page = next;
  }
}

/** @type {WeakMap<ChatChannel, Set<(message: ChatMessage) => void>>} */
const jobListeners = new WeakMap();

/**
 * Returns the listeners for the states of a channel's jobs. While there are any, each attach has the parameter jobs. The channel's options
 * belong to the page, so they do not change, and its own listeners receive the states only if it has set that parameter.
 * @param {ChatChannel} channel
 */
function jobListenersOf(channel) {
  const { attachImpl, onEvent } = channel, known = jobListeners.get(channel);
  if (known || !attachImpl || !onEvent) return known;
  /** @type {Set<(message: ChatMessage) => void>} */
  const listeners = new Set();
  const pageAsks = () => Boolean(channel.channelOptions?.params?.jobs) || /^\[[^\]]*[?&]jobs=/.test(channel.name);
  let isHidden = !pageAsks() && !channel.params?.jobs;
  channel.attachImpl = () => {
    const options = channel.channelOptions ?? {};
    isHidden = !pageAsks();
    if (isHidden && listeners.size > 0) channel.channelOptions = { ...options, params: { ...options.params, jobs: 'state' } };
    try {
      attachImpl.call(channel);
    } finally {
      channel.channelOptions = options;
    }
  };
  channel.onEvent = (messages) => {
    const isJobState = messages[0]?.name === JOB_STATE; // nodes send each state separately
    if (isJobState && isHidden) for (const listener of listeners) listener(messages[0]);
    else onEvent.call(channel, messages);
  };
  jobListeners.set(channel, listeners);
  return listeners;
}

/**
 * Removes and returns the oldest event of the most frequent name, so that noise does not displace the messages of people and tools.
 * @param {Map<string | undefined, string[]>} serialsByName
 */
function takeExcess(serialsByName) {
  const [name, serials] = [...serialsByName].reduce((most, next) => (next[1].length > most[1].length ? next : most));
  if (serials.length === 1) serialsByName.delete(name);
  return serials.shift() ?? '';
}

/**
 * Returns an error if an attached channel will receive no messages. ably-js only logs that.
 * @param {ChatChannel} channel
 */
function modeError({ name, modes = ['subscribe'] }) {
  if (modes.some((mode) => mode === 'subscribe' || mode === 'message_subscribe')) return undefined;
  return new Error(`the channel ${JSON.stringify(name)} is attached without the mode subscribe; add it to the token's capability and to the channel's modes`);
}

/** @type {typeof import('./browser.js').openChat} */
export async function openChat(channel, onChange, options = {}) {
  const { question = 'question', cancel = 'cancel', events, group, jobStates = true, limit = 100, signal, onError = console.error } = options;
  if (typeof onChange !== 'function') throw new TypeError('openChat needs a channel and a function: openChat(channel, (turns) => render(turns))');
  if (!Number.isInteger(limit) || limit < 1) throw new RangeError(`the option limit is the ${typeof limit} ${limit}; it must be a whole number from 1`);
  if (events !== undefined && !Array.isArray(events)) throw new TypeError(`the option events is ${events}; it must be a list of names, such as ['agent']`);
  signal?.throwIfAborted();
  const connection = channel.client?.connection;
  /** @type {Messages} */
  let messages = new Map();
  /** @type {ChatState} */
  let state = { turns: [], timeline: [], hasOlder: false, job: undefined, error: undefined };
  /** @type {{ first: string, older?: ChatPage } | undefined} where the list begins, once the history is loaded */
  let extent;
  /** @type {ChatMessage[] | undefined} the live messages since the current load of the latest turns began */
  let arrived;
  /** @type {ChatMessage[] | undefined} the same for the current load of older turns */
  let arrivedDuringOlder;
  /** @type {Promise<void> | undefined} */
  let loadingOlder;
  /** @type {Promise<void> | undefined} */
  let pendingUpdate;
  /** @type {Map<string | undefined, string[]>} the serials of the events that have arrived live, by name and oldest first */
  const liveEvents = new Map();
  let liveEventCount = 0;
  /** The first of those serials, and the highest that was dropped. A reload does not add the events between them again. */
  let firstLive = '', latestDropped = '';
  /** How many messages of the history the page has read or received, including those that it does not keep. */
  let span = 0;
  /** @type {Map<string, { job: ChatJob, startedAt: number, retry: Retry | undefined }>} by worker group */
  const jobs = new Map();
  /** @type {Record<'connection' | 'channel' | 'history', Error | undefined>} */
  const errors = { connection: undefined, channel: undefined, history: undefined };
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  let timer;
  /** @type {{ resolve: (value?: unknown) => void, reject: (error: unknown) => void }} */
  let opening;
  const opened = new Promise((resolve, reject) => (opening = { resolve, reject }));
  let isOpen = false, closed = false;

  /** @type {KindOf} */
  function kindOf(message) {
    const { serial, name = '', action, extras } = message;
    if (isReply(message)) return 'reply';
    if (name === question) return 'question';
    const isInHistory = serial && !extras?.ephemeral && action !== 'meta' && action !== 'message.summary';
    return isInHistory && (events ? events.includes(name) : name !== cancel) ? 'event' : undefined;
  }

  /** Derives the state, and reports whether it has changed. */
  function update() {
    if (!extent || closed) return false;
    const { first, older } = extent, previous = state;
    // Among several groups, the one that answers is unknown. Without the parameter, the last state may be outdated.
    const [known] = jobs.size === 1 && channel.params?.jobs ? jobs.values() : [];
    const timeline = reuse(state.timeline, timelineOf(messages, kindOf, known?.retry, state.timeline).filter(({ serial }) => serial >= first));
    const turns = reuse(state.turns, timeline.filter((entry) => entry.type === 'turn'));
    const error = errors.connection ?? errors.channel ?? errors.history;
    state = reuse(state, { turns, timeline, hasOlder: Boolean(older), job: reuse(state.job, known?.job), error });
    return state !== previous;
  }

  function notify() {
    if (update()) onChange(state.turns, state);
  }

  /** Combines the changes of the current task into one call. */
  function notifySoon() {
    pendingUpdate ??= Promise.resolve().then(() => {
      pendingUpdate = undefined;
      notify();
    }).catch(onError);
  }

  /** @param {ChatMessage} message */
  function receiveJobState({ data }) {
    if (group !== undefined && data.group !== group) return;
    let { startedAt = Infinity, retry } = jobs.get(data.group) ?? {};
    // A retry lasts while the next job runs, until that job writes a reply.
    if (data.state === 'retrying' && retry?.failedAt !== data.time_ms) retry = { failedAt: data.time_ms, startedAt };
    if (data.state === 'running' && retry?.failedAt === Infinity) retry = { ...retry, failedAt: data.time_ms };
    // A job of answer names the question that it repeats, or for which it waits after a RetryError.
    if (data.ready?.retrying) retry = { question: data.ready.retrying, failedAt: data.ready.delayed ? Infinity : data.time_ms, startedAt: Infinity };
    if (data.state === 'running' || data.state === 'retrying') startedAt = data.time_ms; // a page can miss the state of a short job
    if (data.state === 'ended') retry = undefined;
    jobs.set(data.group, { job: { state: data.state, reason: data.reason, position: data.position, deadlineMs: data.deadline_ms }, startedAt, retry });
    notifySoon();
  }

  /** @param {ChatMessage} event */
  function addLiveEvent({ name, serial = '' }) {
    firstLive ||= serial;
    if (!liveEvents.has(name)) liveEvents.set(name, []);
    liveEvents.get(name)?.push(serial);
    if (++liveEventCount <= MAX_LIVE_EVENTS) return;
    const dropped = takeExcess(liveEvents);
    messages.delete(dropped);
    if (dropped > latestDropped) latestDropped = dropped;
  }

  /** @param {ChatMessage} message one that the page does not have */
  function wasDropped(message) {
    const { serial = '' } = message;
    return serial >= firstLive && serial <= latestDropped && kindOf(message) === 'event';
  }

  /** @param {ChatMessage} message */
  function receive(message) {
    if (message.name === JOB_STATE) return receiveJobState(message);
    const { serial = '' } = message, kind = kindOf(message), isNew = !messages.has(serial);
    const isEdit = versionOf(message) !== serial; // it may have no name, and belong to a message that is still loading
    if (kind || isEdit) for (const list of [arrived, arrivedDuringOlder]) list?.push(message);
    if (!isEdit && !message.extras?.ephemeral) span++;
    if (!kind && isNew) return;
    apply(messages, message);
    if (kind === 'event' && isNew) addLiveEvent(message);
    if (kind === 'event') notifySoon(); // they can arrive in large batches
    else notify();
  }

  /** @param {ChatMessage[]} list */
  function applyAll(list) {
    for (const message of list) if (kindOf(message) || messages.has(message.serial ?? '')) apply(messages, message);
  }

  /** The subscription precedes the request, so the two overlap, and apply skips what they share. */
  async function loadLatest() {
    const live = arrived = /** @type {ChatMessage[]} */ ([]);
    const range = { limit, until: state.timeline[0]?.serial, maxPages: MAX_PAGES + Math.floor(span / PAGE_SIZE) };
    const history = await channel.history({ limit: PAGE_SIZE }).then((page) => readHistory(page, kindOf, range))
      .catch((error) => (arrived === live ? Promise.reject(error) : undefined));
    if (!history || arrived !== live) return; // a later load has begun, or the chat is closed
    // The page keeps what has expired from the history. It forgets later messages that are missing, because a restore has undone them.
    const { items, ...loaded } = history, oldest = items.at(-1)?.serial, known = messages;
    messages = new Map([...known].filter(([serial]) => !loaded.first && (!oldest || serial < oldest)));
    span = items.length + live.length;
    applyAll(items.filter((item) => known.has(item.serial ?? '') || !wasDropped(item)).map((item) => withKnownData(known.get(item.serial ?? ''), item)).concat(live));
    arrived = errors.history = undefined;
    const isFirst = !extent;
    extent = loaded;
    if (update() || isFirst) onChange(state.turns, state);
    opening.resolve();
  }

  function load() {
    clearTimeout(timer);
    loadLatest().catch((error) => {
      opening.reject(error);
      if (!isOpen) return;
      arrived = undefined;
      timer = setTimeout(() => channel.state === 'attached' && load(), RELOAD_PAUSE); // otherwise the next attach loads it
      errors.history = error;
      notifySoon();
      onError(error);
    });
  }

  async function loadOlder() {
    while (extent?.older && !closed) {
      const from = extent, live = arrivedDuringOlder = /** @type {ChatMessage[]} */ ([]);
      const { items, ...loaded } = await readHistory(extent.older, kindOf, { limit }).finally(() => (arrivedDuringOlder = undefined));
      if (extent !== from) continue; // the latest turns were loaded again meanwhile, so these may not adjoin them
      applyAll(items.concat(live));
      span += items.length;
      extent = loaded;
      notify();
      if (arrived) load(); // the load in progress would end before these turns, and remove them
      return;
    }
  }

  /**
   * @param {'connection' | 'channel'} source
   * @param {Error | undefined} error undefined if the source works again
   * @param {boolean} [isIntended] the page has caused it
   */
  function setError(source, error, isIntended) {
    const isKnown = Object.values(errors).some((other) => other?.message === error?.message); // channels repeat the errors of their connection
    if (error?.message !== errors[source]?.message) errors[source] = error;
    if (error && !isKnown && !isIntended) onError(error);
    notify();
  }

  /** @param {ChatStateChange} change */
  function onConnectionChange({ current, reason }) {
    if (current === 'connected') setError('connection', undefined);
    if (['disconnected', 'suspended', 'failed', 'closed'].includes(current)) setError('connection', reason ?? new Error(`the connection is ${current}`), current === 'closed');
  }

  /** @param {ChatStateChange} change */
  function onChannelChange({ current, reason, resumed }) {
    if (current === 'attached') {
      if (!resumed || errors.history) load();
      setError('channel', modeError(channel));
    } else if (current === 'detached') { // ably-js attaches again if a node has detached it, so this is the page's own request
      setError('channel', new Error(`the channel ${JSON.stringify(channel.name)} is detached; attach it to continue`), true);
    } else if (reason) {
      setError('channel', reason);
    }
  }

  /** A new token can remove or restore the mode subscribe. ably-js has no public event for that, and it can follow the connection's. */
  function onModes() {
    if (channel.state === 'attached') onChannelChange({ current: 'attached', resumed: !errors.channel });
  }

  function close() {
    closed = true;
    arrived = undefined;
    clearTimeout(timer);
    channel.unsubscribe(receive);
    jobListeners.get(channel)?.delete(receiveJobState);
    channel.off(onChannelChange);
    channel._attachedReceived?.off(onModes);
    connection?.off(onConnectionChange);
    signal?.removeEventListener('abort', abort);
  }

  function abort() {
    close();
    opening.reject(signal?.reason);
  }

  async function attach() {
    const wasAttached = channel.state === 'attached', watchesJobs = jobStates && jobListenersOf(channel)?.add(receiveJobState);
    // subscribe does not attach below ChannelProvider. It throws on a failed channel, unless attach has been called.
    await Promise.all([channel.attach(), channel.subscribe(receive)]);
    if (closed) return;
    const error = modeError(channel);
    if (error) throw error;
    // A node sends the current state after each attach. Attaching again neither loses nor repeats messages.
    if (watchesJobs && (wasAttached || !channel.params?.jobs)) channel.attachImpl?.();
    channel.on(onChannelChange);
    channel._attachedReceived?.on(onModes);
    load();
  }

  try {
    signal?.addEventListener('abort', abort);
    connection?.on(onConnectionChange);
    if (connection?.state === 'disconnected') onConnectionChange({ current: connection.state, reason: connection.errorReason });
    attach().catch((error) => opening.reject(error));
    await opened;
    isOpen = true;
  } catch (error) {
    close();
    throw error;
  }
  return {
    get turns() {
      return state.turns;
    },
    get state() {
      return state;
    },
    ask: async (data) => (await channel.publish(question, data)).serials[0] ?? '',
    async cancel(serial) {
      await channel.publish(cancel, { question: serial });
    },
    loadOlder: () => (loadingOlder ??= loadOlder().finally(() => (loadingOlder = undefined))),
    close,
  };
}
