// docs/examples/chat: two people in Chromium, with the React hooks of @ably/chat, at different nodes.
import { test, before, after } from 'node:test';
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { launchChromium } from './chromium.mjs';
import { runExample } from './examples.mjs';
import { proxy } from './faults.mjs';
import { binary, freeBase, start } from './server.mjs';

const ends = [];
let browser;
before(async () => (browser = await launchChromium()));
after(async () => {
  await browser?.close();
  for (const end of ends.reverse()) await end();
});

// run runs the example's one command and resolves to the port of its backend.
const run = async (env) => (await runExample('chat', { env, defer: (end) => ends.push(end) })).port;

// enter opens a page and signs somebody in. Cookies are those of a host, whatever its port, so two people need two hosts.
async function enter(address, name) {
  const page = await browser.context.newPage();
  page.setDefaultTimeout(100_000); // an SDK that lost its connection on a busy machine tries again every 15 s
  await page.goto(address);
  await page.getByLabel('Sign in').first().fill(name);
  await page.getByRole('button', { name: 'Sign in' }).click();
  await page.getByText(/^Here: .*/).waitFor();
  return {
    page,
    say: async (text) => {
      await page.getByLabel('Send').first().fill(text);
      await page.getByRole('button', { name: 'Send' }).click();
    },
    message: (text) => page.locator('li', { hasText: text }),
    open: (room) => page.locator('.room', { hasText: room }).click(),
    unread: (room, count) => page.locator('.room', { hasText: `${room} ${count}` }).waitFor(),
    sees: (...texts) => Promise.all(texts.map((text) => page.getByText(text, { exact: true }).waitFor())),
  };
}

test('two people at three nodes: one loses the connection, then all nodes are killed', async () => {
  const cluster = await start({ nodes: 3 });
  ends.push(() => cluster.stop());
  for (const room of ['general', 'random']) {
    execFileSync(binary, ['namespaces', 'create', 'demo', room, 'persist=72h', '--admin', cluster.admin(0).slice('http://'.length)]);
  }
  const way = await proxy(cluster.port(1));
  ends.push(() => way.close());
  const a = await run({ BROKER_URL: cluster.url(0) }); // installs what the other one needs as well
  const b = await run({ BROKER_URL: `http://127.0.0.1:${way.port}` });
  const alice = await enter(`http://127.0.0.1:${a}`, 'alice');
  await alice.say('Hello');
  await alice.sees('Hello');
  const bob = await enter(`http://localhost:${b}`, 'bob');
  await bob.sees('Hello', 'Here: alice, bob');
  await alice.sees('Here: alice, bob');

  await bob.message('Hello').getByRole('button', { name: '👍' }).click();
  await alice.message('Hello').getByRole('button', { name: '👍 1' }).click();
  for (const person of [alice, bob]) await person.message('Hello').getByRole('button', { name: '👍 2' }).waitFor();
  await alice.message('Hello').getByRole('button', { name: 'Edit' }).click();
  await alice.page.getByLabel('Save').first().fill('Hello Bob');
  await alice.page.getByRole('button', { name: 'Save' }).click();
  await bob.sees('Hello Bob');
  await bob.message('Hello Bob').getByRole('button', { name: '👍 2' }).waitFor();
  assert.equal(await bob.message('Hello Bob').getByRole('button', { name: 'Delete' }).count(), 0, 'bob can delete what alice wrote');

  await bob.open('random');
  await alice.sees('Here: alice');
  await alice.say('Where are you?');
  await bob.unread('general', 1);

  way.off();
  await bob.page.getByRole('alert').filter({ hasText: 'disconnected' }).waitFor();
  await alice.say('Gone?');
  await alice.sees('Gone?');
  await alice.message('Where are you?').getByRole('button', { name: 'Delete' }).click();
  await alice.sees('alice deleted a message');
  await alice.message('Hello Bob').getByRole('button', { name: '❤️' }).click();
  await alice.message('Hello Bob').getByRole('button', { name: '❤️ 1' }).waitFor();
  await alice.say('Good night');
  await alice.sees('Good night');
  way.to(cluster.port(2));
  await bob.unread('general', 2);
  await bob.open('general');
  await bob.sees('alice deleted a message', 'Gone?', 'Good night');
  await bob.message('Hello Bob').getByRole('button', { name: '❤️ 1' }).waitFor();
  assert.equal(await bob.page.locator('.unread').count(), 0);

  await bob.page.reload();
  await bob.sees('Hello Bob', 'alice deleted a message', 'Gone?', 'Good night');
  await bob.message('Hello Bob').getByRole('button', { name: '👍 2' }).waitFor();
  assert.equal(await bob.page.locator('.unread').count(), 0);
  const texts = (person) => person.page.locator('li p').allTextContents();
  assert.deepEqual(await texts(bob), await texts(alice));

  const before = await texts(alice);
  await cluster.restart('SIGKILL');
  await bob.page.reload();
  await bob.sees('Hello Bob', 'alice deleted a message', 'Gone?', 'Good night');
  await bob.message('Hello Bob').getByRole('button', { name: '👍 2' }).waitFor();
  assert.deepEqual(await texts(bob), before);
  await alice.say('Still here');
  await bob.sees('Still here');
});

test('with a node of its own', async () => {
  const base = await freeBase([0, 1]);
  const port = await run({ LISTEN: `127.0.0.1:${base}`, ADMIN: `127.0.0.1:${base + 1}` });
  const alice = await enter(`http://127.0.0.1:${port}`, 'alice');
  await alice.say('Anybody?');
  await alice.sees('Anybody?', 'Here: alice');
});
