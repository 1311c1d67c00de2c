// The public API. "tsc --strict" checks the implementation in src against these declarations. All durations are in milliseconds.

export interface ConnectionOptions {
  /** Base URLs of nodes or of a load balancer. A string may list several, separated by commas. Default: INNKEEPER_URL, or http://127.0.0.1:8080. */
  urls?: string | readonly string[] | undefined;
  /** An API key, as APP.KEY:SECRET. Default: INNKEEPER_KEY. */
  key?: string | undefined;
  /** Ends the call, which then resolves. */
  signal?: AbortSignal | undefined;
  /** Receives the errors from which the library recovers, and the cluster's warnings. Default: console.error. */
  onError?: ((error: Error) => void) | undefined;
}

/** An error that a node has returned. */
export class InnkeeperError extends Error {
  constructor(message: string, code: number, status: number);
  /** Innkeeper's error code, such as 40160. */
  readonly code: number;
  /** The HTTP status. */
  readonly status: number;
}

export interface WorkOptions extends ConnectionOptions {
  /** The worker group. Each channel is assigned to one of its workers. */
  group: string;
  /** Creates the group for the channels that start with this text. Omit it to join an existing group. */
  prefix?: string | undefined;
  /** The most jobs that this worker runs at a time. Default: 1,000. */
  capacity?: number | undefined;
  /** How long the cluster waits for a silent worker before it moves its channels, from 2,000 to 240,000. Default: 8,000. */
  lease?: number | undefined;
  /**
   * Ends a channel's job this long after its first start, even if the channel stays occupied. It is from 1,000 to 365 days, and holds across
   * restarts and workers. The channel then gets no job until it is next occupied or started. By default, there is no limit.
   */
  maxRuntime?: number | undefined;
  /** Ends a channel's job in the same way when it has failed or lost its worker this often. By default, there is no limit. */
  maxAttempts?: number | undefined;
  /** Also run the handler for vacated channels whose last job did not finish. Default: false. */
  finalRuns?: boolean | undefined;
  /** How long a final run may take. Default: 60,000. */
  finalRunTimeout?: number | undefined;
  /** How long jobs keep running after a shutdown has begun. Default: 0. */
  drainTimeout?: number | undefined;
  /** How long a message that is being handled may take after `drainTimeout`. Another worker then starts it again. Default: 20,000. */
  finishTimeout?: number | undefined;
  /**
   * How long a job may keep handling messages after its channel was vacated. The remaining ones then fail. With 0, the job stops immediately,
   * and its messages stay unanswered. With `wake`, each new message starts that time again. Default: 300,000.
   */
  vacatedTimeout?: number | undefined;
  /**
   * The names of the messages that start a job on any channel that has none, even a vacant one. The handler must read them with job.messages().
   */
  wake?: string | readonly string[] | undefined;
  /** Stops a job when its loop has waited this long for a message, or sooner if a question needs its place. It needs wake. By default, jobs keep waiting. */
  idleTimeout?: number | undefined;
  /** How long a handler may take to return after its job was stopped. Default: 5,000. */
  stopTimeout?: number | undefined;
  /** Shut down on SIGTERM and SIGINT. Default: true. */
  handleSignals?: boolean | undefined;
}

export type StopReason = 'vacated' | EndReason | 'idle' | 'shutdown' | 'lease-lost' | 'unreachable' | 'timeout' | 'ended';

/** The job has reached its deadline or `maxRuntime`, or the backend or an operator has stopped it. */
export type EndReason = 'max_runtime' | 'stopped';

/** Options for the constructors of ably-js. */
export interface ClientOptions {
  token: string;
  endpoint?: string;
  /** Set together with realtimeHost if the program's version of ably-js may need them. */
  restHost?: string;
  realtimeHost?: string;
  tls: boolean;
  port: number;
  tlsPort: number;
  fallbackHosts: string[];
  connectivityCheckUrl: string;
  wsConnectivityCheckUrl: string;
  disconnectedRetryTimeout: number;
}

