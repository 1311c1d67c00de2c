// Before-publish hooks, as unmodified clients see them.
import { test, before, after } from 'node:test';
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { text as readText } from 'node:stream/consumers';
import { ChatClient } from '@ably/chat';
import { Centrifuge } from 'centrifuge';
import PusherServer from 'pusher';
import Pusher from 'pusher-js';
import { Webhook } from 'standardwebhooks';
import WebSocket from 'ws';
import { key, queue, serve } from './server.mjs';

const secret = 'whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw';
const held = queue('a request that the hook holds');
let node, backend;

// The verdicts by path. Both reject "rude" and censor "darn".
const verdicts = {
  '/ably': ({ message }) => (message.text.includes('rude')
    ? { action: 'reject', rejectionDetail: { reason: 'no insults' } }
    : { action: 'accept', message: { ...message, text: message.text.replace('darn', 'd**n') } }),
  '/native': async ({ messages }) => {
    const data = JSON.stringify(messages.map((m) => m.data));
    if (data.includes('hold')) await new Promise((release) => held.push(release));
    if (data.includes('rude')) return { action: 'reject', reason: 'no insults' };
    return { action: 'accept', messages: JSON.parse(data.replace('darn', 'd**n')).map((replaced) => ({ data: replaced })) };
  },
};

before(async () => {
  backend = createServer(async (req, res) => {
    const body = await readText(req);
    if (!verdicts[req.url]) return res.writeHead(503).end();
    res.end(JSON.stringify(await verdicts[req.url](req.url === '/native' ? new Webhook(secret).verify(body, req.headers) : JSON.parse(body))));
  }).listen(0, '127.0.0.1');
  await once(backend, 'listening');
  const origin = `http://127.0.0.1:${backend.address().port}`, source = 'channel.before_publish';
  node = await serve({
    apps: [{
      id: 'demo', keys: [{ key }],
      namespaces: [{ id: 'talk', mutable_messages: true }],
      pusher: { app_id: '1', key: 'demo', secret: 'secret', client_events: true },
      centrifugo: { http_api: { key: 'api-key' }, channel: { namespaces: [{ name: 'checked', allow_publish_for_client: true, allow_publish_for_anonymous: true }] }, client: { allow_anonymous_connect_without_token: true } },
      rules: [
        { id: 'native', source, channels: '^(checked:|(public|private):checked)', target: { url: `${origin}/native`, secrets: [secret], timeout: '10s' } },
        { id: 'closed', source, channels: '^closed:', before_publish: { retries: 0 }, target: { url: `${origin}/down` } },
        { id: 'open', source, channels: '^open:', before_publish: { retries: 0, on_failure: 'publish' }, target: { url: `${origin}/down` } },
      ],
    }],
  });
  const created = await fetch(`${node.admin(0)}/v1/apps/demo/rules`, {
    method: 'POST', headers: { 'content-type': 'application/json' },
    body: JSON.stringify({
      ruleType: 'http/before-publish', invocationMode: 'BEFORE_PUBLISH', chatRoomFilter: '/^talk:/', target: { url: `${origin}/ably` },
      beforePublishConfig: { retryTimeout: 10_000, maxRetries: 3, failedAction: 'REJECT', tooManyRequestsAction: 'RETRY' },
    }),
  });
  assert.equal(created.status, 201, await created.text());
});
after(async () => {
  await node?.stop();
  backend?.close();
});

const rejection = { code: 42211, statusCode: 422, message: /no insults/ };

for (const useBinaryProtocol of [false, true]) {
  test(`@ably/chat reports a rejected message with the hook's reason (${useBinaryProtocol ? 'msgpack' : 'JSON'})`, async () => {
    const realtime = node.realtime(0, { clientId: 'ann', useBinaryProtocol });
    const room = await new ChatClient(realtime, { logLevel: 'silent' }).rooms.get(`talk:${useBinaryProtocol}`);
    const received = queue('a chat message'), withDetail = { ...rejection, detail: { reason: 'no insults' } };
    room.messages.subscribe((e) => received.push(e.message.text));
    await room.attach();

    await assert.rejects(room.messages.send({ text: 'you are rude' }), withDetail);
    const sent = await room.messages.send({ text: 'darn it', metadata: { a: 1 }, headers: { b: 'c' } });
    assert.deepEqual([sent.text, sent.metadata, sent.headers], ['d**n it', { a: 1 }, { b: 'c' }]);
    assert.equal(await received.next(), 'd**n it');

    await assert.rejects(room.messages.update(sent.serial, { text: 'rude after all' }), withDetail);
    await assert.rejects(room.channel.publish('chat.message', { text: 'rude and direct' }), withDetail);
    await room.messages.update(sent.serial, { text: 'darn again' });
    assert.equal(await received.next(), 'd**n again');
    await room.typing.keystroke();
  });
}

