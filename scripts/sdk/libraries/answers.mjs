// Scenarios for answer(), and for the endings that it shares with work().
import assert from 'node:assert/strict';
import { readFile, readdir, readlink } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Chat } from './replies.mjs';
import { startAgent, withAgents } from './room.mjs';

/** @import { Scene } from './scene.mjs' */

/** @param {Scene} scene */
export const conversation = (scene) => withAgents(scene, {}, async (agent) => {
  const room = await agent.enter('room');
  await room.ask('imported', { extras: { imported: true } });
  await room.ask('think');
  await agent.until(() => assert.deepEqual(agent.worker.lines, ['think']));
  await room.channel.publish('cancel', '');
  await room.expect('think cancelled ');
  await room.ask('why');
  await room.ask('history');
  await room.expect('think cancelled ', 'why complete why', 'history complete unanswered cancelled');
  await agent.until(async () => assert.equal((await agent.group()).total, 0));
  assert.equal((await agent.group()).failed, 0);
  assert.equal(agent.worker.stderr.match(/set persist/g)?.length, 1, agent.worker.stderr);
}, 'answer');

/** @param {Scene} scene */
export const timeLimit = (scene) => withAgents(scene, { MODE: 'hasty' }, async (agent) => {
  const room = await agent.enter('room');
  await room.ask('think');
  await room.expect('think failed timeout');
  await agent.until(async () => assert.equal((await agent.group()).total, 0));
  assert.deepEqual([agent.worker.lines, (await agent.group()).failed], [['think'], 0]);
}, 'answer');

/** @param {Scene} scene */
export const keys = (scene) => withAgents(scene, {}, async (agent) => {
  const rooms = await Promise.all(['a', 'b'].map((name) => agent.enter(name)));
  await Promise.all(rooms.map((room) => room.ask('refund')));
  const used = [];
  for (const room of rooms) {
    await room.expect('refund complete refunded');
    const [first, ...repeats] = (await scene.get(`/channels/${room.name}/messages`)).filter(({ name }) => name === 'key').map(({ data }) => data);
    assert.match(first, new RegExp(`^${room.name} [0-9a-f]{32}$`));
    assert.deepEqual(repeats, [first]);
    used.push(first.split(' ')[1]);
  }
  assert.notEqual(used[0], used[1]);
}, 'answer');

/** @param {Scene} scene */
export const failureBeforeTheLoop = (scene) => withAgents(scene, { MODE: 'broken' }, async (agent) => {
  const room = await agent.enter('room');
  await room.ask('why');
  await room.expect('why failed error');
}, 'answer');

/** @param {Scene} scene */
export const fullWorker = (scene) => withAgents(scene, { MODE: 'patient', CAPACITY: '5' }, async (agent) => {
  await Promise.all([1, 2, 3, 4, 5].map((i) => agent.enter(`idle${i}`)));
  await agent.until(async () => assert.equal((await agent.group()).assigned, 5));
  const room = await agent.enter('sixth');
  await room.ask('why');
  await room.expect('why complete why');
}, 'answer');

/**
 * Checks what 10,000 idle jobs that read messages cost a worker. It uses work(), because answer() keeps no idle jobs.
 * @param {Scene} scene
 * @param {import('node:test').TestContext} t
 */
export async function idleConversations(scene, t) {
  const count = 10_000, { channels } = scene.occupy('idle', count);
  await scene.settled();
  for (const library of scene.libraries) {
    const agent = await startAgent(scene, library, { MODE: 'patient', CAPACITY: String(count), PREFIX: scene.prefix }, 'answer');
    const { name, worker } = agent, runsAll = async () => assert.equal((await agent.group()).assigned, count);
    await agent.until(runsAll);
    await sleep(30_000); // the idle period before the measurement
    for (const chat of channels.filter((_, i) => i % 2000 === 1999).map((channel) => new Chat(scene, channel))) {
      await chat.subscribe();
      await chat.ask(name);
      await agent.until(() => assert.deepEqual(chat.replies, [name]));
    }
    await runsAll();
    const { megabytes, seconds } = worker.usage(), connections = await countConnections(worker.child.pid);
    t.diagnostic(`${name}: ${megabytes.toFixed(0)} MiB, ${connections} TCP connections, ${seconds.toFixed(1)} CPU seconds`);
    assert.ok(megabytes <= 150 && connections <= 12, `${name} has ${megabytes.toFixed(0)} MiB and ${connections} connections; the limits are 150 and 12`);
    worker.signal('SIGTERM');
    await worker.closed;
  }
}

/** @param {number} pid */
async function countConnections(pid) {
  const files = `/proc/${pid}/fd`;
  const links = await Promise.all((await readdir(files)).map((fd) => readlink(join(files, fd)).catch(() => '')));
  return (await readFile('/proc/net/tcp', 'utf8')).split('\n').filter((row) => links.includes(`socket:[${row.trim().split(/ +/)[9]}]`)).length;
}
