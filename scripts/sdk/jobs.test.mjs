// The manual's code for a job, with the unmodified Ably SDK under innkeeper work.
import { test } from 'node:test';
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { binary, key, queue, start } from './server.mjs';

const patience = 30_000;
const manual = readFileSync(join(import.meta.dirname, '../../docs/backend/workers.md'), 'utf8');
const job = `
  import Ably from 'ably'
  const handle = (message) => message.name === 'number' && console.log(message.data)
  ${manual.match(/```js\n(const \{ INNKEEPER_URL.*?)```/s)[1]}
  process.on('SIGTERM', () => channel.publish('final', 'saved').then(() => process.exit(0)))
`;

// entrance is another address of the node. To a worker, it looks like a node of its own that can die or freeze.
async function entrance(port) {
  const sockets = [];
  let frozen = false;
  const server = createServer((socket) => {
    sockets.push(socket.on('error', () => {}));
    if (frozen) return;
    const node = connect(port, '127.0.0.1').on('error', () => {});
    sockets.push(node);
    socket.pipe(node).pipe(socket);
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  return {
    url: `http://127.0.0.1:${server.address().port}`,
    freeze() {
      frozen = true;
      for (const socket of sockets) socket.unpipe();
    },
    kill() {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}

test('a job handles every message once and in order, through a dead and a frozen node, and publishes when it stops', async (t) => {
  const cluster = await start({ args: ['--state_events.vacated_delay', '100ms'] });
  const entrances = await Promise.all([0, 1, 2].map(() => entrance(cluster.port(0))));
  const user = cluster.realtime(0), channel = user.channels.get('doc:a');
  let sent = 0, handled = 0, log = '';
  const send = () => channel.publish('number', String(sent++));
  await channel.attach();
  await Promise.all(Array.from({ length: 170 }, send));

  const flags = ['--url', entrances.map((e) => e.url).join(), '--key', key, '--group', 'docs', '--prefix', 'doc:', '--lease', '30s', '--stop-timeout', '30s'];
  const worker = spawn(binary, ['work', ...flags, '--', process.execPath, '--input-type=module', '-e', job], { cwd: import.meta.dirname });
  const live = setInterval(() => send().catch(() => {}), 10); // also while the job subscribes and catches up
  t.after(async () => {
    clearInterval(live);
    worker.kill('SIGKILL');
    entrances.forEach((e) => e.kill());
    await cluster.stop();
  });
  const lines = queue('a line of the job'), logged = queue('a line of the worker');
  createInterface({ input: worker.stdout }).on('line', lines.push);
  createInterface({ input: worker.stderr }).on('line', (line) => logged.push((log += `${line}\n`)));
  const expect = async (count) => {
    while (handled < count) assert.equal(await lines.next(patience), `[doc:a] ${handled++}`, log);
  };

  await expect(171);
  await expect(sent + 10);
  entrances[0].kill();
  await expect(sent + 10);
  entrances[1].freeze();
  await expect(sent + 10);

  clearInterval(live);
  user.close();
  await logged.until((text) => text.includes('stopped, because the channel was vacated\n'), patience);
  assert.equal(log.match(/starting/g).length, 1, log);
  assert.equal((await cluster.rest(0).channels.get('doc:a').history({ limit: 1 })).items[0].data, 'saved');
});
