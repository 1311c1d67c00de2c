// The dashboard accepts what it prints, shows what was typed, hides secrets, and attributes each figure to its plan and customer.
import { test, before, after } from 'node:test';
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { launchChromium } from './chromium.mjs';
import { eventually } from './faults.mjs';
import { binary, serve } from './server.mjs';

/** @import {Page} from 'playwright-core' */

/** @type {Page} */
let page;
let dir, node, browser, hook, backend = '';
/** @type {string[]} */
const trouble = [];

/** @type {(...words: string[]) => Promise<{stdout: string, stderr: string}>} */
const innkeeper = (...words) => promisify(execFile)(binary, words);

/** @type {(method: string, path: string, body?: object) => Promise<any>} */
async function ask(method, path, body) {
  const r = await fetch(`${node.admin(0)}/v1/${path}`, { method, headers: { 'content-type': 'application/json' }, body: body && JSON.stringify(body) });
  const text = await r.text();
  assert.ok(r.ok, `${method} ${path}: ${text}`);
  return text && JSON.parse(text);
}

/** @type {(what: string, check: () => Promise<boolean>) => Promise<unknown>} */
const until = (what, check) => eventually(what, true, check, 60_000);

before(async () => {
  hook = createServer((req, res) => req.resume().on('end', () => res.writeHead(204).end()));
  await new Promise((resolve) => hook.listen(0, '127.0.0.1', resolve));
  backend = `http://127.0.0.1:${hook.address().port}`;
  dir = await mkdtemp(join(tmpdir(), 'innkeeper-inputs-'));
  await innkeeper('restore', join(import.meta.dirname, 'testdata', 'invoices-plans.backup'), '--replace', '--data-dir', dir); // it has the deleted account acme
  node = await serve({ node: { data_dir: dir }, meter: { months: '876000h' } });
  await ask('POST', 'accounts/default/apps', { id: 'demo' });
  browser = await launchChromium();
  page = await browser.context.newPage();
  page.setDefaultTimeout(60_000);
  page.on('pageerror', (e) => trouble.push(String(e)));
});
after(async () => {
  await browser?.close();
  await node?.stop();
  hook?.close();
  if (dir) await rm(dir, { recursive: true, force: true });
});

/** @type {(view: string) => Promise<unknown>} */
const open = (view) => page.goto(`${node.admin(0)}/dashboard/#/${view}`);
/** @type {(name: string) => Promise<void>} */
const press = (name) => page.getByRole('button', { name, exact: true }).click();
/** @param {string} label */
const field = (label) => page.locator('main form label').filter({ has: page.locator(`xpath=span[1][.="${label}"]`) });
/** @param {string} label */
const input = (label) => field(label).locator('input, textarea');
/** @param {string} region @param {string | RegExp} text */
const row = (region, text) => page.getByRole('region', { name: region, exact: true }).getByRole('row').filter({ hasText: text });

async function saveRule() {
  await press('Save');
  await page.getByText('Saved rule').waitFor();
}

/** @type {(account: string, app: string) => Promise<string>} */
async function keyOfNewApp(account, app) {
  await ask('POST', `accounts/${account}/apps`, { id: app });
  return (await ask('POST', `apps/${app}/keys`, {})).key;
}

/** @param {string} csv */
function plansIn(csv) {
  const [header, ...lines] = csv.trim().split('\r\n').map((line) => line.split(','));
  return lines.map((line) => ['account', 'plan', 'messages'].map((column) => line[header.indexOf(column)]).join(' ')).filter((line) => line.startsWith('mover'));
}

/** @param {string} button */
async function download(button) {
  const [file] = await Promise.all([page.waitForEvent('download'), press(button)]);
  return readFile(await file.path(), 'utf8');
}

