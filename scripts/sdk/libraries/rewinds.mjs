// Scenarios for guarantee G18, in which a cluster goes back in time. Each starts its own cluster, with one rule for each library.
import assert from 'node:assert/strict';
import { proxy, serve } from '../faults.mjs';
import { key } from '../server.mjs';
import { assertSame } from './scene.mjs';
import { secret } from './webhooks.mjs';

/** @import { Scene } from './scene.mjs' */
/** @import { Driver } from './programs.mjs' */

const GRACE_SECONDS = 4;

/**
 * Starts the cluster and the receivers. `redeploy` replaces them with new processes.
 * @param {Scene} scene
 * @param {number} nodes
 * @param {boolean} reconciles
 * @returns {Promise<{ receivers: Driver[], redeploy: () => Promise<Driver[]> }>}
 */
async function begin(scene, nodes, reconciles) {
  const proxies = await Promise.all(scene.libraries.map(() => proxy(0)));
  for (const { close } of proxies) scene.defer(close);
  const rules = scene.libraries.map(({ name }, i) => (
    { id: name, source: 'channel.state', channels: { glob: `${scene.prefix}*` }, target: { url: `http://127.0.0.1:${proxies[i].port}`, secrets: [secret] } }));
  scene.cluster = await serve(nodes, ['--log.level', 'error', '--state_events.vacated_delay', '1s', '--state_events.restart_grace', `${GRACE_SECONDS}s`], rules);
  scene.defer(scene.cluster.stop);
  scene.home = nodes - 1;
  const urls = Array.from({ length: nodes }, (_, i) => scene.url(i));
  let receivers = [];
  const redeploy = async () => {
    await Promise.all(receivers.map((receiver) => receiver.kill()));
    receivers = scene.start('receive', () => ({ secrets: [secret], urls, reconcileKey: reconciles ? key : undefined }));
    await scene.each(receivers, (receiver) => proxies[receivers.indexOf(receiver)].to(receiver.all('listening')[0].port));
    return receivers;
  };
  await redeploy();
  await scene.until(async () => assert.ok((await scene.cluster.status()).level >= 7, 'the new cluster has not committed its feature level'));
  return { receivers, redeploy };
}

/**
 * Returns the channels that a receiver's handler considers occupied.
 * @param {Driver} receiver
 */
function occupiedAt(receiver) {
  const channels = new Map(), ids = new Set();
  for (const { id, type, channel, seq, ends } of receiver.all('handled').filter(({ type }) => type !== 'gap')) {
    assert.ok(!ids.has(id), `the ID ${id} was handled twice`);
    assert.equal(channels.get(channel), type === 'vacated' ? ends : undefined, `${id} (${type} ${channel}) does not alternate`);
    ids.add(id);
    if (type === 'occupied') channels.set(channel, seq);
    else channels.delete(channel);
  }
  return [...channels].map(([channel, seq]) => `${channel} since ${seq}`);
}

/**
 * @param {Scene} scene
 * @param {Driver[]} receivers
 */
async function converged(scene, receivers) {
  await scene.converged();
  await scene.each(receivers, async (receiver) => {
    assertSame('receiver', occupiedAt(receiver), (await scene.occupied()).map(({ channel, seq }) => `${channel} since ${seq}`));
  });
}

/** @param {Driver} receiver */
const markersAt = (receiver) => new Set(receiver.all('handled').filter(({ type }) => type === 'gap').map(({ id }) => id)).size;

/**
 * Returns the IDs of the scene's events in the log.
 * @param {Scene} scene
 */
async function loggedIds(scene) {
  const ids = [];
  for (let after = 0; ;) {
    const { events } = await scene.get(`/events?after=${after}`);
    if (events.length === 0) return ids;
    ids.push(...events.filter(({ channel }) => channel.startsWith(scene.prefix)).map(({ id }) => id));
    after = events.at(-1).seq;
  }
}

/** Each way saves a state, and later returns to it with the cluster's method of that name. */
const save = { restore: 'backUp', revert: 'copyDisks', recover: 'copyDisks' };

/**
 * Before each rewind, the given number of channels is occupied. The saved state lacks 60% of them, and has others that were vacated since.
 * @param {number} nodes
 * @param {(keyof typeof save)[]} ways
 * @param {number} count
 */
