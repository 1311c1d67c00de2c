// Runs the image's command, variables and configuration with the text of docs/deploy/platforms.md and containers.md. Only paths and
// addresses are changed.
import { test } from 'node:test';
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { createHmac, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import Ably from 'ably';
import { Centrifuge } from 'centrifuge';
import Echo from 'laravel-echo';
import PusherServer from 'pusher';
import Pusher from 'pusher-js';
import { Webhook } from 'standardwebhooks';
import WebSocket from 'ws';
import { ablyAddress } from './ably-address.mjs';
import { binary, freeBase, queue, within } from './server.mjs';

/** @typedef {import('node:test').TestContext} Test */
/** @typedef {Record<string, string>} Variables */

const patience = 60_000;
/** @param {string} path */
const read = (path) => readFile(join(import.meta.dirname, '..', '..', path), 'utf8');
const definition = await read('scripts/image/main.go');
const platforms = await read('docs/deploy/platforms.md');
const replacing = (await read('docs/deploy/containers.md')).split('## Replace Centrifugo or soketi')[1];

/** Returns the variables of a page's first dotenv block as printed. @param {string} page @returns {Variables} */
function pasted(page) {
  const block = /```dotenv\n(.*?)```/s.exec(page)[1];
  return Object.fromEntries([...block.matchAll(/^(\w+)=(.*)$/gm)].map(([, name, value]) => [name, value]));
}

/** Returns those variables with the empty ones filled in. The key has a plus sign, as Coolify's can. @param {string} page @returns {Variables} */
function variablesOf(page) {
  const values = { APP_ID: 'shop', PUSHER_KEY: 'shop+key=', APP_KEY: 'shop-key', ORIGINS: 'https://example.com', HEADER: 'X-Real-IP', URL: 'https://example.com' };
  const fill = (/** @type {string} */ name) => Object.entries(values).find(([suffix]) => name.endsWith(suffix))?.[1]
    ?? (name.includes('WEBHOOK') ? 'whsec_' : '') + randomBytes(24).toString('hex');
  return Object.fromEntries(Object.entries(pasted(page)).map(([name, value]) => [name, value || fill(name)]));
}

/** Prepares a volume. port stands for 8080, and spare is another free port. @param {Test} t */
async function container(t) {
  const dir = await mkdtemp(join(tmpdir(), 'innkeeper-image-')), port = await freeBase([0, 1, 2, 3, 4]);
  const ports = { 8080: port, 8180: port + 1, 7900: port + 2, 7910: port + 3 }, config = join(dir, 'innkeeper.yaml');
  const original = await read('packaging/container.yaml');
  await writeFile(config, original.replace(/[\d.]+:(\d{4})\b/g, (_, number) => `127.0.0.1:${ports[number]}`).replaceAll('/data/', `${dir}/`));
  assert.match(definition, /Entrypoint: +\[\]string\{programPath\},/);
  const [, defaultCommand] = /Cmd: +\[\]string\{"(\w+)"\}/.exec(definition), [, configVariable] = /Env: .*"(\w+)=" \+ configPath\}/.exec(definition);
  let stop = async () => {};
  t.after(async () => {
    await stop();
    await rm(dir, { recursive: true, force: true });
  });
  /** Replaces the running process, and returns the log until the node is ready. @param {Variables} variables @param {string[]} command */
  async function deploy(variables, command = [defaultCommand]) {
    await stop();
    const env = { [configVariable]: config, INNKEEPER_NODE_DRAIN_SPREAD: '0s', ...variables };
    const child = spawn(binary, command, { cwd: dir, env, stdio: ['ignore', 'ignore', 'pipe'] }), closed = once(child, 'close');
    stop = async () => {
      child.kill('SIGTERM');
      await closed;
    };
    let log = '';
    await within(patience, 'the node', new Promise((resolve, reject) => {
      closed.then(() => reject(new Error(log)));
      createInterface(child.stderr).on('line', (line) => {
        log += `${line}\n`;
        if (/\bready\b.*http:/.test(line)) resolve();
      });
    }));
    return log;
  }
  return { dir, port, spare: port + 4, deploy };
}

/** @param {number} port */
const readiness = async (port) => (await fetch(`http://127.0.0.1:${port}${/HTTP path `(.*?)`/.exec(platforms)[1]}`)).status;

