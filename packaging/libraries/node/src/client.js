// HTTP requests to the nodes of a cluster.
import http from 'node:http';
import https from 'node:https';

/** @import { ConnectionOptions } from '../index.js' */

/** The shortest time between two reports of failed requests. */
const REPORT_INTERVAL = 5000;
/** Nodes send a heartbeat every second in a response of JSON lines. */
const MAX_SILENCE = 3000;
export const RETRY_PAUSE = 200;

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

export class Client {
  #authorization;
  #onError;
  #reportedAt = -Infinity;
  /** The connections for the messages of jobs, which are separate from those for the lease. */
  #agents = { http: new http.Agent({ keepAlive: true, timeout: 10_000 }), https: new https.Agent({ keepAlive: true, timeout: 10_000 }) };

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
   * Adds the addresses that a node has listed.
   * @param {string} base
   * @param {string[]} hosts
   */
  learn(base, hosts) {
    const { protocol } = new URL(base);
    for (const host of hosts) {
      const url = parseUrl(`${protocol}//${host}`);
      if (!this.urls.includes(url)) this.urls.push(url);
    }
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
    signal?.throwIfAborted();
    // AbortSignal.any leaks memory in Node 20 if one of its sources lives long.
    const limit = new AbortController();
    const abort = () => limit.abort();
    const timer = setTimeout(() => limit.abort(new Error(`no response within ${Math.round(timeout)} ms`)), timeout);
    signal?.addEventListener('abort', abort);
    let response, text;
    try {
      const headers = { authorization: this.#authorization, 'content-type': 'application/json' };
      response = await fetch(base + path, { method, headers, body: body ? JSON.stringify(body) : null, redirect: 'manual', signal: limit.signal });
      text = await response.text();
    } catch (error) {
      // eslint-disable-next-line preserve-caught-error -- The message has the cause, and a stack trace of fetch would only fill the log.
      throw new Error(`request to ${base} failed: ${describe(error instanceof Error && error.cause ? error.cause : error)}`);
    } finally {
      clearTimeout(timer);
      signal?.removeEventListener('abort', abort);
    }
    const answer = parseObject(text);
    if (response.status === 200 && answer) return answer;
    throw refusal(base, response.status, text);
  }

  /**
   * Makes a request whose response is JSON lines, and passes on each line. It uses node:http, which takes much less CPU time than fetch.
   * @param {string} base
   * @param {string} path
   * @param {string | undefined} body
   * @param {AbortSignal | undefined} signal
   * @param {(line: any) => void} onLine
   * @returns {Promise<void>}
   */
  lines(base, path, body, signal, onLine) {
    return new Promise((resolve, reject) => {
      const secure = base.startsWith('https:');
      const request = (secure ? https : http).request(base + path, {
        method: body ? 'POST' : 'GET', headers: { authorization: this.#authorization, 'content-type': 'application/json' },
        agent: secure ? this.#agents.https : this.#agents.http, timeout: MAX_SILENCE, signal,
      });
      const fail = (/** @type {unknown} */ error) => {
        reject(error instanceof InnkeeperError ? error : new Error(`request to ${base} failed: ${describe(error)}`));
        request.destroy();
      };
      request.on('error', fail).on('timeout', () => fail(`no response within ${MAX_SILENCE} ms`)).on('response', (response) => {
        const { statusCode = 0 } = response;
        let rest = '';
        response.setEncoding('utf8').on('error', fail).on('end', () => (statusCode === 200 ? resolve() : reject(refusal(base, statusCode, rest))));
        response.on('data', (/** @type {string} */ chunk) => {
          const lines = statusCode === 200 ? chunk.split('\n') : [chunk];
          lines[0] = rest + lines[0];
          rest = lines.pop() ?? '';
          try {
            for (const line of lines) onLine(JSON.parse(line));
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
