// The corrections of receive() in the cases that a real cluster reaches only by chance. A script plays the cluster.
import assert from 'node:assert/strict';
import { key } from '../server.mjs';
import { listen } from './scene.mjs';
import { post, secret, signed } from './webhooks.mjs';

/** @import { Scene } from './scene.mjs' */

/** @param {string} text such as "aa-1+room" for an occupied event, "aa-2-room" for a vacated one, or the ID of a gap */
function eventOf(text) {
  const [, id, seq, sign, channel] = /^(\w+-(\d+))([+-])(.+)$/.exec(text) ?? [];
  return id ? { id, seq: Number(seq), time_ms: 1, type: sign === '+' ? 'occupied' : 'vacated', channel } : { id: text, type: 'gap' };
}

const flaky = 'x:flaky:0';

/** A step may replace the log, whose last timeline is the current one. It then sends events, and lists the calls that they cause. */
const steps = [
  { what: 'the first events', log: { ends: { aa: 2 }, occupied: { a: 1, b: 2 } }, send: 'aa-1+a aa-2+b', calls: '+a +b' },
  { what: 'a restart with a backlog', log: { ends: { aa: 4, bb: 6 }, occupied: { a: 4, c: 5 } }, send: 'bb-5+c', calls: '+c' },
  { what: 'that backlog', send: 'aa-3-a aa-4+a bb-6-b', calls: '-a +a -b' },
  { what: 'another cluster', send: 'zz-9-a', status: 500 },
  { what: 'a reverted disk', log: { ends: { aa: 2, cc: 4, dd: 5 }, occupied: { a: 1, b: 2, d: 5 } }, send: 'dd-5+d', calls: '-a +a +b -c +d' },
  { what: 'events that the listing has replaced, and a late one of the lost history', send: 'cc-3+c bb-6-b' },
  { what: 'a gap with a failing handler', log: { ends: { aa: 2, cc: 4, dd: 9 }, occupied: { a: 1, d: 8, [flaky]: 9 } }, send: 'dd-gap-6-9', status: 500, calls: '-b -d +d' },
  { what: 'its retry', send: 'dd-gap-6-9', calls: `gap +${flaky}` },
  { what: 'events that those corrections have replaced', send: 'dd-6-b dd-7-d dd-8+d' },
  { what: 'an event that is newer than the next listing', send: 'dd-10-a', calls: '-a' },
  { what: 'a gap with that listing', send: 'dd-gap-7-9', calls: 'gap' },
  { what: 'a gap of another rule', log: { ends: { ee: 1 }, occupied: {} }, rule: 'other', send: 'ee-gap-2-1', calls: 'gap' },
  { what: 'a gap on a new timeline', log: { ends: { dd: 10, ff: 11 }, occupied: { [flaky]: 9 } }, send: 'ff-gap-4-5', calls: 'gap -d' },
  { what: 'a gap while the account is suspended', log: { refusal: 40120, ends: {}, occupied: {} }, send: 'ff-gap-12-13', calls: 'gap' },
  { what: 'the comparison that it has left', log: { ends: { dd: 10, ff: 15 }, occupied: { [flaky]: 9, f: 12, g: 15 } }, send: 'ff-15+g', calls: '+f +g' },
  { what: 'a restore while the key is revoked', log: { refusal: 40131, ends: {}, occupied: {} }, send: 'hh-13-f', calls: '-f' },
  { what: 'its repetition', send: 'hh-13-f' },
  { what: 'a key without the capability', log: { refusal: 40300, ends: {}, occupied: {} }, send: 'ii-16-g', calls: '-g' },
  { what: 'a node that is overloaded', log: { refusal: 50300, ends: {}, occupied: {} }, send: 'jj-17+h', status: 500 },
];

/**
 * Serves GET /occupied in pages of two channels.
 * @param {() => { refusal?: number, ends: Record<string, number>, occupied: Record<string, number> }} current
 */
export const scriptedCluster = (current) => listen((request, _, response) => {
  const { refusal } = current();
  if (refusal) {
    const statusCode = Math.floor(refusal / 100);
    response.writeHead(statusCode).end(JSON.stringify({ error: { code: refusal, statusCode, message: 'refused' } }));
    return;
  }
  const ended = Object.entries(current().ends).map(([id, last]) => ({ id, last })), { id, last } = ended.pop() ?? {};
  const all = Object.entries(current().occupied).map(([channel, seq]) => ({ channel, seq, since_ms: 1 }));
  const from = Number(new URLSearchParams(request.url.split('?')[1]).get('cursor')), next = from + 2 < all.length ? String(from + 2) : undefined;
  response.end(JSON.stringify({ as_of: last, timeline: id, ended_timelines: from ? undefined : ended, channels: all.slice(from, from + 2), next }));
});

/** @param {Scene} scene */
export async function corrections(scene) {
  let log;
  const node = await scriptedCluster(() => log), dead = await listen((request) => request.socket.destroy());
  scene.defer(node.close);
  scene.defer(dead.close);
  const start = (reconcileKey) => scene.start('receive', () => ({ secrets: [secret], urls: [dead.url, node.url], reconcileKey }));
  const drivers = start(key), foreign = start('shop.root:secret');
  await scene.each([...drivers, ...foreign], (driver) => (driver.port = driver.all('listening')[0].port));
  let seen = 0;
  for (const { what, send, rule, status = 204, calls = '', ...step } of steps) {
    log = step.log ?? log;
    const request = signed(send.split(' ').map(eventOf), { rule });
    for (const { port, library } of drivers) assert.equal(await post(port, request), status, `${library.name}: ${what}`);
    for (const { port, library } of foreign) assert.equal(await post(port, request), 500, `${library.name}: the key of another app`);
    await scene.each(drivers, (driver) => {
      const handled = driver.all('handled').slice(seen).toSorted((a, b) => (a.channel ?? '').localeCompare(b.channel ?? ''));
      const got = handled.map(({ type, channel }) => ({ occupied: `+${channel}`, vacated: `-${channel}` })[type] ?? type).join(' ');
      assert.equal(got, calls, `${what}: the calls are ${got}`);
    });
    seen += calls ? calls.split(' ').length : 0;
  }
}
