// Scenarios for the libraries' fakes, and for the guides to feeds and tests. Each receives a Scene.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { Webhook } from 'standardwebhooks';
import { realtime } from '../faults.mjs';
import { binary, key } from '../server.mjs';
import { example, root } from './install.mjs';
import { Program } from './programs.mjs';
import { Chat, startWorker } from './replies.mjs';
import { listen } from './scene.mjs';
import { post, receivers, secret } from './webhooks.mjs';
import { joined } from './work.mjs';

/** @import { Scene } from './scene.mjs' */

const AsyncFunction = (async () => {}).constructor;
const sources = { node: 'fakes.mjs', python: 'fakes.py', go: 'go/fakes/main.go' };

/** What each handler does, in a fake job and in a real one. */
const behaviors = {
  early: { failed: true, finished: false, sent: [] },
  finish: { failed: false, finished: true, sent: [] },
  sizes: { failed: false, finished: true, sent: ['fits', '40009/400', '40009/400'] },
  feed: { failed: false, finished: false, sent: ['round1', 'stopped'] },
  twice: { failed: false, finished: false, sent: ['answer', 'refused'] },
  repeat: { failed: false, finished: false, sent: ['note', 'refund+note', 'refund', 'refund+note+refund'] },
  large: { failed: true, finished: false, sent: ['question.failed'] },
  endless: { failed: true, finished: false, sent: ['question.failed'] },
};

/**
 * @param {Scene} scene
 * @param {ReturnType<typeof startWorker>} worker
 * @param {keyof typeof behaviors} behavior
 */
async function checkRealJob(scene, worker, behavior) {
  const chat = new Chat(scene, worker.prefix + behavior);
  // The fake of "repeat" is the second job. The real channel also has the first, which fails.
  const { sent, failed } = behavior === 'repeat' ? { failed: true, sent: ['refund', ...behaviors.repeat.sent] } : behaviors[behavior];
  const expect = (names) => scene.each([worker], async () => {
    const messages = await scene.get(`/channels/${chat.name}/messages?direction=forwards`);
    const fromJob = messages.filter(({ name, extras }) => name !== 'question' && extras?.headers?.status !== 'interrupted');
    assert.deepEqual([behavior, fromJob.map(({ name }) => name), worker.stderr.includes(chat.name)], [behavior, names, failed]);
  });
  await chat.subscribe();
  await chat.ask('why');
  if (behavior === 'repeat') await chat.ask('how');
  await expect(sent.filter((name) => name !== 'stopped'));
  await chat.channel.detach();
  await expect(sent);
}

/** @param {Scene} scene */
export async function fakes(scene) {
  const deliveries = (await Promise.all(scene.libraries.map(async ({ name, build }) => {
    const command = await build('fakes', await readFile(join(root, 'scripts/sdk/drivers', sources[name]), 'utf8'));
    const worker = startWorker(scene, name, command, { BEHAVIORS: Object.keys(behaviors).join(), SECRET: secret });
    const [faked] = await scene.each([worker], () => JSON.parse(worker.lines[0]));
    assert.deepEqual({ [name]: faked.jobs }, { [name]: behaviors });
    await joined(scene, [worker]);
    await Promise.all(Object.keys(behaviors).map((behavior) => checkRealJob(scene, worker, behavior)));
    return faked.deliveries;
  }))).flat();

  for (const { body, headers } of deliveries) {
    const { events: [event] } = new Webhook(secret).verify(body, headers);
    assert.deepEqual(Object.keys(event).sort(), ['app', 'channel', 'id', 'seq', 'time_ms', 'type']);
  }
  // Each delivery is handled once, although some have the same event ID.
  for (const receiver of await receivers(scene)) {
    for (const delivery of deliveries.flatMap((one) => [one, one])) assert.equal(await post(receiver.port, delivery), 204);
    await scene.each([receiver], () => assert.equal(receiver.all('handled').length, deliveries.length));
  }
}

/**
 * Starts a node as the guide to tests does, with the file of the guide to feeds.
 * @param {import('node:test').TestContext} t
 * @param {string} dir
 */
async function startFeedNode(t, dir) {
  const file = join(dir, 'feeds.yaml'), source = (await example('docs/backend/testing.md', 'js', 'spawn(')).replace(/^import .*/gm, '');
  await writeFile(file, await example('docs/backend/feeds.md', 'yaml', 'persist_last'));
  const spawnBinary = (_, args, options) => spawn(binary, args, { ...options, env: { ROOT_SECRET: 'secret' }, stdio: ['ignore', 'pipe', 'ignore'] });
  return new Function('spawn', 'createInterface', `${source}; return startInnkeeper`)(spawnBinary, createInterface)(t, file);
}

/**
 * @param {Scene} scene
 * @param {import('node:test').TestContext} t
 */
export const guides = (scene, t) => Promise.all(scene.libraries.filter(({ name }) => name !== 'go').map(async ({ name, dir, build }) => {
  const page = 'docs/backend/feeds.md', { url } = await startFeedNode(t, dir), polls = [];
  let price = '10';
  const upstream = await listen((request, _, response) => {
    polls.push(request.url);
    response.writeHead(polls.length === 1 ? 503 : 200).end(price);
  });
  scene.defer(upstream.close);
  const start = async (id, source) => scene.adopt(new Program(await build(id, await source), { INNKEEPER_URL: url, INNKEEPER_KEY: key, UPSTREAM: upstream.url }));
  const view = async () => {
    const client = realtime(Number(new URL(url).port)), seen = [];
    scene.defer(() => client.close());
    await new AsyncFunction('client', 'show', await example(page, 'js', 'rewind'))(client, (value) => seen.push(value));
    return { client, seen };
  };
  const worker = await start('feed', example(page, name === 'node' ? 'js' : name, 'work(')), first = await view();
  await scene.each([worker], () => assert.equal(polls[2], '/?symbol=ACME'));
  const second = await view();
  price = '11';
  await scene.each([worker], () => assert.deepEqual([first.seen, second.seen], [['10', '11'], ['10', '11']]));
  if (name === 'node') {
    const programs = [
      await start('publish', example('docs/backend/publishing.md', 'js', 'POST')),
      await start('fakejob', example('docs/backend/testing.md', 'js', 'rounds: 2')),
      await start('fakedelivery', example('docs/backend/testing.md', 'js', 'fakeDelivery(')),
    ];
    await scene.each(programs, ({ status }) => assert.deepEqual([status, second.seen.at(-1)], [0, '12.50']));
  }
  for (const { client } of [first, second]) client.close();
  await scene.each([worker], async () => {
    const response = await fetch(`${url}/worker-groups/feeds`, { headers: { authorization: `Basic ${btoa(key)}` } });
    assert.equal((await response.json()).total, 0);
  });
  assert.doesNotMatch(worker.stderr, /did not return/);
}));
