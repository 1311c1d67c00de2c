// Measures the time from a person's departure to vacated, with Chromium, nginx and the official SDKs, and compares it with the table in
// docs/concepts/departures.md. By default only the short cases run. DEPARTURES=all runs every cell of the table, which takes 15 minutes
// and drops packets, so it needs a network namespace of its own: use scripts/departures.
import { test, before, after, describe } from 'node:test';
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import WebSocket from 'ws';
import { secret, token } from './centrifuge-cluster.mjs';
import { launchBrowser } from './devtools.mjs';
import { eventually } from './faults.mjs';
import { freeBase, key, serve, useOwnKey } from './server.mjs';

useOwnKey();

const all = process.env.DEPARTURES === 'all';
const slackSeconds = all ? 5 : 20; // for a busy machine
const manual = (...path) => readFile(join(import.meta.dirname, '..', '..', 'docs', ...path), 'utf8');
const proxyPage = await manual('deploy', 'proxies.md');
const printed = (language) => proxyPage.match(new RegExp('^```' + language + '\\n(.*?)^```', 'ms'))[1];

// The rows of the table. Each has a script that subscribes to the channel "public:" + id, with the variables of the page below.
const ably = (options) => `new Ably.Realtime({ key, endpoint: host, port, tlsPort: port, tls, ...${JSON.stringify(options)} })
  .channels.get(channel).subscribe(() => {}).then(() => attached.push(channel))`;
const centrifuge = (transport, scheme) => `new Centrifuge([{ transport: '${transport}', endpoint: ${scheme} + '/connection/${transport}' }],
  { token, emulationEndpoint: http + '/emulation' }).connect()`;
const unidirectional = (type, scheme, path) => `new ${type}(${scheme} + '/connection/${path}?cf_connect=' + encodeURIComponent(JSON.stringify({ token })))`;
const clients = {
  'ably-js, WebSocket': ably({ transports: ['web_socket'] }),
  'ably-js, WebSocket, `closeOnUnload: false`': ably({ transports: ['web_socket'], closeOnUnload: false }),
  'Ably, WebSocket, `heartbeats=bounce`': `Object.assign(new WebSocket(ws + '/?' + new URLSearchParams({ v: 5, key, heartbeats: 'bounce' })), {
    onmessage({ data }) {
      const { action, id } = JSON.parse(data), answer = { 4: { action: 10, channel }, 22: { action: 23, id } }[action];
      if (answer) this.send(JSON.stringify(answer));
    },
  })`,
  'ably-js, long polling': ably({ transports: ['xhr_polling'] }),
  '`EventSource` on `/sse`': `Object.assign(new EventSource(http + '/sse?' + new URLSearchParams({ v: '1.2', key, channels: channel })),
    { onmessage: (e) => received.push(JSON.parse(e.data).data), onopen: () => opens++ })`,
  'centrifuge-js, WebSocket': centrifuge('websocket', 'ws'),
  'centrifuge-js, SSE': centrifuge('sse', 'http'),
  'centrifuge-js, HTTP streaming': centrifuge('http_stream', 'http'),
  'Centrifugo, unidirectional WebSocket': unidirectional('WebSocket', 'ws', 'uni_websocket'),
  'Centrifugo, unidirectional SSE': unidirectional('EventSource', 'http', 'uni_sse'),
  'Centrifugo, unidirectional HTTP streaming': `(async () => {
    for (;;) await fetch(http + '/connection/uni_http_stream', { method: 'POST', body: JSON.stringify({ token }) })
      .then((r) => r.body.pipeTo(new WritableStream())).catch(() => new Promise((r) => setTimeout(r, 1000)));
  })()`,
  'pusher-js': `new Pusher('demo', { cluster: 'none', wsHost: host, wsPort: port, wssPort: port, forceTLS: tls, enabledTransports: ['ws'] }).subscribe(id)`,
};
const everyClient = Object.keys(clients), eventSource = '`EventSource` on `/sse`', longPolling = 'ably-js, long polling';
// Behind a proxy, the loss of these clients is only noticed if node.stream_lifetime is set.
const needLifetime = everyClient.filter((name) => /unidirectional (SSE|HTTP)/.test(name));

