// Follows docs/tutorial.md in Chromium, with the files and commands that the page prints.
import { test } from 'node:test';
import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { launchChromium } from './chromium.mjs';
import { eventually } from './faults.mjs';
import { follow, patience } from './reader.mjs';

/** @import { Page } from 'playwright-core' */

/**
 * @param {Page} tab
 * @param {string | RegExp} text a whole line of the page
 */
const shows = (tab, text) => tab.getByText(text, { exact: true }).waitFor()
  .catch(async () => assert.fail(`the page does not show ${text}:\n${await tab.locator('body').innerText()}`));

/**
 * Waits for a time that the job has published after this call, so that a delayed message does not count.
 * @param {Page} tab
 */
async function ticks(tab) {
  const times = Array.from({ length: patience / 1000 }, (_, i) => new Date(Date.now() + 1000 * (i + 1)).toLocaleTimeString());
  await shows(tab, new RegExp(`^Feed: It is (${times.join('|').replace(/\s/g, '\\s')})$`));
}

test('the tutorial works from the first page to the killed node', async (t) => {
  const { dir, page, local, listeners, block, save, type, unused } = await follow(t, 'tutorial.md');
  const browser = await launchChromium();
  t.after(() => browser.close());
  browser.context.setDefaultTimeout(patience);
  const links = [...page.matchAll(/<(http:[^>]+)>/g)].map((match) => match[1]);
  /** @param {string} text selects one of the tutorial's links */
  async function open(text) {
    const tab = await browser.context.newPage();
    await tab.goto(links.find((link) => link.includes(text)));
    return tab;
  }
  /** @param {Page} tab is closed as a person would close it, so its unload handlers run */
  const close = (tab) => tab.close({ runBeforeUnload: true });

  // 1. The project already has the program and the packages that this block installs.
  assert.match(block('scripts/build'), /npm install ably express "\$clone\/packaging\/libraries\/node"/);
  let node = type(`${block('innkeeper dev').trim()} --listen ${local('127.0.0.1:8080')}`);
  await node.prints(block('Innkeeper is ready'));

  // 2. A page with a token
  for (const file of ['server.mjs', 'index.html', 'page.js']) await save(file);
  let server = type(block('node server.mjs'));
  await server.prints(links[0]);
  const lobby = await open('lobby');
  await shows(lobby, 'Connection: connected');
  const publish = block('innkeeper publish');
  // This version of the page does not show when it has subscribed.
  await eventually('the published message', true, async () => {
    await type(publish).end();
    return lobby.getByText('Feed: Hello, lobby').isVisible();
  }, patience);

  // 3. Viewers
  const script = join(dir, 'page.js');
  await writeFile(script, (await readFile(script, 'utf8')).replace(/(.+\n){2}$/, () => block('[meta]occupancy')));
  await lobby.reload();
  await shows(lobby, 'Viewers: 1');
  const second = await open('lobby');
  for (const tab of [lobby, second]) await shows(tab, 'Viewers: 2');
  await close(second);
  await shows(lobby, 'Viewers: 1');

  // 4. The job
  await save('worker.mjs');
  let worker = type(block('node worker.mjs'));
  await ticks(lobby);
  const kitchen = await open('kitchen');
  await ticks(kitchen);
  await close(kitchen);
  await worker.prints(block('stopped room:kitchen'));

  // 5. The peak
  const dashboard = await open('dashboard');
  await dashboard.locator('.peaks > div', { hasText: /Peak channels\s*2 / }).waitFor();
  await dashboard.close();
  assert.match(await type(block('innkeeper usage')).end(), /demo +2 /);

  // 6. Production
  for (const program of [worker, server, node]) await program.stop();
  node = type(block('config init'), listeners);
  await node.prints(/\bready\b.*http:/);
  server = type(block('node server.mjs'));
  worker = type(block('node worker.mjs'));
  await server.prints(links[0]);
  await lobby.reload();
  await shows(lobby, 'Viewers: 1');
  await ticks(lobby);

  // 7. Three nodes
  for (const file of ['balancer.mjs', 'cluster.sh']) await save(file);
  await node.stop();
  const cluster = type(block('sh cluster.sh'));
  await cluster.prints(/(\bready\b.*http:[^]*){3}/);
  await lobby.reload();
  await shows(lobby, 'Viewers: 1');
  await ticks(lobby);
  const beforeKill = worker.output().length;
  const reconnected = lobby.waitForEvent('websocket');
  assert.equal(await type(block('kill -9')).end(), '');
  await reconnected;
  await ticks(lobby);
  const third = await open('lobby');
  for (const tab of [lobby, third]) await shows(tab, 'Viewers: 2');
  const status = block('innkeeper status');
  await eventually('a degraded cluster', true, async () => /degraded/i.test(await type(status).end()), patience);
  assert.doesNotMatch(worker.output().slice(beforeKill), /vacated/);

  // The last of the next steps. A reader has no INNKEEPER_ADMIN, with which this test replaces the default port.
  const doctor = `INNKEEPER_KEY="main.root:$(cat secrets/root)" innkeeper doctor --url ${local('127.0.0.1:8082')}`;
  assert.match(await type(`unset INNKEEPER_ADMIN\n${doctor}`).end(), /\d+ passed, 0 failed/);

  assert.deepEqual(unused(), []);
});
