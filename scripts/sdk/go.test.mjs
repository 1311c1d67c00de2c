// ably-go, unmodified: the tests of the module in go/.
import { test, before, after } from 'node:test';
import assert from 'node:assert/strict';
import { runGoTests } from './go-tests.mjs';
import { start } from './server.mjs';

let cluster, key;
before(async () => {
  cluster = await start();
  const r = await fetch(cluster.url(0) + '/apps', {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ keys: [{}], namespaces: [{ id: 'go', mutableMessages: true }], channels: [] }),
  });
  assert.equal(r.status, 201);
  key = (await r.json()).keys[0].keyStr;
});
after(async () => assert.equal(await cluster?.stop(), 0, 'innkeeper dev stops cleanly on SIGTERM'));

test('ably-go', () => runGoTests('go', { INNKEEPER_PORT: cluster.port(0), INNKEEPER_KEY: key }));
