// Scenarios for work() on a healthy cluster. Each receives a Scene.
import assert from 'node:assert/strict';
import { request as forward } from 'node:http';
import { example } from './install.mjs';
import { Program } from './programs.mjs';
import { listen } from './scene.mjs';

/** The page whose first worker loops over its messages. */
const loopPage = 'docs/reference/replies.md';

/** Why a worker has stopped jobs on its own. On a stalled machine, the cluster can also vacate channels whose subscribers have to reconnect. */
export const reasons = (worker) => [...new Set(worker.all('end').map(({ reason }) => reason))].filter((reason) => reason !== 'vacated');

export async function outcomes(scene) {
  const releases = [];
  const recorder = await listen((request, body, response) => {
    releases.push(...(JSON.parse(body.toString() || '{}').release ?? []).map((release) => ({ ...release, path: request.url })));
    forward(scene.url(0) + request.url, { method: request.method, headers: request.headers }, (answer) => answer.pipe(response.writeHead(answer.statusCode)))
      .on('error', () => response.destroy()).end(body);
  });
  scene.defer(recorder.close);
  const workers = scene.workers({ urls: [recorder.url] });
  const expected = {
    finish: /^finished$/, early: /^failed.*return/, throw: /^failed.*planted failure/, linger: /^finished$/, cancel: /^released$/,
    unsaved: /^failed.*planted failure/, hang: /^failed.*stop_?timeout/i,
  };
  const users = Object.keys(expected).map((behavior) => scene.occupy(behavior));
  const starts = (worker, behavior) => worker.all('start').filter(({ channel }) => channel === `${scene.prefix}${behavior}:0`);
  await scene.each(workers, (worker) => {
    for (const behavior of Object.keys(expected)) assert.ok(starts(worker, behavior).length >= (['early', 'throw'].includes(behavior) ? 2 : 1), behavior);
  });
  for (const user of users) user.leave();
  await scene.each(workers, (worker) => {
    for (const [behavior, pattern] of Object.entries(expected)) {
      const release = releases.find(({ fencing_token, path }) => fencing_token === starts(worker, behavior)[0].fencingToken && path.includes(worker.config.group));
      assert.match([release?.outcome || 'released', release?.error ?? []].flat().join(' '), release ? pattern : /was never released/, `${behavior}: ${JSON.stringify(release)}`);
    }
    const occupancies = starts(worker, 'finish').map(({ sinceMs }) => sinceMs);
    assert.equal(new Set(occupancies).size, occupancies.length, 'a finished job was started again');
    assert.ok(worker.all('error').some(({ message }) => message.includes('planted failure')), 'onError was not called');
  });
  for (const worker of workers) worker.channels.delete(`${scene.prefix}hang:0`); // the library has given up on this handler
}

/**
 * The Node library starts jobs in groups, so a shutdown can find some that have not started.
 * @param {import('./scene.mjs').Scene} scene
 */
export async function shutdownWhileStarting(scene) {
  scene.occupy('a', 1000);
  await scene.settled();
  const workers = await runExample(scene, 'node', loopPage, 'work(', (source) => `const quit = new AbortController()\n${source}`
    .replace('prefix:', 'signal: quit.signal, stopTimeout: 600_000, $&').replace('for await', 'quit.abort()\n$&'));
  await scene.each(workers, async ({ status, group }) => assert.deepEqual([status, (await scene.get(`/worker-groups/${group}`)).assigned], [0, 0]));
}

export async function manyJobs(scene) {
  scene.watchers();
  scene.workers();
  const [stay, go] = [scene.occupy('stay', 700), scene.occupy('go', 296)];
  for (const name of ['nul\0', 'a b/c?d#e', 'ü🙂', '__proto__']) scene.occupy(name);
  await scene.converged();
  go.leave();
  await scene.converged();
  stay.leave();
}

export async function shutdown(scene) {
  const drainTimeout = 1000;
  const old = scene.workers({ lease: 240_000, drainTimeout }); // the channels must not wait for this lease
  scene.occupy('linger', 100);
  scene.occupy('cancel', 20);
  await scene.served();
  scene.workers();
  const signalled = performance.now();
  for (const worker of old) worker.signal('SIGTERM');
  const exits = old.map((worker) => worker.closed.then(() => performance.now() - signalled));
  await scene.each(old, (worker) => assert.deepEqual([worker.status, reasons(worker), worker.channels.size], [0, ['shutdown'], 0]));
  for (const elapsed of await Promise.all(exits)) assert.ok(elapsed >= drainTimeout - 10, `a worker drained for only ${elapsed} ms`);
}

