// Keeps clients of ably-js, centrifuge-js and pusher-js on a Service, receives its webhooks, and publishes to stored channels.
// scripts/hosts/kubernetes runs it:  node watch.mjs OWN_URL SERVICE_ADDRESS KEY
//
//   GET /settled   200 if all clients are subscribed, their channels were reported as occupied, and earlier messages have arrived
//   GET /faults    what users would have noticed since the start, or "no faults"
//   POST /leave    closes the clients; 200 once all their channels were reported as vacated
import { createHmac, randomUUID } from 'node:crypto';
import { createServer, request } from 'node:http';
import { text } from 'node:stream/consumers';
import Ably from 'ably';
import { Centrifuge } from 'centrifuge';
import pusherJs from 'pusher-js';
import WebSocket from 'ws';

const Pusher = pusherJs.Pusher ?? pusherJs;
const [ownURL, host, key] = process.argv.slice(2);
const port = 8080, clientsPerSDK = 4, run = randomUUID().slice(0, 8);

const faults = [];
const occupied = new Set();
const received = new Set();
const undelivered = new Map(); // the time of each acknowledgment, by the message's data
let acknowledged = 0, leaving = false;

const log = (line) => console.log(new Date().toISOString(), line);
function fault(line) {
  faults.push(line);
  log(`fault: ${line}`);
}

function ablyClient(name) {
  const client = new Ably.Realtime({ key, realtimeHost: host, restHost: host, port, tls: false, logLevel: 0 });
  const channel = client.channels.get(name);
  channel.subscribe(({ data }) => {
    if (received.has(data)) fault(`${name} has received ${data} twice`);
    received.add(data);
    undelivered.delete(data);
  }).catch((error) => log(`${name}: ${error.message}`));
  return { name, isSubscribed: () => client.connection.state === 'connected' && channel.state === 'attached', close: () => client.close() };
}

function centrifugeClient(name) {
  const unsigned = [{ alg: 'HS256' }, { sub: name }].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
  const token = `${unsigned}.${createHmac('sha256', 'a-long-token-secret').update(unsigned).digest('base64url')}`;
  const client = new Centrifuge(`ws://${host}:${port}/connection/websocket`, { token, websocket: WebSocket });
  const subscription = client.newSubscription(name);
  client.on('error', ({ error }) => log(`${name}: ${error.message}`));
  subscription.subscribe();
  client.connect();
  return { name, isSubscribed: () => subscription.state === 'subscribed', close: () => client.disconnect() };
}

function pusherClient(name) {
  const client = new Pusher('key', { cluster: 'none', wsHost: host, wsPort: port, forceTLS: false, enabledTransports: ['ws'] });
  const channel = client.subscribe(name);
  return { name: `public:${name}`, isSubscribed: () => client.connection.state === 'connected' && channel.subscribed, close: () => client.disconnect() };
}

const named = (prefix) => Array.from({ length: clientsPerSDK }, (_, i) => `${prefix}-${run}-${i}`);
const storedChannels = named('kept:watched');
const clients = [...storedChannels.map(ablyClient), ...named('watched-centrifuge').map(centrifugeClient), ...named('watched-pusher').map(pusherClient)];

/** Publishes through a new connection, so that every pod in the Service is used. */
async function publish(channel, data) {
  const options = { method: 'POST', auth: key, agent: false, signal: AbortSignal.timeout(30_000), headers: { 'content-type': 'application/json' } };
  const response = await new Promise((resolve, reject) => {
    request(`http://${host}:${port}/channels/${channel}/messages`, options, resolve).on('error', reject).end(JSON.stringify({ data }));
  });
  const body = await text(response);
  if (response.statusCode !== 201) throw new Error(`status ${response.statusCode}: ${body}`);
  acknowledged++;
  if (!received.has(data)) undelivered.set(data, Date.now());
}

let serial = 0, publishing;
function startPublishing() {
  publishing ??= setInterval(() => {
    const channel = storedChannels[serial % clientsPerSDK];
    publish(channel, `message-${serial++}`).catch((error) => leaving || fault(`a publish to ${channel} has failed: ${error.message}`));
  }, 500);
}

function receive(event) {
  if (!clients.some(({ name }) => name === event.channel)) return; // of an earlier watcher
  log(`${event.type} ${event.channel} ${event.reason ?? ''}`);
  if (event.type === 'occupied') occupied.add(event.channel);
  if (event.type === 'vacated') occupied.delete(event.channel);
  if (event.type === 'vacated' && !leaving) fault(`${event.channel} was vacated, with the reason ${event.reason}`);
}

/** Lists what has not happened yet. Publishing begins when all clients are subscribed for the first time. */
function unsettled() {
  const missing = [
    ...clients.filter((client) => !client.isSubscribed()).map(({ name }) => `the client of ${name} is not subscribed`),
    ...clients.filter(({ name }) => !occupied.has(name)).map(({ name }) => `${name} is not occupied`),
  ];
  if (missing.length === 0) startPublishing();
  if (acknowledged === 0) missing.push('no publish has been acknowledged');
  for (const [data, time] of undelivered) missing.push(`${data} has been undelivered for ${Date.now() - time} ms`);
  return missing;
}

function leave() {
  if (!leaving) for (const client of clients) client.close();
  leaving = true;
  clearInterval(publishing);
  return [...occupied].map((name) => `${name} is still occupied`);
}

const { hostname, port: ownPort } = new URL(ownURL);
createServer(async (incoming, response) => {
  const report = (missing) => response.writeHead(missing.length === 0 ? 200 : 503).end(missing.join('\n'));
  if (incoming.url === '/settled') return report(unsettled());
  if (incoming.url === '/leave') return report(leave());
  if (incoming.url === '/faults') return response.end(faults.join('\n') || 'no faults');
  const body = await text(incoming).catch(() => null);
  if (body === null) return; // the sender was stopped, and its successor repeats the request
  const batch = JSON.parse(body);
  for (const event of batch.events ?? batch) receive(event);
  response.end();
}).listen(ownPort, hostname);
