// A worker for the scenario "loops". It repeats each question, unless that names another behavior.
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { fakeJob, work } from 'innkeeper';

/** @param {boolean} fails */
async function* stall(fails) {
  yield 'first';
  await sleep(fails ? 100 : 3_600_000); // it ignores the signal
  throw new Error('planted failure');
}

/** @param {import('innkeeper').Job} job */
async function handle(job) {
  for await (const m of job.messages('question', { cancel: 'cancel' })) {
    if (['ignore', 'abort'].includes(m.data)) console.log(m.data);
    if (m.data === 'secret') await job.publish('note', m.data);
    if (m.data === 'abort') await sleep(3_600_000, undefined, { signal: m.signal });
    else if (m.data === 'apologize') await m.reply('answer', stall(true)).catch(() => m.reply('answer', 'sorry'));
    else if (m.data !== 'ignore') await m.reply('answer', m.data === 'endless' && !job.finalRun ? stall(false) : m.data);
  }
}

const fake = fakeJob({ messages: [{ name: 'question' }, { name: 'cancel' }, { name: 'other' }, { name: 'question', data: [1] }] });
await handle(fake);
assert.deepEqual([fake.sent, await fake.stopped], [[{ name: 'answer', data: [1] }], 'vacated']);

const recalling = fakeJob({ messages: ['a', 'b', 'c'].map((data) => ({ name: 'question', data })) });
for await (const m of recalling.messages()) {
  const { turns, more } = await m.history({ limit: 1 });
  await m.reply('answer', `${turns[0]?.reply.data ?? ''}${m.data}${more ? '+' : ''}`);
}
assert.deepEqual(recalling.sent.map(({ data }) => data), ['a', 'ab', 'abc+']);

const interrupted = fakeJob({ messages: [{ name: 'question' }, { name: 'question' }] });
for await (const m of interrupted.messages()) {
  if (interrupted.sent.length > 0) interrupted.stop();
  await m.reply('answer', ['a', 'b'].values()).catch(() => assert.rejects(m.reply('answer', 'sorry'), { name: 'AbortError' }));
}
assert.deepEqual(interrupted.sent, [{ name: 'answer', data: 'ab' }]);

await work({ group: process.env.GROUP, prefix: process.env.PREFIX, finalRuns: true, vacatedTimeout: 0, lease: 24_000 }, handle);
