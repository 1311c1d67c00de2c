// The debug console, and the pages that describe clients, rules and customers, on three nodes with official SDKs of all protocols.
// With SCREENSHOTS=DIR, the tests also save each page in both themes and at phone size.
import { test, before, after } from 'node:test';
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { join } from 'node:path';
import process from 'node:process';
import { createInterface } from 'node:readline';
import Ably from 'ably';
import { Centrifuge } from 'centrifuge';
import Backend from 'pusher';
import Pusher from 'pusher-js';
import WebSocket from 'ws';
import { ablyAddress } from './ably-address.mjs';
import { secret, startCentrifugoCluster, token } from './centrifuge-cluster.mjs';
import { launchChromium } from './chromium.mjs';
import { pageFaults } from './dashboard-checks.mjs';
import { binary, key, queue } from './server.mjs';

const adminToken = 'a-token-with-the-role-admin', operatorToken = 'a-token-with-the-role-operator';
const pusherSecret = 'the-pusher-secret', limitedKey = 'demo.news:the-limited-secret', webhookPassword = 'the-webhook-password';
const pageErrors = [], cleanups = [];
let cluster, browser, page, backend;

const admin = (path) => `http://${cluster.address(100)}${path}`;
const call = (path, bearer, init) => fetch(admin(path), { ...init, headers: { 'content-type': 'application/json', ...(bearer && { authorization: `Bearer ${bearer}` }) } });
const press = (name) => page.getByRole('button', { name, exact: true }).click();
const entry = (...texts) => texts.reduce((found, hasText) => found.filter({ hasText }), page.locator('.entry')).first();
const open = (view) => page.evaluate((hash) => { globalThis.location.hash = hash; }, `#/${view}`);

function pusherClient(node, signWith) {
  const signer = new Backend({ appId: '1', key: 'shop-key', secret: signWith });
  const client = new Pusher('shop-key', {
    cluster: '', wsHost: '127.0.0.1', wsPort: cluster.port(node), forceTLS: false, enabledTransports: ['ws'],
    channelAuthorization: { customHandler: ({ socketId, channelName }, done) => done(null, signer.authorizeChannel(socketId, channelName)) },
  });
  cleanups.push(() => client.disconnect());
  return client;
}

function centrifugoClient(node, claims) {
  const client = new Centrifuge(`ws://${cluster.address(node)}/connection/websocket`, { websocket: WebSocket, token: token(claims) });
  client.on('error', () => {});
  cleanups.push(() => client.disconnect());
  client.connect();
  return client;
}

function ablyClient(node, options) {
  const client = new Ably.Realtime({ key, ...ablyAddress(cluster.port(node)), logLevel: 0, ...options });
  cleanups.push(() => client.close());
  return client;
}

before(async () => {
  backend = createServer((req, res) => req.resume().on('end', () => res.end('stored'))).listen(0, '127.0.0.1');
  await once(backend, 'listening');
  cluster = await startCentrifugoCluster({
    keys: [{ key, capability: { '*': ['*'] } }, { key: limitedKey, capability: { news: ['subscribe'] } }],
    pusher: { app_id: '1', key: 'shop-key', secret: pusherSecret },
    rules: [{ id: 'state', source: 'channel.state', target: { url: `http://hooks:${webhookPassword}@127.0.0.1:${backend.address().port}/events` } }],
  }, (i) => ({
    node: { name: `node-${i}` },
    admin: { anonymous: 'viewer', access: [{ name: 'root', role: 'admin', token: adminToken }, { name: 'ops', role: 'operator', token: operatorToken }] },
  }));
  browser = await launchChromium();
  page = await browser.context.newPage();
  page.on('pageerror', (e) => pageErrors.push(String(e)));
});
after(async () => {
  for (const cleanup of cleanups) cleanup();
  await browser?.close();
  await cluster?.stop();
  backend?.close();
});

test('the console needs the role admin, offers to sign in, and is audited', async () => {
  assert.equal((await call('/console?app=demo')).status, 401);
  assert.equal((await call('/console?app=demo', operatorToken)).status, 403);
  assert.equal((await call('/console/publish?app=demo&channel=a', operatorToken, { method: 'POST', body: '{}' })).status, 403);
  await page.goto(admin('/dashboard/#/console'));
  for (const [offer, given] of [['Sign in to see this.', operatorToken], ['Sign in with a token that has the role admin', adminToken]]) {
    await page.getByText(offer).waitFor();
    if (process.env.SCREENSHOTS) await page.screenshot({ path: join(process.env.SCREENSHOTS, 'sign-in-offer.png') });
    await press('Sign in');
    await page.getByLabel('Token').fill(given);
    await press('Continue');
  }
  await page.getByText('Watching 3 nodes.').waitFor();
  const { entries } = await (await call('/audit', adminToken)).json();
  assert.deepEqual(entries.filter((e) => e.change.includes('/console')).map((e) => [e.by, e.change]), [['root', 'GET /console?app=demo']]);
});