/** Has Laravel Echo receive an event on a private channel, and leave. @param {Test} t @param {number} port @param {string[]} credentials */
async function useEcho(t, port, [appId, key, secret]) {
  const backend = new PusherServer({ appId, key, secret, host: '127.0.0.1', port }), seen = queue('Echo');
  const customHandler = ({ socketId, channelName }, done) => done(null, backend.authorizeChannel(socketId, channelName));
  const echo = new (Echo.default ?? Echo)({
    broadcaster: 'reverb', Pusher, key, wsHost: '127.0.0.1', wsPort: port, forceTLS: false, enabledTransports: ['ws'],
    withoutInterceptors: true, channelAuthorization: { customHandler },
  });
  t.after(() => echo.disconnect());
  echo.private('order').subscribed(() => seen.push('subscribed')).listen('.shipped', seen.push);
  await seen.next(patience);
  await backend.trigger('private-order', 'shipped', { id: 7 });
  assert.deepEqual(await seen.next(patience), { id: 7 });
  echo.disconnect();
}

/** Has centrifuge-js receive a publication, and leave. @param {Test} t @param {number} port @param {string} secret @param {string} apiKey */
async function useCentrifuge(t, port, secret, apiKey) {
  const signed = [{ alg: 'HS256', typ: 'JWT' }, { sub: 'ann' }].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
  const token = `${signed}.${createHmac('sha256', secret).update(signed).digest('base64url')}`, seen = queue('centrifuge-js');
  const client = new Centrifuge(`ws://127.0.0.1:${port}/connection/websocket`, { websocket: WebSocket, token });
  t.after(() => client.disconnect());
  client.newSubscription('chat:centrifuge').on('subscribed', seen.push).on('publication', seen.push).subscribe();
  client.connect();
  await seen.next(patience);
  const body = JSON.stringify({ channel: 'chat:centrifuge', data: { id: 8 } });
  await fetch(`http://127.0.0.1:${port}/api/publish`, { method: 'POST', headers: { 'X-API-Key': apiKey }, body });
  assert.deepEqual((await seen.next(patience)).data, { id: 8 });
  client.disconnect();
}

/** @param {Test} t @param {import('node:http').RequestListener} [handler] @returns {Promise<number>} the port */
async function listen(t, handler) {
  const server = createServer(handler).listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.after(() => server.close());
  return server.address().port;
}

test('variables alone serve three protocols on PORT, and a signed vacated arrives for each', async (t) => {
  const { port, spare, deploy } = await container(t), env = variablesOf(platforms), requests = queue('the webhook');
  const receiver = await listen(t, async (req, res) => {
    requests.push([await text(req), req.headers]);
    res.end();
  });
  const log = await deploy({ ...env, PORT: `${spare}`, INNKEEPER_APP_WEBHOOK_URL: `http://127.0.0.1:${receiver}/events` });
  assert.doesNotMatch(log, /check this setting/);
  assert.deepEqual([await readiness(spare), await readiness(port)], [200, 200]);

  await useEcho(t, spare, [env.INNKEEPER_APP_PUSHER_APP_ID, env.INNKEEPER_APP_PUSHER_KEY, env.INNKEEPER_APP_PUSHER_SECRET]);
  await useCentrifuge(t, spare, env.INNKEEPER_APP_CENTRIFUGO_TOKEN_SECRET, env.INNKEEPER_APP_CENTRIFUGO_API_KEY);
  const ably = new Ably.Realtime({ key: `main.root:${env.INNKEEPER_APP_SECRET}`, ...ablyAddress(spare) }), seen = queue('ably-js');
  t.after(() => ably.close());
  await ably.channels.get('chat:ably').subscribe(seen.push);
  await ably.channels.get('chat:ably').publish('greeting', 'hello');
  assert.equal((await seen.next(patience)).data, 'hello');
  ably.close();

  const vacated = new Set();
  while (vacated.size < 3) {
    const { events } = new Webhook(env.INNKEEPER_APP_WEBHOOK_SECRET).verify(...await requests.next(patience));
    for (const event of events.filter(({ type }) => type === 'vacated')) vacated.add(event.channel);
  }
  assert.deepEqual([...vacated].sort(), ['chat:ably', 'chat:centrifuge', 'private:order']);
});

test('the variables as printed admit nobody', async (t) => {
  const { port, deploy } = await container(t);
  assert.doesNotMatch(await deploy(pasted(platforms)), /check this setting/);
  for (const secret of ['', 'SECRET']) {
    assert.equal((await fetch(`http://127.0.0.1:${port}/channels?key=main.root:${secret}`)).status, 401);
    assert.equal((await fetch(`http://127.0.0.1:${port}/api/info`, { method: 'POST', headers: { 'X-API-Key': secret }, body: '{}' })).status, 401);
    await assert.rejects(within(patience, 'the refusal', new Promise((resolve, reject) => {
      const signed = [{ alg: 'HS256' }, { sub: 'ann' }].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
      const token = `${signed}.${createHmac('sha256', secret).update(signed).digest('base64url')}`;
      const client = new Centrifuge(`ws://127.0.0.1:${port}/connection/websocket`, { websocket: WebSocket, token });
      t.after(() => client.disconnect());
      client.on('connected', resolve).on('error', () => reject(new Error('refused'))).on('disconnected', () => reject(new Error('refused'))).connect();
    })), /refused/);
  }
});

