// Runs the snippets of docs/start.md as printed. Only the ports and the path of the program are changed.
import { test, before, after } from 'node:test';
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { binary, freeBase, start } from './server.mjs';

const root = join(import.meta.dirname, '..', '..');
const page = await readFile(join(root, 'docs', 'start.md'), 'utf8');
const unused = new Set([...page.matchAll(/^```\w+\n(.*?)^```/gms)].map((m) => m[1]));
const programs = [];
let cluster, dir;

before(async () => {
  cluster = await start();
  dir = await mkdtemp(join(tmpdir(), 'innkeeper-start-'));
});
after(async () => {
  await Promise.all(programs.map((p) => p.stop()));
  await cluster?.stop();
  await rm(dir, { recursive: true, force: true });
});

// snippet returns the block that contains a text.
function snippet(text, port = cluster.port(0)) {
  const block = [...unused].find((code) => code.includes(text));
  assert.ok(unused.delete(block), `the page has no snippet with ${text}`);
  return block.replaceAll('8080', port).replace(/^(scripts\/build && )?(bin\/)?innkeeper/gm, binary);
}

const environment = (more) => ({ ...process.env, HOME: dir, INNKEEPER_URL: `127.0.0.1:${cluster.port(0)}`, INNKEEPER_ADMIN: cluster.admin(0), ...more });
const sh = async (line) => (await promisify(execFile)('sh', ['-c', line], { env: environment() })).stdout;

// terminal runs a program until the tests end. prints waits for its output, and repeats an action until then.
function terminal(line, { cwd = import.meta.dirname, env = environment() } = {}) {
  const child = spawn(line[0], line.slice(1), { cwd, env, detached: true, stdio: ['ignore', 'pipe', 'pipe'] });
  const closed = once(child, 'close');
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (data) => { output += data; });
  const program = {
    async prints(pattern, action) {
      for (const deadline = Date.now() + 120_000; !pattern.test(output);) {
        assert.ok(child.exitCode === null && Date.now() < deadline, `${line.join(' ')} did not print ${pattern}:\n${output}`);
        await action?.();
        await new Promise((resolve) => setTimeout(resolve, 200)); // another process cannot announce that it has subscribed
      }
      return output.match(pattern);
    },
    async stop() {
      if (child.exitCode === null && child.signalCode === null) process.kill(-child.pid, 'SIGTERM');
      await closed;
    },
  };
  programs.push(program);
  return program;
}

const shell = (line, options) => terminal(['sh', '-c', line], options);
const withoutCluster = (more) => ({ ...process.env, ...more });

test('the commands, curl and the three SDKs receive a message', async () => {
  assert.equal(snippet('innkeeper dev').trim(), `${binary} dev`); // what start() runs
  const [subscribe, publish] = snippet('innkeeper subscribe').split('\n');
  await shell(subscribe).prints(/first message/, () => sh(publish));
  const [stream, post] = snippet('curl -N').split('\n');
  await shell(stream).prints(/greeting/, () => sh(post));
  for (const [sdk, channel] of [['Ably.Realtime', 'chat:hello'], ['new Centrifuge', 'chat:hello'], ['new Pusher', 'public:hello']]) {
    await terminal([process.execPath, '--input-type=module', '-e', snippet(sdk)]).prints(/first message/, () => sh(publish.replace('chat:hello', channel)));
  }
});

test('a subscriber starts the worker of the webhook example', async () => {
  const base = await freeBase([0, 1, 2]);
  const env = withoutCluster({ INNKEEPER: binary, LISTEN: `127.0.0.1:${base}`, ADMIN: `127.0.0.1:${base + 1}`, PORT: base + 2 });
  const example = shell(snippet('webhook/run'), { cwd: root, env });
  await example.prints(/^ready/m);
  const [subscribe] = await example.prints(/curl .*clock:berlin.*/);
  await shell(subscribe).prints(/"time"/);
  await example.stop();
});

test('the configuration file starts a node', async () => {
  const base = await freeBase([0, 1, 2, 3]);
  const listeners = Object.fromEntries(['ADMIN', 'CLUSTER', 'GOSSIP'].map((name, i) => [`INNKEEPER_NODE_${name}_LISTEN`, `127.0.0.1:${base + 1 + i}`]));
  await shell(`set -e\n${snippet('config check')}`, { cwd: dir, env: withoutCluster({ ...listeners, INNKEEPER_NODE_LISTEN: `127.0.0.1:${base}` }) }).prints(/\bready\b.*http:/);
});

test('no snippet is left out', () => assert.deepEqual([...unused], []));
