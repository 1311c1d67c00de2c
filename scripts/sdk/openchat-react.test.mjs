// The manual's React recipe, unchanged, in Chromium with ably/react and a real node.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { build } from 'esbuild';
import { answer } from '../../packaging/libraries/node/index.js';
import { ablyAddress } from './ably-address.mjs';
import { launchChromium } from './chromium.mjs';
import { eventually, proxy, realtime, serve } from './faults.mjs';
import { example, root } from './libraries/install.mjs';
import { listen } from './libraries/scene.mjs';
import { key, queue } from './server.mjs';

/** @import { TestContext } from 'node:test' */

const patience = 60_000, ended = new AbortController(), voices = queue('an attempt that streams');
let cluster, worker, browser, agent;

// It counts the rows that React renders. Only React's development build mounts twice in StrictMode.
const application = `
import * as Ably from 'ably'
import { AblyProvider, ChannelProvider } from 'ably/react'
import { Fragment, StrictMode } from 'react'
import { createRoot } from 'react-dom/client'
import { Chat } from 'recipe'

const root = createRoot(document.querySelector('main'))
window.show = ({ name, strict, options }) => {
  const Mode = strict ? StrictMode : Fragment
  window.client ??= new Ably.Realtime(options)
  root.render(<Mode><AblyProvider client={client}><ChannelProvider channelName={name}><Chat name={name} /></ChannelProvider></AblyProvider></Mode>)
}`;
const countingRuntime = `
import * as runtime from 'react/jsx-runtime'
const counting = (create) => (type, ...rest) => {
  if (type === 'li') window.rows++
  return create(type, ...rest)
}
export const jsx = counting(runtime.jsx), jsxs = counting(runtime.jsxs)`;

before(async () => {
  cluster = await serve(1, ['--log.level', 'error']);
  const options = { group: 'agents', prefix: 'chat:', urls: `http://127.0.0.1:${cluster.port(0)}`, key, lease: 24_000, finishTimeout: 1 };
  worker = answer({ ...options, signal: ended.signal, handleSignals: false, onError() {} }, async ({ data, publish, repeat }) => {
    if (data !== 'slow') return data;
    if (!repeat) await publish('searched', {});
    return new ReadableStream({ start: (controller) => voices.push(controller) });
  });
  agent = realtime(cluster.port(0), { clientId: 'agent-1' });
  browser = await launchChromium();
});
after(async () => {
  await browser?.close();
  ended.abort();
  await worker;
  agent?.close();
  await cluster?.stop();
});

/** @param {string} mode the value of NODE_ENV */
async function bundle(mode) {
  const sources = { recipe: await example('docs/backend/replies.md', 'jsx', 'openChat('), 'counting/jsx-runtime': countingRuntime };
  const file = (contents) => ({ contents, loader: 'jsx', resolveDir: import.meta.dirname });
  const setup = (builder) => {
    builder.onResolve({ filter: /^(recipe|counting\/jsx-runtime)$/ }, ({ path }) => ({ path, namespace: 'sources' }));
    builder.onLoad({ filter: /./, namespace: 'sources' }, ({ path }) => file(sources[path]));
  };
  const { outputFiles: [{ text }] } = await build({
    stdin: file(application), bundle: true, write: false, jsx: 'automatic', jsxImportSource: 'counting', plugins: [{ name: 'sources', setup }],
    alias: { 'innkeeper/browser': join(root, 'packaging/libraries/node/browser.js') }, define: { 'process.env.NODE_ENV': JSON.stringify(mode) },
  });
  return text;
}

/**
 * Opens a page whose connection the test can cut. Uncaught errors and React's warnings fail the test.
 * @param {TestContext} t
 * @param {boolean} strict
 */
async function open(t, strict) {
  const script = await bundle(strict ? 'development' : 'production'), relay = await proxy(cluster.port(0));
  const site = await listen((request, _, response) => (request.url === '/app.js'
    ? response.setHeader('content-type', 'text/javascript').end(script)
    : response.setHeader('content-type', 'text/html').end('<!doctype html><meta charset="utf-8"><main></main><script src="/app.js"></script>')));
  const page = await browser.context.newPage(), problems = [];
  t.after(() => page.close().finally(() => [relay.close(), site.close()]));
  page.setDefaultTimeout(patience);
  page.on('pageerror', (error) => problems.push(String(error)));
  page.on('console', (line) => {
    const isAboutNetwork = /^(WebSocket connection|Failed to load resource)/.test(line.text());
    if (line.type() === 'error' && !isAboutNetwork) problems.push(line.text());
  });
  await page.goto(site.url);
  const options = { key, ...ablyAddress(relay.port), logLevel: 0, disconnectedRetryTimeout: 200 };
  return { page, relay, problems, show: (name) => page.evaluate((settings) => window.show(settings), { name, strict, options }) };
}

