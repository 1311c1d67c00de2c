// A program for the scenario "fakes". It prints what each behavior does in a fake job, and then runs the same handler in a worker.
import assert from 'node:assert/strict';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { fakeDelivery, fakeJob, work } from 'innkeeper';

/** @import { Job } from 'innkeeper' */

const LIMIT = 65_536;

/** @param {Job} job */
async function* endless(job) {
  while (await job.sleep(50)) yield 'x'.repeat(30_000);
}

/** @param {Job} job */
async function repeat(job) {
  for await (const m of job.messages('question')) {
    await job.publish(m.repeat ? 'note' : 'refund');
    const { turns, published } = await m.history({ published: true });
    if (!m.repeat && turns.length === 0) throw new Error('planted failure');
    await m.reply([...turns.flatMap((turn) => turn.published), ...published].map(({ name }) => name).join('+'));
  }
}

/** @param {Job} job */
async function handle(job) {
  const behavior = job.channel.split(':')[1];
  if (behavior === 'early') return;
  if (behavior === 'finish') return job.finish();
  if (behavior === 'repeat') return repeat(job);
  if (behavior === 'sizes') {
    for (const data of [Buffer.alloc(LIMIT - 4), Buffer.alloc(LIMIT - 3), 'é'.repeat(LIMIT / 2)]) {
      await job.publish('fits', data).catch((error) => job.publish(`${error.code}/${error.status}`));
    }
    return job.finish();
  }
  if (behavior === 'feed') {
    for await (const round of job.every(3_600_000)) await job.publish(`round${round}`);
    return job.publish(await job.sleep(3_600_000) ? 'running' : 'stopped');
  }
  for await (const m of job.messages('question')) {
    await m.reply('answer', behavior === 'endless' ? endless(job) : 'x'.repeat(LIMIT - (behavior === 'large' ? 70 : 100)));
    await m.reply('again').catch(() => job.publish('refused'));
  }
}

/** @param {(job: Job) => Promise<unknown>} wait */
async function bytesPerWait(wait) {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc'), job = fakeJob(), heaps = [], rounds = 500, concurrent = 8;
  for (let i = 0; i < 2; i++) { // the first pass compiles the code
    for (let round = 0; round < rounds; round++) await Promise.all(Array.from({ length: concurrent }, () => wait(job)));
    collect();
    heaps.push(process.memoryUsage().heapUsed);
  }
  job.stop();
  return (heaps[1] - heaps[0]) / rounds / concurrent;
}

const raced = await bytesPerWait((job) => Promise.race([job.sleep(0), job.stopped])), slept = await bytesPerWait((job) => job.sleep(0));
assert.ok(slept < raced / 2, `a wait keeps ${slept} bytes, and a race ${raced}`);

const jobs = {};
for (const behavior of process.env.BEHAVIORS.split(',')) {
  const question = { name: 'question' };
  const options = behavior === 'repeat' ? { messages: [question, question], alreadyPublished: [{ name: 'refund' }] } : { messages: [question] };
  const job = fakeJob({ channel: `test:${behavior}`, ...options });
  const failed = await job.run(handle).then(() => false, () => true);
  await assert.rejects(job.publish('late'));
  jobs[behavior] = { failed, finished: job.finished, sent: job.sent.map(({ name }) => name) };
}
const deliveries = [{}, { seq: 1 }, { seq: 1 }].map((fields) => fakeDelivery([{ type: 'occupied', channel: 'a', ...fields }], { secret: process.env.SECRET }));
console.log(JSON.stringify({ jobs, deliveries, raced, slept }));
await work({ group: process.env.GROUP, prefix: process.env.PREFIX, lease: 24_000 }, handle);