// The columns of the table.
const dropPackets = (page) => ['-s', '-d'].forEach((side) => execFileSync('iptables', ['-A', 'INPUT', side, page.hosts.join(), '-j', 'DROP']));
const departures = {
  'closes the tab': (page) => page.close(),
  'follows a link': (page) => page.evaluate('document.querySelector("a").click()'),
  'loses the network': dropPackets,
  async sleeps(page) {
    dropPackets(page);
    await page.send('Page.setWebLifecycleState', { state: 'frozen' });
  },
};

/** Returns the seconds that the manual promises. */
async function promised(client, departure) {
  const row = (await manual('concepts', 'departures.md')).split('\n').find((line) => line.startsWith(`| ${client} |`));
  assert.ok(row, `the manual has no row for ${client}`);
  return parseInt(row.split('|')[2 + Object.keys(departures).indexOf(departure)], 10);
}

// A script that counts the heartbeats in the responses to long polls.
const countHeartbeats = `var heartbeats = 0;
  XMLHttpRequest = class extends XMLHttpRequest {
    constructor() {
      super();
      this.addEventListener('load', () => heartbeats += /"action":0\\b/.test(this.response));
    }
  };`;

const libraries = { Ably: 'ably/build/ably.min.js', Centrifuge: 'centrifuge/dist/centrifuge.js', Pusher: 'pusher-js/dist/web/pusher.min.js' };
const pages = new Map(); // HTML by path
const events = new Map(); // the times of each channel's events, by "TYPE CHANNEL"
const timesOf = (type, channel) => events.get(`${type} ${channel}`) ?? [];
const routes = {}, bystanders = [], proxies = [];
let dir, site, browser, lastID = 0;

async function application(request, response) {
  if (request.url === '/webhook') {
    for (const e of JSON.parse(await text(request)).events) events.set(`${e.type} ${e.channel}`, [...timesOf(e.type, e.channel), e.time_ms]);
    return response.end();
  }
  const library = libraries[request.url.slice(1)];
  if (library) return response.setHeader('content-type', 'text/javascript').end(await readFile(join(import.meta.dirname, 'node_modules', library)));
  response.setHeader('content-type', 'text/html').end(pages.get(request.url) ?? '<!doctype html><title>Another site</title>');
}

async function startNode(settings) {
  const enabled = { enabled: true };
  const node = await serve({
    node: settings,
    // The full run measures the default. On a busy machine, a late pong can make a closed tab count as lost, so the short run has no grace.
    state_events: { loss_grace: all ? undefined : '0s' },
    cluster: { partitions: 8 },
    apps: [{
      id: 'demo', keys: [{ key }],
      rules: [{ id: 'state', source: 'channel.state', target: { url: `http://127.0.0.1:${site.address().port}/webhook`, format: 'innkeeper' } }],
      pusher: { app_id: '1', key: 'demo', secret: 'proxied', public_channels: true },
      centrifugo: {
        client: { token: { hmac_secret_key: secret }, allowed_origins: ['*'] }, channel: { namespaces: [{ name: 'public' }] },
        sse: enabled, http_stream: enabled, uni_websocket: enabled, uni_sse: enabled, uni_http_stream: enabled,
      },
    }],
  });
  return { node, port: node.port(0), tls: false };
}

// startNginx runs the manual's configuration in front of a node.
async function startNginx(upstream) {
  const port = await freeBase([0]), home = await mkdtemp(join(dir, 'nginx-')), file = (name) => join(home, name);
  execFileSync('openssl', ['req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes', '-days', '1', '-subj', '/CN=localhost',
    '-keyout', file('site.key'), '-out', file('site.crt')], { stdio: 'pipe' });
  const recipe = printed('nginx').replace('listen 443 ', `listen ${all ? '' : '127.0.0.1:'}${port} `).replaceAll('/etc/nginx', home)
    .replace('10.0.0.1:8080', `127.0.0.1:${upstream}`).replace(/server 10\.0\.0\.2.*/, '');
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((kind) => `${kind}_temp_path ${file(kind)};`).join(' ');
  await writeFile(file('nginx.conf'), `daemon off; master_process off; pid ${file('nginx.pid')}; error_log stderr crit; events {}
    http { access_log off; ${temporary} ${recipe} }`);
  const child = spawn('nginx', ['-c', file('nginx.conf')], { stdio: 'inherit', env: { PATH: `${process.env.PATH}:/usr/sbin` } });
  proxies.push({ child, exited: once(child, 'exit') });
  await eventually('nginx listens', true, () => {
    const socket = connect(port, '127.0.0.1');
    return once(socket, 'connect').then(() => true, () => false).finally(() => socket.destroy());
  }, 30_000);
  return port;
}