for (const strict of [true, false]) {
  test(`the recipe shows a conversation ${strict ? 'in StrictMode' : "in React's production build"}`, async (t) => {
    const name = `chat:${strict}`, channel = agent.channels.get(name), { page, relay, problems, show } = await open(t, strict);
    const rows = async () => (await page.getByRole('listitem').allTextContents()).map((text) => text.trim());
    const endsWith = (...expected) => eventually('the last rows', expected, async () => (await rows()).slice(-expected.length), patience);
    const control = async (action, body) => assert.ok((await agent.request('POST', `/channels/${name}/${action}`, 2, null, body)).success);
    const alert = page.getByRole('alert');
    async function ask(question) {
      await page.getByRole('textbox').fill(question);
      await page.keyboard.press('Enter');
    }

    await channel.publish(Array.from({ length: 120 }, (_, i) => ({ name: 'question', data: `old ${i}`, extras: { imported: true } })));
    await show(name);
    await ask('slow');
    (await voices.next(patience)).error(new Error('overloaded'));
    await endsWith('slow (retrying) [searched]');
    assert.equal((await rows()).length, 101);
    const voice = await voices.next(patience);
    voice.enqueue('0');
    await endsWith('slow (streaming) [searched] 0');
    await page.evaluate(() => (window.rows = 0));
    for (const text of ['01', '012', '0123']) {
      voice.enqueue(text.at(-1));
      await endsWith(`slow (streaming) [searched] ${text}`);
    }
    assert.equal(await page.evaluate(() => window.rows), strict ? 6 : 3, 'the rows that were rendered for three pieces of text');
    await channel.publish('agent', '<b>May I help?</b>');
    voice.close();
    const conversation = ['slow (complete) [searched] 0123', 'agent-1: <b>May I help?</b>'];
    await endsWith(...conversation);

    await page.getByRole('button', { name: 'Older' }).click();
    await page.getByRole('button', { name: 'Older' }).waitFor({ state: 'detached' });
    assert.deepEqual(await rows(), [...Array.from({ length: 120 }, (_, i) => `old ${i} (unanswered)`), ...conversation]);

    relay.off();
    await alert.waitFor();
    await channel.publish('agent', 'Hello?');
    relay.to(cluster.port(0));
    await endsWith('agent-1: Hello?');
    await alert.waitFor({ state: 'detached' });

    relay.off();
    await alert.waitFor();
    await ask('once');
    await page.getByRole('button', { name: 'Sending…' }).waitFor();
    await page.keyboard.press('Enter');
    assert.equal(await page.getByRole('textbox').isEditable(), false, 'the form would discard what is typed now');
    relay.to(cluster.port(0));
    await page.getByRole('button', { name: 'Ask' }).waitFor();
    await endsWith('agent-1: Hello?', 'once (complete) once');
    await alert.waitFor({ state: 'detached' });

    await control('close', { reason: 'Time is up.' });
    await alert.getByText('Time is up.').waitFor();
    await control('open', {});
    await page.getByRole('button', { name: 'Retry' }).click();
    await alert.waitFor({ state: 'detached' });
    await ask('again');
    await endsWith('agent-1: Hello?', 'once (complete) once', 'again (complete) again');

    const tooLong = 'x'.repeat(70_000), typed = async () => (await page.getByRole('textbox').inputValue()).length;
    await ask(tooLong);
    await alert.getByText('Not sent').waitFor();
    await channel.publish('agent', 'Yes?');
    await endsWith('agent-1: Yes?');
    assert.deepEqual([await alert.count(), await typed()], [1, tooLong.length]);
    await ask('again');
    await endsWith('agent-1: Yes?', 'again (complete) again');
    await alert.waitFor({ state: 'detached' });
    await eventually('the length of the input', 0, typed, patience);

    await show(`${name}:other`);
    await eventually('the rows', [], rows, patience);
    await channel.publish('agent', { toString: 1 });
    await ask('new');
    await eventually('the rows', ['new (complete) new'], rows, patience);
    await show(name);
    await endsWith('again (complete) again', 'agent-1: {"toString":1}');
    assert.deepEqual(problems, []);
  });
}
