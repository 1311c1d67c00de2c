// Scenarios for answer(), and for the endings that it shares with work().
import assert from 'node:assert/strict';
import { withAgents } from './room.mjs';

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
export const fullWorker = (scene) => withAgents(scene, { MODE: 'full' }, async (agent) => {
  await Promise.all([1, 2, 3, 4, 5].map((i) => agent.enter(`idle${i}`)));
  await agent.until(async () => assert.equal((await agent.group()).assigned, 5));
  const room = await agent.enter('sixth');
  await room.ask('why');
  await room.expect('why complete why');
}, 'answer');
