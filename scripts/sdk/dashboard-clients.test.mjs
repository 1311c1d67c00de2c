// What the dashboard does as a client: it reads the messages of a channel, publishes, and connects with a key. The node asks for a token,
// so that all of this goes through a session that may only read.
import { test, before, after } from 'node:test';
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { launchChromium } from './chromium.mjs';
import { key, queue, serve } from './server.mjs';

const token = 'a-token-to-look-with', other = 'a-token-of-somebody-else';
const pictures = process.env.SCREENSHOTS; // a directory, to look at the pages by eye
const hostile = '<img src=x onerror="window.hacked=1">\u202e';

let node, browser, page;
const trouble = [];

before(async () => {
  node = await serve({ apps: [{ id: 'demo', keys: [{ key }] }], admin: { access: [{ name: 'grafana', role: 'viewer', token }, { name: 'ann', role: 'viewer', token: other }], anonymous: 'none' } });
  browser = await launchChromium();
  page = await browser.context.newPage();
  page.on('pageerror', (e) => trouble.push(String(e)));
  page.on('console', (m) => /Security Policy|Trusted/i.test(m.text()) && trouble.push(m.text()));
});
after(async () => {
  await browser?.close();
  await node?.stop();
});

const open = (view) => page.goto(`${node.admin(0)}/dashboard/#/${view}`);
const shot = (name) => pictures && page.screenshot({ path: join(pictures, `${name}.png`), fullPage: true });
const occupied = async (name) => (await (await fetch(`${node.admin(0)}/channel?app=demo&channel=${name}`, { headers: { authorization: `Bearer ${token}` } })).json()).occupancy;

test('signing in leads back to the view of the address', async () => {
  await open('channel?app=demo&channel=room');
  await page.getByLabel('Token').fill(token);
  await page.getByRole('button', { name: 'Sign in' }).click();
  await page.getByRole('heading', { name: 'room', level: 1 }).waitFor();
});

test('the page of a channel shows its messages and publishes one, and occupies nothing', async () => {
  const messages = queue('a message');
  const c = node.realtime(0, { clientId: 'ann' }), channel = c.channels.get('room');
  await page.getByLabel('API key of app demo').fill('other.root:secret');
  await page.getByRole('button', { name: 'Show messages' }).click();
  await page.getByText('This is a key of app other; use one of demo.').waitFor();
  await page.getByLabel('API key of app demo').fill('demo.root:wrong');
  await page.getByRole('button', { name: 'Show messages' }).click();
  await page.getByText('The key was refused').waitFor();
  await page.getByLabel('API key of app demo').fill(key);
  await page.getByRole('button', { name: 'Show messages' }).click();
  await page.getByText('The history is empty.').waitFor();
  assert.deepEqual((await occupied('room')).connections, 0, 'a look attaches nobody');

  await channel.subscribe((m) => messages.push(m));
  await channel.publish('greeting', hostile);
  const list = page.getByRole('region', { name: 'Messages' });
  await list.getByText('greeting').waitFor();
  await list.getByText(hostile.replace('\u202e', '\\u{202e}')).waitFor();
  await list.getByText('ann').waitFor();
  await page.getByLabel('Event name').fill('test');
  await page.getByLabel('Message', { exact: true }).fill('from the page');
  await page.getByRole('button', { name: 'Publish' }).click();
  await page.getByText('Published at').waitFor();
  assert.equal((await messages.until((m) => m.name === 'test')).data, 'from the page');
  await list.getByText('from the page').waitFor();
  await shot('messages');
  await Promise.all(Array.from({ length: 70 }, (_, i) => channel.publish('many', `number ${i}.`)));
  await page.getByRole('button', { name: 'Older messages' }).click();
  await list.getByText('from the page').waitFor();
  await page.getByRole('button', { name: 'Newest' }).click();
  await list.getByText('from the page').waitFor({ state: 'detached' });
  assert.equal(await page.evaluate(() => window.hacked), undefined);
  c.close();
});

