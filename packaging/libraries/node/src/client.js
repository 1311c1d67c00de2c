// HTTP requests to the nodes of a cluster.
import http from 'node:http';
import https from 'node:https';
import { clearTimeout, setTimeout } from 'node:timers'; // the global timers of other runtimes may lack refresh()
import { Resolver } from './resolver.js';

/** @import { ConnectionOptions } from '../index.js' */

/** The shortest time between two reports of failed requests. */
const REPORT_INTERVAL = 5000;
/** Nodes send a heartbeat every second in a response of JSON lines. */
export const MAX_SILENCE = 3000;
/** How long an unused connection stays open. */
const MAX_IDLE = 4000;
export const RETRY_PAUSE = 200;
/** Cloudflare Workers resolve names themselves, and refuse the option lookup. */
const isWorkerd = 'WebSocketPair' in globalThis;

/** @typedef {{ message: string, code: number, statusCode: number }} Failure */

export class InnkeeperError extends Error {
  /**
   * @param {string} message
   * @param {number} code
   * @param {number} status
   */
  constructor(message, code, status) {
    super(`${message} (code ${code})`);
    this.name = 'InnkeeperError';
    this.code = code;
    this.status = status;
  }
}

/** @param {Failure} failure */
export const errorOf = ({ message, code, statusCode }) => new InnkeeperError(message, code, statusCode);

/**
 * Reports whether repeating the request cannot help.
 * @param {unknown} error
 */
export const isPermanent = (error) => error instanceof InnkeeperError && error.status < 500 && error.status !== 429;

/** @param {unknown} error */
export function describe(error) {
  if (error instanceof AggregateError && !error.message) return error.errors.join(', ') || error.name; // one for each address of a host
  if (error instanceof Error) return error.message || error.name;
  try {
    return String(error);
  } catch {
    return 'an object without a description was thrown';
  }
}

/** @param {string} text */
function parseUrl(text) {
  const url = URL.canParse(text.trim()) ? new URL(text.trim()) : undefined;
  if (!url || !['http:', 'https:'].includes(url.protocol)) {
    throw new TypeError(`the address ${JSON.stringify(text)} is not an HTTP URL; use one such as http://127.0.0.1:8080`);
  }
  return url.origin + url.pathname.replace(/\/+$/, '');
}

/** @param {http.Agent & { options?: object }} standard has the settings of the process, such as its certificates */
const poolOptions = (standard) => ({ ...standard.options, keepAlive: true, timeout: MAX_IDLE, maxSockets: Infinity, maxTotalSockets: Infinity });

export class Client {
  #authorization;
  #onError;
  #reportedAt = -Infinity;
  #resolver = new Resolver();
  #prefetched = 0;
  /** These pools are unlimited and private, so the lease never waits for a job's requests. */
  #agents = { http: new http.Agent(poolOptions(http.globalAgent)), https: new https.Agent(poolOptions(https.globalAgent)) };

  /** @param {ConnectionOptions} options */
  constructor({ urls = process.env.INNKEEPER_URL || 'http://127.0.0.1:8080', key = process.env.INNKEEPER_KEY, onError }) {
    if (!key?.includes(':')) throw new TypeError('the API key is missing or has no secret; set the option key or INNKEEPER_KEY to APP.KEY:SECRET');
    this.#authorization = `Basic ${Buffer.from(key.trim()).toString('base64')}`;
    this.#onError = onError ?? ((/** @type {Error} */ error) => console.error('innkeeper:', error.message, ...(error.cause ? [error.cause] : [])));
    /** The base URLs of all known nodes. */
    this.urls = (typeof urls === 'string' ? urls.split(',') : urls).filter((text) => text.trim()).map(parseUrl);
    if (this.urls.length === 0) throw new TypeError('the option urls is empty; list at least one address');
    /** The node for the next request. */
    this.url = this.urls[0];
  }

  /**
   * Moves on to the next node, unless that has already happened.
   * @param {string} url
   */
  avoid(url) {
    if (url === this.url) this.url = this.urls[(this.urls.indexOf(url) + 1) % this.urls.length];
  }

