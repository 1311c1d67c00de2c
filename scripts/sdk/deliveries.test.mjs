// Webhook receivers behind a real nginx: one with a rate limit, and one that fails for some channels.
// DELIVERY_SECONDS sets how long the first test publishes. The delays are only reported, because they depend on the machine.
import { test } from 'node:test';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import process from 'node:process';
import { json } from 'node:stream/consumers';
import { setTimeout } from 'node:timers/promises';
import { eventually } from './faults.mjs';
import { kinds } from './recipes.mjs';
import { freeBase, key, serve } from './server.mjs';

/** @typedef {{channel: string, type: string, time_ms: number, message?: {data: string}}} Event */

/**
 * Starts a handler behind nginx, and a node with one rule that delivers to it. All three end with the test.
 * @param {import('node:test').TestContext} t
 * @param {{source: string, limit?: string, handle: (events: Event[]) => number}} options handle returns the status of the response.
 */
async function startBehindNginx(t, { source, limit = '', handle }) {
  const backend = createServer(async (req, res) => res.writeHead(handle((await json(req)).events)).end());
  await once(backend.listen(0, '127.0.0.1'), 'listening');
  t.after(() => backend.close());

  const dir = await mkdtemp(join(tmpdir(), 'innkeeper-deliveries-'));
  const port = await freeBase([0]);
  const args = await kinds.nginx.write(dir, 'receiver', `limit_req_zone $binary_remote_addr zone=hooks:1m rate=10r/s;
    server {
      listen 127.0.0.1:${port};
      location /ready { return 204; }
      location / { ${limit} proxy_pass http://127.0.0.1:${backend.address().port}; }
    }`);
  const nginx = spawn('nginx', args, { stdio: 'ignore' });
  await once(nginx, 'spawn');
  const exited = once(nginx, 'exit');
  t.after(async () => {
    nginx.kill('SIGTERM');
    await exited;
    await rm(dir, { recursive: true, force: true });
  });
  await eventually('nginx listens', 204, () => fetch(`http://127.0.0.1:${port}/ready`).then((r) => r.status, () => 0));

  const node = await serve({ apps: [{ id: 'demo', keys: [{ key }], rules: [{ id: 'hook', source, target: { url: `http://127.0.0.1:${port}/` } }] }] });
  t.after(() => node.stop());
  return node;
}

/** @type {(prefix: string, count: number) => string[]} */
const numbered = (prefix, count) => Array.from({ length: count }, (_, i) => prefix + i);

test('all messages of 1,000 channels pass a limit of 10 requests per second', async (t) => {
  const total = 100 * Number(process.env.DELIVERY_SECONDS ?? 10);
  const arrived = new Set();
  let longestMs = 0;
  const node = await startBehindNginx(t, {
    source: 'channel.message',
    limit: 'limit_req zone=hooks;',
    handle(events) {
      for (const { message } of events) {
        arrived.add(message.data);
        longestMs = Math.max(longestMs, Date.now() - Number(message.data.split(' ')[1]));
      }
      return 200;
    },
  });
  const client = node.realtime(0);
  await client.connection.once('connected');
  const published = [];
  const began = Date.now();
  while (published.length < total) {
    await setTimeout(10); // paces the publishes
    while (published.length < Math.min(total, (Date.now() - began) / 10)) {
      published.push(client.channels.get(`room${published.length % 1000}`).publish('m', `${published.length} ${Date.now()}`));
    }
  }
  await Promise.all(published);
  await eventually('all messages arrive', total, () => arrived.size, 30_000);
  t.diagnostic(`${total} messages; the longest delay was ${longestMs} ms`);
});

test('working channels pass 30 that get 503, and those are listed as parked', async (t) => {
  const arrived = new Set();
  let longestMs = 0;
  const node = await startBehindNginx(t, {
    source: 'channel.state',
    handle(events) {
      if (events.some((e) => e.channel.startsWith('bad'))) return 503;
      for (const e of events) {
        arrived.add(e.channel);
        longestMs = Math.max(longestMs, Date.now() - e.time_ms);
      }
      return 200;
    },
  });
  const client = node.realtime(0);
  const bad = numbered('bad', 30);
  await Promise.all(bad.map((name) => client.channels.get(name).attach()));
  for (const name of numbered('room', 45)) await client.channels.get(name).attach();
  await eventually('the working channels are occupied', 45, () => arrived.size, 30_000);
  t.diagnostic(`the longest delay was ${longestMs} ms`);

  const began = Date.now();
  const parked = async () => (await (await fetch(`${node.admin(0)}/v1/apps/demo/rules/hook/parked`)).json()).channels.map((p) => p.channel).sort();
  await eventually('the failing channels are parked', bad.sort(), parked, 60_000);
  t.diagnostic(`all 30 were listed ${Date.now() - began} ms later`);
});