// addBystanders connects other people through nginx. Without them, one page would have most of its connections, and closing the tab
// would look like a restart of nginx.
async function addBystanders(port) {
  for (let i = 0; i < 3 * everyClient.length; i++) {
    const socket = new WebSocket(`wss://127.0.0.1:${port}/app/demo?protocol=7`, { rejectUnauthorized: false });
    bystanders.push(socket.on('error', () => {}));
    await once(socket, 'message');
  }
}

/** @param {string} name @param {object} settings of the node */
async function addProxiedRoute(name, settings) {
  routes[name] = await startNode({ ...settings, trusted_proxies: ['127.0.0.1'] });
  Object.assign(routes[name], { port: await startNginx(routes[name].port), tls: true });
  await addBystanders(routes[name].port);
}

before(async () => {
  if (all) assert.doesNotMatch(execFileSync('ip', ['route'], { encoding: 'utf8' }), /\S/, 'this is not an isolated network; use scripts/departures');
  dir = await mkdtemp(join(tmpdir(), 'innkeeper-departures-'));
  site = createServer(application).listen(0, '127.0.0.1');
  await once(site, 'listening');
  const listen = all ? { listen: `0.0.0.0:${await freeBase([0])}` } : {}; // each client has an address of its own
  routes.direct = await startNode(listen);
  if (all) routes.direct.port = Number(listen.listen.split(':')[1]);
  await addProxiedRoute('nginx', {});
  if (all) await addProxiedRoute('nginx with stream_lifetime', { stream_lifetime: printed('yaml').match(/stream_lifetime: (\S+)/)[1] });
  routes.brief = await startNode({ stream_lifetime: '1s' });
  browser = await launchBrowser('--ignore-certificate-errors', '--enable-features=IntensiveWakeUpThrottling:grace_period_seconds/10');
});

after(async () => {
  await browser?.close();
  for (const socket of bystanders) socket.terminate();
  for (const { child } of proxies) child.kill('SIGKILL');
  await Promise.all(proxies.map((proxy) => proxy.exited));
  await Promise.all(Object.values(routes).map((r) => r.node.stop()));
  site?.closeAllConnections();
  site?.close();
  await rm(dir, { recursive: true, force: true });
});

/** Opens a page with some clients, and waits until each has occupied its channel. */
async function openPage(route, names) {
  const { port, tls } = routes[route], hosts = [], channels = [], scripts = [];
  for (const name of names) {
    const id = `c${++lastID}`, channel = `public:${id}`, host = all && route !== 'brief' ? `127.0.1.${lastID}` : `${id}.test`;
    const variables = { id, channel, host, port, tls, key, token: token({ sub: id, channels: [channel] }),
      http: `http${tls ? 's' : ''}://${host}:${port}`, ws: `ws${tls ? 's' : ''}://${host}:${port}` };
    scripts.push(`{ const { ${Object.keys(variables)} } = ${JSON.stringify(variables)}; kept.push(${clients[name]}); }`);
    hosts.push(host);
    channels.push(channel);
  }
  const path = `/page${lastID}`, sitePort = site.address().port, source = scripts.join('\n');
  const tags = Object.keys(libraries).filter((name) => source.includes(`new ${name}`)).map((name) => `<script src="/${name}"></script>`);
  pages.set(path, `<!doctype html><a href="http://elsewhere.test:${sitePort}/">link</a>${tags.join('')}
    <script>var kept = [], attached = [], received = [], opens = 0; ${countHeartbeats} ${source}</script>`);
  const tab = await browser.open(`http://site${lastID}.test:${sitePort}${path}`);
  const vacant = () => names.filter((_, i) => timesOf('occupied', channels[i]).length === timesOf('vacated', channels[i]).length);
  await eventually('the clients that have not subscribed', [], vacant, 120_000);
  await eventually('the page has loaded', 'complete', () => tab.evaluate('document.readyState'), 30_000);
  const since = Date.now(); // on a busy machine, an SDK can time out and reconnect while its page starts
  const vacatedAt = () => channels.map((channel) => timesOf('vacated', channel).find((at) => at > since) ?? Infinity);
  return { ...tab, hosts, channels, vacatedAt, vacated: () => names.filter((_, i) => vacatedAt()[i] < Infinity) };
}

