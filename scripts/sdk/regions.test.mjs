// Region events, usage by region and their dashboard pages, with ably-js and Chromium. There is one core node in each of three regions,
// and a gateway node in a fourth.
import { test, before, after } from 'node:test';
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { launchChromium } from './chromium.mjs';
import { binary, freeBase, key, queue, serve } from './server.mjs';

const pictures = process.env.SCREENSHOTS; // a directory, to inspect the pages
const patience = 60_000;

const nodes = {}; // by region
const errors = [];
const events = queue('lifecycle event');
let browser, page;

before(async () => {
  const base = await freeBase([0, 1, 2]), gossip = [0, 1, 2].map((i) => `127.0.0.1:${base + i}`);
  const run = async (region, node) => {
    nodes[region] = await serve({
      node: { name: `${region}-1`, region, zone: 'a', join: gossip, drain_timeout: '1s', drain_spread: '0s', ...node },
      cluster: { survive: 'region', partitions: 8 },
      state_events: { vacated_delay: '500ms', reconnect_grace: '0s' },
      apps: [{ id: 'demo', lifecycle: true, keys: [{ key, capability: { '[*]*': ['*'] } }] }],
    });
  };
  const cores = ['ap', 'eu', 'us'].map((region, i) => run(region, { gossip_listen: gossip[i], bootstrap_expect: 3 }));
  await Promise.allSettled(cores); // so that after() stops the others if one fails
  await Promise.all(cores);
  await run('sa', { role: 'gateway', data_dir: undefined, gossip_listen: undefined });
  browser = await launchChromium();
  page = await browser.context.newPage();
  page.setDefaultTimeout(patience);
  page.on('pageerror', (e) => errors.push(String(e)));
});
after(async () => {
  await browser?.close();
  await Promise.all(Object.values(nodes).map((node) => (node.signal('SIGKILL'), node.stop())));
});

const open = (view) => page.goto(`${nodes.eu.admin(0)}/dashboard/#/${view}`);
const row = (table, text) => page.getByRole('region', { name: table, exact: true }).getByRole('row').filter({ hasText: text });

async function checkLayouts(name) {
  for (const [layout, colorScheme, width] of [['light', 'light', 1280], ['dark', 'dark', 1280], ['phone', 'light', 375]]) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize({ width, height: 800 });
    await page.waitForFunction(() => globalThis.document.documentElement.scrollWidth <= globalThis.innerWidth);
    if (pictures) await page.screenshot({ path: join(pictures, `regions-${name}-${layout}.png`), fullPage: true });
  }
  await page.setViewportSize({ width: 1280, height: 800 });
}

async function subscribe(region) {
  const client = nodes[region].realtime(0);
  await client.channels.get('room').attach();
}

async function expectEvent(name, region, subscribers) {
  const { data } = await events.until((e) => e.name === name && e.data.region === region, patience); // a slow failover can disconnect others too
  assert.deepEqual([data.channelId, data.status.isActive, data.status.occupancy.metrics.subscribers], ['room', subscribers > 0, subscribers]);
}

test('a channel opens once, and becomes active in each region', async () => {
  await nodes.eu.realtime(0).channels.get('[meta]channel.lifecycle').subscribe(events.push);
  await subscribe('eu');
  assert.equal((await events.next(patience)).name, 'channel.opened');
  await expectEvent('channel.region.active', 'eu', 1);
  for (const region of ['us', 'sa']) {
    await subscribe(region);
    await expectEvent('channel.region.active', region, 1);
  }
  await Promise.all([subscribe('sa'), subscribe('sa')]);
});

test('usage has the connections of each region, and one channel', async () => {
  const usage = async (...flags) => (await promisify(execFile)(binary, ['usage', '--admin', nodes.eu.admin(0), ...flags])).stdout;
  const want = JSON.stringify(Array(2).fill([1, 6, 'eu 2', 'sa 3', 'us 1'])); // the account and the app
  let got;
  for (const deadline = Date.now() + patience; got !== want;) { // usage is committed every few seconds, and nothing announces it
    assert.ok(Date.now() < deadline, `got ${got}, want ${want}`);
    await new Promise((resolve) => setTimeout(resolve, 200));
    const { rows } = await (await fetch(`${nodes.eu.admin(0)}/v1/usage`)).json();
    got = JSON.stringify(rows.map((r) => [r.channels.peak, r.connections.peak, ...(r.regions ?? []).map((x) => `${x.region} ${x.connections.peak}`)]));
  }
  assert.match(await usage(), /^default +demo +sa +3 /m);
  assert.match(await usage('--csv'), /,stored_bytes,peak_connections:eu,/);
});

test('the dashboard shows connections by region, and zones', async () => {
  await open('');
  await row('Connections by region', /^sa1 of \d33$/).waitFor();
  await row('Connections by region', /^ap1 of 100$/).waitFor();
  await checkLayouts('overview');

  await open('events');
  await row('Events', 'room in sa').getByText('region.active').waitFor();

  await open('usage?of=app/demo&period=hour');
  assert.equal(await row('Connections by region', /^sa/).getByRole('cell').nth(2).textContent(), '3');
  await page.getByRole('img', { name: /^Connections in sa: Highest: 3/ }).waitFor();
  await checkLayouts('usage');

  await open('nodes');
  await row('Regions and zones', 'Region us').getByText('The cluster survives').waitFor();
  await row('Members', 'sa-1').getByText('sa/a').waitFor();
  await checkLayouts('nodes');
});

test('a region becomes inactive when its node is killed', async () => {
  for (const region of ['sa', 'us']) {
    nodes[region].signal('SIGKILL');
    await expectEvent('channel.region.inactive', region, 0);
  }
  await row('Regions and zones', 'Region eu').getByText('The cluster does not survive').waitFor();
  await checkLayouts('nodes-degraded');
  await open('');
  await row('Connections by region', /^us0 of 100$/).waitFor();
  await checkLayouts('overview-degraded');
  assert.deepEqual(errors, []);
});
