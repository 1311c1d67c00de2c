// The packaged Node library on workerd, Bun and Deno, and in Jest. "scripts/test runtimes" installs them and runs this file.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { build } from 'esbuild';
import { Webhook } from 'standardwebhooks';
import { eventually } from '../faults.mjs';
import { example, install, root, run } from '../libraries/install.mjs';
import { freeBase, key, serve } from '../server.mjs';

const PATIENCE = 60_000;
const secret = `whsec_${Buffer.from('the secret of this test').toString('base64')}`;
const program = (/** @type {string} */ name) => join(import.meta.dirname, 'node_modules/.bin', name);

const parent = await mkdtemp(join(tmpdir(), 'innkeeper-runtimes-'));
after(() => rm(parent, { recursive: true, force: true }));
const [{ dir, build: save }] = await install(parent, ['node']);
const guide = await example('docs/backend/webhooks.md', 'js', 'reconcileKey');
const worker = await example('docs/reference/libraries.md', 'js', 'export default');

/** @typedef {(port: number, env: Record<string, string>) => Promise<string[]>} Runtime returns the command of a receiver */

/** @type {(name: string, ...args: string[]) => Runtime} */
const server = (name, ...args) => async (port) => [program(name), ...args, (await save(name, guide.replace('9000', `${port}, '127.0.0.1'`)))[1]];

/** @type {(source: string, date?: string) => Runtime} */
const workerd = (source, date = '2025-09-15') => async (port, env) => {
  await build({ stdin: { contents: source, resolveDir: dir }, bundle: true, format: 'esm', external: ['node:*', 'cloudflare:*'], outfile: join(dir, 'worker.js') });
  await writeFile(join(dir, 'worker.capnp'), `using Workerd = import "/workerd/workerd.capnp";
    const config :Workerd.Config = (
      services = [
        (name = "main", worker = (
          modules = [(name = "worker.js", esModule = embed "worker.js")], compatibilityDate = "${date}", compatibilityFlags = ["nodejs_compat"],
          bindings = [${Object.entries(env).map(([name, text]) => `(name = "${name}", text = "${text}")`)}])),
        (name = "internet", network = (allow = ["local"])),
      ],
      sockets = [(name = "http", address = "127.0.0.1:${port}", http = (), service = "main")]);`);
  return [program('workerd'), 'serve', 'worker.capnp'];
};

/**
 * Starts a receiver, and a node whose rule delivers to it.
 * @param {import('node:test').TestContext} t
 * @param {Runtime} runtime
 */
async function start(t, runtime) {
  const port = await freeBase([0]), url = `http://127.0.0.1:${port}/`;
  const node = await serve({ apps: [{ id: 'demo', keys: [{ key }], rules: [{ id: 'state', source: 'channel.state', target: { url, secrets: [secret] } }] }] });
  t.after(() => node.stop());
  const env = { WEBHOOK_SECRET: secret, INNKEEPER_KEY: key, INNKEEPER_URL: `http://localhost:${node.port(0)}` };
  const [command, ...args] = await runtime(port, env);
  const child = spawn(command, args, { cwd: dir, detached: true, env: { PATH: process.env.PATH, HOME: parent, DENO_NO_UPDATE_CHECK: '1', DO_NOT_TRACK: '1', ...env } });
  const exited = once(child, 'exit');
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text));
  t.after(async () => {
    if (child.exitCode === null) process.kill(-child.pid, 'SIGKILL'); // npm's command may be a wrapper
    await exited;
  });
  await eventually('an unsigned request is refused', 401, () => fetch(url, { method: 'POST' }).then((r) => r.status, () => output), PATIENCE);
  const { timeline } = await (await fetch(`${node.url(0)}/occupied`, { headers: { authorization: `Basic ${btoa(key)}` } })).json();
  return {
    node, timeline,
    printedOnce: (/** @type {string} */ text) => eventually(text, true, () => output.split(text).length === 2 || output, PATIENCE),
    post: async (/** @type {object} */ event, path = '') => (await fetch(url + path, { method: 'POST', ...signed(event), signal: AbortSignal.timeout(PATIENCE) })).status,
  };
}

/** @param {object} event */
function signed(event) {
  const body = JSON.stringify({ app: 'demo', rule: 'state', events: [event] }), now = new Date();
  return { body, headers: { 'webhook-id': 'a', 'webhook-timestamp': `${Math.floor(now / 1000)}`, 'webhook-signature': new Webhook(secret).sign('a', now, body) } };
}

