// A gRPC receiver that is generated from docs/reference/events.proto.
import { test } from 'node:test';
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { promisify } from 'node:util';
import grpc from '@grpc/grpc-js';
import protoLoader from '@grpc/proto-loader';
import { key, queue, serve } from './server.mjs';

const definition = protoLoader.loadSync(join(import.meta.dirname, '../../docs/reference/events.proto'), { keepCase: true, longs: Number, defaults: true });

test('state events and messages reach a gRPC receiver', async (t) => {
  const received = { state: queue('a state event'), messages: queue('a message'), plain: queue('a payload') };
  const server = new grpc.Server();
  server.addService(grpc.loadPackageDefinition(definition).innkeeper.events.v1.EventReceiver.service, {
    Deliver({ request: { events, ...request }, metadata }, done) {
      for (const event of events) received[request.rule].push({ ...request, ...event, authorization: metadata.get('authorization')[0] });
      done(null, {});
    },
  });
  t.after(() => server.forceShutdown());
  const port = await promisify(server.bindAsync.bind(server))('127.0.0.1:0', grpc.ServerCredentials.createInsecure());
  const rule = (id, source, target) => ({ id, source, target: { url: `grpc://127.0.0.1:${port}`, headers: { Authorization: 'Bearer 1234' }, ...target } });
  const rules = [rule('state', 'channel.state', { format: 'innkeeper' }), rule('messages', 'channel.message'), rule('plain', 'channel.message', { format: 'ably', mode: 'plain' })];
  const node = await serve({ apps: [{ id: 'demo', keys: [{ key }], rules }] });
  t.after(() => node.stop());

  const channel = node.realtime(0).channels.get('chat:ünï');
  await channel.attach();
  await channel.publish('greeting', 'hello');

  const { id, body, ...state } = await received.state.next(), event = JSON.parse(body);
  assert.match(id, /^[0-9a-f]{32}$/);
  assert.deepEqual(state, {
    app: 'demo', rule: 'state', source: 'channel.state', channel: 'chat:ünï', type: 'occupied', seq: event.seq, time_ms: event.time_ms,
    content_type: 'application/json', headers: {}, authorization: 'Bearer 1234',
  });
  const message = await received.messages.next();
  assert.deepEqual([message.type, message.seq, JSON.parse(message.body).message.data], ['message', 0, 'hello']);
  const plain = await received.plain.next();
  assert.deepEqual([String(plain.body), plain.headers['x-ably-message-name']], ['hello', 'greeting']);
});
