// What ably-js makes of the limits of its address: it comes back by itself, and never fails for good.
import { test, before, after } from 'node:test';
import assert from 'node:assert/strict';
import { key, serve, within } from './server.mjs';

let node;
before(async () => {
  node = await serve({
    apps: [{ id: 'demo', keys: [{ key, capability: { '[*]*': ['*'] } }] }],
    cluster: { partitions: 8 },
    limits: { address_connections: 2, address_requests: 2 }, // and 20 at once
  });
});
after(async () => assert.equal(await node?.stop(), 0, 'innkeeper stops cleanly on SIGTERM'));

const realtime = (options) => node.realtime(0, { disconnectedRetryTimeout: 500, ...options });

test('clients that come too fast are disconnected for a moment, and all of them connect', async () => {
  const states = [];
  const clients = Array.from({ length: 24 }, () => {
    const client = realtime({ autoConnect: false });
    client.connection.on((change) => states.push(change.current));
    client.connect();
    return client;
  });
  await within(30_000, 'all connected', Promise.all(clients.map((c) => c.connection.whenState('connected'))));
  assert.ok(states.includes('disconnected'), 'none was refused');
  assert.ok(!states.includes('failed') && !states.includes('suspended'), states.join());
});

test('REST requests that come too fast are refused with 42918', async () => {
  const results = await Promise.allSettled(Array.from({ length: 30 }, () => node.rest(0).time()));
  const refused = results.filter((r) => r.status === 'rejected').map((r) => `${r.reason.code}/${r.reason.statusCode}`);
  assert.deepEqual([...new Set(refused)], ['42918/429']);
});
