// A closed channel, an app that serves no clients and a lost quorum look the same on every page.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, test } from 'node:test';
import { launchChromium } from './chromium.mjs';
import { pageFaults } from './dashboard-checks.mjs';
import { eventually } from './eventually.mjs';
import { binary, freeBase, key, serve } from './server.mjs';

/** @import {Page} from 'playwright-core' */

let browser;
beforeEach(async () => {
  browser = await launchChromium();
  browser.context.setDefaultTimeout(60_000);
});
afterEach(() => browser?.close());

/** @type {(admin: string, view: string) => Promise<Page>} */
async function open(admin, view) {
  const page = await browser.context.newPage();
  await page.goto(`${admin}/dashboard/#/${view}`);
  return page;
}

/** @type {(url: string, method?: string, body?: object) => Promise<any>} */
async function call(url, method = 'GET', body = undefined) {
  const response = await fetch(url, { method, headers: { 'content-type': 'application/json' }, body: body && JSON.stringify(body) });
  const text = await response.text();
  assert.ok(response.ok, text);
  return text && JSON.parse(text);
}

test('a closure is shown everywhere, and ends everywhere', async (t) => {
  const node = await serve({ apps: [{ id: 'demo', keys: [{ key }] }], channels: { idle_close: '10m' } }), admin = node.admin(0);
  t.after(() => node.stop());
  assert.ok(Array.isArray((await call(`${admin}/recent`)).samples), 'a node without samples yet must send an empty list');
  const page = await open(admin, 'channel?app=demo&channel=room');
  await page.getByText('App demo: idle, vacant').waitFor();
  const [trial, connections, channels] = [await open(admin, 'try?app=demo&channel=room'), await open(admin, 'connections'), await open(admin, 'channels')];
  await trial.getByLabel('API key').fill(key);
  await trial.getByRole('button', { name: 'Connect', exact: true }).click();
  await trial.getByText('attached to room').waitFor();
  await node.realtime(0).channels.get('room').attach();
  const shown = async () => ({
    heading: await page.locator('.lead [role=status]').textContent(),
    notices: await page.locator('main .notice').filter({ visible: true }).allTextContents(),
    connections: await connections.locator('td.channels').allTextContents(),
    channels: await channels.locator('#channel-table .event').allTextContents(),
  });
  await eventually('open', shown, { heading: 'App demo: open, occupied', notices: [], connections: ['room', 'room'], channels: ['occupied'] });

  await page.getByRole('button', { name: 'Close channel' }).click();
  await page.getByRole('dialog').getByRole('button', { name: 'Close channel' }).click();
  await eventually('closed', shown, {
    heading: 'App demo: closed to clients, vacant', notices: ['The channel is closed until clients are admitted again.'], connections: ['no channels'], channels: ['closed to clients, vacant'],
  });
  await trial.getByText(/^Not connected: .*41090/).waitFor();
  await page.getByRole('row', { name: 'vacated' }).getByText('The channel was closed to clients').waitFor();

  await call(`${admin}/channel/open?app=demo&channel=room`, 'POST');
  await eventually('opened elsewhere', shown, { heading: 'App demo: open, vacant', notices: [], connections: ['no channels'], channels: ['vacant'] });
  assert.doesNotMatch(await page.locator('main').innerText(), /refuses|closed/);
});

