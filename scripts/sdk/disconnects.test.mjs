// Follows docs/backend/disconnects.md with each protocol.
import { test } from 'node:test';
import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { example } from './libraries/install.mjs';
import { follow } from './reader.mjs';

test('the backend learns that a user has connected and disconnected', async (t) => {
  const { dir, local, listeners, block, save, type, unused } = await follow(t, 'backend/disconnects.md');
  for (const file of ['innkeeper.yaml', 'jwt.mjs']) await save(file);
  await writeFile(join(dir, 'receiver.mjs'), local(await example('docs/backend/webhooks.md', 'js', 'receive(')));
  const node = type(block('innkeeper serve'), { ...listeners, INNKEEPER_STATE_EVENTS_VACATED_DELAY: '200ms' });
  await node.prints(/\bready\b.*http:/);
  const backend = type(block('node receiver.mjs')); // the node retries until it listens
  const [connected, disconnected] = block('member_added presence').split(/(?<=\n)/);

  for (const file of ['ably.mjs', 'centrifugo.mjs', 'pusher.mjs']) {
    await t.test(file, async () => {
      await save(file);
      const before = backend.output();
      const client = type(`node ${file}`);
      await backend.prints(before + connected).catch((error) => assert.fail(`${error.message}\nThe client printed:\n${client.output()}`));
      assert.equal(backend.output(), before + connected);
      await client.stop();
      await backend.prints(before + connected + disconnected);
    });
  }
  assert.deepEqual(unused(), []);
});
