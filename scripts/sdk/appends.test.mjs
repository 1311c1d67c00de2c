// Streamed answers with ably-js. The tests in cmd/node/wholenode check the exact counts and times, with a fake clock.
import { test, before, after, describe } from 'node:test';
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { setTimeout as delay } from 'node:timers/promises';
import { queue, serve } from './server.mjs';

let cluster;
let hookCalls = 0;
const hook = createServer((request, response) => {
  hookCalls++;
  request.resume();
  setTimeout(() => response.end('{"action":"accept"}'), 30);
});

before(async () => {
  await once(hook.listen(0, '127.0.0.1'), 'listening');
  const app = (id, more) => ({ id, keys: [{ key: `${id}.root:secret`, capability: { '*': ['*'] } }], namespaces: [{ id: 'ai', mutable_messages: true }], ...more });
  const rule = { id: 'check', source: 'channel.before_publish', target: { url: `http://127.0.0.1:${hook.address().port}/` } };
  cluster = await serve({ apps: [app('demo'), app('limited'), app('hooked', { rules: [rule] })] });
  const limited = await fetch(`${cluster.admin(0)}/v1/apps/limited/limits`, {
    method: 'PATCH', headers: { 'content-type': 'application/json' }, body: '{"connectionInRate":{"hard":50}}',
  });
  assert.equal(limited.status, 200);
});

after(async () => {
  hook.close();
  assert.equal(await cluster?.stop(), 0);
});

let channels = 0;

/**
 * Publishes a message. `received` resolves to the data of its deliveries so far.
 * @param {import('ably').ClientOptions} options
 * @param {string | Buffer} data
 */
async function begin(options, data = '') {
  const client = cluster.realtime(0, options);
  const channel = client.channels.get(`ai:${channels++}`);
  const messages = queue('message');
  await cluster.realtime(0, options).channels.get(channel.name).subscribe((m) => messages.push(m));
  const { serials: [serial] } = await channel.publish('answer', data);
  const received = async () => {
    await cluster.rest(0, options).channels.get(channel.name).publish('end', '');
    const pieces = [];
    for (let m = await messages.next(); m.name !== 'end'; m = await messages.next()) pieces.push(m.data);
    return pieces;
  };
  return { client, channel, serial, received };
}

describe('600 tokens at 150 per second', { concurrency: true }, () => {
  const words = Array.from({ length: 600 }, (_, i) => `w${i} `);
  for (const [name, options] of [
    ['by default', {}],
    ['with a window of 500 ms', { transportParams: { appendRollupWindow: 500 } }],
    ['with connectionInRate 50', { key: 'limited.root:secret' }],
    ['behind a hook of 30 ms', { key: 'hooked.root:secret' }],
    ['through reconnects', { disconnectedRetryTimeout: 50 }],
  ]) {
    test(name, async (t) => {
      const { client, channel, serial, received } = await begin(options);
      const began = performance.now();
      const results = [];
      for (const [i, data] of words.entries()) {
        const early = began + (i * 1000) / 150 - performance.now();
        if (early > 0) await delay(early);
        results.push(channel.appendMessage({ serial, data }));
        if (options.disconnectedRetryTimeout && i % 200 === 100) {
          await client.connection.whenState('connected');
          client.connection.connectionManager.disconnectAllTransports();
        }
      }
      const versions = (await Promise.all(results)).map((r) => r.versionSerial);
      assert.ok(versions.every((version) => version > serial));
      const took = performance.now() - began;
      const pieces = await received();
      t.diagnostic(`${pieces.length} messages in ${Math.round(took)} ms`);
      assert.equal(pieces.join(''), words.join(''));
      assert.equal((await channel.getMessage(serial)).data, words.join(''));
      // How many are joined depends on the machine's load.
      assert.ok(pieces.length <= words.length, 'no appends were joined');
      if (!options.disconnectedRetryTimeout) assert.equal(new Set(versions).size, pieces.length - 1);
      if (options.key?.startsWith('hooked')) assert.equal(hookCalls, pieces.length + 1);
    });
  }
});

// With MessagePack, ably-js replaces each half of an emoji before it sends it.
for (const way of ['joined', 'awaited', 'REST']) {
  test(`an emoji is split between appends: ${way}`, async () => {
    const options = { useBinaryProtocol: false };
    const { channel, serial, received } = await begin(options);
    const writer = way === 'REST' ? cluster.rest(0, options).channels.get(channel.name) : channel;
    const text = '😀 and 🎉🎉!';
    const results = [];
    for (const data of text.split('')) {
      results.push(writer.appendMessage({ serial, data }));
      if (way !== 'joined') await results.at(-1);
    }
    await Promise.all(results);
    assert.equal((await received()).join(''), text);
    assert.equal((await channel.getMessage(serial)).data, text);
  });
}

for (const useBinaryProtocol of [false, true]) {
  test(`binary data is appended: ${useBinaryProtocol ? 'MessagePack' : 'JSON'}`, async () => {
    const { channel, serial, received } = await begin({ useBinaryProtocol }, Buffer.of(0));
    await Promise.all([0xff, 0xf0, 0x80].map((byte) => channel.appendMessage({ serial, data: Buffer.of(byte) })));
    await assert.rejects(channel.appendMessage({ serial, data: 'text' }), { code: 40013 });
    const want = Buffer.of(0, 0xff, 0xf0, 0x80);
    assert.deepEqual(Buffer.concat(await received()), want);
    assert.deepEqual((await channel.getMessage(serial)).data, want);
  });
}

test('an invalid window is refused', async () => {
  const { reason } = await cluster.realtime(0, { transportParams: { appendRollupWindow: 'soon' } }).connection.once('failed');
  assert.match(reason.message, /appendRollupWindow must be .* from 0 to 500/);
});
