// Passive clients of the unmodified SDKs receive messages and do not keep channels occupied, also after a node has failed.
import { test, before, after } from 'node:test';
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { createClientSession, createUIMessageCodec } from '@ably/ai-transport/vercel';
import Ably from 'ably';
import { Centrifuge } from 'centrifuge';
import PusherServer from 'pusher';
import Pusher from 'pusher-js';
import WebSocket from 'ws';
import { ablyAddress } from './ably-address.mjs';
import { Model, wake } from './agent.mjs';
import { startCentrifugoCluster, token } from './centrifuge-cluster.mjs';
import { key, within } from './server.mjs';

const patience = 60_000;
const agentKey = 'demo.agent:secret';
const marking = { 'x-innkeeper-passive': true };
const closers = [];
let cluster, backend;

before(async () => {
  cluster = await startCentrifugoCluster({
    keys: [{ key }, { key: agentKey, passive: true }],
    namespaces: [{ id: 'conversations', mutable_messages: true }],
    pusher: { app_id: '1', key: 'demo', secret: 'secret' },
  }, () => ({ state_events: { reconnect_grace: '0s', loss_grace: '0s' } }));
  backend = new PusherServer({ appId: '1', key: 'demo', secret: 'secret', host: '127.0.0.1', port: cluster.port(2) });
});
after(async () => {
  for (const close of closers) close();
  await cluster?.stop();
});

function closing(close) {
  closers.push(close);
  return close;
}

// until polls a condition on other processes, which may fail during a failover.
async function until(what, holds) {
  const deadline = Date.now() + patience;
  while (!(await holds().catch(() => false))) {
    assert.ok(Date.now() < deadline, `timed out: ${what}`);
    await delay(100);
  }
}

async function eventsOf(name) {
  const { events } = await (await fetch(`http://${cluster.address(2)}/events?after=0&key=${key}`)).json();
  return events.filter((e) => e.channel.includes(name)).map((e) => e.type).join();
}

function ably(node, options) {
  const client = new Ably.Realtime({ ...ablyAddress(cluster.port(node)), logLevel: 0, ...options });
  closing(() => client.close());
  return client;
}

// Each protocol subscribes to a channel and resolves to a function that disconnects, and publishes from a backend.
const protocols = {
  ably: {
    async subscribe(node, name, passive, onMessage) {
      const client = ably(node, { key: passive ? agentKey : key });
      await client.channels.get(name).subscribe(onMessage);
      return () => client.close();
    },
    publish: (name) => new Ably.Rest({ key, endpoint: '127.0.0.1', port: cluster.port(2), tls: false, logLevel: 0 }).channels.get(name).publish('tick', 'a'),
  },
  centrifuge: {
    async subscribe(node, name, passive, onMessage) {
      const client = new Centrifuge(`ws://${cluster.address(node)}/connection/websocket`, { websocket: WebSocket, token: token({ sub: name, ...(passive && marking) }) });
      const subscription = client.newSubscription(`room:${name}`).on('publication', onMessage);
      subscription.subscribe();
      client.connect();
      const close = closing(() => client.disconnect());
      await subscription.ready();
      return close;
    },
    publish: (name) => cluster.api(2, 'publish', { channel: `room:${name}`, data: {} }),
  },
  pusher: {
    async subscribe(node, name, passive, onMessage) {
      const customHandler = ({ socketId, channelName }, done) => done(null, backend.authorizeChannel(socketId, channelName, passive ? marking : undefined));
      const client = new Pusher('demo', {
        cluster: 'mt1', wsHost: '127.0.0.1', wsPort: cluster.port(node), forceTLS: false, enabledTransports: ['ws'], channelAuthorization: { customHandler },
      });
      const close = closing(() => client.disconnect());
      await new Promise((resolve) => client.subscribe(`private-${name}`).bind('tick', onMessage).bind('pusher:subscription_succeeded', resolve));
      return close;
    },
    publish: (name) => backend.trigger(`private-${name}`, 'tick', {}),
  },
};

test('an agent of @ably/ai-transport answers, and the channel is vacated when its user leaves', async () => {
  const channelName = `conversations:${randomUUID()}`;
  const user = ably(1, { key, clientId: 'user' });
  const session = createClientSession({ client: user, channelName });
  await within(patience, 'the session connects', session.connect());
  const sent = await session.view.send(createUIMessageCodec().createUserMessage({ id: randomUUID(), role: 'user', parts: [{ type: 'text', text: 'Hello' }] }));
  const model = new Model();
  const agent = await wake(ably(2, { key: agentKey, clientId: 'agent' }), sent.toInvocation().toJSON(), model);
  const voice = await within(patience, 'the agent reads the prompt', model.answering());
  voice.say('Hi');
  await until('the user sees the answer', async () => JSON.stringify(session.view.getMessages()).includes('"Hi"'));
  user.close();
  await until('vacated while the agent is attached', async () => (await eventsOf(channelName)) === 'occupied,vacated');
  voice.end();
  assert.equal((await within(patience, 'the agent ends', agent.done)).reason, 'complete');
});

test('passive clients of all protocols receive, and their channels are vacated after a failover', async () => {
  // With several channels per protocol, some belong to the node that is killed.
  const cases = await within(patience, 'subscriptions', Promise.all(Object.values(protocols).flatMap((protocol) => Array.from({ length: 6 }, async () => {
    const one = { protocol, name: randomUUID(), received: 0 };
    await protocol.subscribe(1, one.name, true, () => one.received++);
    assert.equal(await eventsOf(one.name), '', 'a passive client has occupied its channel');
    return Object.assign(one, { leave: await protocol.subscribe(2, one.name, false, () => {}) });
  }))));
  const allReceive = () => Promise.all(cases.map((one) => {
    const before = one.received;
    return until(`a message on ${one.name}`, async () => one.received > before || (await one.protocol.publish(one.name), false));
  }));
  await allReceive();
  await cluster.kill(0);
  await allReceive();
  for (const one of cases) one.leave();
  await Promise.all(cases.map((one) => until(`${one.name} is vacated`, async () => (await eventsOf(one.name)).endsWith('vacated'))));
  await allReceive();
});
