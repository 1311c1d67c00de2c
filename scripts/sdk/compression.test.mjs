// permessage-deflate with the unmodified SDKs of all dialects, in Node and Chromium. Each client connects through a relay that counts bytes.
import { test, before, after } from 'node:test';
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { connect, createServer as createRelay } from 'node:net';
import { join } from 'node:path';
import Ably from 'ably';
import { Centrifuge } from 'centrifuge';
import { Centrifuge as ProtobufCentrifuge } from 'centrifuge/build/protobuf';
import PusherServer from 'pusher';
import Pusher from 'pusher-js';
import WebSocket from 'ws';
import { launchChromium } from './chromium.mjs';
import { key, serve } from './server.mjs';

const options = { timeout: 120_000 };
const text = 'Grüße, 世界! '.repeat(500);
const size = Buffer.byteLength(text);

const app = (websocket) => ({
  id: 'demo',
  keys: [{ key, capability: { '*': ['*'] } }],
  pusher: { app_id: '1', key: 'demo', secret: 'secret', public_channels: true },
  centrifugo: { client: { insecure: true, allowed_origins: ['http://127.0.0.1:*'] }, websocket },
});

// One node compresses for all dialects. The other has only Centrifugo's own option.
let all, centrifugoOnly, browser, site;
before(async () => {
  site = createServer((_, res) => res.setHeader('content-type', 'text/html').end('<!doctype html><title>test</title>'));
  await once(site.listen(0, '127.0.0.1'), 'listening');
  all = await serve({ websocket: { compression: true }, apps: [app({})], cluster: { partitions: 8 } });
  centrifugoOnly = await serve({ apps: [app({ compression: true, message_size_limit: 2000 })], cluster: { partitions: 8 } });
  browser = await launchChromium();
});
after(async () => {
  await browser?.close();
  site?.close();
  await all?.stop();
  await centrifugoOnly?.stop();
});

async function relayTo(t, node) {
  const counts = { sent: 0, received: 0 }, sockets = [];
  const relay = createRelay((client) => {
    const server = connect(node.port(0), '127.0.0.1');
    sockets.push(client, server);
    client.on('data', (d) => (counts.sent += d.length)).on('error', () => server.destroy()).pipe(server);
    server.on('data', (d) => (counts.received += d.length)).on('error', () => client.destroy()).pipe(client);
  });
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  t.after(() => {
    relay.close();
    for (const socket of sockets) socket.destroy();
  });
  return { port: relay.address().port, counts };
}

// Each session subscribes to a channel and resolves to the first message. Sessions also run in a page, so they use no imports.
const ably = async (Ably, { key, port, channel, text, binary }) => {
  const client = new Ably.Realtime({
    key, endpoint: '127.0.0.1', port, tls: false, useBinaryProtocol: binary, transports: ['web_socket'], logLevel: 0,
    disableConnectivityCheck: true, wsConnectivityCheckUrl: `ws://127.0.0.1:${port}/`,
  });
  try {
    let resolve;
    const promise = new Promise((r) => (resolve = r));
    await client.channels.get(channel).subscribe((m) => resolve(m.data));
    await client.channels.get(channel).publish('m', text);
    return await promise;
  } finally {
    client.close();
  }
};

const centrifuge = async (Centrifuge, { port, channel, text, binary }, websocket) => {
  const client = new Centrifuge(`ws://127.0.0.1:${port}/connection/websocket`, { websocket, timeout: 60_000 });
  try {
    const subscription = client.newSubscription(channel);
    const received = new Promise((resolve) => subscription.on('publication', ({ data }) => resolve(binary ? new TextDecoder().decode(data) : data.text)));
    subscription.subscribe();
    client.connect();
    await subscription.publish(binary ? new TextEncoder().encode(text) : { text });
    return await received;
  } finally {
    client.disconnect();
  }
};

const pusher = async (Pusher, { port, channel }, _, trigger) => {
  const client = new Pusher('demo', { cluster: 'mt1', wsHost: '127.0.0.1', wsPort: port, forceTLS: false, enabledTransports: ['ws'] });
  try {
    return await new Promise((resolve, reject) => {
      client.subscribe(channel).bind('m', (data) => resolve(data.text)).bind('pusher:subscription_succeeded', () => trigger().catch(reject));
    });
  } finally {
    client.disconnect();
  }
};

const sdks = [
  { name: 'ably-js, JSON', session: ably, sdk: Ably, global: 'Ably', script: 'ably/build/ably.min.js', binary: false },
  { name: 'ably-js, MessagePack', session: ably, sdk: Ably, global: 'Ably', script: 'ably/build/ably.min.js', binary: true },
  { name: 'centrifuge, JSON', session: centrifuge, sdk: Centrifuge, global: 'Centrifuge', script: 'centrifuge/dist/centrifuge.js' },
  { name: 'centrifuge, Protobuf', session: centrifuge, sdk: ProtobufCentrifuge, global: 'Centrifuge', script: 'centrifuge/dist/centrifuge.protobuf.js', binary: true },
  { name: 'pusher-js', session: pusher, sdk: Pusher, global: 'Pusher', script: 'pusher-js/dist/web/pusher.min.js' },
];

let channels = 0;

// exchange runs a session, and reports whether each direction carried fewer bytes than the message has.
async function exchange(t, node, runtime, { session, sdk, global, script, binary }) {
  const { port, counts } = await relayTo(t, node);
  const args = { key, port, channel: `channel${channels++}`, text, binary };
  const backend = new PusherServer({ appId: '1', key: 'demo', secret: 'secret', host: '127.0.0.1', port: node.port(0) });
  const trigger = () => backend.trigger(args.channel, 'm', { text }).then(() => {});
  if (runtime === 'Node') {
    assert.equal(await session(sdk, args, WebSocket, trigger), text);
  } else {
    const page = await browser.context.newPage();
    t.after(() => page.close());
    await page.goto(`http://127.0.0.1:${site.address().port}`);
    await page.addScriptTag({ path: join(import.meta.dirname, 'node_modules', script) });
    await page.exposeFunction('trigger', trigger);
    assert.equal(await page.evaluate(`(${session})(${global}, ${JSON.stringify(args)}, WebSocket, () => trigger())`), text);
  }
  return { sentLess: counts.sent < size, receivedLess: counts.received < size };
}

for (const runtime of ['Node', 'Chromium']) {
  for (const sdk of sdks) {
    test(`${runtime}, ${sdk.name}`, options, async (t) => {
      const offers = runtime === 'Chromium' || sdk.session !== pusher; // in Node, pusher-js offers no extension
      assert.deepEqual(await exchange(t, all, runtime, sdk), { sentLess: true, receivedLess: offers });
    });
  }
}

test("Centrifugo's own option applies only to its clients", options, async (t) => {
  assert.deepEqual(await exchange(t, centrifugoOnly, 'Node', sdks[2]), { sentLess: true, receivedLess: true });
  assert.deepEqual(await exchange(t, centrifugoOnly, 'Node', sdks[0]), { sentLess: false, receivedLess: false });
});

test('a message that is too large after decompression closes the connection', options, async () => {
  for (const [url, bytes] of [
    [`ws://127.0.0.1:${all.port(0)}/?key=${key}&v=6&format=json`, 512 * 1024 + 1],
    [`ws://127.0.0.1:${centrifugoOnly.port(0)}/connection/websocket`, 10 * 2000 + 1],
  ]) {
    const socket = new WebSocket(url);
    await once(socket, 'open');
    assert.match(socket.extensions, /permessage-deflate/);
    socket.send(' '.repeat(bytes));
    assert.equal((await once(socket, 'close'))[0], 1009);
  }
});
