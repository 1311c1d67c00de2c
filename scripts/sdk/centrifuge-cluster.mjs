// Three nodes that serve Centrifugo's protocol, each a process of its own, and the backend's side of it.
import { spawn } from 'node:child_process';
import { createHmac } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { binary, freeBase, key } from './server.mjs';

export const secret = 'token-signer';

export function token(claims) {
  const encode = (part) => Buffer.from(JSON.stringify(part)).toString('base64url');
  const signed = `${encode({ alg: 'HS256', typ: 'JWT' })}.${encode(claims)}`;
  return `${signed}.${createHmac('sha256', secret).update(signed).digest('base64url')}`;
}

const stream = { allow_subscribe_for_client: true, history_size: 1000, history_ttl: '10m', force_recovery: true };
const centrifugo = {
  client: { token: { hmac_secret_key: secret }, allowed_origins: ['http://127.0.0.1:*'], recovery_max_publication_limit: 1000 },
  http_api: { key: 'api-key' },
  rpc: { ping: { enabled: true } },
  sse: { enabled: true },
  http_stream: { enabled: true },
  uni_sse: { enabled: true },
  channel: {
    namespaces: [
      { name: 'log', ...stream, allow_tags_filter: true },
      {
        name: 'room',
        ...stream,
        presence: true,
        join_leave: true,
        allowed_delta_types: ['fossil'],
        delta_publish: true,
        allow_publish_for_subscriber: true,
        allow_presence_for_subscriber: true,
        allow_history_for_subscriber: true,
      },
    ],
  },
};

// startCentrifugoCluster starts the nodes. The fields of app are added to those of the app "demo". configure returns further settings of a node.
export async function startCentrifugoCluster(app = {}, configure = () => ({})) {
  const indexes = [0, 1, 2];
  const base = await freeBase(indexes.flatMap((i) => [i, 100 + i, 200 + i, 300 + i]));
  const at = (offset) => `127.0.0.1:${base + offset}`;
  const dir = await mkdtemp(join(tmpdir(), 'innkeeper-sdk-'));
  const nodes = [];
  let output = '';
  const cluster = {
    address: at,
    port: (i) => base + i,
    // api calls the server API of a node and returns its result.
    async api(i, method, params) {
      const response = await fetch(`http://${at(i)}/api/${method}`, { method: 'POST', headers: { 'x-api-key': 'api-key' }, body: JSON.stringify(params) });
      const { result, error } = await response.json();
      if (error) throw Object.assign(new Error(`${method}: ${error.message}`), error);
      return result;
    },
    async kill(i) {
      nodes[i].child.kill('SIGKILL');
      await nodes[i].exited;
    },
    async stop() {
      await Promise.all(nodes.map((_, i) => cluster.kill(i)));
      await rm(dir, { recursive: true, force: true });
    },
  };
  for (const i of indexes) {
    const node = {
      data_dir: join(dir, `data${i}`),
      listen: at(i),
      admin_listen: at(100 + i),
      cluster_listen: at(200 + i),
      gossip_listen: at(300 + i),
      join: indexes.map((j) => at(300 + j)),
      bootstrap_expect: indexes.length,
    };
    const file = join(dir, `node${i}.yaml`);
    const more = configure(i);
    await writeFile(file, JSON.stringify({ admin: { anonymous: 'admin' }, ...more, node: { ...node, ...more.node }, apps: [{ id: 'demo', keys: [{ key, capability: { '*': ['*'] } }], centrifugo, ...app }] }));
    const child = spawn(binary, ['serve', '--config', file], { stdio: ['ignore', 'ignore', 'pipe'] });
    child.stderr.on('data', (d) => (output += d));
    nodes.push({ child, exited: once(child, 'exit') });
  }
  // A stream exists once every node has applied the app and the cluster has adopted the feature level.
  const serves = async (i) => (await fetch(`http://${at(100 + i)}/readyz`)).ok && (await cluster.api(i, 'history', { channel: `log:ready${i}` })).epoch;
  const deadline = Date.now() + 60_000;
  for (const i of indexes) {
    while (!(await serves(i).catch(() => false))) {
      if (Date.now() > deadline || nodes[i].child.exitCode !== null) {
        await cluster.stop();
        throw new Error(`node ${i} did not become ready:\n${output}`);
      }
      await delay(50);
    }
  }
  return cluster;
}
