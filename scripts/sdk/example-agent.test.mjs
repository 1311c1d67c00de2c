// docs/examples/agent in Chromium, and the manual's recipes, with the real packages openai and ai against a mock of the model.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { EventEmitter, on, once } from 'node:events';
import { after, before, test } from 'node:test';
import { refuseCompletion, streamCompletion } from '../../docs/examples/agent/mock.mjs';
import { launchChromium } from './chromium.mjs';
import { exampleDir, runExample } from './examples.mjs';
import { eventually } from './faults.mjs';
import { example } from './libraries/install.mjs';
import { listen } from './libraries/scene.mjs';
import { freeBase, key, queue, within } from './server.mjs';

/** @import { TestContext } from 'node:test' */

const patience = 60_000;
let browser;
before(async () => (browser = await launchChromium()));
after(() => browser?.close());

/**
 * Starts a model that says what the test tells it to. It refuses the question "error" with status 429.
 * @param {TestContext} t
 */
async function scriptedModel(t) {
  const calls = queue('a call of the model'), questions = [];
  const server = await listen((_, body, response) => {
    const prompt = JSON.parse(body).messages.map(({ role, content }) => `${role}: ${content}`), voice = new EventEmitter();
    questions.push(prompt.at(-1).replace('user: ', ''));
    if (questions.at(-1) === 'error') return refuseCompletion(response);
    calls.push({
      prompt, say: (text) => voice.emit('text', text), end: () => voice.emit('end'), drop: () => response.destroy(), closed: once(response, 'close'),
      endWithoutReason: () => response.end(),
    });
    return streamCompletion(response, (async function* () {
      for await (const [text] of on(voice, 'text', { close: ['end'] })) yield text;
    })());
  });
  t.after(server.close);
  return { questions, next: () => calls.next(patience), env: { OPENAI_BASE_URL: `${server.url}/v1`, OPENAI_API_KEY: 'mock' } };
}

/**
 * @param {TestContext} t
 * @param {string[]} args
 * @param {object} env
 */
async function start(t, args, env) {
  const base = await freeBase([0, 1]), broker = `http://127.0.0.1:${base}`;
  const addresses = { LISTEN: `127.0.0.1:${base}`, ADMIN: `127.0.0.1:${base + 1}` };
  const { port } = await runExample('agent', { args, env: { ...addresses, ...env }, defer: (end) => t.after(end) });
  const call = async (path, options) => (await fetch(broker + path, { ...options, headers: { authorization: `Basic ${btoa(key)}` } })).json();
  return { site: `http://127.0.0.1:${port}`, broker, call };
}

/** @param {string} address */
async function open(address) {
  const page = await browser.context.newPage();
  page.setDefaultTimeout(patience);
  await page.goto(address);
  const turns = () => page.locator('section').evaluateAll((all) => all.map((turn) => (
    `${turn.querySelector('h2').textContent} [${turn.dataset.status}] ${turn.querySelector('p').textContent}`)));
  return {
    page,
    shows: (...expected) => eventually('the conversation', expected, turns, patience),
    async ask(question) {
      await page.getByRole('textbox').fill(question);
      await page.keyboard.press('Enter');
    },
  };
}

for (const name of ['openai', 'ai']) {
  test(`${name}: a user closes the tab in mid-answer, returns, and reads the whole conversation`, async (t) => {
    const model = await scriptedModel(t), { site, call } = await start(t, [name], { ...model.env, MAX_ATTEMPTS: '3' });
    let tab = await open(site);
    await tab.ask('Hello');
    let voice = await model.next();
    voice.say('Hi');
    voice.end();
    await tab.shows('Hello [complete] Hi');

    await tab.ask('Why?');
    voice = await model.next();
    assert.deepEqual(voice.prompt, ['user: Hello', 'assistant: Hi', 'user: Why?']);
    voice.say('Because ');
    await tab.shows('Hello [complete] Hi', 'Why? [streaming] Because ');
    const address = tab.page.url();
    await tab.page.close();
    await eventually('the occupied channels', [], async () => (await call('/occupied')).channels, patience);
    voice.say('it is so.');
    voice.end();
    await eventually('the jobs', 0, async () => (await call('/worker-groups/agents')).total, patience);
    tab = await open(address);
    const turns = ['Hello [complete] Hi', 'Why? [complete] Because it is so.'];
    await tab.shows(...turns);

    await tab.ask('error');
    turns.push('error [failed] The model has failed.');
    await tab.shows(...turns);

    await tab.ask('Go on');
    voice = await model.next();
    voice.say('And');
    await tab.shows(...turns, 'Go on [streaming] And');
    await tab.page.getByRole('button', { name: 'Stop' }).click();
    await within(patience, 'the request to the model is aborted', voice.closed);
    turns.push('Go on [cancelled] And');

    await tab.ask('Bye');
    voice = await model.next();
    voice.say('Half');
    await tab.shows(...turns, 'Bye [streaming] Half');
    voice.drop();
    voice = await model.next();
    voice.say('Most');
    await tab.shows(...turns, 'Bye [streaming] Most');
    voice.endWithoutReason();
    voice = await model.next();
    assert.deepEqual(voice.prompt, ['user: Hello', 'assistant: Hi', 'user: Why?', 'assistant: Because it is so.', 'user: Bye']);
    voice.say('Farewell');
    voice.end();
    await tab.shows(...turns, 'Bye [complete] Farewell');
    await tab.page.reload();
    await tab.shows(...turns, 'Bye [complete] Farewell');
    assert.deepEqual(model.questions, ['Hello', 'Why?', 'error', 'error', 'error', 'Go on', 'Bye', 'Bye', 'Bye']);
    await tab.page.close();
  });
}

test("the example's own mock answers, and the manual's recipe fails when the model does", async (t) => {
  const { site, broker, call } = await start(t, [], { OPENAI_BASE_URL: '' }), tab = await open(site);
  await tab.ask('why');
  await tab.page.getByText('You asked: why.').waitFor();

  const model = await scriptedModel(t), channel = 'recipe:a';
  const source = (await example('docs/backend/replies.md', 'js', "from 'openai'")).replace('agents', 'recipe').replace('chat:', 'recipe:')
    .replace('group:', 'maxAttempts: 3, $&'); // the default attempts would take half a minute
  await call('/worker-groups/recipe', { method: 'PUT', body: JSON.stringify({ prefix: 'recipe:', wake: ['question'] }) });
  const env = { ...process.env, ...model.env, INNKEEPER_URL: broker, INNKEEPER_KEY: key };
  const worker = spawn(process.execPath, ['--input-type=module', '--eval', source], { cwd: exampleDir('agent'), env, stdio: 'ignore' });
  t.after(() => worker.kill('SIGKILL'));
  const viewer = await fetch(`${broker}/sse?v=1.2&channels=${channel}&key=${key}`);
  for (const data of ['error', 'why']) await call(`/channels/${channel}/messages`, { method: 'POST', body: new URLSearchParams({ name: 'question', data }) });
  const cut = await model.next();
  cut.say('be');
  await eventually('the draft', 'be', async () => (await call(`/channels/${channel}/messages`))[0].data, patience);
  cut.endWithoutReason();
  const voice = await model.next();
  voice.say('because');
  voice.end();
  const replies = async () => (await call(`/channels/${channel}/messages`)).reverse().slice(2).map(({ name, extras }) => `${name} ${extras.headers.status}`);
  await eventually('the replies', ['question.failed failed', 'answer complete'], replies, patience);
  await viewer.body.cancel();
});
