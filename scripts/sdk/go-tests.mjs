import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';

// runGoTests runs the tests of the Go module in a folder beside this file, and fails with their output.
export async function runGoTests(folder, variables) {
  const child = spawn('go', ['test', '-count=1', '-vet=off', './...'], { cwd: join(import.meta.dirname, folder), env: { ...process.env, ...variables } });
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (d) => (output += d));
  const [code] = await once(child, 'close');
  assert.equal(code, 0, output);
}