test('neither the list of rules nor the form shows a secret', async () => {
  const headers = { Authorization: 'Bearer hush', 'X-Old': 'hush too' };
  await ask('POST', 'apps/demo/rules', { id: 'off', source: 'channel.state', enabled: false, target: { url: `${backend}/hush-path?hush=1`, headers } });
  await open('targets?app=demo');
  await row('List of rules', 'disabled').getByText(`${backend}/xxxxx`, { exact: true }).waitFor();
  assert.doesNotMatch(await page.content(), /hush/);

  await open('rule?app=demo&rule=off');
  await press('Edit');
  assert.deepEqual(JSON.parse(await input('Headers').inputValue()), { Authorization: 'xxxxx', 'X-Old': 'xxxxx' });
  await input('Headers').fill('{"Authorization": "xxxxx", "X-Renamed": "xxxxx"}');
  await press('Save');
  await field('Headers').getByText('"X-Renamed" has no stored value').waitFor();

  await input('Headers').fill('{"Authorization": "xxxxx", "X-New": "new"}');
  await ask('PATCH', 'apps/demo/rules/off', { target: { headers: { Authorization: 'Bearer hush again', 'X-Theirs': 'hush' } } });
  await press('Save');
  await field('Headers').getByText('Changed elsewhere').waitFor();
  assert.doesNotMatch(await field('Headers').innerText(), /hush/);
  await saveRule();
  assert.deepEqual((await ask('GET', 'apps/demo/rules/off')).target.headers, { Authorization: 'Bearer hush again', 'X-New': 'new' });
});

test('patterns reopen as typed, and a change of the syntax selects the same channels', async () => {
  await ask('POST', 'apps/demo/rules', { id: 'some', source: 'channel.state', channels: { glob: 'chat:*' }, target: { url: backend } });
  const stored = async () => (await ask('GET', 'apps/demo/rules/some')).channels, syntax = field('Channels').locator('select');
  const shown = async () => [await syntax.inputValue(), await input('Channels').inputValue()];
  await open('rule?app=demo&rule=some');
  await page.locator('.pairs').getByText('chat:*', { exact: true }).waitFor();
  await press('Edit');
  assert.deepEqual(await shown(), ['glob', 'chat:*']);
  for (const typed of ['chat:*\nnews', '*', '*:*', 'a.b:*:c (1)\nprice$:*\nroom:']) {
    await input('Channels').fill(typed);
    await saveRule();
    await press('Edit');
    assert.deepEqual(await shown(), ['glob', typed]);
    await syntax.selectOption('regexp');
    assert.deepEqual(await shown(), ['regexp', await stored()]);
    await syntax.selectOption('glob');
    assert.deepEqual(await shown(), ['glob', typed]);
  }

  for (const expression of ['^chat:[0-9]+$', 'chat']) {
    await syntax.selectOption('regexp');
    await input('Channels').fill(expression);
    await saveRule();
    await press('Edit');
    assert.deepEqual(await shown(), ['regexp', expression]);
    await syntax.selectOption('glob');
    await press('Save');
    await field('Channels').getByText('is a regular expression').waitFor();
    assert.equal(await stored(), expression);
  }
});

test('a filter that mixes patterns and expressions is saved as meant, or refused', async () => {
  await ask('POST', 'apps/demo/rules', { id: 'mixed', source: 'channel.state', target: { url: backend } });
  await open('rule?app=demo&rule=mixed');
  for (const { before, steps, after = before, refusal } of [
    { before: '^a$', steps: ['room-[0-9]+', 'regexp'], after: 'room-[0-9]+' },
    { before: '^a$', steps: ['room-[0-9]+'], refusal: 'is a regular expression' },
    { before: '^chat:', steps: ['chat:*\n^news-\\d', 'regexp'], after: '^chat:|^news-\\d' },
    { before: '^chat:', steps: ['regexp', '^chat:\nnews:*', 'glob'], after: '^chat:|^news:' },
    { before: '^chat:\\d', steps: ['^chat:\\d\nnews:*'], refusal: 'write ^news: instead' },
    { before: 'chat', steps: ['glob', 'regexp'] },
    { before: 'chat:*', steps: ['glob'], after: '^chat:' }, // the remedy for the rule's warning
    { before: '^a$', steps: ['news, chat:*'], after: '^news$|^chat:' }, // as the page prints them
    { before: '^a, b$', steps: ['glob', 'regexp'] },
  ]) {
    await ask('PATCH', 'apps/demo/rules/mixed', { channels: before });
    await press('Edit');
    for (const step of steps) await (['glob', 'regexp'].includes(step) ? field('Channels').locator('select').selectOption(step) : input('Channels').fill(step));
    if (refusal) {
      await press('Save');
      await field('Channels').getByText(refusal).waitFor();
      await press('Cancel');
    } else {
      await saveRule();
    }
    assert.equal((await ask('GET', 'apps/demo/rules/mixed')).channels, after, JSON.stringify({ before, steps }));
  }
});

