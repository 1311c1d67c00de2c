// index.cjs converts only some forms of import and export, so this fails if the library begins to use another. runtimes/run.mjs uses Jest itself.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as library from '../../packaging/libraries/node/index.js';
import { root, run } from './libraries/install.mjs';

test('the library loads where require() cannot load ES modules', async () => {
  const flags = process.features.require_module ? ['--no-experimental-require-module'] : [];
  const names = await run(`${root}/packaging/libraries/node`, process.execPath, ...flags, '-p', "Object.values(require('innkeeper')).map((f) => f.name).sort().join()");
  assert.equal(names, Object.keys(library).join());
});