export async function suspendedWorker(scene) {
  const old = scene.workers({ lease: 4000 });
  scene.occupy('linger', 20);
  await scene.served();
  for (const worker of old) Object.assign(worker, { suspended: true }).signal('SIGSTOP');
  scene.workers();
  await scene.served();
  const held = new Map(old.map((worker) => [worker, new Set(worker.channels.values())]));
  for (const worker of old) Object.assign(worker, { suspended: false }).signal('SIGCONT');
  await scene.each(old, (worker) => {
    assert.deepEqual([reasons(worker), [...worker.channels.values()].filter((job) => held.get(worker).has(job))], [['lease-lost'], []]);
    assert.ok(worker.all('error').some(({ message }) => message.includes('lease')), 'the lost lease was not reported');
  });
  await scene.each(old, async ({ config }) => assert.equal((await scene.get(`/worker-groups/${config.group}`)).workers, 2, 'it has not rejoined'));
}

export async function finalRuns(scene) {
  const old = scene.workers({ finalRuns: true, lease: 4000 });
  const [saving, lingering] = [scene.occupy('save'), scene.occupy('linger')];
  await scene.served();
  await Promise.all(old.map((worker) => worker.kill()));
  saving.leave();
  lingering.leave();
  await scene.settled();
  const workers = scene.workers({ finalRuns: true, finalRunTimeout: 300 });
  const runs = (worker, name, user) => worker.all(name).filter(({ channel }) => channel === user.channels[0]);
  await scene.each(workers, async (worker) => {
    const { sinceMs } = runs(old.find(({ library }) => library === worker.library), 'start', saving).at(-1);
    assert.ok(runs(worker, 'start', lingering).length >= 2, 'a final run that timed out was not retried');
    assert.equal(runs(worker, 'end', lingering)[0].reason, 'timeout');
    assert.deepEqual(runs(worker, 'start', saving).map((start) => [start.finalRun, start.sinceMs]), [[true, sinceMs]]);
    assert.equal((await scene.get(`/worker-groups/${worker.config.group}`)).total, 1, 'the saved channel is still owed a final run');
  });
  await Promise.all(workers.map((worker) => worker.kill())); // the lingering channel is retried indefinitely
}

export async function refusals(scene) {
  const config = { urls: [scene.url(0)], key: 'demo.root:wrong' };
  const drivers = [...scene.start('work', () => ({ ...config, group: 'refused', prefix: scene.prefix })), ...scene.start('watch', () => config)];
  await scene.each(drivers, (driver) => {
    assert.equal(driver.status, 1);
    assert.match(driver.all('fatal')[0].message, /\b401\d\d\b/);
  });
}

/** A user publishes before and while the jobs start. ably-js, with each job's token and parameters, must receive every message once. */
export async function catchUp(scene) {
  const { channels: [name] } = scene.occupy('linger');
  await scene.settled();
  const user = scene.client().channels.get(name), sent = [];
  const publish = (count) => user.publish(Array.from({ length: count }, () => ({ data: String(sent.push(String(sent.length + 1))) })));
  for (let i = 0; i < 15; i++) await publish(100);
  const jobs = await scene.each(scene.workers(), (worker) => worker.channels.get(name) ?? assert.fail('no job'));
  let attaching = true;
  const received = jobs.map(() => []);
  const subscribe = ({ token, params }, i) => scene.client({ key: undefined, token }).channels.get(name, { params }).subscribe(({ data }) => received[i].push(data));
  const attached = Promise.all(jobs.map(subscribe)).finally(() => (attaching = false));
  await Promise.all([attached, (async () => {
    for (let more = 10; attaching || more-- > 0;) await publish(3);
  })()]);
  await scene.until(() => assert.deepEqual(received.map(String), jobs.map(() => String(sent))));
}

