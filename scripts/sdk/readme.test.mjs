// Follows the README in Chromium, with the files and commands that it prints. TestREADME in docs/examples runs its build and its worker.
import { test } from 'node:test';
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { launchChromium } from './chromium.mjs';
import { eventually } from './faults.mjs';
import { follow, patience } from './reader.mjs';

/** @param {string} report @returns {string} a pattern for its lines, with any times and spacing, and with further columns */
const reportPattern = (report) => report.trim().replace(/[()]/g, '\\$&').replace(/\d+-\d+-\d+ [\d:]+/g, '\\S+ \\S+').replace(/ +/g, ' +').replaceAll('\n', ' .*\n');

test("the README's page, backend, report and agent work", async (t) => {
  const { dir, page, local, block, save, type, unused } = await follow(t, '../README.md');
  const browser = await launchChromium();
  t.after(() => browser.close());
  browser.context.setDefaultTimeout(patience);
  /** @param {string} file is saved, and started with the command that the text gives */
  async function start(file) {
    await save(file);
    return type(page.match(new RegExp(`\`([^\`]* node ${file})\``))[1]);
  }

  const [, dev] = block('innkeeper dev').trim().split(' && ');
  await type(`${dev} --listen ${local('127.0.0.1:8080')}`).prints('is ready');

  await save('count.html');
  const tabs = [await browser.context.newPage(), await browser.context.newPage()];
  for (const tab of tabs) await tab.goto(pathToFileURL(join(dir, 'count.html')).href);
  for (const tab of tabs) await tab.getByText('Viewers: 2').waitFor();

  const backend = await start('backend.mjs');
  await backend.prints('occupied room:lobby');

  const usage = block('innkeeper usage'), report = new RegExp(`${reportPattern(block('PEAK CHANNELS'))} `);
  await eventually('the printed report', true, async () => report.test(await type(usage).end()), patience);

  await tabs[1].close();
  await tabs[0].getByText('Viewers: 1').waitFor();
  assert.doesNotMatch(backend.output(), /vacated/);
  await tabs[0].close();
  await backend.prints('vacated room:lobby');

  // A group answers only the questions that follow its creation. A reader types more slowly than the agent starts.
  await start('agent.mjs');
  await eventually("the agent's group", true, async () => /\bagents\b/.test(await type('bin/innkeeper workers list').end()), patience);
  await type(block('--name question')).prints(block('You asked: Why'));

  for (const text of ['scripts/test core', 'innkeeper work', 'subscribe clock:', 'flowchart']) block(text);
  assert.deepEqual(unused(), []);
});