/** Returns an event whose vacated the receiver will miss. */
const ghost = (/** @type {string} */ timeline) => ({ id: `${timeline}-1`, type: 'occupied', channel: 'ghost', seq: 1, time_ms: 1 });
const gap = (/** @type {string} */ timeline) => ({ id: `${timeline}-gap-1-2`, type: 'gap' });

async function visit({ node, printedOnce }) {
  const channel = node.realtime(0).channels.get('chat:a');
  await channel.attach();
  await printedOnce('occupied chat:a');
  await channel.detach();
  await printedOnce('vacated chat:a');
}

for (const [name, runtime] of Object.entries({
  'workerd': workerd(worker),
  'workerd with node:http': workerd(`${guide}\nimport { httpServerHandler } from 'cloudflare:node'\nexport default httpServerHandler({ port: 9000 })`, '2026-06-01'),
  'Bun': server('bun'),
  'Deno': server('deno', 'run', '--allow-net', '--allow-env'),
})) {
  test(`the manual's receiver handles events and corrects a gap on ${name}`, async (t) => {
    const receiver = await start(t, runtime);
    await visit(receiver);
    for (const event of [ghost(receiver.timeline), gap(receiver.timeline)]) {
      assert.deepEqual(await Promise.all([1, 2, 3].map(() => receiver.post(event))), [204, 204, 204]);
    }
    await receiver.printedOnce('vacated ghost');
    await receiver.printedOnce('occupied ghost');
  });
}

test('a request that workerd has ended does not block its retry', async (t) => {
  // On /abandon, the Worker responds while its handler is waiting. That cancels the remaining work, as a disconnect does.
  const receiver = await start(t, workerd(`import { receive } from 'innkeeper'
    export default { fetch: (request, env) => new Promise(async (resolve) => {
      const respond = (status) => resolve(new Response(null, { status }))
      receive(await request.text(), request.headers, { secrets: env.WEBHOOK_SECRET, reconcileKey: env.INNKEEPER_KEY }, async (event) => {
        await scheduler.wait(300) // as a database query would
        if (!request.url.endsWith('/abandon')) return console.log(event.type, event.channel)
        console.log('abandoning', event.type)
        await scheduler.wait(1000)
        respond(504)
        await scheduler.wait(3_600_000)
      }).then(() => respond(204), (error) => {
        console.error(error)
        respond(401)
      })
    }) }`));
  await visit(receiver);
  for (const [type, event] of [['occupied', ghost(receiver.timeline)], ['vacated', gap(receiver.timeline)]]) {
    const original = receiver.post(event, 'abandon');
    await receiver.printedOnce(`abandoning ${type}`);
    await receiver.post(event); // it may share the failure of the original
    assert.equal(await original, 504);
    assert.equal(await receiver.post(event), 204);
  }
  await receiver.printedOnce('occupied ghost');
  await receiver.printedOnce('vacated ghost');
});

test('a Jest project without configuration loads the library from a release and from a clone', async () => {
  const linked = join(parent, 'linked');
  await mkdir(linked);
  await writeFile(join(linked, 'package.json'), '{}');
  await run(linked, 'npm', 'install', '--offline', '--no-audit', '--no-fund', join(root, 'packaging/libraries/node'));
  for (const project of [dir, linked]) {
    await writeFile(join(project, 'handler.test.js'), `const { SignatureError, fakeJob, receive } = require('innkeeper')
      test('job', async () => {
        const job = fakeJob({ messages: [{ name: 'question', data: 'why' }] })
        for await (const m of job.messages('question')) await m.reply('answer', m.data)
        expect(job.sent).toEqual([{ name: 'answer', data: 'why' }])
      })
      test('webhook', async () => {
        const { body, headers } = ${JSON.stringify(signed(ghost('a')))}, options = { secrets: '${secret}' }, handler = jest.fn()
        for (const raw of [Buffer.from(body), await new Response(body).arrayBuffer()]) await receive(raw, headers, options, handler)
        expect(handler).toHaveBeenCalledTimes(1)
        await expect(receive('{}', headers, options, handler)).rejects.toThrow(SignatureError)
      })`);
    assert.equal(JSON.parse(await run(project, program('jest'), '--json')).numPassedTests, 2);
  }
});