let latestVisit = Promise.resolve();

/** Calls open when the earlier pages have started. Starting a page is the only part that needs much CPU time. */
function inTurn(open) {
  const page = latestVisit.then(open);
  latestVisit = page.catch(() => {}); // its test reports the error
  return page;
}

const visit = (route, names) => inTurn(() => openPage(route, names));

// A node cannot see a tab close between a response and the next poll, so the table's times need an open poll. Heartbeats end a poll every
// 14 seconds, and the first can come at any time. The person therefore leaves soon after one.

/** Waits until a long-polling client is attached, and has then received a heartbeat. */
async function awaitHeartbeat(page, channel) {
  await eventually('the long-polling client is attached', true, () => page.evaluate(`attached.includes('${channel}')`), 30_000);
  const earlier = await page.evaluate('heartbeats');
  await eventually('a heartbeat has ended a poll', true, () => page.evaluate(`heartbeats > ${earlier}`), 30_000);
}

async function awaitOpenPoll(route) {
  const goroutines = () => fetch(routes[route].node.admin(0) + '/debug/pprof/goroutine?debug=1').then((r) => r.text());
  await eventually('a poll waits on the node', true, async () => (await goroutines()).includes('gateway.(*Relay).Poll'), 30_000);
}

function measure(route, departure, names) {
  test(`${route}: ${names.length > 1 ? `a page with ${names.length} clients` : names[0]} ${departure}`, async (t) => {
    const page = await visit(route, names), limits = await Promise.all(names.map((name) => promised(name, departure)));
    const polls = names.includes(longPolling);
    if (polls) await awaitHeartbeat(page, page.channels[names.indexOf(longPolling)]);
    if (all) await delay(17_000); // the connections become idle, and the next heartbeat passes
    if (polls) await awaitOpenPoll(route);
    assert.deepEqual(page.vacated(), [], 'vacated before the departure');
    const left = Date.now();
    await departures[departure](page);
    const gone = Date.now(), deadline = gone + 1000 * (Math.max(...limits) + slackSeconds);
    while (page.vacated().length < names.length && Date.now() < deadline) await delay(250);
    const times = page.vacatedAt();
    names.forEach((name, i) => t.diagnostic(`${name} | ${departure} | ${route} | ${((times[i] - left) / 1000).toFixed(1)} s, at most ${limits[i]} s`));
    assert.deepEqual(names.filter((_, i) => times[i] > gone + 1000 * (limits[i] + slackSeconds)), [], 'later than the manual says');
  });
}

