// ably-js as browsers load it, in headless Chromium: heartbeats as messages, CORS on REST.
import { test, before, after } from 'node:test';
import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import { readFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { ablyAddress } from './ably-address.mjs';
import { launchChromium } from './chromium.mjs';
import { start, key } from './server.mjs';

let cluster, browser, site, origin;
before(async () => {
  cluster = await start({ nodes: 2 });
  const sdk = await readFile(join(dirname(createRequire(import.meta.url).resolve('ably')), '..', 'build', 'ably.min.js'));
  const older = await readFile(join(dirname(createRequire(import.meta.url).resolve('ably-1.2')), 'ably.min.js'));
  site = createServer((req, res) => {
    if (req.url === '/ably-1.2.js') return res.setHeader('content-type', 'text/javascript').end(older);
    if (req.url === '/1.2') return res.setHeader('content-type', 'text/html').end('<!doctype html><title>test</title><script src="/ably-1.2.js"></script>');
    if (req.url === '/ably.js') return res.setHeader('content-type', 'text/javascript').end(sdk);
    res.setHeader('content-type', 'text/html').end('<!doctype html><title>test</title><script src="/ably.js"></script>');
  });
  await new Promise((r) => site.listen(0, '127.0.0.1', r));
  origin = `http://127.0.0.1:${site.address().port}`;
  browser = await launchChromium();
});
after(async () => {
  await browser?.close();
  site?.close();
  await cluster?.stop();
});

for (const useBinaryProtocol of [false, true]) {
  test(`a page attaches, hears messages and occupancy, and reads over REST (${useBinaryProtocol ? 'binary' : 'JSON'})`, async () => {
    const page = await browser.context.newPage();
    await page.goto(origin);
    const seen = await page.evaluate(
      async ({ key, nodes, useBinaryProtocol }) => {
        const options = (address) => ({ key, ...address, useBinaryProtocol, transports: ['web_socket'] });
        const a = new Ably.Realtime(options(nodes[0]));
        const b = new Ably.Realtime(options(nodes[1]));
        const name = 'page:' + useBinaryProtocol;
        const heard = [];
        let done;
        const arrived = new Promise((r) => (done = r));
        await a.channels.get(name, { params: { occupancy: 'metrics' } }).subscribe((m) => {
          heard.push([m.name, m.data]);
          if (m.name === 'hello') done();
        });
        await b.channels.get(name).publish('hello', { from: 'b' });
        await arrived;
        const details = await new Ably.Rest(options(nodes[1])).channels.get(name).status();
        await a.connection.ping();
        a.close();
        b.close();
        return { heard, details };
      },
      { key, nodes: [0, 1].map((i) => ablyAddress(cluster.port(i))), useBinaryProtocol },
    );
    await page.close();
    assert.deepEqual(seen.heard.at(-1), ['hello', { from: 'b' }]);
    assert.equal(seen.heard[0][0], '[meta]occupancy');
    assert.equal(seen.heard[0][1].metrics.connections, 1);
    assert.equal(seen.details.status.occupancy.metrics.subscribers, 1);
  });
}

// It polls first, and then upgrades. By default, it tries both transports at once.
for (const transport of ['web_socket', 'xhr_streaming']) {
  test(`ably-js 1.2 upgrades to ${transport} as one connection and one member`, async () => {
    const page = await browser.context.newPage();
    for (let visit = 0; visit < 6; visit++) {
      await page.goto(`${origin}/1.2`);
      const { sent, heard, ...seen } = await page.evaluate(async ({ key, ports, name, transport }) => {
        localStorage.clear(); // it remembers the transport
        const options = { key, clientId: 'ann', restHost: '127.0.0.1', realtimeHost: '127.0.0.1', port: ports[0], tls: false, disableConnectivityCheck: true };
        const client = new Ably.Realtime.Promise({ ...options, ...(transport !== 'web_socket' && { transports: ['xhr_polling', transport] }) });
        const manager = client.connection.connectionManager, channel = client.channels.get(name);
        const ids = new Set(), states = [], heard = [], sent = [], actions = [];
        manager.on('transport.active', () => ids.add(client.connection.id));
        client.connection.on(['disconnected', 'failed', 'update'], (change) => states.push(change.current));
        const done = new Promise((resolve) => channel.subscribe((m) => (m.name === 'last' ? resolve() : heard.push(m.data))));
        channel.presence.subscribe('leave', (m) => actions.push(m.action));
        await channel.presence.enter();
        do {
          sent.push(String(sent.length));
          await channel.publish('n', sent.at(-1));
        } while (manager.activeProtocol.transport.shortName !== transport && sent.length < 2000);
        await channel.publish('last', '');
        await done;
        const members = await new Ably.Rest.Promise({ ...options, port: ports[1] }).channels.get(name).presence.get();
        const active = manager.activeProtocol.transport.shortName;
        client.close();
        return { sent, heard, active, connections: ids.size, members: members.items.length, states, actions };
      }, { key, ports: [0, 1].map(cluster.port), name: `${transport}:${visit}`, transport });
      assert.deepEqual(seen, { active: transport, connections: 1, members: 1, states: [], actions: [] });
      assert.deepEqual(heard, sent);
    }
    await page.close();
  });
}