export const rewinds = (nodes, ways, count) => async (scene, t) => {
  const { receivers } = await begin(scene, nodes, true);
  scene.pause += count / 10; // each check reads all channels
  scene.watchers();
  scene.workers({ capacity: 2 * count });
  scene.occupy('excluded', 2, 'other:');
  scene.occupy('stays ü', 0.4 * count);
  let markers = 0;
  for (const way of ways) {
    const revived = scene.occupy(`revived-${way}`, 0.1 * count);
    await converged(scene, receivers);
    await scene.cluster[save[way]]();
    revived.leave();
    const orphans = scene.occupy(`orphan-${way}`, 0.5 * count), returning = scene.occupy(`returns-${way}`, 0.1 * count);
    await converged(scene, receivers);
    const rewound = scene.cluster[way]();
    orphans.leave();
    await rewound;
    const ready = Date.now();
    await converged(scene, receivers);
    t.diagnostic(`${way}, ${nodes} nodes, ${count} channels: converged ${Date.now() - ready} ms after the nodes were ready, with a grace of ${GRACE_SECONDS} s`);
    markers += way === 'revert' ? 0 : 1;
    await scene.each(receivers, (receiver) => assert.equal(markersAt(receiver), markers));
    returning.leave();
  }
};

/**
 * Receivers get exactly the events of the log, although each restart begins a timeline.
 * @param {number} times
 */
export const restarts = (times) => async (scene) => {
  const { receivers } = await begin(scene, 1, true), watchers = scene.watchers();
  scene.occupy('stays', 10);
  for (let i = 0; i < times; i++) {
    const users = scene.occupy(`visit${i}`, 5);
    await converged(scene, receivers);
    await scene.cluster.kill(0);
    users.leave();
    await scene.cluster.restart(0);
  }
  await converged(scene, receivers);
  await scene.each(receivers, async (receiver) => assertSame('events', receiver.all('handled').map(({ id }) => id), await loggedIds(scene)));
  assert.ok(new Set((await loggedIds(scene)).map((id) => id.split('-')[0])).size > times, 'a restart has not begun a timeline');
  for (const watcher of watchers) assert.equal(watcher.all('synced').length, 1, `${watcher.library.name} has listed the channels again`);
};

/**
 * The first event of these receivers comes after their app has lost access, as when they were redeployed before a suspension.
 * @param {Scene} scene
 */
export async function disabledApp(scene) {
  const { receivers, redeploy } = await begin(scene, 1, true);
  const users = scene.occupy('open', 5);
  await converged(scene, receivers);
  const redeployed = await redeploy();
  const admin = `http://127.0.0.1:${scene.cluster.port(0) + 1}`;
  const setStatus = async (status) => {
    const response = await fetch(`${admin}/v1/apps/demo`, { method: 'PATCH', headers: { 'content-type': 'application/json' }, body: JSON.stringify({ status }) });
    assert.equal(response.status, 200, await response.text());
  };
  await setStatus('disabled');
  await scene.each(redeployed, (receiver) => {
    assertSame('events', receiver.all('handled').map(({ type, channel }) => `${type} ${channel}`), users.channels.map((channel) => `vacated ${channel}`));
  });
  users.leave();
  await setStatus('enabled');
}

/**
 * Receivers without a key handle events that reuse a seq, and get the marker.
 * @param {Scene} scene
 */
export async function withoutKey(scene) {
  const { receivers } = await begin(scene, 1, false);
  await scene.cluster.backUp(); // first, because a node that is suspended for long refuses requests until it has rejoined
  await scene.cluster.copyDisks();
  scene.occupy('stays', 5);
  const expected = new Set();
  for (const way of [undefined, 'revert', 'restore']) {
    await scene.cluster[way]?.();
    await scene.settled();
    for (const id of await loggedIds(scene)) expected.add(id);
    await scene.each(receivers, (receiver) => {
      const handled = new Set(receiver.all('handled').map(({ id }) => id));
      assert.deepEqual([[...expected].filter((id) => !handled.has(id)), markersAt(receiver)], [[], way === 'restore' ? 1 : 0]);
    });
  }
  assert.ok(expected.size >= 15, `IDs were reused: ${[...expected]}`);
}