describe('departures', { concurrency: true }, () => {
  measure('direct', 'follows a link', ['pusher-js']);
  measure('nginx', 'closes the tab', everyClient);

  test('an EventSource resumes after each stream lifetime, without a gap or an event', async () => {
    const page = await visit('brief', [eventSource]), channel = routes.brief.node.rest(0).channels.get(page.channels[0]), sent = [];
    for (const end = Date.now() + 60_000; (await page.evaluate('opens')) < 5; await delay(20)) {
      assert.ok(Date.now() < end, 'the stream is not renewed');
      sent.push(String(sent.length));
      await channel.publish('count', sent.at(-1));
    }
    await eventually('the messages', sent, () => page.evaluate('received'), 30_000);
    assert.deepEqual(page.vacated(), []);
    await page.close();
  });

  test('a duplicated tab and its original settle, and both are counted', async () => {
    const { node, port } = routes.brief, host = '127.0.0.1';
    const options = { key, endpoint: host, port, tls: false, transports: ['web_socket'], disableConnectivityCheck: true,
      wsConnectivityCheckUrl: `ws://${host}:${port}/`, disconnectedRetryTimeout: 1000 };
    pages.set('/duplicated', `<!doctype html><script src="/Ably"></script><script>
      var client = new Ably.Realtime({ ...${JSON.stringify(options)}, recover: sessionStorage.recoveryKey }), channel = client.channels.get('duplicated');
      var firstID, received = [];
      client.connection.on('connected', () => {
        firstID ??= client.connection.id;
        sessionStorage.recoveryKey = client.connection.createRecoveryKey();
      });
      channel.subscribe((message) => received.push(message.data));
    </script>`);
    const tab = await inTurn(() => browser.open(`http://duplicated.test:${site.address().port}/duplicated`));
    await eventually('the first tab', 'attached', () => tab.evaluate('channel.state'), 120_000);
    await tab.evaluate('void (window.copy = open(location.href))'); // like a duplicated tab, it gets a copy of sessionStorage
    const settled = `copy.firstID === firstID && copy.client.connection.id !== client.connection.id
      && [window, copy].every((w) => w.client.connection.state === 'connected' && w.channel.state === 'attached')`;
    await eventually('the tabs have settled', true, () => tab.evaluate(settled), 60_000);
    const channel = node.rest(0).channels.get('duplicated');
    await eventually('the subscribers', 2, async () => (await channel.status()).status.occupancy.metrics.subscribers, 30_000);
    await channel.publish('count', 'both');
    await eventually('the messages', [['both'], ['both']], () => tab.evaluate('[received, copy.received]'), 30_000);
    await tab.evaluate('copy.close()');
    await tab.close();
  });

  if (!all) return;
  // The longest cases start first. Each has a page of its own, because one client can keep a page out of the back/forward cache.
  const cachedLongest = (name) => /closeOnUnload|unidirectional WebSocket/.test(name);
  for (const name of everyClient.toSorted((a, b) => cachedLongest(b) - cachedLongest(a))) {
    if (name !== 'pusher-js') measure('direct', 'follows a link', [name]);
    measure('nginx', 'follows a link', [name]);
  }
  measure('direct', 'closes the tab', everyClient);
  for (const route of ['direct', 'nginx']) {
    for (const departure of ['loses the network', 'sleeps']) {
      measure(route, departure, everyClient.filter((name) => route === 'direct' || !needLifetime.includes(name)));
      if (route === 'nginx') measure('nginx with stream_lifetime', departure, needLifetime);
    }

    test(`${route}: a background tab with throttled timers has not left`, async (t) => {
      const page = await visit(route, everyClient);
      await browser.open('about:blank');
      await page.evaluate('var ticks = 0; setInterval(() => ticks++, 100)');
      await delay(300_000);
      const [visibility, ticks] = await page.evaluate('[document.visibilityState, ticks]');
      t.diagnostic(`a timer of 100 ms fired ${ticks} times in 300 s`);
      assert.ok(visibility === 'hidden' && ticks < 400, `the tab is ${visibility}, and its timers are not throttled`);
      assert.deepEqual(page.vacated(), []);
    });

    // Centrifugo's pong_timeout is 8 seconds, and a stream that reaches its lifetime has 10 seconds to return.
    for (const [seconds, running, names] of [[5, 5, everyClient], [20, 1, ['pusher-js']]]) {
      test(`${route}: a page whose script pauses for ${seconds} s at a time has not left`, async () => {
        const page = await visit(route, names);
        await page.send('Debugger.enable');
        for (const end = Date.now() + 120_000; Date.now() < end; await delay(1000 * running)) {
          const resumed = page.evaluate('debugger');
          await delay(1000 * seconds);
          await page.send('Debugger.resume');
          await resumed;
        }
        await delay(10_000);
        assert.deepEqual(page.vacated(), []);
      });
    }
  }
});
