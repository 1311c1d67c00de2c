// Scenarios for the libraries inside other programs, and for the manual's recipes. Each receives a Scene.
import assert from 'node:assert/strict';
import { chmod, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { proxy } from '../faults.mjs';
import { freeBase } from '../server.mjs';
import { scriptedCluster } from './corrections.mjs';
import { example, root, run } from './install.mjs';
import { Program } from './programs.mjs';
import { Chat, startWorker, withScripts } from './replies.mjs';
import { secret, signed } from './webhooks.mjs';
import { joined } from './work.mjs';

/** @import { Scene } from './scene.mjs' */

/** @param {Scene} scene */
export const sharedProcess = (scene) => withScripts(scene, 'shared', async (name, command) => {
  const balancer = await proxy(scene.cluster.port(0)); // behind it, the worker learns no address that works without a lookup
  scene.defer(balancer.close);
  const worker = startWorker(scene, name, command, { INNKEEPER_URL: `http://localhost:${balancer.port}`, UV_THREADPOOL_SIZE: '1' });
  await joined(scene, [worker]);
  await new Chat(scene, scene.occupy('a', 1, worker.prefix).channels[0]).ask('why');
  await scene.each([worker], () => assert.deepEqual(worker.lines, ['ended', 'running']));
  worker.signal('SIGTERM');
  await scene.each([worker], () => assert.deepEqual([worker.lines.at(-1), worker.status], ['shutdown', name === 'node' ? 'SIGTERM' : 0]));
});

const preludes = {
  node: `import { SignatureError, receive, work } from 'innkeeper'
const secrets = process.env.SECRET, port = Number(process.env.PORT), host = '127.0.0.1'
const onEvent = (event) => console.log(event.id), handle = (job) => job.stopped`,
  python: `import asyncio, contextlib, os
from innkeeper import SignatureError, receive, work
secrets, port, host = os.environ["SECRET"], int(os.environ["PORT"]), "127.0.0.1"
async def handle(job): await job.stopped`,
};

/** Each completes the code block of the manual that contains its text. */
const recipes = [
  { name: 'express', language: 'node', text: 'express.raw', receives: true, works: true, before: "import express from 'express'\nconst app = express()" },
  {
    name: 'fastify', language: 'node', text: 'fastify.', receives: true,
    before: "import Fastify from 'fastify'\nconst fastify = Fastify()", after: 'await fastify.listen({ port, host })',
  },
  {
    name: 'uvicorn', language: 'python', text: 'lifespan', works: true,
    before: 'import uvicorn\nfrom starlette.applications import Starlette', after: 'uvicorn.run(Starlette(lifespan=lifespan), host=host, port=port)',
  },
  {
    name: 'django', language: 'python', text: 'csrf_exempt', receives: true,
    before: `from wsgiref.simple_server import make_server
from asgiref.sync import async_to_sync, sync_to_async
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.db import connection
from django.http import HttpResponse
from django.urls import path
from django.views.decorators.csrf import csrf_exempt
settings.configure(ROOT_URLCONF=__name__, DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}})
def on_event(event): print(connection.cursor().execute("SELECT %s", [event.id]).fetchone()[0])`,
    after: 'urlpatterns = [path("events", events)]\nmake_server(host, port, get_wsgi_application()).serve_forever()',
  },
];

/**
 * @param {Scene} scene
 * @param {{ name: string, language: string, text: string, before: string, after?: string }} recipe
 * @param {number} port
 */
async function startRecipe(scene, { name, language, text, before, after = '' }, port) {
  const block = (await example('docs/reference/libraries.md', language === 'node' ? 'js' : language, text)).replace('agents', `${scene.name}-${name}`);
  const command = await scene.libraries.find((library) => library.name === language).build(`with_${name}`, [preludes[language], before, block, after].join('\n'));
  return startWorker(scene, name, command, { SECRET: secret, PORT: String(port) });
}

/** @param {number} count */
const occupiedEvents = (count) => Array.from({ length: count }, (_, i) => ({ id: `aaaaaaaa-${i + 1}`, seq: i + 1, time_ms: 1, type: 'occupied', channel: `chat:${i}` }));

/** @param {Scene} scene */
export async function frameworks(scene) {
  for (const recipe of recipes.filter(({ language }) => scene.libraries.some(({ name }) => name === language))) {
    const port = await freeBase([0]), program = await startRecipe(scene, recipe, port), { headers, body } = signed(occupiedEvents(1));
    const post = async (body) => (await fetch(`http://127.0.0.1:${port}/events`, { method: 'POST', headers: { ...headers, 'content-type': 'application/json' }, body })).status;
    if (recipe.receives) await scene.each([program], async () => assert.deepEqual([await post(body), await post('{}'), program.lines], [204, 401, ['aaaaaaaa-1']]));
    if (!recipe.works) continue;
    await joined(scene, [program]);
    program.signal('SIGTERM');
    await scene.each([program], () => assert.ok([0, 'SIGTERM'].includes(program.status), `the status is ${program.status}`));
    assert.equal((await scene.get(`/worker-groups/${program.group}`)).workers, 0, `${recipe.name} has not left its group`);
  }
}

/**
 * A pool of ten connections handles 100 events and a gap, which arrive twice. A restore then loses 60 of those events.
 * @param {Scene} scene
 */
export async function postgresStore(scene) {
  const programs = await run(root, 'scripts/target-servers', 'postgres'), dir = await mkdtemp(join(tmpdir(), 'innkeeper-store-')), port = await freeBase([0]);
  scene.defer(() => rm(dir, { recursive: true, force: true }));
  const occupied = Object.fromEntries(occupiedEvents(40).map(({ channel, seq }) => [channel, seq]));
  const node = await scriptedCluster(() => ({ ends: { aaaaaaaa: 40, bbbbbbbb: 40 }, occupied }));
  scene.defer(node.close);
  await chmod(dir, 0o777);
  const unprivileged = [...process.getuid() === 0 ? ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups'] : [], 'env', '-C', dir];
  await run(dir, ...unprivileged, join(programs, 'initdb'), '-D', 'data', '-U', 'test', '--auth=trust', '--no-locale', '--no-sync');
  const server = new Program([...unprivileged, join(programs, 'postgres'), '-D', 'data', '-h', '127.0.0.1', '-p', String(port), '-k', '', '-F']);
  try {
    await scene.each([server], () => assert.match(server.stderr, /ready to accept/));
    const program = await startRecipe(scene, {
      name: 'postgres', language: 'node', text: 'sql.begin',
      before: "import postgres from 'postgres'\nconst sql = postgres({ host, port, user: 'test', database: 'postgres', max: 10 })",
      after: `await sql.unsafe('CREATE TABLE positions (key text PRIMARY KEY, position text)')
await sql.unsafe('CREATE TABLE events (id text)')
const { body, headers } = ${JSON.stringify(signed([...occupiedEvents(100), { id: 'gap', type: 'gap' }]))}
const options = { secrets, positions, reconcileKey: 'demo.root:secret', urls: '${node.url}' }
await Promise.all([1, 2].map(() => receive(body, headers, options, handler)))
console.log(String((await sql.unsafe('SELECT * FROM events')).length))
const marker = ${JSON.stringify(signed([{ id: 'bbbbbbbb-gap-41-40', type: 'gap' }]))}
await Promise.all([1, 2].map(() => receive(marker.body, marker.headers, { ...options, positions: { ...positions } }, handler))) // as two processes do
console.log(String((await sql.unsafe("SELECT * FROM events WHERE id LIKE '%vacated%'")).length))`,
    }, port);
    await scene.each([program], () => assert.deepEqual(program.lines, ['102', '60']));
  } finally {
    server.signal('SIGQUIT');
    await server.closed;
  }
}

/** @param {Scene} scene */
export async function besideBunServe(scene) {
  const { dir, build } = scene.libraries.find(({ name }) => name === 'node'), prefix = `${dir}-bun`;
  await run(dir, 'npm', 'install', '--no-audit', '--no-fund', '--prefix', prefix, 'bun@1.5.0');
  const [, script] = await build('bun', `import { work } from 'innkeeper'
Bun.serve({ port: 0, hostname: '127.0.0.1', fetch: () => new Response() })
await work({ group: process.env.GROUP, prefix: process.env.PREFIX, lease: 24_000 }, async (job) => {
  for await (const m of job.messages('question')) await m.reply('answer', m.data)
  console.log(job.reason)
})`);
  const worker = startWorker(scene, 'bun', [`${prefix}/node_modules/.bin/bun`, script]), chat = new Chat(scene, `${worker.prefix}a`);
  await joined(scene, [worker]);
  await chat.subscribe();
  await chat.ask('why');
  await scene.each([worker], () => assert.deepEqual(chat.replies, ['why']));
  worker.signal('SIGTERM');
  await scene.each([worker], () => assert.deepEqual([worker.lines, worker.status], [['shutdown'], 'SIGTERM']));
}