test('the page connects as a client: it occupies the channel, receives, publishes and is present', async () => {
  await page.getByRole('link', { name: 'Connect to this channel as a client' }).click();
  assert.equal(await page.getByLabel('API key').inputValue(), key);
  await page.getByLabel('Channel', { exact: true }).fill('lobby');
  await page.getByLabel('Client id').fill('operator');
  await page.getByRole('button', { name: 'Connect' }).click();
  await page.getByText('attached to').waitFor();
  assert.equal((await occupied('lobby')).subscribers, 1);
  const c = node.realtime(0, { clientId: 'ann' });
  await c.channels.get('lobby').presence.enter('hello');
  const members = page.getByRole('region', { name: 'Members present' });
  await members.getByText('hello').waitFor();
  await page.getByLabel('Channel', { exact: true }).fill('elsewhere'); // for the next connection
  await page.getByRole('button', { name: 'Enter' }).click();
  await members.getByText('operator').waitFor();
  await c.channels.get('lobby').publish('news', { a: 1 });
  const received = page.getByRole('region', { name: 'Messages received' });
  await received.getByText('{"a":1}').waitFor();
  await page.getByRole('button', { name: 'Publish' }).click();
  await received.getByText('Hello from the dashboard').waitFor();
  await shot('try-it');
  const left = queue('a leave');
  await c.channels.get('lobby').presence.subscribe('leave', (m) => left.push(m));
  await page.getByRole('link', { name: 'Overview' }).click(); // leaving the view ends the client
  assert.equal((await left.next()).clientId, 'operator');
  c.close();
});

test('on the admin address, clients read and open WebSockets, and send nothing else', async () => {
  const r = await fetch(`${node.admin(0)}/client/channels/room/messages`, {
    method: 'POST', body: '{"data":"x"}', headers: { 'content-type': 'application/json', authorization: `Basic ${btoa(key)}` },
  });
  assert.ok([401, 403, 404, 405].includes(r.status), `answered ${r.status}`);
});

