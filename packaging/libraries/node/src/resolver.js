// Name lookups that fall back to the previous result. Node runs getaddrinfo in libuv's thread pool, which jobs can fill.
import dns from 'node:dns';
import { isIP } from 'node:net';

/** @import { LookupAddress } from 'node:dns' */

/** How long a connection waits for a lookup if its host has been resolved before. */
const PATIENCE = 50;

export class Resolver {
  /** @type {Map<string, LookupAddress[]>} */
  #known = new Map();
  /** @type {Map<string, Promise<LookupAddress[]>>} */
  #pending = new Map();

  /**
   * Resolves a host before it is needed.
   * @param {string} host as in a URL
   */
  prefetch(host) {
    if (!isIP(host) && !host.startsWith('[')) this.#refresh(host).catch(() => {}); // a connection repeats the lookup, and reports its error
  }

  /** @type {import('node:net').LookupFunction} */
  lookup = (host, { all }, done) => {
    const known = this.#known.get(host), fresh = this.#refresh(host);
    /** @type {Promise<LookupAddress[]>} */
    const found = known ? Promise.race([fresh.catch(() => known), new Promise((resolve) => setTimeout(resolve, PATIENCE, known))]) : fresh;
    found.then((list) => (all ? done(null, list) : done(null, list[0].address, list[0].family)), (error) => done(error, []));
  };

  /** @param {string} host */
  #refresh(host) {
    /** @type {Promise<LookupAddress[]>} */
    const pending = this.#pending.get(host) ?? new Promise((resolve, reject) => {
      dns.lookup(host, { all: true, hints: dns.ADDRCONFIG }, (error, list) => {
        if (error) return reject(error);
        this.#known.set(host, list);
        resolve(list);
      });
    }).finally(() => this.#pending.delete(host));
    this.#pending.set(host, pending);
    return pending;
  }
}
