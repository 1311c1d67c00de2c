// The application's side of the deployment: the README's worker, a webhook receiver and REST requests.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { appendFileSync } from 'node:fs';
import { cp, readFile, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join, relative } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import { example, root } from '../libraries/install.mjs';
import { Program } from '../libraries/programs.mjs';
import { secret } from '../libraries/webhooks.mjs';
import { within } from '../server.mjs';
import { patience } from '../site.mjs';

const proxyErrors = [502, 504];

const observedWork = `
function observedWork(options, handler) {
  return work({ ...options, prefix: 'presence:' }, (job) => {
    console.log('begins ' + job.channel)
    return handler(job).finally(() => console.log('ends ' + job.channel))
  })
}`;

// Reports each message on the worker's connection, including those that reach no handler. A stopping worker reads two more heartbeats before
// it closes the connection, so no message is still in transit.
const observedStream = `
import { EventEmitter, once } from 'node:events'
import { Client } from './node_modules/innkeeper/src/client.js'
import { Stream } from './node_modules/innkeeper/src/stream.js'
const { lines } = Client.prototype, { close } = Stream.prototype, connection = new EventEmitter()
Client.prototype.lines = function (base, path, body, signal, onLine) {
  return lines.call(this, base, path, body, signal, (line) => {
    if (line.type === 'message') console.log('receives ' + line.data)
    if (path === '/jobs/stream' && !line.reader) connection.emit('heartbeat')
    onLine(line)
  })
}
Stream.prototype.close = async function () {
  for (let i = 0; i < 2; i++) await once(connection, 'heartbeat')
  return close.call(this)
}
`;

export class Backend {
  /** Where it reaches the cluster, and with which key. */
  url = '';
  key = '';
  /** @type {{type: string, rule: string, channel?: string, reason?: string}[]} */
  events = [];
  /** @type {Set<string>} */
  occupied = new Set();
  /** @type {Program[]} */
  #workers = [];
  /** @type {Set<Promise<unknown>>} the requests and webhooks in progress, which write to the logs */
  #tasks = new Set();
  #stopping = new AbortController();

  /** @param {string} dir */
  constructor(dir) {
    this.dir = dir;
  }

  /**
   * Starts the receiver, and returns its URL.
   * @param {string} installation
   * @param {string} [remove] code to remove from the library, as a planted bug
   */
  async listen(installation, remove = '') {
    const library = join(this.dir, 'library'), file = join(library, 'src/receive.js');
    await cp(join(installation, 'node_modules/innkeeper'), library, { recursive: true });
    const source = await readFile(file, 'utf8');
    assert.ok(source.includes(remove), `receive.js has no "${remove}"; update the planted bug`);
    await writeFile(file, source.replace(remove, ''));
    const { receive } = await import(join(library, 'index.js'));
    const serve = async (request, response) => {
      try {
        const options = { secrets: secret, urls: this.url, reconcileKey: this.key };
        const body = await buffer(request);
        await receive(body, request.headers, options, (event) => this.#handle({ ...event, rule: JSON.parse(body).rule }));
        response.writeHead(204).end();
      } catch (error) {
        this.#log('receiver', error);
        response.writeHead(500).end();
      }
    };
    this.server = createServer((request, response) => this.#track(serve(request, response))).listen(0, '127.0.0.1');
    await once(this.server, 'listening');
    return `http://127.0.0.1:${this.server.address().port}`;
  }

  /** Makes stop wait for a task. */
  #track(task) {
    this.#tasks.add(task);
    return task.finally(() => this.#tasks.delete(task));
  }

  #handle(event) {
    this.#log('receiver', JSON.stringify(event));
    this.events.push(event);
    if (event.type === 'occupied') this.occupied.add(event.channel);
    if (event.type === 'vacated') this.occupied.delete(event.channel);
  }

  #log(name, text) {
    appendFileSync(join(this.dir, `${name}.log`), `${new Date().toISOString()} ${text}\n`);
  }

  /** Replaces the worker with the one in a release's README or, from 0.10, in the reference. @param {string} installation */
  async deploy(installation) {
    const source = await example(relative(root, join(installation, 'README.md')), 'js', 'await work(')
      .catch(() => example('docs/reference/replies.md', 'js', 'await work('));
    const observed = observedStream + source.replace('await work(', 'await observedWork(') + observedWork;
    const command = ['env', '-C', installation, process.execPath, '--input-type=module', '-e', observed];
    const previous = this.#workers.at(-1), worker = new Program(command, { INNKEEPER_URL: this.url, INNKEEPER_KEY: this.key });
    const name = `worker${this.#workers.push(worker)}`;
    for (const output of [worker.child.stdout, worker.child.stderr]) output.on('data', (text) => this.#log(name, String(text).trim()));
    previous?.signal('SIGTERM');
    await within(patience, 'the previous worker exits', previous?.closed);
  }

  /** Returns the questions that both the worker and its predecessor have received. @returns {string[]} */
  offeredAgain() {
    const [previous, current] = this.#workers.slice(-2).map(({ lines }) => new Set(lines.flatMap((line) => line.match(/^receives (.*)/)?.[1] ?? [])));
    return [...previous].filter((question) => current.has(question));
  }

  /** Returns the channel of each handler that is running. */
  jobs() {
    const channels = [];
    for (const line of this.#workers.filter(({ status }) => status === undefined).flatMap(({ lines }) => lines)) {
      const [verb, channel] = line.split(' ');
      if (verb === 'begins') channels.push(channel);
      if (verb === 'ends') channels.splice(channels.indexOf(channel), 1);
    }
    return channels.sort();
  }

  /**
   * Repeats a request until the cluster answers it.
   * @param {string} path
   * @param {{body?: object, url?: string, key?: string, onLost?: () => void}} options onLost is called if a node's answer may have been lost
   */
  request(path, options = {}) {
    return this.#track(this.#repeat(path, options));
  }

  async #repeat(path, { body, url = this.url, key = this.key, onLost }) {
    const headers = { authorization: `Basic ${btoa(key)}`, 'content-type': 'application/json' };
    for (const end = Date.now() + patience; ; await delay(500)) {
      this.#stopping.signal.throwIfAborted();
      try {
        const response = await fetch(url + path, { method: body ? 'POST' : 'GET', headers, body: JSON.stringify(body), signal: AbortSignal.timeout(5000) });
        if (response.ok) return await response.json();
        throw Object.assign(new Error(`${path}: ${response.status} ${await response.text()}`), { status: response.status });
      } catch (error) {
        this.#log('requests', `${path}: ${error}`);
        if (error.status < 500 || Date.now() > end) throw error;
        if (error.status ? proxyErrors.includes(error.status) : error.cause?.code !== 'ECONNREFUSED') onLost?.();
      }
    }
  }

  /** Returns when nothing of the backend can write to its directory any more. */
  async stop() {
    this.#stopping.abort();
    this.server?.close();
    this.server?.closeAllConnections();
    await Promise.all(this.#workers.map((worker) => worker.kill()));
    await Promise.allSettled(this.#tasks);
  }
}
