// Tokens as deployed backends create them, and the mistakes that the operator must see.
// With PREVIOUS_RELEASE, which names that release's program, tokens are also exchanged with it.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { createHmac, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { ChatClient } from '@ably/chat';
import Pusher from 'pusher-js';
import { ablyAddress } from './ably-address.mjs';
import { eventually } from './faults.mjs';
import { kinds } from './recipes.mjs';
import { freeBase, key, serve } from './server.mjs';

const narrowKey = 'demo.narrow:secret';
const revocableKey = 'demo.revocable:secret';
const apps = [
  { id: 'demo', keys: [{ key }, { key: revocableKey, revocable_tokens: true }, { key: narrowKey, capability: { 'dms:*': ['*'], status: ['*'] } }] },
  { id: 'shop', keys: [{ key: 'shop.root:secret' }], pusher: { app_id: '1', key: 'shop', secret: 'secret', public_channels: true } },
];
const limited = { timeout: 120_000 };

let node;
before(async () => (node = await serve({ apps })));
after(() => node?.stop());

/** @type {(key: string, claims: object) => string} */
function jwt(key, claims) {
  const [kid, secret] = key.split(':'), iat = Math.floor(Date.now() / 1000);
  const signed = [{ alg: 'HS256', kid }, { iat, exp: iat + 3600, ...claims }].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
  return `${signed}.${createHmac('sha256', secret).update(signed).digest('base64url')}`;
}

/** @param {number} count */
const rooms = (count) => Object.fromEntries(Array.from({ length: count }, () => [`room:${randomUUID()}`, ['publish', 'subscribe', 'presence']]));
/** @param {RegExp} line */
const loggedOnce = (line) => eventually(`the log has ${line} once`, 1, () => node.output().split(line).length - 1);
/** Returns the options of a client whose backend signs token requests. */
const requesting = (params, signer = key) => ({
  key: undefined, authCallback: (_, done) => node.rest(0, { key: signer }).auth.createTokenRequest(params).then((request) => done(null, request), done),
});

test('[chat] grants rooms and nothing else, within the key', limited, async () => {
  const capability = { '[chat]*': ['*'], status: ['subscribe'] };
  const token = jwt(narrowKey, { 'x-ably-capability': JSON.stringify(capability), 'x-ably-clientId': 'ada' });
  for (const options of [{ key: undefined, token }, requesting({ capability, clientId: 'ada' }, narrowKey)]) {
    const client = node.realtime(0, options), room = await new ChatClient(client).rooms.get('dms:a');
    const received = new Promise((resolve) => room.messages.subscribe(resolve));
    await room.attach();
    await room.messages.send({ text: 'hello' });
    assert.equal((await received).message.text, 'hello');
    await client.channels.get('status').attach();
    await assert.rejects(client.channels.get('dms:a').attach(), { code: 40160, message: /the token's capability/ });
    await assert.rejects(client.channels.get('lobby::$chat').attach(), { code: 40160, message: /the key's capability/ });
  }
});

test('revoking a room also revokes the tokens that name it with [chat]', limited, async () => {
  const [lobby, other] = ['lobby', 'other'].map((room) => {
    const token = jwt(revocableKey, { 'x-ably-capability': JSON.stringify({ [`[chat]${room}`]: ['history'] }) });
    return async () => (await (await fetch(`${node.url(0)}/chat/v4/rooms/${room}/messages`, { headers: { authorization: `Bearer ${token}` } })).json()).error?.code ?? 'allowed';
  });
  assert.equal(await lobby(), 'allowed');
  await node.rest(0, { key: revocableKey }).auth.revokeTokens([{ type: 'channel', value: 'lobby' }]);
  await eventually('the token is revoked', 40141, lobby);
  assert.equal(await other(), 'allowed');
});

test('a token for 275 rooms passes a stock nginx, and one that no node would accept is refused', limited, async (t) => {
  const dir = await mkdtemp(join(tmpdir(), 'innkeeper-tokens-')), port = await freeBase([0]);
  const nginx = spawn('nginx', await kinds.nginx.write(dir, 'tokens', `server {
    listen 127.0.0.1:${port};
    location / { proxy_pass ${node.url(0)}; proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection $http_connection; }
  }`), { stdio: 'ignore' });
  const exited = once(nginx, 'exit');
  t.after(async () => {
    nginx.kill('SIGTERM');
    await exited;
    await rm(dir, { recursive: true, force: true });
  });
  await eventually('nginx listens', 200, () => fetch(`http://127.0.0.1:${port}/time`).then((r) => r.status, () => 0));

  for (const [count, at] of [[275, port], [1000, node.port(0)]]) {
    const capability = rooms(count), options = { ...requesting({ capability }), ...ablyAddress(at) }, name = Object.keys(capability).at(-1);
    await node.realtime(0, options).channels.get(name).attach();
    await node.rest(0, options).channels.get(name).publish('a', 'b');
  }
  await loggedOnce(/a token may be too long for proxies/);
  // requestToken() of ably-js refuses to send so long a request.
  const refusal = await node.rest(0).request('POST', '/keys/demo.root/requestToken', 3, null, { capability: JSON.stringify(rooms(2500)) });
  assert.match(`${refusal.errorCode} ${refusal.errorMessage}`, /^40003 .*2500 resources.*wildcard/);
  await loggedOnce(/a requested token is too long/);
});

test('this version and the previous release accept each other\'s tokens', { ...limited, skip: !process.env.PREVIOUS_RELEASE && 'needs the program of that release; run scripts/test doctor' }, async (t) => {
  const old = await serve({ apps }, process.env.PREVIOUS_RELEASE);
  t.after(() => old.stop());
  const publish = async (issuer, reader, capability) => {
    const { token } = await issuer.rest(0).auth.requestToken({ capability: { ...capability, a: ['publish'] } });
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
    const response = await fetch(`${reader.url(0)}/channels/a/messages`, { method: 'POST', headers, body: '{"name":"a"}' });
    return (await response.json()).error?.code ?? response.status;
  };
  assert.equal(await publish(old, node, rooms(100)), 201);
  assert.equal(await publish(node, old, rooms(10)), 201);
  assert.equal(await publish(node, old, rooms(100)), 201);
  assert.equal(await publish(node, old, { '[chat]*': ['*'] }), 201);
});

test('the log and the debug console warn about a misspelled claim', limited, async () => {
  const token = jwt(key, { 'x-ably-clientid': 'ann' }), warning = /unknown claims.*x-ably-clientid/;
  const feed = await fetch(`${node.admin(0)}/console?app=demo`);
  let shown = '';
  for await (const text of feed.body.pipeThrough(new TextDecoderStream())) {
    shown += text;
    await node.rest(0, { key: undefined, token }).channels.get('b').publish('a', 'b');
    if (warning.test(shown)) break;
  }
  assert.match(shown, warning);
  await loggedOnce(warning);
});

test('the log and the status show that a Pusher client has too many subscriptions', limited, async (t) => {
  const client = new Pusher('shop', { cluster: 'mt1', wsHost: '127.0.0.1', wsPort: node.port(0), forceTLS: false, enabledTransports: ['ws'] });
  t.after(() => client.disconnect());
  const channels = Array.from({ length: 205 }, (_, i) => client.subscribe(`c${i}`));
  await new Promise((resolve) => channels.at(-1).bind('pusher:subscription_error', resolve));
  await loggedOnce(/channels.per_connection.*is 200, and a connection of the app shop/);
  await eventually('the status has the finding', true, async () => /"channel_limit"/.test(await (await fetch(`${node.admin(0)}/cluster?health=true`)).text()));
});
