// The people who use a Site through its proxies, and the events that they cause.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { patience, sdks } from './site.mjs';

/** A person's network. change() silently drops all data of the open connections, and vanish() also that of later ones. */
async function network(port) {
  const sockets = [], pairs = new Set();
  let vanished = false, attempts = 0;
  const server = createServer((client) => {
    sockets.push(client.on('error', () => {}));
    attempts++;
    if (vanished) return;
    const upstream = connect(port, '127.0.0.1').on('error', () => {}), pair = [client, upstream];
    sockets.push(upstream);
    pairs.add(pair);
    for (const [from, to] of [pair, [upstream, client]]) {
      from.on('data', (data) => pairs.has(pair) && to.write(data));
      from.on('close', () => pairs.delete(pair) && to.end());
    }
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  return {
    port: server.address().port,
    attempts: () => attempts,
    change: () => pairs.clear(),
    vanish() {
      vanished = true;
      pairs.clear();
    },
    close() {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}

/** Connects a number of people for each proxy and SDK, and waits until they are members and, if the site has a worker, have a job. */
export async function arrive(t, site, role, count) {
  const people = [];
  for (const proxy of site.proxies) {
    for (const [sdk, open] of Object.entries(sdks)) {
      for (let i = 0; i < count; i++) {
        const id = `${role}-${proxy.kind}-${sdk}${i}`, link = await network(proxy.port), changes = [];
        const client = open(id, link.port, (change) => changes.push(`${new Date().toISOString().slice(14, 19)} ${JSON.stringify(change)}`), proxy.port);
        t.after(() => {
          client.close();
          link.close();
        });
        people.push({ ...client, link, changes, channel: `presence:${id}` });
      }
    }
  }
  await everybody('has arrived', people, (p) => p.subscribed() && eventOf(site, p, 'member_added') && (!site.worker || jobsOf(site, p) > 0));
  return people;
}

const eventOf = (site, person, type) => site.events.find((e) => e.channel === person.channel && e.type === type);
export const endingsOf = (site, person) => ['vacated', 'member_removed'].flatMap((type) => eventOf(site, person, type) ?? []);
export const jobsOf = (site, person) => site.workerLog.split(`begins ${person.channel}\n`).length - 1;

export async function everybody(what, people, holds, ms = patience) {
  for (const end = Date.now() + ms; Date.now() < end && !people.every(holds);) await delay(250);
  assert.deepEqual(people.filter((p, i) => !holds(p, i)).map((p) => `${p.channel}: ${p.changes.join(', ')}`), [], `not everybody ${what}`);
}

export async function expectEndings(site, people, deadline) {
  await everybody('who left is reported', people, (p) => endingsOf(site, p).length === 2);
  assert.deepEqual(people.flatMap((p) => endingsOf(site, p)).filter((e) => e.time_ms > deadline), [], `events after ${deadline}`);
}
