// Runs the programs in docs/examples.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { binary, freeBase, within } from './server.mjs';

/** @param {string} name */
export const exampleDir = (name) => join(import.meta.dirname, '..', '..', 'docs', 'examples', name);

/**
 * Runs an example's one command, and waits until it is ready. Returns the port of its backend, and a function for its output so far.
 * @param {string} name
 * @param {{ args?: string[], env: object, defer: (end: () => unknown) => void }} options defer receives the function that ends it
 */
export async function runExample(name, { args = [], env, defer }) {
  const port = await freeBase([0]);
  const child = spawn('./run', args, {
    cwd: exampleDir(name), env: { ...process.env, PORT: String(port), INNKEEPER: binary, ...env }, stdio: ['ignore', 'pipe', 'pipe'], detached: true,
  });
  const exited = once(child, 'exit');
  defer(() => {
    if (child.exitCode === null) process.kill(-child.pid, 'SIGINT'); // as Ctrl-C does
    return exited;
  });
  let output = '';
  const ready = new Promise((resolve, reject) => {
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (data) => {
        output += data;
        if (/^ready$/m.test(output)) resolve({ port, output: () => output });
      });
    }
    exited.then(() => reject(new Error(`the example ended early:\n${output}`)));
  });
  return within(120_000, 'the example starts', ready);
}