test('a flag of a regular expression applies only to its own line', async () => {
  await open('targets?app=demo');
  await press('New rule');
  await input('Id').fill('flags');
  await page.getByLabel('Syntax of the filter').selectOption('regexp');
  await field('Channels').locator('textarea').fill('(?i)^a\n^B');
  await input('Target').fill(backend);
  await press('Create');
  await until('the rule exists', async () => (await ask('GET', 'apps/demo/rules')).some((rule) => rule.id === 'flags'));
  assert.equal((await ask('GET', 'apps/demo/rules/flags')).channels, '(?:(?i)^a)|^B');
});

test('searches and addresses accept Pusher’s names and surrounding spaces', async (t) => {
  await ask('PUT', 'apps/demo/dialects/pusher', { app_id: '1', key: 'demo', secret: 'hush-hush' });
  const { key: secret } = await ask('POST', 'apps/demo/keys', {}), client = node.realtime(0, { key: secret }), typed = ' private-cart;3 ';
  t.after(() => client.close());
  const group = await fetch(`${node.url(0)}/worker-groups/carts`, { method: 'PUT', headers: { authorization: `Basic ${btoa(secret)}`, 'content-type': 'application/json' }, body: '{"prefix": "private:"}' });
  assert.ok(group.ok, await group.text());
  await open('console?app=demo');
  await page.getByText('Watching 1 node').waitFor();
  await client.channels.get('private:cart:3').attach();
  await client.channels.get('private:other').attach();

  /** @param {import('playwright-core').Locator} search @param {(text: string) => import('playwright-core').Locator} result */
  async function narrows(search, result) {
    await result('private:other').first().waitFor();
    await search.fill(typed);
    await until('the other channel is hidden', async () => await result('private:other').count() === 0);
    await result('private:cart:3').first().waitFor();
  }
  await narrows(page.getByRole('searchbox', { name: 'Channel' }), (hasText) => page.locator('.entry', { hasText }));
  await open('events?app=demo');
  await narrows(page.getByLabel('Search events'), (text) => row('Events', text));
  await open('workers?app=demo&group=carts');
  await narrows(page.getByLabel('Find a channel'), (text) => row('Channels', text));

  for (const channel of [typed, ' private:cart:3 ']) {
    await open('apps');
    await open(`channel?${new URLSearchParams({ app: 'demo', channel })}`);
    await page.waitForURL(/channel=private%3Acart%3A3$/);
  }
  await client.channels.get('private-cart;3').attach(); // a channel with exactly that name comes first
  await open('apps');
  await open(`channel?${new URLSearchParams({ app: 'demo', channel: 'private-cart;3' })}`);
  await page.locator('.lead').getByText('occupied').waitFor();
  assert.match(page.url(), /channel=private-cart%3B3$/);
});

