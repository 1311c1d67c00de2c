// A worker for the scenario "process", beside a server that handles no signals. Its first job fails. The second one blocks libuv's
// only thread, so the connections for its messages cannot look up a name.
import { execFileSync } from 'node:child_process';
import { open } from 'node:fs/promises';
import { createServer } from 'node:http';
import { work } from 'innkeeper';

createServer().listen(0, '127.0.0.1');
let jobs = 0;
await work({ group: process.env.GROUP, prefix: process.env.PREFIX, lease: 24_000 }, async (job) => {
  const stopped = job.stopped.then(console.log);
  if (jobs++ === 0) throw new Error('planted failure');
  const pipe = `${import.meta.dirname}.pipe`; // other scenarios copy that directory
  execFileSync('mkfifo', [pipe]);
  open(pipe); // it has no writer
  for await (const m of job.messages('question')) {
    await m.reply('answer');
    console.log('running');
  }
  await stopped;
});
