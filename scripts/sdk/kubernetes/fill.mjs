// Stores incompressible messages in the channels kept:full0 to kept:full99:  node fill.mjs SERVICE_ADDRESS KEY MEGABYTES
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';

const [host, key, megabytes] = process.argv.slice(2);
const messageBytes = 60_000, total = Math.ceil(megabytes * 1e6 / messageBytes);
const headers = { authorization: `Basic ${btoa(key)}`, 'content-type': 'application/json' };

/** Publishes a message, and slows down while the cluster asks for that. */
async function publish(number) {
  const body = JSON.stringify({ id: `fill:${number}`, data: randomBytes(messageBytes * 3 / 4).toString('base64') });
  for (let attempt = 1; ; attempt++) {
    const response = await fetch(`http://${host}:8080/channels/kept:full${number % 100}/messages`, { method: 'POST', headers, body });
    const answer = await response.text();
    if (response.ok) return;
    assert.ok([429, 503].includes(response.status) && attempt < 60, answer);
    await sleep(1000);
  }
}

let next = 0;
await Promise.all(Array.from({ length: 8 }, async () => {
  while (next < total) await publish(next++);
}));