/** Pages subscribe and publish while their connections are still opening, so some edits precede the occupied event. */
export async function earlyEdits(scene) {
  const workers = scene.workers(), edits = ['1', '2', '3', '4', '5'];
  await joined(scene, workers.map(({ config }) => config));
  await Promise.all(Array.from({ length: 10 }, async (_, i) => {
    const name = `${scene.prefix}linger:${i}`, page = scene.client(), channel = page.channels.get(name);
    await Promise.all([channel.subscribe(() => {}), ...edits.map((edit) => channel.publish('edit', edit))]);
    for (const { token, params } of await scene.each(workers, (worker) => worker.channels.get(name) ?? assert.fail('no job'))) {
      const received = [];
      await scene.client({ key: undefined, token }).channels.get(name, { params }).subscribe(({ data }) => received.push(data));
      await scene.until(() => assert.deepEqual(received, edits));
    }
    page.close();
  }));
}

/** Runs an example of the manual with the scene's own group and prefix. */
export async function runExample(scene, language, page, text, edit = (source) => source) {
  const library = scene.libraries.find(({ name }) => name === language);
  if (!library) return [];
  const id = `${scene.name}-${language}-${page.replace(/\W/g, '')}`.toLowerCase();
  const source = edit((await example(page, language === 'node' ? 'js' : language, text)).replace('agents', id).replace('chat:', scene.prefix));
  const env = { INNKEEPER_URL: scene.url(0), INNKEEPER_KEY: 'demo.root:secret' };
  const command = await library.build(id, source);
  const start = () => Object.assign(scene.adopt(new Program(command, env)), { library, group: id, start });
  return [start()];
}

/** A group answers a question only if the channel's owner already knew the group. A consistent read makes a node catch up with the leader. */
export const joined = (scene, workers) => scene.each(workers, async ({ group }) => {
  assert.ok((await scene.get(`/worker-groups/${group}`)).workers > 0);
  for (let node = 0; node < scene.cluster.count; node++) await scene.get('/occupied?limit=1&consistency=leader', node);
});

export async function manualExamples(scene) {
  const [agents, tests, watchers] = await Promise.all([
    runExample(scene, 'node', 'README.md', 'answer('),
    runExample(scene, 'node', 'docs/backend/testing.md', 'job.messages('),
    runExample(scene, 'node', 'docs/backend/pulling.md', 'watch('),
  ]);
  await joined(scene, agents);
  const { channels: [name], leave } = scene.occupy('chat');
  await scene.settled();
  const client = scene.client(), answers = [];
  await client.channels.get(name).subscribe('answer', ({ data }) => answers.push(data));
  await client.channels.get(name).publish('question', 'why');
  await scene.each(agents, () => assert.equal(answers[0], 'You asked: why'));
  const printed = (...lines) => (program) => assert.deepEqual(program.lines.slice(-lines.length), lines.map((line) => `${line} ${name}`));
  await scene.each(watchers, printed('occupied'));
  client.close();
  leave();
  await scene.each(watchers, printed('occupied', 'vacated'));
  for (const worker of agents) worker.signal('SIGTERM');
  await scene.each([...agents, ...tests], (worker) => assert.equal(worker.status, 0));
}

/** Reports what 10,000 idle jobs cost. The values are measurements, so only the jobs themselves are checked. */
export async function idleJobs(scene, t) {
  const count = 10_000, seconds = 60;
  const workers = scene.workers({ capacity: count, lease: undefined });
  await scene.served();
  const empty = workers.map((worker) => worker.usage());
  scene.occupy('idle', count);
  await scene.served();
  const started = workers.map((worker) => worker.usage());
  await new Promise((resolve) => setTimeout(resolve, seconds * 1000)); // the period that is measured
  for (const [i, worker] of workers.entries()) {
    const idle = worker.usage();
    t.diagnostic(`${worker.library.name}: ${empty[i].megabytes.toFixed(0)} MiB without jobs, ${idle.megabytes.toFixed(0)} MiB with ${count}; `
      + `${(started[i].seconds - empty[i].seconds).toFixed(2)} CPU seconds to start them, then ${(100 * (idle.seconds - started[i].seconds) / seconds).toFixed(2)}% of a core`);
    assert.equal(worker.all('end').length, 0, `${worker.library.name} has restarted jobs`);
  }
}
