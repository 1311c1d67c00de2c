// The second part of `scripts/chaos rolling`. Users of the three official SDKs stay connected through a load balancer while every node is
// restarted and every secret is rotated. The cluster has default settings, the backend authorizes 10 requests per second, and the app uses
// 90% of its connection limit. No user may cause vacated or member_removed. Finally, a follower hangs, and all users must return.
//
// Arguments are flags for the nodes. With `--state_events.reconnect_grace 0s`, the scenario must fail.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { createHmac } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { connect, createServer as createTCPServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import Ably from 'ably';
import { Centrifuge } from 'centrifuge';
import PusherBackend from 'pusher';
import Pusher from 'pusher-js';
import { Webhook } from 'standardwebhooks';
import WebSocket from 'ws';
import { ablyAddress } from './ably-address.mjs';
import { eventually } from './faults.mjs';
import { binary, freeBase } from './server.mjs';

const crowd = { pusher: 60, ably: 15, centrifugo: 15 }, connectionLimit = 100, authorizationsPerSecond = 10;
const patience = 120_000;
const graceAndDelay = 81_000; // the defaults of reconnect_grace and vacated_delay

/** Returns one generation of all secrets. */
const secretsOf = (name) => ({
  ably: `demo.${name}:ably-secret-${name}`, pusher: `pusher-secret-${name}`, token: `token-secret-${name}`, api: `api-key-${name}`,
  admin: `admin-token-${name}-0123456789abcdef`, cluster: `cluster-secret-${name}-0123456789abcdef0123456789`,
  webhook: 'whsec_' + btoa(`webhook-secret-${name}-0123456789abcdef`),
});
const older = secretsOf('old'), newer = secretsOf('new');
let backendSecrets = older;

const dir = await mkdtemp(join(tmpdir(), 'innkeeper-rolling-'));
const base = await freeBase([0, 1, 2].flatMap((i) => [i, 100 + i, 200 + i, 300 + i]));
const nodes = [0, 1, 2].map((i) => ({ name: `n${i}`, port: base + i, at: (offset) => `127.0.0.1:${base + i + offset}`, sockets: new Set(), serving: false }));

// The backend.

function jwt(secret, claims, header = {}) {
  const now = Math.floor(Date.now() / 1000), encode = (part) => Buffer.from(JSON.stringify(part)).toString('base64url');
  const signed = `${encode({ alg: 'HS256', typ: 'JWT', ...header })}.${encode({ iat: now, exp: now + 3600, ...claims })}`;
  return `${signed}.${createHmac('sha256', secret).update(signed).digest('base64url')}`;
}

const pusherBackend = (secrets, port) => new PusherBackend({ appId: '1', key: 'demo', secret: secrets.pusher, host: '127.0.0.1', port });
let nextTurn = 0;

/** Calls sign when the backend has time for it. */
async function slowly(sign) {
  nextTurn = Math.max(nextTurn, Date.now()) + 1000 / authorizationsPerSecond;
  await delay(nextTurn - Date.now());
  return sign(backendSecrets);
}

const events = [], problems = [];
const receiver = createServer(async (request, response) => {
  try {
    events.push(...new Webhook(backendSecrets.webhook).verify(await text(request), request.headers).events);
  } catch (err) {
    problems.push(`a webhook was not valid: ${err.message}`);
  }
  response.end();
}).listen(0, '127.0.0.1');
await once(receiver, 'listening');

/** Returns the APIs of a node that refuse some secrets. */
async function refusals(secrets, node) {
  const status = (url, headers, body) => fetch(url, { method: body ? 'POST' : 'GET', headers, body }).then((r) => r.text().then(() => r.status));
  const json = { 'content-type': 'application/json' };
  const statuses = {
    ably: await status(`http://${node.at(0)}/channels/news/messages`, { ...json, authorization: `Basic ${btoa(secrets.ably)}` }, '{"data":"x"}'),
    centrifugo: await status(`http://${node.at(0)}/api/publish`, { ...json, 'x-api-key': secrets.api }, '{"channel":"news","data":{}}'),
    pusher: await pusherBackend(secrets, node.port).trigger('private-news', 'e', 'x').then((r) => r.status, (err) => err.status),
    admin: await status(`http://${node.at(100)}/v1/apps/demo/keys`, { authorization: `Bearer ${secrets.admin}` }),
  };
  return Object.keys(statuses).filter((api) => statuses[api] === 401);
}

// The cluster.