export interface MessageOptions {
  /**
   * The name of the message with which a user cancels earlier ones. If its data or its extras.headers have a field `question`, it cancels only
   * the message with that serial. Users can cancel only the messages with their own client ID.
   */
  cancel?: string | undefined;
  /** Limits a backend's cancel that has neither a question nor a client ID to the messages without a client ID. Default: false. */
  cancelOwn?: boolean | undefined;
  /** How often a message may fail the job. It is then skipped, and NAME.failed is published. Default: 3. */
  maxAttempts?: number | undefined;
  /** Limits each attempt. The message's signal is then aborted, and it fails without another attempt. By default, there is no limit. */
  timeout?: number | undefined;
}

export interface AnswerOptions
  extends ConnectionOptions, Pick<WorkOptions, 'group' | 'prefix' | 'capacity' | 'lease' | 'finishTimeout' | 'handleSignals'>, Pick<MessageOptions, 'cancelOwn'> {
  /** The names of the messages to answer. Default: 'question'. */
  question?: string | readonly string[] | undefined;
  /** The name of the replies. Default: 'answer'. */
  reply?: string | undefined;
  /** The name of the message with which a user cancels questions. Default: 'cancel'. */
  cancel?: string | undefined;
  /** Limits each attempt. The question then fails. Default: 300,000. */
  timeout?: number | undefined;
  /**
   * How long a stream may yield and publish nothing before it is tried again. The limit doubles with each attempt, and the last has none.
   * Default: a fifth of `timeout`, and at least 60,000. 0 turns it off.
   */
  stallTimeout?: number | undefined;
  /** How often the handler may throw for one question. Default: 6, which outlasts an outage of half a minute. */
  maxAttempts?: number | undefined;
}

/**
 * Calls the handler for each question on the group's channels, one at a time in each channel. Its result is the reply: text, bytes, a value
 * for JSON, or an async iterable of text to stream. It ends like `work`.
 */
export function answer<Data = any>(options: AnswerOptions, handler: (m: Message<Data>) => unknown): Promise<void>;

/** Fails the current message without another attempt. Users receive the first 500 characters of its message, and never its cause. */
export class FinalError extends Error {
  constructor(message: string, options?: { cause?: unknown });
}

/** In a handler of `answer`, it delays the next attempt by `after` milliseconds, up to an hour, instead of the usual backoff. */
export class RetryError extends Error {
  constructor(after: number, options?: { cause?: unknown });
  readonly after: number;
}

export interface Message<Data = any> {
  readonly name: string;
  /** Text, a Buffer, or decoded JSON. It is untrusted input. */
  readonly data: Data;
  readonly extras: Record<string, unknown>;
  readonly channel: string;
  /** Identifies the message only within its channel. */
  readonly serial: string;
  /**
   * 32 hexadecimal digits for your own side effects. They are the same in every repeat, and differ between messages, channels, groups, apps
   * and clusters.
   */
  readonly idempotencyKey: string;
  readonly clientId: string | undefined;
  /** In Unix milliseconds. */
  readonly timestamp: number;
  /** Counts from 1. */
  readonly attempt: number;
  /** An earlier job has begun this message, so its side effects may have happened. Unlike `attempt`, it includes deployments. */
  readonly repeat: boolean;
  /** Aborted when the message is cancelled, deleted or erased, or when the job must stop. */
  readonly signal: AbortSignal;
  /**
   * Publishes the one reply, and acknowledges the message in the same write. `data` is text, bytes, a value for JSON, an async iterable of
   * text to stream, or a promise of one of those. Code that follows may never run. It rejects once the job has been stopped, and if a stream
   * ends without any text.
   */
  reply(name: string, data?: unknown): Promise<'complete' | 'cancelled'>;
  /** The same as `job.publish`. */
  publish(name: string, data?: unknown): Promise<void>;
  /** Returns the latest turns before this message: 20 by default, and at most 1,000. */
  history(options?: { limit?: number | undefined; published?: boolean | undefined }): Promise<History<Data>>;
  /** Returns what `job.publish` has published for this message, also in earlier jobs, oldest first. */
  published(): Promise<PastMessage[]>;
}

export type PastMessage<Data = any> = Pick<Message<Data>, 'name' | 'data' | 'extras' | 'serial' | 'clientId' | 'timestamp'>;

/** An earlier message with its final reply. */
export interface Turn<Data = any> {
  readonly question: PastMessage<Data>;
  readonly status: 'complete' | 'cancelled' | 'failed' | 'unanswered';
  /** The complete reply, or the partial text of a cancelled one. */
  readonly reply: PastMessage | undefined;
  /** The messages of `job.publish` for the question. Empty without the option `published`. */
  readonly published: PastMessage[];
}