test('a slow hook preserves the order of its connection and delays no other', async () => {
  const slow = node.realtime(0).channels.get('checked:order'), other = node.realtime(0).channels.get('checked:order');
  const received = queue('a message');
  await other.subscribe((m) => received.push(m.data));
  const first = slow.publish('m', 'hold this');
  const release = await held.next();
  const second = assert.rejects(slow.publish('m', 'rude'), rejection), third = slow.publish('m', 'darn');
  await other.publish('m', 'overtakes');
  release();
  await Promise.all([first, second, third]);
  assert.deepEqual([await received.next(), await received.next(), await received.next()], ['overtakes', 'hold this', 'd**n']);
});

test('REST, Pusher and Centrifugo publishes are checked', async () => {
  await assert.rejects(node.rest(0).channels.get('checked:rest').publish('m', { text: 'rude' }), rejection);

  const pusher = new PusherServer({ appId: '1', key: 'demo', secret: 'secret', host: '127.0.0.1', port: node.port(0) });
  await assert.rejects(pusher.trigger('checked', 'm', { text: 'rude' }), { body: /no insults/ });
  await pusher.trigger('checked', 'm', { text: 'polite' });

  const received = queue('a message');
  await node.realtime(0).channels.get('checked:c').subscribe((m) => received.push(m.data));
  const centrifuge = new Centrifuge(`ws://127.0.0.1:${node.port(0)}/connection/websocket`, { websocket: WebSocket, timeout: 30_000 });
  centrifuge.connect();
  try {
    await assert.rejects(centrifuge.publish('checked:c', { text: 'rude' }), { message: /no insults/, temporary: false });
    await centrifuge.publish('checked:c', { text: 'darn' });
    assert.deepEqual(await received.next(), { text: 'd**n' });
  } finally {
    centrifuge.disconnect();
  }
});

test("batches, inbound webhooks and Centrifugo's server API are checked", async () => {
  const { results } = await node.rest(0).batchPublish({ channels: ['checked:batch', 'unchecked'], messages: [{ data: 'rude' }] });
  assert.deepEqual(results.map((r) => r.error?.code), [42211, undefined]);

  const post = (path, headers, body) => fetch(`http://127.0.0.1:${node.port(0)}${path}`, {
    method: 'POST', headers: { 'content-type': 'application/json', ...headers }, body: JSON.stringify(body),
  });
  const inbound = await post(`/channels/checked:inbound/messages?key=${key}&enveloped=false`, {}, { text: 'rude' });
  assert.deepEqual([inbound.status, (await inbound.json()).error.code], [422, 42211]);
  const api = await post('/api/publish', { 'x-api-key': 'api-key' }, { channel: 'checked:api', data: { text: 'rude' } });
  assert.match((await api.json()).error.message, /no insults/);
});

test("Pusher's client events are checked", async (t) => {
  const signer = new PusherServer({ appId: '1', key: 'demo', secret: 'secret' });
  const join = async () => {
    const client = new Pusher('demo', {
      cluster: 'mt1', wsHost: '127.0.0.1', wsPort: node.port(0), forceTLS: false, enabledTransports: ['ws'],
      channelAuthorization: { customHandler: ({ socketId, channelName }, done) => done(null, signer.authorizeChannel(socketId, channelName)) },
    });
    t.after(() => client.disconnect());
    const channel = client.subscribe('private-checked'), subscribed = queue('a subscription');
    channel.bind('pusher:subscription_succeeded', () => subscribed.push(true));
    await subscribed.next();
    return channel;
  };
  const [sender, receiver] = await Promise.all([join(), join()]), received = queue('a client event'), errors = queue('an error');
  receiver.bind('client-say', (data) => received.push(data));
  sender.pusher.connection.bind('error', (e) => errors.push(e));
  sender.trigger('client-say', { text: 'rude' });
  sender.trigger('client-say', { text: 'darn' });
  assert.deepEqual(await received.next(), { text: 'd**n' });
  assert.match((await errors.next()).data.message, /no insults/);
});

test('on_failure decides when the hook is down', async () => {
  const { channels } = node.realtime(0);
  await assert.rejects(channels.get('closed:a').publish('m', 'hello'), { code: 42211, detail: { cause: 'hook_unavailable' } });
  await channels.get('open:a').publish('m', 'hello');
});
