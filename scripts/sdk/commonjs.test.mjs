// The Node library's index.cjs is a bundle of its sources, which this file rewrites if it gets --update. runtimes/run.mjs loads it in Jest.
// It serves runtimes whose require() cannot load ES modules. Current Node selects the sources through the condition module-sync instead,
// so that require() and import share one copy.
import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { build } from 'esbuild';
import * as library from '../../packaging/libraries/node/index.js';
import { root, run } from './libraries/install.mjs';

const dir = join(root, 'packaging/libraries/node');

test('index.cjs is the bundle of the current sources', async () => {
  const { outputFiles: [bundle] } = await build({
    absWorkingDir: dir, entryPoints: ['index.js'], outfile: 'index.cjs', write: false, bundle: true, format: 'cjs', platform: 'node', target: 'node20',
    banner: { js: '// Generated from index.js and src. Do not edit; run scripts/generate.\n/* eslint-disable */' },
    tsconfigRaw: { compilerOptions: { alwaysStrict: true } }, // as ES modules are
  });
  if (process.argv.includes('--update')) await writeFile(bundle.path, bundle.text);
  const saved = await readFile(bundle.path, 'utf8');
  assert.ok(saved === bundle.text, 'index.cjs is out of date; run scripts/generate ./packaging/libraries/node');
});

test('the library loads where require() cannot load ES modules', async () => {
  const flags = process.features.require_module ? ['--no-experimental-require-module'] : [];
  const names = await run(dir, process.execPath, ...flags, '-p', "Object.keys(require('innkeeper')).sort().join()");
  assert.equal(names, Object.keys(library).join());
});

test('elsewhere, require() and import share one copy', { skip: !process.features.require_module && 'this Node cannot require() an ES module' }, async () => {
  const same = await run(dir, process.execPath, '-e', "import('innkeeper').then((m) => console.log(String(m.SignatureError === require('innkeeper').SignatureError)))");
  assert.equal(same, 'true');
});
