// ably-js without WebSockets: comet in Node.js and xhr_polling in Chromium. A load balancer sends each request to the next of three nodes.
import { test, before, after } from 'node:test';
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer, request } from 'node:http';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { launchChromium } from './chromium.mjs';
import { start, key, queue, within } from './server.mjs';

let cluster, balancer, port, sdk;
let requests = 0;
let dropNextResponse = () => false;

before(async () => {
  cluster = await start({ nodes: 3 });
  sdk = await readFile(join(dirname(createRequire(import.meta.url).resolve('ably')), '..', 'build', 'ably.min.js'));
  balancer = createServer((req, res) => {
    if (req.url === '/ably.js') return res.setHeader('content-type', 'text/javascript').end(sdk);
    if (req.url === '/page') return res.setHeader('content-type', 'text/html').end('<!doctype html><title>test</title><script src="/ably.js"></script>');
    const node = cluster.port(requests++ % cluster.nodes);
    const upstream = request({ host: '127.0.0.1', port: node, path: req.url, method: req.method, headers: req.headers }, (answer) => {
      if (dropNextResponse(req)) return res.destroy();
      answer.pipe(res.writeHead(answer.statusCode, answer.headers));
    });
    upstream.on('error', () => res.destroy());
    res.on('close', () => res.writableFinished || upstream.destroy());
    req.pipe(upstream);
  });
  balancer.listen(0, '127.0.0.1');
  await once(balancer, 'listening');
  port = balancer.address().port;
});
after(async () => {
  await cluster?.stop();
  balancer?.closeAllConnections();
  balancer?.close();
});

const comet = (options) => cluster.realtime(0, { port, transports: ['comet'], disconnectedRetryTimeout: 100, ...options });
const state = (client, name) => within(20_000, `state ${name}`, client.connection.once(name));

async function subscribe(client, name) {
  const messages = queue(name);
  await client.channels.get(name).subscribe((m) => messages.push(m.data));
  return messages;
}

test('comet and WebSocket clients exchange messages in order', async () => {
  const [polling, socket] = [comet(), cluster.realtime(1)];
  const [atPolling, atSocket] = await Promise.all([subscribe(polling, 'exchange'), subscribe(socket, 'exchange')]);
  const sent = [...Array.from({ length: 100 }, (_, i) => `message ${i}`), 'é😀\n'.repeat(7000), Buffer.from([0, 255]), { nested: [1] }];
  for (const publisher of [polling, socket]) {
    await Promise.all(sent.map((data) => publisher.channels.get('exchange').publish('m', data)));
    for (const data of sent) {
      assert.deepEqual(await atPolling.next(), data);
      assert.deepEqual(await atSocket.next(), data);
    }
  }
  await polling.connection.ping();
});

test('a comet client counts in occupancy and presence until it closes', async () => {
  const events = queue('presence');
  await cluster.realtime(2).channels.get('room').presence.subscribe((m) => events.push(`${m.action} ${m.clientId}`));
  const polling = comet({ clientId: 'ada' });
  await polling.channels.get('room').presence.enter();
  assert.match(await events.next(), /^(enter|present) ada$/);
  assert.equal((await cluster.rest(0).channels.get('room').status()).status.occupancy.metrics.connections, 2);
  polling.close();
  await events.until((event) => event === 'leave ada', 12_000); // sooner than the grace period of a broken connection
});

test('a comet client resumes after a lost response, without a gap or a duplicate', async () => {
  const polling = comet();
  const messages = await subscribe(polling, 'resume');
  const { id } = polling.connection;
  dropNextResponse = (req) => {
    if (!req.url.includes('/recv')) return false;
    dropNextResponse = () => false;
    return true;
  };
  const reconnected = state(polling, 'connected');
  const publisher = cluster.rest(1).channels.get('resume');
  for (let i = 0; i < 5; i++) await publisher.publish('m', `${i}`);
  await reconnected;
  await publisher.publish('m', '5');
  for (let i = 0; i <= 5; i++) assert.equal(await messages.next(), `${i}`);
  assert.equal(polling.connection.id, id);
});

test('a comet client renews its token in place', async () => {
  const authCallback = (params, done) => cluster.rest(0).auth.requestToken({ ...params, clientId: 'bob' }).then((token) => done(null, token), done);
  const polling = comet({ key: undefined, authCallback });
  const messages = await subscribe(polling, 'token');
  const { id } = polling.connection;
  await polling.auth.authorize({ capability: { token: ['subscribe'] } });
  await assert.rejects(polling.channels.get('token').publish('m', 'refused'), { code: 40160 });
  await cluster.rest(2).channels.get('token').publish('m', 'delivered');
  assert.equal(await messages.next(), 'delivered');
  assert.equal(polling.connection.id, id);
});

test('a wrong key fails the connection', async () => {
  const { reason } = await state(comet({ key: 'demo.root:wrong' }), 'failed');
  assert.equal(reason.code, 40101);
});

test('requests for a connection need its key and credentials of the same client', async () => {
  const tokenOf = async (clientId) => `access_token=${encodeURIComponent((await cluster.rest(0).auth.requestToken({ clientId })).token)}`;
  const [own, other] = [await tokenOf('ada'), await tokenOf('eve')];
  const [connected] = await (await fetch(`${cluster.url(0)}/comet/connect?v=2&${own}`)).json();
  const base = `${cluster.url(1)}/comet/${connected.connectionDetails.connectionKey}`;
  const outcome = async (url, body) => {
    const response = await fetch(url, body === undefined ? {} : { method: 'POST', body });
    return response.status === 204 ? 'ok' : (await response.json()).error.code;
  };
  assert.equal(await outcome(`${base}/send`, '[]'), 40101);
  assert.equal(await outcome(`${base}/send?${other}`, '[]'), 80011);
  assert.equal(await outcome(`${cluster.url(1)}/comet/made-up/send?${own}`, '[]'), 80018);
  assert.equal(await outcome(`${base}/send?${own}`, '{'), 40000);
  assert.equal(await outcome(`${base}/send?${own}`), 40500);
  assert.equal(await outcome(`${base}/other?${own}`), 40400);
  assert.equal(await outcome(`${base}/send?${own}`, '[{"action":0}]'), 'ok');
  assert.equal(await outcome(`${base}/close?${own}`), 'ok');
  assert.equal(await outcome(`${base}/send?${own}`, '[{"action":0}]'), 80003);
});

test('a page on another origin uses xhr_polling', async (t) => {
  const browser = await launchChromium();
  t.after(() => browser.close());
  const page = await browser.context.newPage();
  await page.goto(`http://localhost:${port}/page`);
  const fromPage = await subscribe(cluster.realtime(2), 'page');
  const seen = await page.evaluate(
    async ({ key, port }) => {
      const client = new globalThis.Ably.Realtime({ key, clientId: 'page', endpoint: '127.0.0.1', port, tls: false, transports: ['xhr_polling'] });
      const channel = client.channels.get('page');
      let echo;
      const echoed = new Promise((resolve) => (echo = resolve));
      await channel.subscribe((m) => echo(m.data));
      await channel.presence.enter();
      await channel.publish('m', 'grüße');
      const result = { data: await echoed, members: (await channel.presence.get()).map((m) => m.clientId) };
      client.close();
      return result;
    },
    { key, port },
  );
  assert.deepEqual(seen, { data: 'grüße', members: ['page'] });
  assert.equal(await fromPage.next(), 'grüße');
});
