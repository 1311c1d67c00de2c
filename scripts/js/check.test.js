import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { test } from 'node:test';
import { check } from './check.js';

test('planted mistakes are found in new files only', async (t) => {
  const root = mkdtempSync(path.join(tmpdir(), 'innkeeper-js-'));
  t.after(() => rmSync(root, { recursive: true }));
  const dashboard = 'transport/admin/dashboard/static';
  mkdirSync(path.join(root, dashboard), { recursive: true });
  writeFileSync(path.join(root, dashboard, 'old.js'), 'export const size = 1; size.nothing(); const unused = 2;');
  writeFileSync(path.join(root, dashboard, 'new.js'), "import { size } from './old.js';\ndocument.title = size;");
  writeFileSync(path.join(root, 'new.test.mjs'), 'export const untyped = (x) => x;\nmisspelled();');

  const findings = await check(root, [`${dashboard}/new.js`, 'new.test.mjs']);
  assert.equal(findings.length, 2, findings.join('\n'));
  assert.match(findings[0], /^new\.test\.mjs:2: .*no-undef/);
  assert.match(findings[1], /static\/new\.js:2: .*TS2322/);
});