test('fields accept what the dashboard prints, and errors name pages', async () => {
  await ask('POST', 'plans', { id: 'team', connections: { hard: 50 }, channels: { hard: 60 } });
  await open('customers');
  await press('New account');
  await input('Id').fill('typist');
  await input('Time zone').fill('UTC−3:30');
  await field('Plan').locator('select').selectOption('team');
  await press('Create');
  await page.getByText('Created account typist').waitFor();
  assert.equal((await ask('GET', 'accounts/typist')).timezone, '-03:30');
  await press('Delete team');
  await page.locator('dialog .danger').click();
  await page.getByText('assign another plan first on the page of each account or app.').waitFor();

  await open('account?id=typist');
  await input('Hard limit connections').fill('1,5');
  await press('Save');
  await field('Hard limit connections').getByText('a whole number, or empty for none').waitFor();
  await input('Hard limit connections').fill('10,000');
  await input('Hard limit monthlyBytes').fill('1,023 MB');
  await press('Save');
  await page.getByText('Saved.', { exact: true }).waitFor();
  assert.deepEqual((await ask('GET', 'accounts/typist/limits')).own, { connections: { hard: 10_000 }, monthlyBytes: { hard: 1023 * 1024 ** 2 } });

  await press('New usage link');
  await input('Valid for').fill('30d');
  await press('Create');
  await page.getByText('Created usage link').waitFor();

  await open('app?id=demo&part=namespaces');
  await press('New namespace');
  await input('Id').fill('long');
  await input('Keep messages on disk for').fill('1,000 h');
  await press('Create');
  await page.getByText('Created namespace long').waitFor();
  assert.equal((await ask('GET', 'apps/demo/namespaces/long')).persist, '1000h0m0s');
  await page.getByRole('cell', { name: '1000h', exact: true }).waitFor();

  await open('apps?account=nobody');
  await press('Create');
  await page.getByText('check its ID, or create it on the Customers page.').waitFor();

  const messages = {
    'there is no app "x"; innkeeper apps list shows the IDs': 'there is no app "x"; the Apps page shows the IDs',
    'enable the app with innkeeper apps update': 'enable the app on the Apps page',
    'compare the usage with innkeeper limits list, and raise the limit': 'compare the usage on the Limits page, and raise the limit',
    'remove the data with: innkeeper apps purge x': 'remove the data with: innkeeper apps purge x',
  };
  const shown = await page.evaluate(async (all) => all.map((await import('./remedies.js')).withPages), Object.keys(messages));
  assert.deepEqual(shown, Object.values(messages));
});

test('an account’s own limit is not listed as its plan’s', async () => {
  /** @param {string} name */
  const bars = (name) => page.locator('section', { has: page.getByRole('heading', { name, exact: true }) }).locator('.quota');
  await ask('POST', 'plans', { id: 'basic', connections: { hard: 50 }, channels: { hard: 60 } });
  await ask('POST', 'accounts', { id: 'special', plan: 'basic' });
  await ask('PATCH', 'accounts/special/limits', { connections: { hard: 700 } });
  await open('account?id=special');
  await bars('Limits set for this account').getByText('0 of 700').waitFor();
  assert.deepEqual(await bars('Limits of plan basic').allTextContents(), ['Peak channels in the period0 of 60']);
});

test('a running cycle is divided by plan on its page, in downloads and by the command', async () => {
  await ask('POST', 'accounts', { id: 'mover', plan: 'pro' });
  const channel = node.rest(0, { key: await keyOfNewApp('mover', 'moving') }).channels.get('room');
  const usage = async () => (await ask('GET', 'usage?account=mover&rows=periods')).rows[0];
  for (let i = 0; i < 3; i++) await channel.publish('n', 'x');
  await until('the messages are counted', async () => (await usage()).messages.total === 3);
  await ask('PATCH', 'accounts/mover', { plan: 'free' });
  await until('the change is recorded', async () => (await usage()).periods?.[1].channels.peak === 1);
  await channel.publish('n', 'x');
  await until('the message is counted', async () => (await usage()).messages.total === 4);

  const want = ['mover pro 3', 'mover free 1'];
  await open('account?id=mover');
  await row('Usage by plan', /^free/).waitFor();
  assert.deepEqual(plansIn(await download('Download CSV')), want);
  await open('usage?app=');
  assert.deepEqual(plansIn(await download('Download by plan')), want);
  assert.deepEqual(plansIn((await innkeeper('usage', '--periods', '--csv', '--admin', node.admin(0))).stdout), want);
  const table = async (/** @type {string[]} */ ...flags) => (await innkeeper('usage', ...flags, '--admin', node.admin(0))).stdout;
  assert.match(await table('--periods'), /\nmover +pro .* 3 +\d+\nmover +free .* 1 +\d+\n/);
  assert.doesNotMatch(await table(), /PLAN/);
});

