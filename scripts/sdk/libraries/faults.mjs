// Scenarios for work() and watch() while the cluster fails. Each receives a Scene, and leaves three running nodes.
import assert from 'node:assert/strict';
import { joined, reasons, runExample } from './work.mjs';

/** Starts workers and watchers on the node that will fail, and subscribers on another. The result vacates and occupies some channels. */
async function begin(scene, node, config, count) {
  scene.home = (node + 2) % 3;
  const watchers = scene.watchers(node), workers = scene.workers({ urls: [scene.url(node)], capacity: count + 100, ...config });
  scene.occupy('stay', count);
  const going = scene.occupy('go', 10);
  await scene.converged();
  const churn = () => {
    going.leave();
    scene.occupy('new', 10);
  };
  return { watchers, workers, churn };
}

/** The libraries must have stopped no job on their own. */
async function assertNoRestarts(scene, workers) {
  await scene.each(workers, (worker) => assert.deepEqual(reasons(worker), []));
}

export const deadNode = (node, count) => async (scene) => {
  const { workers, churn } = await begin(scene, node, {}, count);
  await scene.cluster.kill(node);
  try {
    churn();
    await scene.converged();
    await assertNoRestarts(scene, workers);
  } finally {
    await scene.cluster.restart(node);
  }
};

export const frozenNode = (node, count) => async (scene) => {
  const { workers, churn } = await begin(scene, node, {}, count);
  scene.cluster.signal(node, 'SIGSTOP');
  try {
    churn();
    await scene.served();
    await assertNoRestarts(scene, workers);
  } finally {
    scene.cluster.signal(node, 'SIGCONT');
  }
};

/** These nodes have different ports, so an SDK cannot fall back to another. Its job must start again. */
export async function unreachableSdk(scene) {
  scene.libraries = scene.libraries.filter(({ name }) => name !== 'go');
  const workers = scene.workers({ lease: 8000 });
  const agents = await runExample(scene, 'node', 'README.md', 'answer(');
  await joined(scene, agents);
  const { channels: [name] } = scene.occupy('sdk');
  await scene.served();
  const channel = scene.client().channels.get(name), answers = [];
  await channel.subscribe('answer', ({ data }) => answers.push(data));
  const ask = async (question) => {
    await scene.until(() => channel.publish('question', question));
    await scene.each(agents, () => assert.ok(answers.includes(`You asked: ${question}`), `no answer to ${question}`));
  };
  await ask('before');
  await scene.cluster.kill(0);
  try {
    await scene.each(workers, (worker) => assert.notEqual(worker.channels.get(name).port, scene.cluster.port(0)));
    await ask('after');
  } finally {
    await scene.cluster.restart(0);
  }
}

export const quorumLoss = (count) => async (scene) => {
  const { workers, churn } = await begin(scene, 0, { lease: 4000 }, count);
  await Promise.all([0, 1].map((node) => scene.cluster.kill(node)));
  try {
    await scene.each(workers, (worker) => assert.deepEqual([reasons(worker), worker.channels.size], [['lease-lost'], 0]));
    churn();
  } finally {
    await Promise.all([0, 1].map((node) => scene.cluster.restart(node)));
  }
};

/** The watchers are suspended until the events after their position have been discarded. */
export async function gap(scene) {
  const watchers = scene.watchers();
  scene.occupy('stay', 5);
  const [going, returning] = [scene.occupy('go', 5), scene.occupy('return', 5)];
  await scene.converged();
  const listings = new Map(watchers.map((watcher) => [watcher, watcher.all('synced').length]));
  // An event stream would collect events in its socket, so the connections are cut as well.
  for (const watcher of watchers) watcher.signal('SIGSTOP');
  await scene.cluster.kill(0);
  await scene.cluster.restart(0);
  going.leave();
  returning.leave();
  await scene.settled();
  scene.occupy('return', 5);
  scene.occupy('new', 5);
  await scene.settled();
  const { as_of: position } = await scene.get('/occupied?limit=1');
  for (let round = 0; (await scene.get('/events?after=0&limit=1')).first <= position; round++) {
    const prefix = `filler-${scene.name}-${round}:`, filler = scene.occupy('x', 400, prefix);
    await scene.until(async () => assert.equal((await scene.occupied(prefix)).length, 400));
    filler.leave();
  }
  for (const watcher of watchers) watcher.signal('SIGCONT');
  await scene.converged();
  await scene.each(watchers, (watcher) => {
    assert.ok(watcher.all('synced').length > listings.get(watcher), 'it has not listed the channels again');
    const seqs = watcher.all('change').filter(({ type }) => type === 'occupied').map(({ seq }) => seq);
    assert.equal(new Set(seqs).size, seqs.length, 'unchanged channels were reported again');
  });
}

/** The new cluster reuses the seqs after the backup, and has other channels at them. */
export const restore = (count) => async (scene) => {
  const { workers, churn } = await begin(scene, 0, {}, count);
  await scene.cluster.backUp();
  churn();
  const lost = scene.occupy('lost', 50);
  await scene.converged();
  const tokens = new Map(workers.map((worker) => [worker, Math.max(...worker.all('start').map(({ fencingToken }) => fencingToken))]));
  const restored = scene.cluster.restore();
  lost.leave();
  await restored;
  scene.occupy('later', 5);
  await scene.converged();
  await scene.each(workers, (worker) => {
    for (const { fencingToken } of worker.channels.values()) assert.ok(fencingToken > tokens.get(worker), 'a job of the old cluster is still running');
  });
};
