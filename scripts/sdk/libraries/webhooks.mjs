// The scenario for receive().
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { request as send } from 'node:http';
import { Webhook } from 'standardwebhooks';
import { freeBase } from '../server.mjs';
import { listen } from './scene.mjs';
import { runExample } from './work.mjs';

export const secret = `whsec_${btoa('the secret of the webhook rule')}`;
const otherSecret = `whsec_${btoa('a secret that is being rotated')}`;

/** The target of the cluster's rule, which has the default of eight lanes. The scenario sets `deliver`. */
export async function webhookTarget() {
  const target = await listen(async (request, body, response) => {
    const headers = Object.fromEntries(Object.entries(request.headers).filter(([name]) => name.startsWith('webhook-')));
    response.writeHead(await target.deliver?.({ headers, body }) ?? 204).end();
  });
  target.rule = { id: 'state', source: 'channel.state', channels: { glob: 'webhooks:*' }, target: { url: target.url, secrets: [secret], batch_size: 5 } };
  return target;
}

export function signed(events, { rule = 'state', key = secret, age = 0 } = {}) {
  const body = JSON.stringify({ app: 'demo', rule, events: events.map((event) => ({ app: 'demo', ...event })) });
  const time = new Date(Date.now() - age * 1000);
  return { body, headers: { 'webhook-id': 'id', 'webhook-timestamp': String(Math.floor(time / 1000)), 'webhook-signature': new Webhook(key).sign('id', time, body) } };
}

/** Each request has its own connection, because a receiver may close an idle one at any time. */
export async function post(port, { headers, body }) {
  const [response] = await once(send(`http://127.0.0.1:${port}/`, { method: 'POST', headers, agent: false }).end(body), 'response');
  return response.resume().statusCode;
}

export async function receivers(scene) {
  const drivers = scene.start('receive', () => ({ secrets: [otherSecret, secret] }));
  await scene.each(drivers, (driver) => (driver.port = driver.all('listening')[0].port));
  return drivers;
}

/** Each request reaches every receiver twice at once, and once more at the end, in reverse order. */
export const repeatedWebhooks = (target) => async (scene) => {
  const drivers = await receivers(scene), requests = [], accepted = new Map();
  target.deliver = async (request) => {
    requests.push(request);
    const statuses = await Promise.all([...drivers, ...drivers].map(({ port }) => post(port, request)));
    if (statuses.some((status) => status !== 204)) return 500;
    for (const event of JSON.parse(request.body).events) accepted.set(event.id, event);
    return 204;
  };
  scene.defer(() => delete target.deliver); // a rule that is behind would keep the events that the gap scenario waits to see discarded
  const inOrder = () => [...accepted.values()].sort((a, b) => a.seq - b.seq);
  const allAre = (state) => scene.until(() => {
    assert.deepEqual([...new Map(inOrder().map(({ channel, type }) => [channel, type])).values()], Array(62).fill(state));
  });
  for (let round = 0; round < 2; round++) {
    const users = [scene.occupy('linger', 60), scene.occupy('flaky', 2)];
    await allAre('occupied');
    for (const user of users) user.leave();
    await allAre('vacated');
  }
  const last = { id: 'ffffffff-1', seq: 1, type: 'occupied', channel: 'zzz' };
  for (const request of [...requests.toReversed(), signed([last])]) {
    assert.deepEqual(await Promise.all(drivers.map(({ port }) => post(port, request))), drivers.map(() => 204));
  }
  const byChannel = (events) => events.toSorted((a, b) => a.channel.localeCompare(b.channel)).map(({ channel, id, type }) => `${channel} ${id} ${type}`);
  const expected = byChannel([...inOrder(), last]), flaky = expected.filter((event) => event.includes(':flaky:'));
  await scene.each(drivers, (driver) => assert.deepEqual([byChannel(driver.all('handled')), driver.all('refused').length], [expected, flaky.length]));
  const departures = (events) => events.filter(({ type }) => type === 'vacated').map(({ id, left_ms, reason }) => `${id} ${left_ms} ${reason}`).sort();
  for (const departure of departures(inOrder())) assert.match(departure, / \d{13} [a-z_]+$/);
  await scene.each(drivers, (driver) => assert.deepEqual(departures(driver.all('handled')), departures(inOrder())));
};

/** Requests that a healthy cluster does not send, signed with the reference library. */
export async function unusualWebhooks(scene) {
  const event = (id, channel = 'chat:a') => ({ id, seq: Number(id.split('-')[1]), type: 'occupied', channel });
  const message = (publish, index) => ({ id: `01797610919000-00${publish}@series:${String(index).padStart(3, '0')}`, type: 'message', channel: 'chat:a' });
  const genuine = signed([event('aaaaaaaa-99')]);
  const restored = signed([event('aaaaaaaa-51'), event('bbbbbbbb-2')]);
  const cases = [
    ['no signature', { body: genuine.body }, 401],
    ['a changed body', { ...genuine, body: `${genuine.body} ` }, 401],
    ['an unknown secret', signed([event('aaaaaaaa-99')], { key: `whsec_${btoa('not a secret of this receiver')}` }), 401],
    ['an old request', signed([event('aaaaaaaa-99')], { age: 3600 }), 401],
    ['a request from the future', signed([event('aaaaaaaa-99')], { age: -3600 }), 401],
    ['the second secret', signed([event('aaaaaaaa-50')], { key: otherSecret }), 204, 'aaaaaaaa-50'],
    ['an earlier event', signed([event('aaaaaaaa-9')]), 204],
    ['an earlier event of another channel', signed([event('aaaaaaaa-10', 'chat:ü')]), 204, 'aaaaaaaa-10'],
    ['an earlier event of another rule', signed([event('aaaaaaaa-11')], { rule: 'other' }), 204, 'aaaaaaaa-11'],
    ['a batch that spans a restore', restored, 204, 'aaaaaaaa-51', 'bbbbbbbb-2'],
    ['that batch again', restored, 204],
    ['messages', signed([message(0, 9), message(0, 10)], { rule: 'messages' }), 204, message(0, 9).id, message(0, 10).id],
    ['messages again', signed([message(0, 9), message(1, 0)], { rule: 'messages' }), 204, message(1, 0).id],
    ['a gap', signed([{ id: 'bbbbbbbb-3-7', type: 'gap', from: 3, to: 7 }, event('bbbbbbbb-8')]), 204, 'bbbbbbbb-3-7', 'bbbbbbbb-8'],
  ];
  const drivers = await receivers(scene);
  for (const [what, request, status] of cases) {
    for (const { port, library } of drivers) assert.equal(await post(port, request), status, `${library.name}: ${what}`);
  }
  await scene.each(drivers, (driver) => assert.deepEqual(driver.all('handled').map(({ id }) => id), cases.flatMap((one) => one.slice(3))));

  const port = await freeBase([0]), { timeline } = await scene.get('/occupied?limit=1'), current = signed([event(`${timeline ?? 'aaaaaaaa'}-99`)]);
  const edit = (source) => source.replace('9000', `${port}, '127.0.0.1'`).replace('process.env.WEBHOOK_SECRET', `'${secret}'`);
  await scene.each(await runExample(scene, 'node', 'docs/backend/webhooks.md', 'receive(', edit), async (program) => {
    assert.deepEqual([await post(port, { body: genuine.body }), await post(port, current), program.lines], [401, 204, ['occupied chat:a']]);
  });
}