export interface History<Data = any> {
  /** The earlier messages that the loop selects, oldest first. */
  readonly turns: Turn<Data>[];
  /** Older turns may exist beyond the limit. */
  readonly more: boolean;
  /** The cluster has dropped older messages. */
  readonly expired: boolean;
  /** The messages of `job.publish` for the current message. Empty without the option `published`. */
  readonly published: PastMessage[];
}

export interface Job {
  /**
   * Yields the messages with these names, or all, that the group has not acknowledged, until the job must stop. Requesting the next message
   * acknowledges the previous one. A job has one such loop.
   */
  messages<Data = any>(names?: string | readonly string[], options?: MessageOptions): AsyncIterableIterator<Message<Data>>;
  /**
   * Publishes on the job's channel. It acknowledges nothing, so a job that handles a message again repeats it. While the handler has a message,
   * the published one names it in extras.headers.question, and follows the text that has been streamed so far.
   * It resolves when the cluster has confirmed the message. Calls that do not wait for each other share their round trips and keep their
   * order. With 8 MiB of unconfirmed messages, it rejects with a RangeError.
   */
  publish(name: string, data?: unknown): Promise<void>;
  /**
   * Yields 1 immediately, and the next number after each interval, until the job must stop. A slow round delays the next one, and a final run
   * has only one.
   */
  every(ms: number): AsyncIterableIterator<number>;
  /** Resolves with true after a time, or with false as soon as the job must stop. */
  sleep(ms: number): Promise<boolean>;
  readonly channel: string;
  /** A passive token for this channel, which is valid until the job has ended. */
  readonly token: string;
  /** Increases with each assignment of the channel. */
  readonly fencingToken: number;
  /** When the channel became occupied, in Unix milliseconds. With final runs, this is the oldest occupancy that was not saved. */
  readonly sinceMs: number;
  /** The channel is vacant, so the handler must save its work and return without waiting for a stop. */
  readonly finalRun: boolean;
  /** When the session ends by its terms or by `maxRuntime`, in Unix milliseconds on the cluster's clock. It changes with the terms. */
  readonly deadlineMs?: number | undefined;
  /** The `data` of the channel's terms when this job started. */
  readonly data?: any;
  /**
   * Tells the channel's viewers that the job can be used, including those who attach later. They receive the value with the job's state, until
   * the job ends or calls this again. It is a value for JSON of up to 4 KiB, by default true. The call resolves when the cluster has stored
   * it, and does nothing once the job has been stopped.
   */
  ready(value?: unknown): Promise<void>;
  /** The base URL of the node that the worker currently uses. Read it again for each request. */
  readonly url: string;
  readonly clientOptions: ClientOptions;
  /** Aborted when the job must stop. */
  readonly signal: AbortSignal;
  /** Resolves when the job must stop, or with 'ended' when its handler has ended. It never rejects. Racing it in a loop leaks memory; use `sleep`. */
  readonly stopped: Promise<StopReason>;
  /** Undefined until the job must stop. */
  readonly reason: StopReason | undefined;
  /** The reason, if the cluster has ended the job regardless of its subscribers. */
  readonly endReason?: EndReason | undefined;
  /**
   * Returns channel parameters with which a subscriber receives the messages from shortly before `sinceMs`, or after a message's serial, and then the live ones.
   */
  params(serial?: string): { after: string };
  /** Declares that the work is complete, so that the handler may return before a stop. The channel gets no job until it is next occupied. */
  finish(): void;
}

/**
 * Runs the handler for each channel that is assigned to this process. Resolves after a shutdown, and rejects if the cluster refuses the worker.
 * An unreachable cluster is retried indefinitely.
 */
export function work(options: WorkOptions, handler: (job: Job) => unknown): Promise<void>;

export interface TermsOptions extends Pick<ConnectionOptions, 'urls' | 'key' | 'onError'> {
  /** A worker group that exists. The key needs "work" on its prefix. */
  group: string;
  channel: string;
  /** Ends the call, which then rejects. Otherwise, an unreachable cluster is retried for a minute. */
  signal?: AbortSignal | undefined;
}

