// The quick starts that the official npm packages print in their READMEs, run as printed: only key and host are changed.
import { test, before, after } from 'node:test';
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { createServer } from 'node:http';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { once } from 'node:events';
import { build } from 'esbuild';
import ts from 'typescript';
import { ablyAddress } from './ably-address.mjs';
import { launchChromium } from './chromium.mjs';
import { start, queue, key } from './server.mjs';

const here = import.meta.dirname;
const files = {}; // what the site serves
let cluster, browser, site, origin;
before(async () => {
  cluster = await start();
  files['/ably.js'] = await readFile(join(here, 'node_modules/ably/build/ably.min.js'));
  site = createServer((req, res) => {
    const script = files[req.url];
    res.setHeader('content-type', script ? 'text/javascript' : 'text/html');
    res.end(script ?? `<!doctype html><title>test</title><script src="/ably.js"></script><body></body>`);
  });
  await new Promise((r) => site.listen(0, '127.0.0.1', r));
  origin = `http://127.0.0.1:${site.address().port}`;
  browser = await launchChromium();
});
after(async () => {
  await browser?.close();
  site?.close();
  await cluster?.stop();
});

// printed is the code in the README of a package that has a text, with our key and host.
async function printed(name, text) {
  const readme = await readFile(join(here, 'node_modules', name, 'README.md'), 'utf8');
  const code = [...readme.matchAll(/^```\w*\n(.*?)^```/gms)].map((m) => m[1]).filter((c) => c.includes(text));
  assert.equal(code.length, 1, `the README of ${name} has ${code.length} pieces of code with “${text}”`);
  return code[0].replace(/key: (['"])[^'"]*\1/, `key: '${key}', endpoint: '127.0.0.1', port: ${cluster.port(0)}, tls: false`);
}

// node runs an ES module and hands out what it prints.
function node(code) {
  const child = spawn(process.execPath, ['--input-type=module', '-e', code], { cwd: here, stdio: ['ignore', 'pipe', 'pipe'] });
  const lines = queue('output of the program');
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (d) => String(d).trimEnd().split('\n').forEach(lines.push));
  return { lines, stop: () => (child.kill(), once(child, 'exit')) };
}

// page opens a page, runs a module there and hands out what it logs.
async function page(code, loader = 'js') {
  const out = await build({
    stdin: { contents: code, loader, resolveDir: here },
    bundle: true,
    write: false,
    format: 'esm',
    jsx: 'automatic',
    define: { 'process.env.NODE_ENV': '"production"' },
  });
  const path = `/${Object.keys(files).length}.js`;
  files[path] = Buffer.from(out.outputFiles[0].contents);
  const tab = await browser.context.newPage();
  const lines = queue('messages in the console');
  tab.on('console', (m) => lines.push(m.text()));
  tab.on('pageerror', (e) => lines.push(String(e)));
  await tab.goto(origin);
  await tab.addScriptTag({ type: 'module', url: path });
  return { tab, lines };
}

// typed fails when a strict compiler finds fault with one of several files: name → code.
function typed(code) {
  const at = (name) => join(here, name);
  const sources = Object.fromEntries(Object.entries(code).map(([name, text]) => [at(name), text]));
  const options = {
    strict: true,
    noEmit: true,
    skipLibCheck: true,
    target: ts.ScriptTarget.ES2022,
    module: ts.ModuleKind.ESNext,
    moduleResolution: ts.ModuleResolutionKind.Bundler,
    types: ['node'],
  };
  const host = ts.createCompilerHost(options);
  const { fileExists, readFile: read, getSourceFile } = host;
  host.fileExists = (name) => name in sources || fileExists(name);
  host.readFile = (name) => sources[name] ?? read(name);
  host.getSourceFile = (name, version, ...rest) => (name in sources ? ts.createSourceFile(name, sources[name], version) : getSourceFile(name, version, ...rest));
  const found = ts.getPreEmitDiagnostics(ts.createProgram(Object.keys(sources), options, host));
  assert.deepEqual(found.map((d) => ts.flattenDiagnosticMessageText(d.messageText, '\n')), []);
}

const ably = () => printed('ably', 'await channel.publish(');

test('ably in Node', async () => {
  const { lines, stop } = node(`import * as Ably from 'ably';\n${await ably()}`);
  assert.equal(await lines.next(), 'Connected to Ably');
  assert.equal(await lines.next(), 'Received message: hello world');
  await stop();
});

test('ably as the bundle for browsers', async () => {
  const { tab, lines } = await page(await ably());
  assert.equal(await lines.next(), 'Connected to Ably');
  assert.equal(await lines.next(), 'Received message: hello world');
  await tab.close();
});

test('ably/modular', async () => {
  const { tab, lines } = await page(`${await printed('ably', 'BaseRealtime,')}\nawait client.connection.once('connected'); console.log('connected');`);
  assert.equal(await lines.next(), 'connected');
  await tab.close();
});

test('ably/react: state, messages and members of two pages', async () => {
  const code = await readFile(join(here, 'page.jsx'), 'utf8');
  const tabs = [];
  for (const clientId of ['alice', 'bob']) {
    const { tab } = await page(code, 'jsx');
    await tab.waitForFunction(() => window.show);
    await tab.evaluate((options) => window.show(options), { key, clientId, ...ablyAddress(cluster.port(0)) });
    tabs.push(tab);
  }
  for (const tab of tabs) {
    await tab.locator('#state', { hasText: 'connected' }).waitFor();
    for (const text of ['alice: here', 'bob: here']) await tab.locator('#members', { hasText: text }).waitFor();
  }
  const [alice, bob] = tabs;
  await alice.getByRole('button', { name: 'Publish' }).click();
  for (const tab of tabs) await tab.locator('#messages li', { hasText: 'hello' }).waitFor();
  await bob.getByRole('button', { name: 'Away' }).click();
  await alice.locator('#members', { hasText: 'bob: away' }).waitFor();
  for (const tab of tabs) await tab.close();
});

const spaces = async () => `${await printed('@ably/spaces', 'import Spaces from')}\n${await printed('@ably/spaces', "spaces.get('demoSlideshow')")}`;

test('@ably/spaces', async () => {
  const { tab, lines } = await page(`${await spaces()}\nconsole.log((await space.members.getSelf()).profileData.username);`, 'ts');
  await lines.until((line) => line === 'Claire Lemons');
  await tab.close();
});

test('@ably/chat', async () => {
  const { tab, lines } = await page(await printed('@ably/chat', 'RoomStatusChange'), 'ts');
  await lines.until((line) => line === 'Room is attached');
  await lines.until((line) => line === 'Received message: Hello, World!');
  await tab.close();
});

test('@ably/chat/react', async () => {
  const mount = `import { createRoot } from 'react-dom/client'; createRoot(document.body.appendChild(document.createElement('main'))).render(<App />); window.client = realtimeClient;`;
  const { tab, lines } = await page(`${await printed('@ably/chat', 'ChatRoomProvider name=')}\n${mount}`, 'tsx');
  await tab.waitForFunction(() => window.client?.channels.all['my-room::$chat']?.state === 'attached');
  await tab.getByRole('button', { name: 'Send Message' }).click();
  await lines.until((line) => line === 'Received message: Hello, World!');
  await tab.close();
});

test('all of them in TypeScript', async () => {
  const code = `import * as Ably from 'ably';\n${await ably()}`;
  typed({ 'ably.ts': code, 'spaces.ts': await spaces(), 'chat.ts': await printed('@ably/chat', 'RoomStatusChange') });
});
