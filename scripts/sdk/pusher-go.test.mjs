// pusher-http-go, unmodified, against three nodes: the tests of the module in pusher-go/.
import { test } from 'node:test';
import { runGoTests } from './go-tests.mjs';
import { freeBase, start } from './server.mjs';

test('pusher-http-go', async (t) => {
  const receiver = `127.0.0.1:${await freeBase([0])}`;
  const cluster = await start({ nodes: 3, args: ['--webhook', `http://${receiver}`, '--webhook-format', 'pusher', '--state_events.vacated_delay', '100ms'] });
  t.after(() => cluster.stop());
  await runGoTests('pusher-go', {
    INNKEEPER_CLIENT_ADDRESS: `127.0.0.1:${cluster.port(0)}`, INNKEEPER_API_ADDRESS: `127.0.0.1:${cluster.port(2)}`, WEBHOOK_ADDRESS: receiver,
  });
});