/** An omitted term keeps its value, and null removes it. */
export interface SetTermsOptions extends TermsOptions {
  /** When the session ends, in Unix milliseconds. It replaces `maxRuntime`, and a later one does not restart the job. */
  deadlineMs?: number | null | undefined;
  /** A value for JSON of up to 4 KiB, which later jobs receive as `job.data`. Viewers never see it. */
  data?: unknown;
  /** Replaces the delay of the channel's namespace. */
  vacatedDelay?: number | null | undefined;
}

/** What the backend has set for a channel. */
export interface Terms {
  readonly deadlineMs: number | undefined;
  readonly data: any;
  readonly vacatedDelay: number | undefined;
  /** When the cluster removes the terms, in Unix milliseconds. It is undefined without a deadline, and while the channel is in use. */
  readonly expiresMs: number | undefined;
}

/** A channel's terms, and the state of its job as viewers receive it. */
export interface Session {
  readonly channel: string;
  readonly group: string;
  readonly state: 'waiting' | 'running' | 'retrying' | 'ended';
  readonly reason: string | undefined;
  /** When the state began, in Unix milliseconds, or 0 if the channel is vacant. */
  readonly timeMs: number;
  /** The deadline that applies, from the terms or from `maxRuntime`. */
  readonly deadlineMs: number | undefined;
  /** The channel's place in the queue, counted from 1. */
  readonly position: number | undefined;
  /** The value of `job.ready`. */
  readonly ready: any;
  readonly terms: Terms | undefined;
}

/** Sets a channel's terms, before or during its session. It rejects with an InnkeeperError if the cluster refuses them. */
export function setTerms(options: SetTermsOptions): Promise<Session>;

/** Returns a channel's terms, and the state of its job. */
export function getTerms(options: TermsOptions): Promise<Session>;

/** Removes a channel's terms. A running job returns to `maxRuntime`. */
export function deleteTerms(options: TermsOptions): Promise<Session>;

export interface SentMessage {
  name: string;
  data: unknown;
}

export interface FakeJob extends Job {
  /** What the handler has replied and published. A streamed reply appears once, with its whole text. */
  readonly sent: readonly SentMessage[];
  /** Vacates the channel. That also happens when the loop has handled all messages. */
  stop(): void;
  /** The latest value of `ready()`. */
  readonly readyValue: unknown;
  /** The handler has called `finish()`. */
  readonly finished: boolean;
  /** Runs a handler as a worker does, and rejects if the job fails, as it does after an early return. The job can then no longer publish. */
  run(handler: (job: Job) => unknown): Promise<void>;
}

/** Returns a job for the unit tests of a handler. It needs no cluster. */
export function fakeJob(options?: {
  channel?: string;
  messages?: readonly { name: string; data?: unknown; clientId?: string }[];
  /** Makes the first message a repeat, for which an earlier job has published these. */
  alreadyPublished?: readonly { name: string; data?: unknown }[];
  /** How many rounds `every` yields, without waiting, before the channel is vacated. Default: 1. */
  rounds?: number;
  /** The app's limit of that name, in bytes. Default: 65,536. */
  messageSize?: number;
  /** The channel's terms. The deadline does not stop a fake job. */
  data?: unknown;
  deadlineMs?: number;
}): FakeJob;

/**
 * Returns a signed webhook request for the tests of a receiver. Events get an id, seq, app and time_ms unless they have them. By default each
 * request names a new rule, so that a receiver never skips its events because of another test.
 */
export function fakeDelivery(
  events: readonly (Partial<WebhookEvent> & { type: string })[], options: { secret: string; app?: string; rule?: string },
): { body: string; headers: Record<string, string> };

export interface Change {
  type: 'occupied' | 'vacated';
  channel: string;
  /** The seq of the event that began this occupancy. */
  seq: number;
}

/** Maps each occupied channel to the seq of the event that occupied it. The library keeps updating it. */
export type Occupied = ReadonlyMap<string, number>;

export interface WatchOptions extends ConnectionOptions {
  /** Only the channels that start with this text. Default: all. */
  prefix?: string | undefined;
  /** Called after all differences of a listing were reported: at the start, and after a gap or a restore. */
  onSync?: ((occupied: Occupied) => unknown) | undefined;
}

