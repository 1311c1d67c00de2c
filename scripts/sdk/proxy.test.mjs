// The proxies of docs/deploy/proxies.md, configured as printed there, before three nodes: TLS, WebSocket, event streams, REST.
import { test, before, after, describe } from 'node:test';
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, request as plainRequest } from 'node:http';
import { request } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import Ably from 'ably';
import { localChecks } from './ably-address.mjs';
import { connected, name, realtime, serve } from './faults.mjs';
import { adminLocation, kinds, prepareProxy, writeCertificate } from './recipes.mjs';
import { freeBase, key, queue, within, useOwnKey } from './server.mjs';

useOwnKey();

process.env.NODE_TLS_REJECT_UNAUTHORIZED = '0'; // ably-js takes no certificate authority, and the certificate is our own

let dir, cluster;
const running = new Set(); // proxies
before(async () => {
  dir = await mkdtemp(join(tmpdir(), 'innkeeper-proxy-'));
  await writeCertificate(dir);
  cluster = await serve(3, ['--node.trusted_proxies', '127.0.0.1']);
});
after(async () => {
  await Promise.all([...running].map((p) => p.stop()));
  await cluster?.stop();
  await rm(dir, { recursive: true, force: true });
});

// launch checks a configuration and runs it, before the first two nodes, until stop().
async function launch(kind, id, changes = []) {
  const port = await freeBase([0]);
  const launch = await prepareProxy(kind, { dir, id, port, nodes: [0, 1].map(cluster.port), changes });
  const child = launch();
  const exited = once(child, 'exit');
  const lines = queue(`a line of ${kind}`);
  let output = '';
  child.stderr.setEncoding('utf8').on('data', (text) => {
    output += text;
    text.split('\n').filter(Boolean).forEach(lines.push);
  });
  const clients = [];
  const it = {
    port, lines,
    options: { key, endpoint: '127.0.0.1', tlsPort: port, tls: true, logLevel: 0, ...localChecks(`wss://127.0.0.1:${port}/`) },
    realtime(options) {
      const client = new Ably.Realtime({ ...it.options, ...options });
      clients.push(client);
      return client;
    },
    async stop() {
      for (const c of clients) c.close();
      child.kill('SIGTERM');
      await exited;
      running.delete(it);
    },
  };
  running.add(it);
  for (const end = Date.now() + 8000; ; ) {
    const status = await get(it, '/innkeeper/ready').then((r) => (r.destroy(), r.statusCode), (e) => e.code);
    if (status === 200) return it;
    if (Date.now() > end || child.exitCode !== null) throw new Error(`${kind} is not ready (${status}):\n${output}`);
    await new Promise((r) => setTimeout(r, 20)); // polls a process that has no other way to tell
  }
}

// get resolves to the response's beginning. Its client has an address that is no trusted proxy's.
function get(proxy, path, { headers = {}, method = 'GET', body } = {}) {
  return new Promise((resolve, reject) => {
    const r = request({ host: '127.0.0.1', port: proxy.port, path, method, localAddress: '127.0.0.2', agent: false, headers: { authorization: 'Basic ' + btoa(key), ...headers } });
    r.on('response', resolve).on('error', reject).end(body);
  });
}

async function text(response) {
  let all = '';
  for await (const part of response.setEncoding('utf8')) all += part;
  return all;
}

for (const kind of Object.keys(kinds)) {
  describe(kind, () => {
    let proxy;
    before(async () => (proxy = await launch(kind, kind)));
    after(() => proxy?.stop());

    test('ably-js connects, publishes and subscribes', async () => {
      const room = name('proxied');
      const client = await connected(proxy.realtime());
      const heard = queue('message');
      await within(8000, 'subscribe', client.channels.get(room).subscribe(heard.push));
      await within(8000, 'publish', client.channels.get(room).publish('m', 'over TLS'));
      assert.equal((await heard.next()).data, 'over TLS');
    });

    test('each event of a stream arrives at once', async () => {
      const room = name('stream');
      const stream = await within(8000, 'headers', get(proxy, `/sse?v=1.2&channels=${room}`));
      assert.equal(stream.statusCode, 200);
      const parts = queue('part of the stream');
      stream.setEncoding('utf8').on('data', parts.push).on('error', () => {});
      const rest = new Ably.Rest(proxy.options);
      for (const data of ['first', 'second']) {
        await rest.channels.get(room).publish('m', data);
        await parts.until((part) => part.includes(data));
      }
      stream.destroy();
    });

    test('names of channels arrive as they were sent', async () => {
      const node = realtime(cluster.port(2));
      try {
        for (const part of ['a/b', 'a//b/../c', 'a%2Fb', 'two words', 'a+b?c#d%', 'grüße']) {
          const room = name(part);
          const heard = queue(room);
          await within(8000, 'subscribe', node.channels.get(room).subscribe(heard.push));
          await new Ably.Rest(proxy.options).channels.get(room).publish('m', part);
          assert.equal((await heard.next()).data, part);
        }
      } finally {
        node.close();
      }
    });

    test('whatever a node accepts passes, long addresses and large batches too', async () => {
      const long = await get(proxy, `/time?x=${'x'.repeat(60_000)}`);
      assert.equal(long.statusCode, 200, await text(long));
      const body = JSON.stringify(Array.from({ length: 30 }, (_, i) => ({ channels: [name(`batch${i}`)], messages: { data: 'x'.repeat(60_000) } })));
      const batch = await get(proxy, '/messages', { method: 'POST', body, headers: { 'content-type': 'application/json', 'content-length': body.length } });
      assert.equal(batch.statusCode, 201, await text(batch));
    });

    test('events tell the address of the client, whatever it claims', async () => {
      const watcher = realtime(cluster.port(2));
      try {
        const events = queue('event');
        await within(8000, 'subscribe', watcher.channels.get('[meta]clientEvents:connections').subscribe(events.push));
        const forged = { 'x-forwarded-for': '203.0.113.9', forwarded: 'for=203.0.113.9' };
        const clientId = name('guest');
        const visit = async () => (await get(proxy, `/sse?v=1.2&channels=address&clientId=${clientId}`, { headers: forged })).on('error', () => {}).destroy();
        let event;
        for (const end = Date.now() + 10_000; !event; ) { // a node learns within two seconds that somebody watches
          await visit();
          event = await events.until((e) => e.data.query.clientId === clientId, 500).catch((e) => {
            if (Date.now() > end) throw e;
          });
        }
        assert.equal(event.data.headers['x-forwarded-for'], '127.0.0.2');
      } finally {
        watcher.close();
      }
    });

    test('handshakes of Pusher and Centrifugo clients are retried after a 503', async (t) => {
      // This node has begun to drain, but no health check has noticed.
      const draining = createServer((r, w) => w.writeHead(r.url === '/innkeeper/ready' ? 200 : 503).end());
      await once(draining.listen(0, '127.0.0.1'), 'listening');
      t.after(() => draining.close());
      for (const path of ['/app/key?protocol=7', '/connection/websocket']) {
        const retrying = await launch(kind, `${kind}-retry`, [[`127.0.0.1:${cluster.port(0)}`, `127.0.0.1:${draining.address().port}`]]);
        try {
          for (let i = 0; i < 8; i++) {
            const answer = await get(retrying, path);
            await text(answer);
            assert.ok(answer.statusCode < 500, `${path}: status ${answer.statusCode}`);
          }
        } finally {
          await retrying.stop();
        }
      }
    });

    test('a configuration without Upgrade is answered with the remedy', async () => {
      const wrong = await launch(kind, `${kind}-wrong`, kinds[kind].withoutUpgrade);
      try {
        const handshake = { connection: 'Upgrade', upgrade: 'websocket', 'sec-websocket-version': '13', 'sec-websocket-key': btoa('sixteen bytes ok') };
        const answer = await get(wrong, '/?v=3', { headers: handshake });
        assert.equal(answer.statusCode, 426);
        assert.match(await text(answer), /without the header Upgrade: websocket.*proxy_set_header Upgrade \$http_upgrade/);
      } finally {
        await wrong.stop();
      }
    });
  });
}

