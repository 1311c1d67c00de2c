// Signed webhook requests for the tests of a receiver.
import { randomUUID } from 'node:crypto';
import { sign } from './receive.js';

let lastSeq = 0;
/** @type {string | undefined} */
let timeline;

/** @type {typeof import('../index.js').fakeDelivery} */
export function fakeDelivery(events, { secret, app = 'test', rule = `test-${randomUUID()}` }) {
  if (!secret) throw new TypeError('the option secret is missing; pass one of the secrets of your receiver');
  timeline ??= randomUUID().slice(0, 8);
  const complete = [];
  for (const event of events) {
    lastSeq++;
    const seq = event.seq ?? lastSeq;
    complete.push({ id: `${timeline}-${seq}`, seq, app, time_ms: Date.now(), ...event });
  }
  const body = JSON.stringify({ app, rule, events: complete });
  const id = randomUUID(), timestamp = String(Math.floor(Date.now() / 1000));
  return {
    body,
    headers: { 'content-type': 'application/json', 'webhook-id': id, 'webhook-timestamp': timestamp, 'webhook-signature': sign(secret, id, timestamp, body) },
  };
}
