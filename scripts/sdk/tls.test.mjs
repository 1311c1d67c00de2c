// ably-js as it comes, which speaks TLS, with a node that serves it itself: in Node and in a page that was loaded over https.
import { test, before, after } from 'node:test';
import assert from 'node:assert/strict';
import { execFile, execFileSync } from 'node:child_process';
import { createHash, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { createServer } from 'node:https';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { connect } from 'node:tls';
import { promisify } from 'node:util';
import WebSocket from 'ws';
import { localChecks } from './ably-address.mjs';
import { launchChromium } from './chromium.mjs';
import { key, serve, within } from './server.mjs';

let dir, cert, keyFile, node;

// issue makes a certificate that is its own authority, under the names of files that are there already.
function issue() {
  execFileSync('openssl', ['req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes', '-days', '2', '-subj', '/CN=localhost',
    '-addext', 'subjectAltName=DNS:localhost,IP:127.0.0.1', '-keyout', keyFile, '-out', cert], { stdio: 'pipe' });
}

before(async () => {
  dir = await mkdtemp(join(tmpdir(), 'innkeeper-tls-'));
  [cert, keyFile] = [join(dir, 'tls.crt'), join(dir, 'tls.key')];
  issue();
  node = await serve({
    node: { tls: { cert_file: cert, key_file: keyFile } },
    apps: [{ id: 'demo', keys: [{ key, capability: { '[*]*': ['*'] } }] }],
    cluster: { partitions: 8 },
  });
});
after(async () => {
  const code = await node?.stop();
  await rm(dir, { recursive: true, force: true });
  assert.equal(code, 0, 'innkeeper stops cleanly on SIGTERM');
});

// options name the node, and no host on the internet to ask when it is slow.
const options = () => ({
  key, endpoint: 'localhost', tlsPort: node.port(0), ...localChecks(`wss://localhost:${node.port(0)}/`),
});

// exchange runs in Node and in the page: a message over wss, and a question over https.
const exchange = async (Ably, options, name) => {
  const client = new Ably.Realtime(options);
  const channel = client.channels.get(name);
  const heard = new Promise((resolve) => channel.subscribe((m) => resolve(m.data)));
  await channel.attach();
  await channel.publish('m', 'over TLS');
  const data = await heard;
  const details = await new Ably.Rest(options).channels.get(name).status();
  client.close();
  return { data, connections: details.status.occupancy.metrics.connections };
};
const expected = { data: 'over TLS', connections: 1 };

test('in Node, which trusts the authority', async () => {
  const script = `import Ably from 'ably';
    const exchange = ${exchange};
    console.log(JSON.stringify(await exchange(Ably, ${JSON.stringify(options())}, 'tls:node')));
    process.exit();`;
  // Authorities are read when Node starts.
  const run = promisify(execFile)(process.execPath, ['--input-type=module', '-e', script], { cwd: import.meta.dirname, env: { ...process.env, NODE_EXTRA_CA_CERTS: cert } });
  const { stdout } = await within(60_000, 'the exchange', run);
  assert.deepEqual(JSON.parse(stdout), expected);
});

test('in Chromium', async () => {
  const sdk = await readFile(join(dirname(createRequire(import.meta.url).resolve('ably')), '..', 'build', 'ably.min.js'));
  const pem = await readFile(cert);
  const site = createServer({ cert: pem, key: await readFile(keyFile) }, (req, res) => {
    if (req.url === '/ably.js') return res.setHeader('content-type', 'text/javascript').end(sdk);
    res.setHeader('content-type', 'text/html').end('<!doctype html><title>test</title><script src="/ably.js"></script>');
  });
  await new Promise((r) => site.listen(0, '127.0.0.1', r));
  const publicKey = new X509Certificate(pem).publicKey.export({ type: 'spki', format: 'der' });
  const browser = await launchChromium(`--ignore-certificate-errors-spki-list=${createHash('sha256').update(publicKey).digest('base64')}`);
  try {
    const page = await browser.context.newPage();
    await page.goto(`https://localhost:${site.address().port}/`);
    const seen = await page.evaluate(`(${exchange})(Ably, ${JSON.stringify(options())}, 'tls:page')`);
    assert.deepEqual(seen, expected);
  } finally {
    await browser.close();
    site.close();
  }
});

test('idle connections have no goroutines, and still answer', { skip: process.platform !== 'linux' && 'needs Linux' }, async (t) => {
  const goroutines = async () => Number((await (await fetch(`${node.admin(0)}/metrics`)).text()).match(/^go_goroutines (\d+)/m)[1]);
  const before = await goroutines(), sockets = [];
  t.after(() => sockets.forEach((socket) => socket.terminate()));
  while (sockets.length < 100) {
    sockets.push(new WebSocket(`wss://127.0.0.1:${node.port(0)}/?key=${key}&v=6&format=json`, { rejectUnauthorized: false }));
    await once(sockets.at(-1), 'message');
  }
  for (const end = Date.now() + 30_000; (await goroutines()) > before + sockets.length / 2; ) assert.ok(Date.now() < end, 'the goroutines remain');
  for (const socket of sockets) {
    socket.ping();
    await within(30_000, 'a pong', once(socket, 'pong'));
  }
});

test('a client that speaks no TLS is told so', async () => {
  const answer = await fetch(`http://localhost:${node.port(0)}/time`);
  assert.equal(answer.status, 400);
  assert.match((await answer.json()).error.message, /speaks TLS only.*tls: true/);
});

test('after SIGHUP new connections get the new certificate, and old ones continue', async () => {
  const open = () =>
    new Promise((resolve, reject) => {
      const socket = connect({ host: '127.0.0.1', port: node.port(0), rejectUnauthorized: false }, () => resolve(socket)).on('error', reject);
    });
  const served = async () => {
    const socket = await open();
    const { fingerprint256 } = socket.getPeerCertificate();
    socket.destroy();
    return fingerprint256;
  };
  const old = await open();
  const answers = async () => {
    const answer = new Promise((resolve) => old.once('data', resolve));
    old.write('GET /time HTTP/1.1\r\nHost: localhost\r\n\r\n');
    assert.match(String(await within(8000, 'an answer', answer)), /^HTTP\/1\.1 200 /);
  };
  await answers(); // a connection without a request would end soon
  const before = old.getPeerCertificate().fingerprint256;
  issue();
  const wanted = new X509Certificate(await readFile(cert)).fingerprint256;
  assert.notEqual(wanted, before);
  node.signal('SIGHUP');
  for (const end = Date.now() + 30_000; (await served()) !== wanted; ) {
    assert.ok(Date.now() < end, `still the old certificate:\n${node.output()}`);
    await new Promise((r) => setTimeout(r, 50)); // polls a process that has no other way to tell
  }
  await answers();
  old.destroy();
});
