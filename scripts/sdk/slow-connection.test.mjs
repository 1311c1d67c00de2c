// ably-js checks its connectivity when a connection is slow. With the options of the tests and of the manual, the node answers those checks.
import { test, before, after } from 'node:test';
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { freeBase, start, within } from './server.mjs';

let node;
before(async () => (node = await start()));
after(async () => assert.equal(await node?.stop(), 0));

// connectSlowly holds a client's connection until both checks have ended, and returns the state that the client then reaches.
async function connectSlowly(t, options) {
  const gate = createServer().listen(0, '127.0.0.1');
  t.after(() => gate.close());
  await once(gate, 'listening');
  let logHandler;
  const checked = new Promise((resolve) => {
    let checks = 0;
    logHandler = (line) => /slow timer.*connectivity check (succeeded|failed)/.test(line) && ++checks === 2 && resolve();
  });
  const client = node.realtime(0, { port: gate.address().port, webSocketSlowTimeout: 1, logLevel: 3, logHandler, ...options });
  t.after(() => client.close());
  const outcome = new Promise((resolve) => client.connection.on(['connected', 'disconnected'], (change) => resolve(change.current)));
  // Only the first connection is forwarded, so a fallback to long polling cannot succeed.
  gate.once('connection', async (socket) => {
    gate.close();
    socket.on('error', () => {});
    await checked;
    const upstream = connect(node.port(0), '127.0.0.1');
    upstream.on('error', () => {});
    upstream.on('close', () => socket.destroy());
    socket.pipe(upstream).pipe(socket);
  });
  return within(30_000, 'the end of the first attempt', outcome);
}

const checkAt = (port) => ({ disableConnectivityCheck: false, connectivityCheckUrl: `http://127.0.0.1:${port}/time` });

test('a slow connection succeeds with the options of the tests', async (t) => {
  assert.equal(await connectSlowly(t, {}), 'connected');
});

test('a slow connection succeeds if the client checks /time', async (t) => {
  assert.equal(await connectSlowly(t, checkAt(node.port(0))), 'connected');
});

test('a slow connection is abandoned if the check is unreachable', async (t) => {
  assert.equal(await connectSlowly(t, checkAt(await freeBase([0]))), 'disconnected');
});