/**
 * Reports the occupied channels, and then each change, one call at a time. Rejects if the cluster refuses the key or a callback throws.
 * An unreachable cluster is retried indefinitely.
 */
export function watch(options: WatchOptions, onChange: (change: Change, occupied: Occupied) => unknown): Promise<void>;

/** An event in the innkeeper format. Its other fields depend on its type. */
export interface WebhookEvent {
  id: string;
  app: string;
  /** Such as occupied, vacated or gap. Ignore types that you do not recognize. */
  type: string;
  /** Absent from limit events, and from gaps in state events. */
  channel?: string;
  seq?: number;
  time_ms?: number;
  /** In a vacated event, the seq of the matching occupied event. */
  ends?: number;
  /**
   * When the last subscriber of a vacated event, or the user of a member_removed event, left, in Unix milliseconds. It is absent from
   * reconciled events, and from those that were stored below feature level 9. A job_ended event has it if the channel was vacated during the job.
   */
  left_ms?: number;
  /**
   * With `left_ms`: goodbye, connection_lost, disconnected, proxy_restart, node_shutdown, node_failure, cluster_outage or unknown. Later
   * versions may add others. A gap can have a reason too, such as restore. In job_ended and session_ended events, it says why the job or session has ended.
   */
  reason?: string;
  /** In job_started and job_ended events, like `worker`, `fencing_token` and `started_ms`. */
  group?: string;
  worker?: string;
  fencing_token?: number;
  started_ms?: number;
  /** In a job_ended event. */
  ended_ms?: number;
  /** How long the job has run, including a bounded part of each outage of the cluster. With `left_ms`, bill at most `left_ms - started_ms`. */
  duration_ms?: number;
  /** Set if the library has derived the event from a listing, after a gap or a restore. */
  reconciled?: boolean;
  [field: string]: unknown;
}

/** Stores how far the events of each app, rule and channel have been handled. */
export interface Positions<Transaction = void> {
  /**
   * Calls `handle` with the key's position, if it has one, and stores the result. If `handle` rejects, so must this.
   * A store that several processes share must lock the key meanwhile, as SELECT ... FOR UPDATE does. The transaction that it passes
   * reaches the event handler.
   */
  update(key: string, handle: (position: string | null | undefined, transaction: Transaction) => Promise<string>): Promise<unknown>;
  /** Returns each key that starts with the prefix, with its position. The option `reconcileKey` of `receive` needs it. */
  scan?(prefix: string): StoredPositions | PromiseLike<StoredPositions>;
}

/** Pairs of a key and its position. */
export type StoredPositions = Iterable<readonly string[]> | AsyncIterable<readonly string[]>;

/** Keeps the most recently updated positions in memory, and prefers those of occupied channels. */
export class MemoryPositions implements Positions {
  /** @param limit Default: 100,000. */
  constructor(limit?: number);
  update(key: string, handle: (position: string | undefined) => Promise<string>): Promise<void>;
  scan(prefix: string): [string, string][];
}

export interface ReceiveOptions<Transaction = void> {
  /** The rule's secrets. A signature with any of them is accepted. */
  secrets: string | readonly string[];
  /** Default: one MemoryPositions for the whole process. */
  positions?: Positions<Transaction> | undefined;
  /**
   * An API key of the rule's app, with channel-metadata on all channels. With it, the handler receives the occupied and vacated events that
   * correct its state after a gap or a restore. It has no default.
   */
  reconcileKey?: string | undefined;
  /** Where to use that key. Default: INNKEEPER_URL, or http://127.0.0.1:8080. */
  urls?: string | readonly string[] | undefined;
}

/** The headers of node:http or of the Fetch API. */
export type RequestHeaders = { get(name: string): string | null } | Record<string, string | string[] | undefined>;

/** A request is not authentic, or is too old. Respond with status 401. */
export class SignatureError extends Error {}

/**
 * Verifies a webhook request, and calls the handler for each new event, in order for each channel. Respond with 2xx if it resolves.
 * It rejects with a SignatureError, or with the handler's error.
 */
export function receive<Transaction = void>(
  body: string | Uint8Array | ArrayBuffer, headers: RequestHeaders, options: ReceiveOptions<Transaction>,
  handler: (event: WebhookEvent, transaction: Transaction) => unknown,
): Promise<void>;