test('the statements of an ID’s earlier customer are marked', async () => {
  await ask('POST', 'accounts', { id: 'acme' });
  await open('account?id=acme');
  await page.getByText('To download a statement of an earlier customer').waitFor();
  assert.equal(await page.getByRole('button', { name: 'Download statements' }).count(), 0);
  const listed = async (/** @type {number} */ incarnation) => (await ask('GET', `accounts/acme/statements?incarnation=${incarnation}`)).statements.length > 0;
  assert.deepEqual([await listed(1), await listed(2)], [true, false]);
  for (const path of ['usage?incarnation=1', 'usage?account=acme&incarnation=0', 'accounts/acme/statements?incarnation=']) await assert.rejects(ask('GET', path), /"field": ?"incarnation"/);
  await row('Statements', 'earlier customer with this ID').first().getByRole('link').click();
  await page.getByText('This statement belongs to an earlier customer').waitFor();
  assert.match(await page.getByRole('combobox', { name: 'Period' }).locator(':checked').textContent(), /\(earlier customer\)$/);
  assert.match((await innkeeper('usage', '--statements', '--account', 'acme', '--admin', node.admin(0))).stdout, /\nacme \(earlier customer\) +2025-/);
});

test('other periods keep the customers and apps of one ID apart', async () => {
  await open('account?id=acme&period=custom&from=2025-01-01&to=2025-01-31');
  await page.getByText('This usage belongs to an earlier customer').waitFor();
  assert.equal(await page.getByRole('heading', { name: 'By day' }).count(), 0);

  await ask('POST', 'accounts', { id: 'twice' });
  await node.rest(0, { key: await keyOfNewApp('twice', 'former') }).channels.get('room').publish('n', 'x');
  await until('the message is counted', async () => (await ask('GET', 'usage?account=twice')).rows[0]?.messages.total === 1);
  await ask('DELETE', 'apps/former');
  await ask('DELETE', 'accounts/twice');
  await ask('POST', 'accounts', { id: 'twice' });
  await ask('POST', 'accounts/twice/apps', { id: 'latter' });
  await until('the app is recorded', async () => (await ask('GET', 'usage?account=twice')).rows.some((r) => r.app === 'latter'));
  await open('account?id=twice&period=day');
  await page.getByText('An earlier account had the same ID').waitFor();
  assert.deepEqual(await row('Usage by app', '').getByRole('rowheader').allTextContents(), ['latter']);
  const csv = await download('Download CSV');
  assert.deepEqual(csv.trim().split('\r\n').slice(1).map((line) => line.split(',', 3).join()), ['account,twice,', 'app,twice,latter']);

  await open('usage?of=app/former&period=day');
  await page.getByText('This usage belongs to an app with this ID that was deleted').waitFor();
});

test('the first and the last day of a cycle have the minimum and mean of their part', async (t) => {
  t.after(() => page.unrouteAll({ behavior: 'ignoreErrors' }));
  const current = { start: '2025-01-31T18:00:00Z', end: '2025-02-02T18:00:00Z', timezone: 'Asia/Dhaka' };
  /** @type {(intervalId: string, min: number, mean: number) => object} */
  const day = (intervalId, min, mean) => ({ intervalId, entries: { 'channels.min': min, 'channels.mean': mean, 'channels.peak': 20 } });
  await page.route(/\/statements\?/, (route) => route.fulfill({ json: { statements: [], current } }));
  await page.route(/\/stats\?/, (route) => route.fulfill({ json: [day('2025-01-31', 0, 1), day('2025-02-01', 8, 10), day('2025-02-02', 1, 2)] }));
  await page.route(/\/v1\/usage\?/, (route) => {
    const query = new URL(route.request().url()).searchParams, range = query.get('start').startsWith('2025-01') ? { min: 7, mean: 18 } : { min: 9, mean: 10 };
    const idle = { peak: 0, minutes: 0 }, channels = { peak: 20, minutes: 1, ...(query.has('ranges') && { range }) };
    return route.fulfill({ json: { ...current, rows: [{ scope: 'account', account: 'default', channels, connections: idle, messages: { total: 0 }, bytes: { total: 0 } }] } });
  });
  await open('account?id=default');
  const cells = row('Minimum, mean and peak', /^Channels/).getByRole('cell');
  await cells.getByText('20', { exact: true }).waitFor();
  assert.deepEqual((await cells.allTextContents()).slice(0, 3), ['7', '11', '20']); // 6 hours at 18, and 42 at 10
});

test('no script has failed', () => assert.deepEqual(trouble, []));