test('each page of a disabled or deleted app says so', async (t) => {
  const node = await serve({}), admin = node.admin(0), app = `${admin}/v1/apps/shop`;
  t.after(() => node.stop());
  await call(`${admin}/v1/accounts/default/apps`, 'POST', { id: 'shop' });
  const client = node.realtime(0, { key: (await call(`${app}/keys`, 'POST', { id: 'all' })).key });
  await Promise.all(['a', 'b', 'c'].map((name) => client.channels.get(name).attach()));
  const page = await open(admin, 'channels'), notice = page.locator('#app-notice');
  const views = ['', 'channels', 'connections', 'events', 'targets', 'workers', 'console', 'try'].map((view) => `${view}?app=shop`);
  /** @param {string} text */
  async function everyPageSays(text) {
    for (const view of [...views, 'channel?app=shop&channel=a', 'app?id=shop', 'usage?of=app/shop']) {
      await page.goto(`${admin}/dashboard/#/${view}`);
      await notice.getByText(text).waitFor();
    }
  }

  await page.getByRole('link', { name: 'c', exact: true }).waitFor();
  await call(app, 'PATCH', { status: 'disabled' });
  await notice.getByText('because it is disabled').waitFor(); // the address does not name the only app
  await everyPageSays('because it is disabled');
  assert.deepEqual(await pageFaults(page, 'app-disabled'), []);
  await call(app, 'PATCH', { status: 'enabled' });
  await notice.waitFor({ state: 'hidden' });

  const offers = { 'targets?app=shop': 'New rule', 'channel?app=shop&channel=a': 'Close channel', 'workers?app=shop': 'Copy' };
  /** @param {'visible' | 'hidden'} state */
  async function offersAre(state) {
    for (const [view, name] of Object.entries(offers)) {
      await page.goto(`${admin}/dashboard/#/${view}`);
      const button = page.locator('main button', { hasText: name });
      await button.waitFor({ state: 'attached' });
      await button.waitFor({ state });
    }
  }
  await offersAre('visible');

  await call(app, 'DELETE');
  await offersAre('hidden');
  await everyPageSays('has been deleted');
  const peak = page.locator('.peaks > div', { hasText: 'Peak channels' });
  await peak.getByText(/^3 /).waitFor();
  assert.doesNotMatch(await page.locator('main').innerText(), /No activity/);
});

test('a missing node is named, and a lost quorum comes first', async (t) => {
  const token = 'a-token-of-the-operator', names = ['one', 'two', 'three'];
  const dir = await mkdtemp(join(tmpdir(), 'innkeeper-states-')), base = await freeBase([...Array(4 * names.length).keys()]);
  const address = (/** @type {number} */ i, /** @type {number} */ listener) => `127.0.0.1:${base + 4 * i + listener}`;
  const nodes = await Promise.all(names.map(async (name, i) => {
    const file = join(dir, `${name}.yaml`);
    await writeFile(file, JSON.stringify({
      node: {
        name, data_dir: join(dir, name), listen: address(i, 0), admin_listen: address(i, 1), cluster_listen: address(i, 2), gossip_listen: address(i, 3),
        join: names.map((_, other) => address(other, 3)), bootstrap_expect: names.length,
      },
      apps: [{ id: 'demo', keys: [{ key }] }, { id: 'other', keys: [{ key: 'other.root:secret' }] }], admin: { tokens: [token], anonymous: 'none' },
    }));
    const child = spawn(binary, ['serve', '--config', file], { stdio: 'ignore' });
    return { child, exited: once(child, 'exit') };
  }));
  t.after(async () => {
    for (const { child } of nodes) child.kill('SIGKILL');
    await Promise.all(nodes.map((n) => n.exited));
    await rm(dir, { recursive: true, force: true });
  });
  for (const i of names.keys()) await eventually('ready', () => fetch(`http://${address(i, 1)}/readyz`).then((r) => r.ok, () => false), true);

  const admin = `http://${address(0, 1)}`, page = await open(admin, 'nodes?app=demo');
  async function signIn() {
    await page.getByLabel('Token').fill(token);
    await page.keyboard.press('Enter');
    await page.locator('#connection[data-state=live]').waitFor();
  }
  await signIn();
  const states = async () => (await page.locator('#members tbody td:nth-child(2)').allTextContents()).map((text) => text.split(',')[0]).sort();
  await eventually('healthy', states, ['alive', 'alive', 'alive']);
  const connections = await open(admin, 'connections');
  nodes[2].child.kill('SIGKILL');
  await eventually('one is dead', states, ['alive', 'alive', 'dead']);
  await connections.reload();
  await connections.getByText('This is incomplete: no answer from three.').waitFor();

  nodes[1].child.kill('SIGSTOP');
  await page.getByText('Role: none').waitFor();
  nodes[1].child.kill('SIGCONT');
  await page.getByText('Role: admin').waitFor(); // without a reload
  await page.getByRole('link', { name: 'Apps', exact: true }).waitFor();
  await page.locator('#connection[data-state=live]').waitFor();

  nodes[1].child.kill('SIGKILL');
  await page.locator('#status').getByText(/^No connection: the cluster has no quorum/).waitFor();
  await eventually('the session is not confirmed', states, ['unknown', 'unknown', 'unknown']);
  await page.reload();
  await page.getByRole('alert').getByText('The cluster has no quorum').waitFor();
  await signIn();
  await eventually('signed in again', states, ['alive', 'dead', 'not responding']);
  await eventually('the banner', () => page.locator('#status > a').first().textContent(), 'The cluster has no quorum');
});