  /**
   * Adds the addresses that a node has listed. All names are resolved now, because jobs may delay lookups during a failover.
   * @param {string} base
   * @param {string[]} hosts
   */
  learn(base, hosts) {
    const { protocol } = new URL(base);
    for (const host of hosts) {
      const url = parseUrl(`${protocol}//${host}`);
      if (!this.urls.includes(url)) this.urls.push(url);
    }
    for (const url of this.urls.slice(this.#prefetched)) this.#resolver.prefetch(new URL(url).hostname);
    this.#prefetched = this.urls.length;
  }

  /** @param {Error} error */
  report(error) {
    try {
      this.#onError(error);
    } catch (thrown) {
      console.error('innkeeper: onError has thrown:', thrown);
    }
  }

  /**
   * Reports a failed request. An outage causes several of them per second, so most are omitted.
   * @param {unknown} error
   */
  reportRetry(error) {
    if (performance.now() - this.#reportedAt < REPORT_INTERVAL) return;
    this.#reportedAt = performance.now();
    this.report(error instanceof Error ? error : new Error(describe(error)));
  }

  /**
   * Makes one request, and returns its JSON response.
   * @param {string} method
   * @param {string} base
   * @param {string} path
   * @param {{ body?: object | undefined, timeout: number, signal?: AbortSignal | undefined }} options
   * @returns {Promise<unknown>}
   */
  async request(method, base, path, { body, timeout, signal }) {
    let text = '';
    await this.#exchange(method, base, path, { body: JSON.stringify(body), timeout, signal }, (chunk) => (text += chunk));
    const answer = parseObject(text);
    if (!answer) throw refusal(base, 200, text);
    return answer;
  }

  /**
   * Makes a request whose response is JSON lines, and passes on each line.
   * @param {string} base
   * @param {string} path
   * @param {string | undefined} body
   * @param {AbortSignal | undefined} signal
   * @param {(line: any) => void} onLine
   */
  lines(base, path, body, signal, onLine) {
    let rest = '';
    return this.#exchange(body ? 'POST' : 'GET', base, path, { body, timeout: MAX_SILENCE, signal }, (chunk) => {
      const lines = chunk.split('\n');
      lines[0] = rest + lines[0];
      rest = lines.pop() ?? '';
      for (const line of lines) onLine(JSON.parse(line));
    });
  }

  /**
   * Passes on the text of a successful response. It does not use fetch, which shares its pool and its lookups with the jobs.
   * @param {string} method
   * @param {string} base
   * @param {string} path
   * @param {{ body: string | undefined, timeout: number, signal: AbortSignal | undefined }} options timeout is the longest silence
   * @param {(chunk: string) => void} onText
   * @returns {Promise<void>}
   */
  #exchange(method, base, path, { body, timeout, signal }, onText) {
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      const secure = base.startsWith('https:');
      const request = (secure ? https : http).request(base + path, {
        method, headers: { authorization: this.#authorization, 'content-type': 'application/json', 'user-agent': 'node' },
        agent: secure ? this.#agents.https : this.#agents.http, lookup: isWorkerd ? undefined : this.#resolver.lookup,
      });
      const finish = (/** @type {Error | undefined} */ error) => {
        clearTimeout(silence);
        signal?.removeEventListener('abort', abort);
        if (error) reject(error);
        else resolve();
      };
      const fail = (/** @type {unknown} */ error) => {
        finish(error instanceof InnkeeperError ? error : new Error(`request to ${base} failed: ${describe(error)}`));
        request.destroy();
      };
      const abort = () => fail(signal?.reason);
      const silence = setTimeout(fail, timeout, `no response within ${Math.round(timeout)} ms`);
      signal?.addEventListener('abort', abort);
      request.on('error', fail).on('response', (response) => {
        const { statusCode = 0 } = response;
        let refused = '';
        response.setEncoding('utf8').on('error', fail).on('end', () => finish(statusCode === 200 ? undefined : refusal(base, statusCode, refused)));
        response.on('data', (/** @type {string} */ chunk) => {
          silence.refresh();
          try {
            if (statusCode === 200) onText(chunk);
            else refused += chunk;
          } catch (error) {
            fail(error);
          }
        });
      }).end(body);
    });
  }

  close() {
    this.#agents.http.destroy();
    this.#agents.https.destroy();
  }
}

/**
 * @param {string} base
 * @param {number} status
 * @param {string} text
 */
function refusal(base, status, text) {
  const error = parseObject(text)?.error;
  if (typeof error?.code === 'number') return new InnkeeperError(error.message ?? '', error.code, status);
  return new Error(`unexpected response from ${base} (status ${status}); is it the client address of a node?`);
}

/**
 * @param {string} text
 * @returns {{ error?: { code?: unknown, message?: string } } | undefined}
 */
function parseObject(text) {
  try {
    const value = JSON.parse(text);
    return value && typeof value === 'object' ? value : undefined;
  } catch {
    return undefined;
  }
}