test('what the key may not do is said', async () => {
  await open('try?app=demo&channel=lobby');
  await page.getByLabel('API key').fill('demo.root:wrong');
  await page.getByRole('button', { name: 'Connect' }).click();
  await page.getByText(/Not connected: .*\(40/).waitFor();
});

test('a message without an answer may have been published', async () => {
  await open('channel?app=demo&channel=room');
  await page.getByRole('button', { name: 'Publish' }).waitFor();
  await page.evaluate(() => {
    window.WebSocket = class extends EventTarget { // connects, and breaks when something is sent
      static OPEN = 1;
      readyState = 1;
      constructor() {
        super();
        queueMicrotask(() => this.dispatchEvent(new MessageEvent('message', { data: '{"action":4}' })));
      }
      send() { this.dispatchEvent(new Event('close')); }
      close() {}
    };
  });
  await page.getByRole('button', { name: 'Publish' }).click();
  await page.getByText('It may have been published: the connection was lost.').waitFor();
  await page.reload(); // with the browser's own WebSocket
});

test('a client that nobody answers closes its socket', async () => {
  const closed = await page.evaluate(async () => {
    const { connect } = await import('/dashboard/client.js');
    const { WebSocket, setTimeout } = window;
    let closed = 0;
    window.WebSocket = class extends EventTarget { close() { closed++; } };
    window.setTimeout = (late) => setTimeout(late); // at once
    const attempt = connect({ key: 'demo.root:secret' });
    Object.assign(window, { WebSocket, setTimeout });
    await attempt.catch(() => {});
    return closed;
  });
  assert.equal(closed, 1);
});

test('messages with the same id have a row each, however often they are read', async () => {
  const twice = [2, 1].map((n) => ({ id: 'same', timestamp: n, data: `number ${n}` }));
  let reads = 0;
  await page.route('**/client/channels/twice/messages?*', (r) => { reads++; return r.fulfill({ json: twice }); });
  await open('channel?app=demo&channel=twice');
  const list = page.getByRole('region', { name: 'Messages' }).locator('tbody tr');
  await list.nth(1).waitFor();
  for (const before = reads; reads < before + 2; ) await page.waitForResponse('**/client/channels/twice/messages?*');
  assert.deepEqual((await list.allTextContents()).map((t) => t.slice(-8)), ['number 2', 'number 1']);
});

test('a time gets its day when the day is over', async () => {
  await open('events');
  const time = page.locator('#event-table tbody td.time').first();
  await time.getByText(/^\d\d:\d\d:\d\d UTC\S*$/).waitFor();
  await page.evaluate(() => {
    window.Date = class extends Date { constructor(...given) { super(...(given.length ? given : [Date.now() + 86_400_000])); } };
  });
  await time.getByText(/^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC\S*$/).waitFor();
});

test('the mean of a chart is one over time, however far apart its samples are', async () => {
  const mean = (...samples) => page.evaluate(async (list) => (await import('/dashboard/chart.js')).summarize(list.map(([t, v]) => ({ t, v: [v] })))?.mean, samples);
  assert.equal(await mean([0, 10], [8, 10], [9, 0], [10, 0]), 8.5);
  assert.equal(await mean([0, 10], [1, null], [100, 20], [101, 20]), 20, 'a gap counts for nothing');
  assert.equal(await mean([0, 10]), 10);
  assert.equal(await mean([0, null]), undefined);
});

test('a list is read again soon after a failure, and before long after a slow answer', async () => {
  // pause is for how long repeat waits after a load that took so many ms, by a clock of its own.
  const pause = (took, result) => page.evaluate(async ([took, result]) => {
    const { repeat } = await import('/dashboard/api.js');
    const { setTimeout } = window;
    let now = 0, polling;
    performance.now = () => now;
    const ms = await new Promise((resolve) => {
      window.setTimeout = (_, ms) => resolve(ms);
      polling = repeat(async () => { now += took; return result; }, 2000);
    });
    window.setTimeout = setTimeout;
    delete performance.now;
    polling.end();
    return ms;
  }, [took, result]);
  assert.equal(await pause(100), 2000);
  assert.equal(await pause(500), 5000);
  assert.equal(await pause(6000), 15_000);
  assert.equal(await pause(10_000, false), 2000);
});

test('a page that is shown again reads at once what is old', async () => {
  const loads = await page.evaluate(async () => {
    const { repeat } = await import('/dashboard/api.js');
    let now = 0, loads = 0;
    const after = (ms) => {
      now += ms;
      document.dispatchEvent(new Event('visibilitychange'));
      return loads;
    };
    performance.now = () => now;
    const polling = repeat(async () => { loads++; }, 2000);
    const counts = [after(1000), after(1000)];
    polling.end();
    counts.push(after(2000));
    delete performance.now;
    return counts;
  });
  assert.deepEqual(loads, [1, 2, 2]);
});

test('how long a channel is occupied is shown, and not spoken each time', async () => {
  const c = node.realtime(0);
  await c.channels.get('held').attach();
  await open('channel?app=demo&channel=held');
  await page.getByText('App demo: open, occupied for').waitFor();
  assert.equal(await page.getByRole('status').filter({ hasText: 'App demo' }).textContent(), 'App demo: open, occupied');
  c.close();
});

test('a channel is shown as occupied however long ago it became so', async () => {
  const asked = /\/channel\?/, holders = { attachments: [], attached: 0, silent: [], present: [], more: false, unknown: '', occupied_since_ms: Date.now() - 3_600_000 };
  await page.route(asked, (r) => r.fulfill({ json: { app: 'demo', channel: 'ages', open: true, occupancy: { subscribers: 1, connections: 1 }, events: [], since: 9, holders } }));
  await open('channel?app=demo&channel=ages');
  await page.getByText('App demo: open, occupied for 60 min').waitFor();
  await page.locator('.chart .marked').waitFor({ state: 'attached' });
  await page.unroute(asked);
});

// summaryNow is the first summary of a stream.
async function summaryNow() {
  const live = await fetch(`${node.admin(0)}/live`, { headers: { authorization: `Bearer ${token}` } });
  let text = '';
  for await (const part of live.body.pipeThrough(new TextDecoderStream())) if (/^event: summary\n(.*\n)*\n/.test(text += part)) break; // leaving the loop ends the stream
  return JSON.parse(/^data: (.*)$/m.exec(text)[1]);
}

test('a slow connection is not called live', async () => {
  const summary = await summaryNow(), second = await browser.context.newPage();
  await second.addInitScript((summaries) => {
    window.EventSource = class extends EventTarget {
      constructor() {
        super();
        setTimeout(() => summaries.forEach((s) => this.dispatchEvent(new MessageEvent('summary', { data: JSON.stringify(s) }))));
      }
      close() {}
    };
  }, [summary, { ...summary, time_ms: summary.time_ms - 20_000 }]);
  await second.goto(`${node.admin(0)}/dashboard/`);
  await second.locator('#connection', { hasText: '20 s behind' }).waitFor();
  await second.close();
});

test('no wait is told while no node sends', async () => {
  const summary = await summaryNow();
  const rules = { leading: false, rules: [{ app: 'demo', rule: 'state', lag_seconds: 0, state: 'unknown', state_detail: 'no node is delivering' }] };
  const second = await browser.context.newPage();
  await second.route(/\/live(\?|$)/, (r) => r.fulfill({ contentType: 'text/event-stream', body: `event: summary\ndata: ${JSON.stringify({ ...summary, rules })}\n\n` }));
  await second.goto(`${node.admin(0)}/dashboard/`);
  await second.getByText('no node is delivering').waitFor();
  assert.match(await second.getByText('Maximum rule lag').locator('..').textContent(), /–/);
  await second.close();
});

test('why a node refuses the stream is shown', async () => {
  const second = await browser.context.newPage();
  const stream = /\/live(\?|$)/, message = 'this node already serves 128 dashboard streams; use another node';
  await second.route(stream, (r) => r.fulfill({ status: 503, json: { error: { message } } }));
  await second.goto(`${node.admin(0)}/dashboard/`);
  await second.getByText(`No connection: ${message}. Trying again…`).waitFor();
  await second.unroute(stream);
  await second.locator('#connection[data-state=live]').waitFor();
  await second.close();
});

test('what the node says of a copy of the cookie is shown', async () => {
  const second = await browser.context.newPage();
  await second.route('**/session', (r) => (r.request().method() === 'DELETE' ? r.fulfill({ status: 503, json: { error: { message: 'a copy of its cookie is valid' } } }) : r.continue()));
  await second.goto(`${node.admin(0)}/dashboard/`);
  const said = new Promise((resolve) => second.once('dialog', async (d) => { await d.accept(); resolve(d.message()); }));
  const again = second.waitForEvent('load');
  await second.getByRole('button', { name: 'Sign out' }).click();
  assert.match(await said, /a copy of its cookie is valid/);
  await again; // Chromium may never say that a tab is closed which was loading
  await second.close();
});

test('signing out leaves no API key in any tab, for whoever signs in next', async () => {
  const inside = (tab, does) => tab.evaluate(does).catch(() => {}); // it may be on its way to the page to sign in already
  // Unlike evaluate, waitForFunction survives a navigation. A string is truthy even for 0, so it returns the first reading.
  const stored = async (tab) => Number(await (await tab.waitForFunction(() => String(sessionStorage.length))).jsonValue());
  const [shown, reloaded, late] = await Promise.all([1, 2, 3].map(() => browser.context.newPage()));
  for (const tab of [shown, reloaded, late]) {
    await tab.goto(`${node.admin(0)}/dashboard/#/channel?app=demo&channel=room`);
    await tab.getByLabel('API key of app demo').fill(key);
    await tab.getByRole('button', { name: 'Show messages' }).click();
    await tab.getByRole('button', { name: 'Publish' }).waitFor();
  }
  await page.getByRole('button', { name: 'Sign out' }).click();
  await page.getByLabel('Token').waitFor();
  assert.equal(await stored(page), 0);

  await inside(shown, () => document.dispatchEvent(new Event('visibilitychange')));
  await shown.getByLabel('Token').waitFor();
  assert.equal(await stored(shown), 0);
  const signsIn = reloaded.waitForRequest((r) => r.url().endsWith('/session') && r.frame().url().includes('sign-in.html'));
  await inside(reloaded, () => location.reload());
  await signsIn;
  assert.equal(await stored(reloaded), 0);

  await page.getByLabel('Token').fill(other);
  await page.getByRole('button', { name: 'Sign in' }).click();
  await page.locator('#signed-in', { hasText: 'ann' }).waitFor();
  await inside(late, () => location.reload());
  await late.getByLabel('API key of app demo').waitFor();
  for (const tab of [shown, reloaded, late]) await tab.close();
});

test('the page and its policy agree', () => assert.deepEqual(trouble, []));