test('nginx sends no handshake to a node that hangs', async (t) => {
  const paths = new Set(), hung = createServer((r) => paths.add(r.url));
  await once(hung.listen(0, '127.0.0.1'), 'listening');
  t.after(() => hung.close());
  const proxy = await launch('nginx', 'nginx-hung', [[`127.0.0.1:${cluster.port(0)}`, `127.0.0.1:${hung.address().port}`]]);
  t.after(() => proxy.stop());
  await Promise.all(Array.from({ length: 12 }, () => connected(proxy.realtime())));
  assert.deepEqual([...paths], ['/innkeeper/ready']);
});

test('a node that stops leaves the rotation, and its clients connect to the other one at once', async () => {
  const proxies = await Promise.all(Object.keys(kinds).map((kind) => launch(kind, `${kind}-stop`)));
  const [, haproxy] = proxies;
  try {
    const clients = proxies.map((p) => Array.from({ length: 4 }, () => p.realtime()));
    await Promise.all(clients.flat().map(connected));
    // A node spreads the goodbyes of many clients over three seconds, during which it is ready for no others.
    await Promise.all(Array.from({ length: 300 }, () => streamOf(cluster.port(1))));
    const changes = clients.map((of) => {
      const seen = [];
      for (const c of of) c.connection.on((change) => seen.push(change.current));
      return seen;
    });
    const stopped = cluster.kill(1, 'SIGTERM');
    const down = await haproxy.lines.until((line) => line.includes('innkeeper/n2 is DOWN'));
    assert.match(down, /Layer7 wrong status, code: 503/);
    await within(15_000, 'the end of the node', stopped);
    await Promise.all(clients.flat().map(connected));
    for (const seen of changes) {
      const times = (state) => seen.filter((s) => s === state).length;
      assert.ok(times('disconnected') > 0, 'the node had clients');
      assert.equal(times('connected'), times('disconnected'), `one attempt each: ${seen}`);
    }
  } finally {
    await Promise.all(proxies.map((p) => p.stop()));
  }
});

test('signing in to the dashboard works behind nginx over plain HTTP', async (t) => {
  const token = 'a-token-that-is-long-enough', node = await serve(1, ['--admin.tokens', token]);
  t.after(() => node.stop());
  const port = await freeBase([0]), origin = `http://127.0.0.1:${port}`;
  const site = `server { listen 127.0.0.1:${port}; ${adminLocation(node.port(0) + 1)} }`;
  const proxy = await launch('nginx', 'admin', [['map $http_upgrade', `${site}\nmap $http_upgrade`]]);
  t.after(() => proxy.stop());
  // Without HTTPS, a browser sends Origin but no Sec-Fetch-Site.
  const signIn = (from) => fetch(`${origin}/ops/innkeeper/session`, { method: 'POST', headers: { origin: from }, body: new URLSearchParams({ token }) });
  assert.equal((await signIn(origin)).status, 204);
  assert.equal((await signIn('http://other.example')).status, 403);
});

// streamOf opens an event stream of a node, which the node ends.
function streamOf(port) {
  return new Promise((resolve, reject) => {
    const r = plainRequest({ host: '127.0.0.1', port, path: '/sse?v=1.2&channels=crowd', agent: false, headers: { authorization: 'Basic ' + btoa(key) } });
    r.on('response', (stream) => resolve(stream.on('error', () => {}).resume())).on('error', reject).end();
  });
}
