// A worker for the scenario "process", beside a server that handles no signals. Its first job fails.
import { createServer } from 'node:http';
import { work } from 'innkeeper';

createServer().listen(0, '127.0.0.1');
let jobs = 0;
await work({ group: process.env.GROUP, prefix: process.env.PREFIX, lease: 24_000 }, async (job) => {
  const stopped = job.stopped.then(console.log);
  if (jobs++ === 0) throw new Error('planted failure');
  console.log('running');
  await stopped;
});