/** Writes a node's configuration, which accepts the current secrets and, if given, the previous ones. */
function configure(node, current, previous) {
  const both = (name) => [current[name], previous?.[name]].filter(Boolean);
  const target = { url: `http://127.0.0.1:${receiver.address().port}/`, format: 'innkeeper', secrets: both('webhook') };
  return writeFile(join(dir, `${node.name}.yaml`), JSON.stringify({
    node: {
      name: node.name, data_dir: join(dir, node.name), listen: node.at(0), admin_listen: node.at(100), cluster_listen: node.at(200),
      gossip_listen: node.at(300), join: nodes.map((n) => n.at(300)), bootstrap_expect: nodes.length,
    },
    log: { level: 'error' }, cluster: { secrets: both('cluster') }, admin: { tokens: both('admin'), anonymous: 'viewer' },
    apps: [{
      id: 'demo', keys: both('ably').map((key) => ({ key })), limits: { connections: connectionLimit },
      rules: [{ id: 'state', source: 'channel.state', target }, { id: 'members', source: 'channel.members', target }],
      pusher: { app_id: '1', key: 'demo', secret: current.pusher, previous_secret: previous?.pusher },
      centrifugo: {
        client: { token: { hmac_secret_key: current.token, hmac_previous_secret_key: previous?.token } },
        http_api: { key: current.api, previous_key: previous?.api }, channel: { namespaces: [{ name: 'room', presence: true }] },
      },
    }],
  }));
}

async function start(node) {
  node.child = spawn(binary, ['serve', '--config', join(dir, `${node.name}.yaml`), ...process.argv.slice(2)], { stdio: ['ignore', 'ignore', 'inherit'] });
  node.exited = once(node.child, 'exit');
  await eventually(`${node.name} is ready`, true, () => fetch(`http://${node.at(100)}/readyz`).then((r) => r.ok, () => false), patience);
  node.serving = true;
}

/** Reloads one node after the other, and waits until each refuses the expected APIs for the secrets in probe. */
async function reload(current, previous, probe, expected) {
  for (const node of nodes) {
    await configure(node, current, previous);
    node.child.kill('SIGHUP');
    await eventually(`the APIs of ${node.name} that refuse the secrets`, expected, () => refusals(probe, node), patience);
    assert.deepEqual(await refusals(backendSecrets, node), [], `${node.name} refuses the backend`);
  }
}

let accepted = 0;
const balancer = createTCPServer((client) => {
  const serving = nodes.filter((n) => n.serving), node = serving[accepted++ % serving.length], upstream = connect(node.port, '127.0.0.1');
  node.sockets.add(client);
  for (const socket of [client, upstream]) socket.on('error', () => {});
  client.on('close', () => (node.sockets.delete(client), upstream.destroy()));
  upstream.on('close', () => client.resume().end()); // a paused socket would never report that it has closed
  client.pipe(upstream).pipe(client);
}).listen(0, '127.0.0.1');
await once(balancer, 'listening');
const { port } = balancer.address();

// The users. Each has channels of its own, and is a member of one.

/** @typedef {{id: string, channels: number, back: () => boolean, renew?: () => Promise<unknown>}} User */

/** @type {Record<string, (id: string) => User>} */
const protocols = {
  pusher(id) {
    const customHandler = ({ socketId, channelName }, done) => slowly((secrets) => {
      const member = channelName.startsWith('presence-') ? { user_id: id } : undefined;
      // Like a cancelled request, an answer for an earlier connection is dropped.
      if (socketId === client.connection.socket_id) done(null, pusherBackend(secrets, port).authorizeChannel(socketId, channelName, member));
    });
    const client = new Pusher('demo', { cluster: 'none', wsHost: '127.0.0.1', wsPort: port, forceTLS: false, enabledTransports: ['ws'], channelAuthorization: { customHandler } });
    client.connection.bind('error', (e) => e.data?.code === 4004 && problems.push(`${id} was refused with 4004`));
    const channels = [`private-${id}`, `private-${id}-inbox`, `presence-${id}`].map((name) => client.subscribe(name));
    return { id, channels: channels.length, back: () => client.connection.state === 'connected' && channels.every((c) => c.subscribed) };
  },
  ably(id) {
    const authCallback = (_, done) => slowly((secrets) => {
      const [kid, secret] = secrets.ably.split(':');
      done(null, jwt(secret, { 'x-ably-clientId': id }, { kid }));
    });
    const client = new Ably.Realtime({ ...ablyAddress(port), logLevel: 0, authCallback, realtimeRequestTimeout: 60_000 });
    const channel = client.channels.get(`room:${id}`);
    channel.presence.enter().catch((err) => problems.push(`${id} could not enter: ${err.message}`));
    return { id, channels: 1, back: () => client.connection.state === 'connected' && channel.state === 'attached', renew: () => client.auth.authorize() };
  },
  centrifugo(id) {
    const signedWith = new Map(); // by channel; undefined stands for the connection
    const getToken = ({ channel }) => slowly((secrets) => {
      signedWith.set(channel, secrets);
      return jwt(secrets.token, { sub: id, channel, ...(secrets === older && { exp: Math.floor(Date.now() / 1000) + 30 }) });
    });
    const renew = () => eventually(`the tokens of ${id} are refreshed`, false, () => [...signedWith.values()].includes(older), patience);
    const client = new Centrifuge(`ws://127.0.0.1:${port}/connection/websocket`, { websocket: WebSocket, getToken });
    const subscription = client.newSubscription(`room:${id}`, { getToken });
    subscription.subscribe();
    client.connect();
    return { id, channels: 1, back: () => client.state === 'connected' && subscription.state === 'subscribed', renew };
  },
};

