// What one scenario works with: subscribers, drivers of every library, and the checks that all scenarios end with.
import assert from 'node:assert/strict';
import { once, setMaxListeners } from 'node:events';
import { createServer, get } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { realtime } from '../faults.mjs';
import { key } from '../server.mjs';
import { Driver } from './programs.mjs';

const CHANNELS_PER_STREAM = 200;
const authorization = `Basic ${btoa(key)}`;

/** Serves HTTP on a free port. The handler receives each request with its body. */
export async function listen(handle) {
  const server = createServer((request, response) => {
    request.toArray().then((chunks) => handle(request, Buffer.concat(chunks), response)).catch(() => response.destroy());
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  return { url: `http://127.0.0.1:${server.address().port}`, close: () => server.close().closeAllConnections() };
}

/** Fails with the first differences between two lists. */
export function assertSame(what, actual, expected) {
  const counts = new Map();
  for (const item of actual) counts.set(item, (counts.get(item) ?? 0) + 1);
  for (const item of expected) counts.set(item, (counts.get(item) ?? 0) - 1);
  const wrong = [...counts].filter(([, count]) => count !== 0).map(([item, count]) => `${count > 0 ? 'extra' : 'missing'} ${item}`);
  assert.ok(wrong.length === 0, `${what}: ${wrong.length} differences, such as ${wrong.slice(0, 5).join(', ')}`);
}

export class Scene {
  /** The node that answers this scene's own requests, and that its subscribers use. */
  home = 2;
  /** The time between two attempts of a check. */
  pause = 100;
  #programs = [];
  #workers = [];
  #watchers = [];
  #subscribed = new Set();
  #cleanups = [];

  /** The scene's channels start with its name. Each library has its own worker group, so all receive the same channels. */
  constructor(name, { cluster, libraries, patience }) {
    Object.assign(this, { name, cluster, libraries, patience, prefix: `${name}:` });
  }

  url(node) {
    return `http://127.0.0.1:${this.cluster.port(node)}`;
  }

  defer(cleanup) {
    this.#cleanups.push(cleanup);
  }

  adopt(program) {
    this.#programs.push(program);
    return program;
  }

  /** Starts one driver for each library. */
  start(mode, configOf) {
    return this.libraries.map((library) => this.adopt(new Driver(library, mode, { key, ...configOf(library) })));
  }

  /** The default lease is long, so that a busy machine does not lose it. Workers know one node, and must learn the others. */
  workers(config = {}) {
    const workers = this.start('work', ({ name }) => ({ urls: [this.url(0)], group: `${this.name}-${name}`, prefix: this.prefix, lease: 24_000, ...config }));
    this.#workers.push(...workers);
    return workers;
  }

  watchers(first = 0) {
    const watchers = this.start('watch', () => ({ urls: [0, 1, 2].map((i) => this.url((first + i) % this.cluster.count)), prefix: this.prefix }));
    this.#watchers.push(...watchers);
    return watchers;
  }

  /** Returns an ably-js client that contacts nothing but the cluster. */
  client(options = {}) {
    const client = realtime(this.cluster.port(this.home), options);
    this.defer(() => client.close());
    return client;
  }

  /** Subscribes to new channels with a behavior, and reconnects until leave() is called. */
  occupy(behavior, count = 1, prefix = this.prefix) {
    const channels = Array.from({ length: count }, (_, i) => `${prefix}${behavior}:${i}`);
    const left = new AbortController();
    setMaxListeners(0, left.signal);
    for (let i = 0; i < count; i += CHANNELS_PER_STREAM) this.#subscribe(channels.slice(i, i + CHANNELS_PER_STREAM), left.signal);
    for (const channel of channels) this.#subscribed.add(channel);
    const leave = () => {
      left.abort();
      for (const channel of channels) this.#subscribed.delete(channel);
    };
    this.defer(leave);
    return { channels, leave };
  }

  async #subscribe(channels, signal) {
    while (!signal.aborted) {
      const request = get(`${this.url(this.home)}/sse?v=1.2&channels=${channels.map(encodeURIComponent)}`, { headers: { authorization }, agent: false });
      const abort = () => request.destroy();
      signal.addEventListener('abort', abort);
      await new Promise((resolve) => request.on('response', (response) => response.resume()).on('error', () => {}).on('close', resolve));
      signal.removeEventListener('abort', abort);
      await sleep(200);
    }
  }

  async get(path, node = this.home) {
    const response = await fetch(this.url(node) + path, { headers: { authorization }, signal: AbortSignal.timeout(10_000) });
    assert.equal(response.status, 200, await response.clone().text());
    return response.json();
  }

  /** Deletes the worker groups of other scenes, given by name, unless their killed workers still have a lease. An app can have only 100. */
  async deleteGroupsOf(names) {
    const { groups } = await this.until(() => this.get('/worker-groups'));
    const unused = groups.filter(({ id, workers }) => workers === 0 && names.some((name) => id.startsWith(`${name}-`)));
    for (const { id } of unused) {
      await this.until(async () => {
        const response = await fetch(`${this.url(this.home)}/worker-groups/${id}`, { method: 'DELETE', headers: { authorization }, signal: AbortSignal.timeout(10_000) });
        assert.ok([200, 404].includes(response.status), await response.text()); // a concurrent scene may have deleted it
      });
    }
  }

  async occupied(prefix = this.prefix) {
    const channels = [];
    for (let cursor = ''; cursor !== undefined;) {
      const page = await this.get(`/occupied?${new URLSearchParams({ prefix, cursor })}`);
      channels.push(...page.channels);
      cursor = page.next;
    }
    return channels;
  }

  /** Repeats a check until it no longer throws, and returns its result. */
  async until(check) {
    for (const deadline = Date.now() + this.patience; ; await sleep(this.pause)) {
      try {
        return await check();
      } catch (error) {
        if (Date.now() > deadline) throw error;
      }
    }
  }

  /** Waits until a check passes for each program. */
  async each(programs, check) {
    const results = [];
    for (const program of programs) {
      results.push(await this.until(() => check(program)).catch((error) => {
        const output = [program.stderr, ...program.all?.('error').slice(-5).map(({ message }) => message) ?? []].join('\n');
        throw new Error(`${program.library?.name ?? 'example'}: ${error.message}\n${output}`, { cause: error });
      }));
    }
    return results;
  }

  /** Waits until the subscribed channels are the occupied ones. */
  settled() {
    return this.until(async () => {
      const occupied = await this.occupied();
      assertSame('/occupied', occupied.map(({ channel }) => channel), [...this.#subscribed].filter((channel) => channel.startsWith(this.prefix)));
      return occupied;
    });
  }

  /** Waits until each library runs exactly one job for every occupied channel, and the cluster agrees. */
  async served() {
    const channels = (await this.settled()).map(({ channel }) => channel);
    const running = this.#workers.filter((worker) => worker.status === undefined && !worker.suspended);
    await this.each(running, async ({ library, config }) => {
      assertSame('jobs', running.filter((worker) => worker.library === library).flatMap((worker) => [...worker.channels.keys()]), channels);
      const { assigned, total } = await this.get(`/worker-groups/${config.group}`);
      assert.deepEqual({ assigned, total }, { assigned: channels.length, total: channels.length });
    });
  }

  /** Also waits until every watcher equals /occupied. */
  async converged() {
    await this.served();
    const entry = ({ channel, seq }) => `${channel} since ${seq}`;
    await this.each(this.#watchers, async (watcher) => {
      assert.ok(watcher.all('synced').length > 0, 'not synchronized');
      assertSame('watcher', [...watcher.channels.values()].map(entry), (await this.occupied()).map(entry));
    });
    for (const { library, violations = [] } of this.#programs) assert.deepEqual(violations, [], `${library?.name}: ${violations[0]}`);
  }

  async close() {
    await Promise.all(this.#programs.map((program) => program.kill()));
    for (const cleanup of this.#cleanups) await cleanup();
  }
}