test('the page and the command show a refusal of each protocol, each from another node', async (t) => {
  const command = spawn(binary, ['debug', '--type', 'refusal', '--json', '--admin', cluster.address(101)], { env: { INNKEEPER_ADMIN_TOKEN: adminToken } });
  t.after(() => command.kill());
  const printed = queue('a line of innkeeper debug');
  createInterface(command.stdout).on('line', (line) => printed.push(JSON.parse(line)));
  assert.match(String((await once(command.stderr, 'data'))[0]), /Watching app demo on 3 nodes/);

  pusherClient(0, 'a-wrong-secret').subscribe('private-orders');
  await entry('subscribe refused', 'Pusher', 'private-orders', 'node-0', 'invalid signature', 'Remedy: check the app\'s secret').waitFor();
  centrifugoClient(1, { sub: 'bob', exp: 1_700_000_000 });
  await entry('connect refused', 'Centrifugo', 'node-1', 'the token expired at 2023-11-14T22:13:20Z', 'Remedy: issue a new token').waitFor();
  await assert.rejects(ablyClient(2, { key: limitedKey, clientId: 'ada' }).channels.get('payroll').attach(), { code: 40160 });
  await entry('subscribe refused', 'Ably', 'payroll', 'ada', 'node-2', 'capability on "payroll"', 'Remedy: add the operation').waitFor();

  for (const [protocol, node] of [['pusher', 'node-0'], ['centrifugo', 'node-1'], ['ably', 'node-2']]) {
    assert.equal((await printed.until((e) => e.protocol === protocol, 30_000)).node, node);
  }
  await entry('payroll').locator('summary').click();
  await entry('payroll').getByText(/^ably-js\//).waitFor();
  assert.equal(await entry('payroll').getByRole('link').getAttribute('href'), '#/channel?app=demo&channel=payroll');
  const shown = await page.locator('main').textContent();
  for (const hidden of [pusherSecret, secret, 'the-limited-secret', 'eyJhbGci']) assert.ok(!shown.includes(hidden), hidden);
});

test('a test event reaches a client, its text stays text, and the feed can be filtered and paused', async () => {
  const channel = pusherClient(1, pusherSecret).subscribe('private-orders'), received = queue('the test event');
  channel.bind('test', received.push);
  await entry('state', 'private-orders', 'occupied').waitFor();
  await entry('rule', 'state: 200').waitFor();
  await page.getByText('Send a test event', { exact: true }).click();
  await page.getByLabel('Protocol').selectOption('pusher');
  await page.getByLabel('To channel').fill('private-orders');
  await page.getByLabel('Data').fill('<img src=x alt=markup>');
  await press('Publish');
  assert.equal(await received.next(30_000), '<img src=x alt=markup>');
  await entry('publish', 'private-orders', '<img src=x alt=markup>').waitFor();
  assert.equal(await page.locator('#entries img').count(), 0);

  await press('Pause');
  await page.getByLabel('Data').fill('while paused');
  await press('Publish');
  await page.getByText(/^Paused\. New entries: [1-9]/).waitFor();
  assert.equal(await entry('while paused').count(), 0);
  await press('Pause');
  await entry('while paused').waitFor();

  await page.getByRole('searchbox', { name: 'User' }).fill('ada');
  await entry('private-orders').waitFor({ state: 'detached' });
  await entry('payroll').waitFor();
  await page.getByRole('searchbox', { name: 'User' }).fill('');
  await entry('private-orders').waitFor();
});

test('heavy traffic is sampled, and the page says so', async () => {
  await page.getByText('Watching 3 nodes.').waitFor();
  await screenshots('console');
  await ablyClient(2).channels.get('busy').publish(Array.from({ length: 500 }, () => ({ data: 'x' })));
  await page.getByText(/this is a sample\. Entries skipped: \d+/).waitFor();
  await entry('payroll').waitFor();
});

// screenshots checks that the page fits a phone, and saves it if that is wanted.
async function screenshots(name) {
  const sizes = process.env.SCREENSHOTS ? [[1280, 'light'], [1280, 'dark'], [375, 'light'], [375, 'dark']] : [[375, 'light']];
  for (const [width, colorScheme] of sizes) {
    await page.setViewportSize({ width, height: 800 });
    await page.emulateMedia({ colorScheme });
    if (process.env.SCREENSHOTS) await page.screenshot({ path: join(process.env.SCREENSHOTS, `${name}-${width}-${colorScheme}.png`), fullPage: true, animations: 'disabled' });
    const overflowing = await page.locator('html, .scroll').evaluateAll((all) => all.filter((e) => e.scrollWidth > e.clientWidth + 1).map((e) => e.ariaLabel ?? 'the page'));
    assert.deepEqual(overflowing, [], `${name} at ${width} pixels`);
  }
  await page.setViewportSize({ width: 1280, height: 800 });
}

test('the other pages describe clients, rules and customers, and fit a phone', async () => {
  const row = (...texts) => texts.reduce((found, hasText) => found.filter({ hasText }), page.locator('tbody tr')).first();
  for (const [method, path, body] of [
    ['POST', '/v1/plans', { id: 'starter', connections: { hard: 100 } }],
    ['POST', '/v1/accounts', { id: 'acme' }],
    ['POST', '/v1/accounts/acme/apps', { id: 'storefront' }],
    ['PATCH', '/v1/accounts/acme/limits', { plan: 'starter' }],
    ['PATCH', '/v1/apps/demo/limits', { monthlyBytes: { hard: 50 * 2 ** 30 }, channelMessageRate: { hard: 1000 } }],
  ]) {
    const response = await call(path, adminToken, { method, body: JSON.stringify(body) });
    assert.ok(response.ok, `${path}: ${await response.text()}`);
  }
  centrifugoClient(2, { sub: 'carol', channels: ['room:1', 'room:2', 'room:3', 'log:all'] });

  await open('connections');
  await row('Pusher', 'js/8.', 'private-orders').waitFor();
  assert.equal(await row('Pusher', 'private-orders').getByRole('link', { name: 'private-orders' }).getAttribute('href'), '#/channel?app=demo&channel=private%3Aorders');
  await row('ada', 'Ably', 'ably-js/').waitFor();
  await row('carol', 'Centrifugo', '4 channels', 'room:2').waitFor();
  assert.deepEqual(await pageFaults(page, 'cluster-connections'), []);
  await open('nodes');
  await row('leader').waitFor();
  assert.deepEqual(await pageFaults(page, 'cluster-nodes'), []);

  await open('channels?search=private-orders');
  await row('private:orders').waitFor();
  await screenshots('channels');

  await open('targets');
  await page.getByText(/^http:\/\/hooks:xxxxx@127\.0\.0\.1:\d+\/xxxxx$/).waitFor();
  await screenshots('rules');
  await page.getByRole('link', { name: 'state', exact: true }).click();
  await page.getByText('Request body').first().click();
  await page.locator('details[open] .payload', { hasText: 'occupied' }).waitFor();
  await screenshots('attempts');
  const { attempts } = await (await call('/v1/apps/demo/rules/state/attempts', operatorToken)).json();
  assert.ok(attempts.length && attempts.every((a) => !a.request), 'an operator must not read request bodies');

  await open('usage?of=app/demo');
  await page.locator('#switcher').click();
  await page.getByRole('dialog').getByRole('link', { name: 'All apps' }).click();
  await page.locator('#customers tr', { hasText: 'acme' }).getByText('starter').waitFor();
  await screenshots('usage');

  await open('limits');
  await row('monthlyBytes', '50 GB').waitFor();
  await screenshots('limits');
  await open('app?id=demo&part=limits');
  await page.getByLabel('Hard limit monthlyBytes').waitFor();
  await screenshots('app-limits');

  await open('app?id=demo&part=centrifugo');
  await page.getByText('log, room').waitFor();
  assert.ok(!(await page.locator('main').textContent()).includes(secret));
  await screenshots('centrifugo');
  await open('app?id=storefront&part=centrifugo');
  await press('Enable Centrifugo');
  await page.getByLabel(/^Path prefix/).fill('/storefront');
  await page.getByLabel(/^API key/).fill('the-storefront-key');
  await screenshots('centrifugo-form');
  await press('Save');
  await press('Edit');
  await page.getByLabel(/^Allowed origins/).fill('https://shop.example.com');
  await press('Save');
  await page.locator('dd', { hasText: 'https://shop.example.com' }).waitFor();
  const info = await fetch(`http://${cluster.address(0)}/storefront/api/info`, { method: 'POST', headers: { 'x-api-key': 'the-storefront-key' }, body: '{}' });
  assert.equal(info.status, 200);
  assert.deepEqual(pageErrors, []);
});
