// Failures never vacate a person or raise a bill. In each case, people use the three official SDKs behind each proxy recipe, and a worker
// has a job for each of them. By default, only one case runs, and ends when everybody is back. With RETURNS=long, all cases run, five
// at a time, for about eight minutes; they also wait for the events of those who vanish, and compare the peak of channels.
import { describe, test } from 'node:test';
import assert from 'node:assert/strict';
import { setTimeout as delay } from 'node:timers/promises';
import { arrive, endingsOf, everybody, expectEndings, jobsOf } from './people.mjs';
import { Site } from './site.mjs';

const long = process.env.RETURNS === 'long';
const grace = 75_000, failover = 15_000, vacateDelay = 5000, idleClose = 60_000, publishEvery = 200;

async function interrupt(services, signal, ms) {
  await Promise.all(services.map(async (service) => {
    await service.stop(signal);
    await delay(ms);
    await service.start();
  }));
}

// In an outage, the worker loses its lease and starts its jobs again.
const cases = {
  'the leader crashes': { strike: async (site) => interrupt([await site.node(true)], 'SIGKILL', 0) },
  'the leader crashes, and then the proxies restart': {
    leaseMs: 16_000, // for the worker, the two failures can add up to one outage, of which the default lease covers 5 s
    async strike(site) {
      await interrupt([await site.node(true)], 'SIGKILL', 0);
      await interrupt(site.proxies, 'SIGTERM', 2000);
    },
  },
  'a follower crashes': { strike: async (site) => (await site.node(false)).stop('SIGKILL') },
  'a gateway node crashes': { cores: 1, gateways: 2, strike: (site) => site.nodes[1].stop('SIGKILL') },
  'a node hangs': { newcomers: 2, strike: async (site) => (await site.node(false)).child.kill('SIGSTOP') },
  'the only node reboots for 50 s': { cores: 1, outage: true, strike: (site) => interrupt(site.nodes, 'SIGTERM', 50_000) },
  'the quorum is lost for 30 s': { outage: true, strike: (site) => interrupt(site.nodes.slice(1), 'SIGKILL', 30_000) },
  'the proxies are down for 2 s': { short: true, cores: 1, strike: (site) => interrupt(site.proxies, 'SIGTERM', 2000) },
  'phones change their network': { cores: 1, strike: (_, people) => people.forEach((p) => p.link.change()) },
  'a rolling restart': {
    async strike(site, people) {
      for (const node of site.nodes) {
        const before = people.map((p) => p.link.attempts());
        await interrupt([node], 'SIGTERM', 0);
        await everybody('is back', people, (p) => p.subscribed());
        await everybody('has needed only one handshake', people, (p, i) => p.link.attempts() <= before[i] + 1, 0);
      }
    },
  },
};

/** Publishes to new channels at a steady rate, until the test ends. */
async function publish(t, site) {
  for (let i = 0; !t.signal.aborted; i++) {
    await site.request(`/channels/news:${i}/messages`, '{"data":"x"}').catch(() => {}); // it fails during an outage
    await delay(publishEvery);
  }
}

let starting = Promise.resolve(); // sites start one at a time, because that needs most of the CPU time

async function play(t, { strike, outage, newcomers = 0, ...options }) {
  const site = new Site();
  t.after(() => site.stop());
  const started = starting.then(async () => {
    await site.start(options);
    return [await arrive(t, site, 'stays', long ? 3 : 1), await arrive(t, site, 'vanishes', long ? 1 : 0)];
  });
  starting = started.catch(() => {});
  const [staying, vanishing] = await started;
  if (long) {
    publish(t, site);
    await delay(idleClose);
  }
  for (const person of vanishing) person.link.vanish();
  await strike(site, staying);
  const deadline = Date.now() + failover + grace;
  staying.push(...await arrive(t, site, 'new', newcomers));
  if (long) await delay(deadline - Date.now()); // events that must not come get their chance
  await everybody('is back', staying, (p) => p.subscribed());
  await everybody('who stayed has caused no event', staying, (p) => endingsOf(site, p).length === 0, 0);
  if (!long) return;

  if (!outage) assert.deepEqual(staying.filter((p) => jobsOf(site, p) !== 1).map((p) => p.channel), [], `jobs were restarted:\n${site.workerLog}`);
  await expectEndings(site, vanishing, deadline);
  const peak = Math.max(...(await site.request('/stats?v=6&unit=month')).map((month) => month.entries['channels.peak']));
  const inUse = staying.length + vanishing.length + (idleClose + 1000) / publishEvery; // nodes report up to a second apart
  t.diagnostic(`the peak is ${peak} channels, of at most ${inUse} in use`);
  assert.ok(peak <= inUse && peak > inUse / 2, `the peak is ${peak} channels, and up to ${inUse} were in use`);
  for (const person of staying) person.close();
  await expectEndings(site, staying, Date.now() + 2 * vacateDelay);
}

describe('people who stay cause no events', { concurrency: 5 }, () => {
  for (const [name, { short, ...scenario }] of Object.entries(cases)) if (long || short) test(name, (t) => play(t, scenario));
});