// The scenario.

/** @type {User[]} */
const users = [];
const count = (type) => new Set(events.filter((e) => e.type === type).map((e) => e.id)).size;
const absent = () => users.filter((u) => !u.back()).map((u) => u.id);

/** Runs a step, and waits until all users are back. */
async function step(name, run) {
  const began = Date.now();
  await run();
  await eventually(`${name}: the users that are not back`, [], absent, patience);
  assert.deepEqual(problems, [], name);
  console.log(`      ${name}: all users are subscribed after ${((Date.now() - began) / 1000).toFixed(1)} s`);
}

function expectNoEvents(when) {
  assert.ok(count('vacated') + count('member_removed') === 0, `${when}: ${count('vacated')} vacated and ${count('member_removed')} member_removed for users who stayed`);
}

async function run() {
  for (const node of nodes) await configure(node, older);
  await Promise.all(nodes.map(start));
  await step('start', async () => {
    for (const [protocol, n] of Object.entries(crowd)) for (let i = 0; i < n; i++) users.push(protocols[protocol](`${protocol}${i}`));
    const channels = users.reduce((sum, u) => sum + u.channels, 0);
    await eventually('occupied and member_added', [channels, users.length], () => [count('occupied'), count('member_added')], patience);
  });

  await step('new secrets added', async () => {
    const before = accepted;
    await reload(newer, older, newer, []);
    await delay(4000);
    assert.equal(accepted - before, 0, 'clients have reconnected');
    backendSecrets = newer;
    await Promise.all(users.map((u) => u.renew?.())); // as the manual says, the old tokens must be out of use
  });
  await step('old secrets removed', async () => {
    const before = accepted;
    await reload(newer, undefined, older, ['ably', 'centrifugo', 'pusher', 'admin']);
    // pusher-js reports a closed connection only when it tries again, a second later.
    await eventually('the Pusher clients reconnect', true, () => accepted - before >= crowd.pusher, patience);
  });
  expectNoEvents('rotation');

  await step('rolling restart', async () => {
    for (const node of nodes) {
      node.serving = false;
      node.child.kill('SIGTERM');
      await node.exited;
      await start(node);
    }
  });
  await delay(graceAndDelay); // events that must not come get their chance
  expectNoEvents('rolling restart');

  await step('a follower hangs', async () => {
    const views = await Promise.all(nodes.map((n) => fetch(`http://${n.at(100)}/cluster`, { headers: { authorization: `Bearer ${newer.admin}` } }).then((r) => r.json())));
    const [follower] = nodes.filter((_, i) => views[i].leader !== views[i].node).sort((a, b) => b.sockets.size - a.sockets.size);
    assert.ok(follower.sockets.size > connectionLimit - users.length, 'its clients would fit below the limit');
    follower.serving = false;
    follower.child.kill('SIGSTOP');
    follower.sockets.forEach((socket) => socket.destroy());
    await eventually('its clients notice', true, () => absent().length > 0);
  });
  console.log(`ok    ${users.length} users of three SDKs: no vacated or member_removed from a rolling restart or a rotation, and all return from a hung node`);
}

process.on('unhandledRejection', (err) => problems.push(`an SDK has failed: ${err.message}`));
let code = 0;
try {
  await Promise.race([run(), ...['SIGINT', 'SIGTERM'].map((signal) => once(process, signal).then(() => Promise.reject(new Error(signal))))]);
} catch (err) {
  console.log('FAIL  users of three SDKs:', err.message, err.actual ?? '');
  code = 1;
}
nodes.forEach((n) => n.child?.kill('SIGKILL'));
await Promise.all(nodes.map((n) => n.exited));
await rm(dir, { recursive: true, force: true });
process.exit(code); // the SDKs would keep reconnecting