test('the dashboard and backups need the token, also if it was forgotten', async (t) => {
  const { dir, port, deploy } = await container(t), recipe = platforms.split('## Open the dashboard')[1], admin = `127.0.0.1:${port + 1}`;
  const variables = variablesOf(recipe), token = variables.INNKEEPER_ADMIN_TOKENS;
  const statusOf = async (path, headers = {}) => (await fetch(`http://${admin}${path}`, { headers: { 'X-Forwarded-For': '203.0.113.5', ...headers } })).status;
  for (const env of [pasted(recipe), variables]) {
    await deploy({ ...env, INNKEEPER_NODE_ADMIN_LISTEN: admin });
    for (const path of ['/backup', '/channels', '/metrics', '/v1/apps']) assert.equal(await statusOf(path), 401, path);
  }
  assert.equal(await statusOf('/channels', { Authorization: `Bearer ${token}` }), 200);
  await writeFile(join(dir, 'admin.secret'), token);
  const commands = /```sh\n(.*?)```/s.exec(recipe)[1].replace('https://admin.example.com', admin);
  await promisify(execFile)('bash', ['-ec', `innkeeper() { "$0" "$@"; }\n${commands}\ninnkeeper restore innkeeper.backup --dry-run`, binary], { cwd: dir });
});

test("soketi's variables work, also after a restart", async (t) => {
  const { spare, deploy } = await container(t), env = { ...variablesOf(replacing), SOKETI_PORT: `${spare}` };
  for (let starts = 0; starts < 2; starts++) {
    await deploy(env);
    await useEcho(t, spare, [env.SOKETI_DEFAULT_APP_ID, env.SOKETI_DEFAULT_APP_KEY, env.SOKETI_DEFAULT_APP_SECRET]);
  }
});

test("Centrifugo's command opens the port in config.json", async (t) => {
  const { dir, port, spare, deploy } = await container(t);
  await writeFile(join(dir, 'config.json'), JSON.stringify({
    http_server: { port: spare }, http_api: { key: 'api-mounted' }, client: { token: { hmac_secret_key: 'token-mounted' } },
    channel: { namespaces: [{ name: 'chat', allow_subscribe_for_client: true }] },
  }));
  await deploy({}, /`command: (.*?)`/.exec(replacing)[1].split(' '));
  await useCentrifuge(t, spare, 'token-mounted', 'api-mounted');
  assert.equal(await readiness(port), 200);
});

test("an existing node keeps working beside another program's variables", async (t) => {
  const { dir, port, spare, deploy } = await container(t);
  await deploy({});
  // A node records its apps shortly after it is ready. Applying a change waits for that.
  const apply = ['config', 'apply', join(dir, 'innkeeper.yaml'), '--admin', `127.0.0.1:${port + 1}`, '--yes'];
  await promisify(execFile)(binary, apply, { env: { INNKEEPER_APP_SETTINGS: 'member_events: true' } });
  const log = await deploy({ ...variablesOf(replacing), SOKETI_PORT: `${spare}`, CENTRIFUGO_API_KEY: 'key', PORT: `${await listen(t)}` });
  for (const pattern of [/cannot listen on an extra address/, /INNKEEPER_SOKETI_CONFIG=env/, /INNKEEPER_CENTRIFUGO_CONFIG=env/]) assert.match(log, pattern);
  assert.equal(await readiness(port), 200);
  await assert.rejects(readiness(spare));
});

test('a mistake in the variables does not remove the app that they defined', async (t) => {
  const { dir, port, spare, deploy } = await container(t);
  const variables = { ...variablesOf(replacing), SOKETI_PORT: `${spare}` };
  await deploy(variables);
  const apply = ['config', 'apply', join(dir, 'innkeeper.yaml'), '--admin', `127.0.0.1:${port + 1}`, '--yes']; // waits until the apps are recorded
  await promisify(execFile)(binary, apply, { env: { ...variables, INNKEEPER_SOKETI_CONFIG: 'env', INNKEEPER_APP_SETTINGS: 'member_events: true' } });
  await assert.rejects(deploy({ ...variables, SOKETI_APP_MANAGER_DRIVER: 'mysql' }), /the SOKETI_ variables cannot be used/);
});
