// Reloads, restarts and kills each proxy of docs/deploy/proxies.md in front of nodes without loss_grace. People who stay cause no event,
// and people who leave do. With RETURNS=long, each proxy spreads its clients over three nodes, and some people never return, which takes
// about five minutes. CURRENT_CADDY names a newer Caddy than the one in PATH; scripts/lib/install.sh sets it.
import { describe, test } from 'node:test';
import assert from 'node:assert/strict';
import { setTimeout as delay } from 'node:timers/promises';
import { arrive, endingsOf, everybody, expectEndings } from './people.mjs';
import { kinds, killProxy, reloadProxy } from './recipes.mjs';
import { Site } from './site.mjs';

const long = process.env.RETURNS === 'long';
const reconnectGrace = 75_000, vacateDelay = 5000, downtime = 1000;

/** @type {Record<string, (proxy: any) => Promise<void>>} */
const strikes = {
  reloaded: (proxy) => reloadProxy(proxy.kind, proxy.child),
  async restarted(proxy) {
    await proxy.stop('SIGTERM');
    await delay(downtime);
    await proxy.start();
  },
  async killed(proxy) {
    await killProxy(proxy.child);
    await proxy.exited;
    await delay(downtime);
    await proxy.start();
  },
};

let starting = Promise.resolve(); // sites start one at a time, because that needs most of the CPU time

/** @param {import('node:test').TestContext} t @param {string} kind @param {(proxy: any) => Promise<void>} strike */
async function play(t, kind, strike) {
  const site = new Site();
  t.after(() => site.stop());
  const started = starting.then(async () => {
    await site.start({ cores: long ? 3 : 1, only: kind, lossGrace: false, worker: false });
    return Promise.all([arrive(t, site, 'stays', long ? 8 : 2), arrive(t, site, 'leaves', 1), arrive(t, site, 'vanishes', long ? 1 : 0)]);
  });
  starting = started.then(() => {}, () => {});
  const [staying, leaving, vanishing] = await started;

  for (const person of vanishing) person.link.vanish();
  await strike(site.proxies[0]);
  const struck = Date.now();
  await delay(downtime); // the clients notice
  await everybody('is back', [...staying, ...leaving], (p) => p.subscribed());
  await everybody('who is still there has caused no event', leaving, (p) => endingsOf(site, p).length === 0, 0);

  // These events take the vacate delay, so any false ones arrive before them. An Ably client that resumes on another node can be back
  // before its proxy is known to have failed, and its member_removed then waits for the whole grace.
  for (const person of leaving) person.close();
  await expectEndings(site, leaving, Date.now() + (long ? reconnectGrace : 0) + 2 * vacateDelay);
  await expectEndings(site, vanishing, struck + reconnectGrace + 2 * vacateDelay);
  await everybody('who stayed has caused no event', staying, (p) => endingsOf(site, p).length === 0, 0);
  assert.ok(staying.every((p) => p.subscribed()), 'those who stayed are subscribed');
}

describe('a proxy vacates nobody', { concurrency: long ? 3 : 9 }, () => {
  for (const kind of Object.keys(kinds)) {
    for (const [what, strike] of Object.entries(strikes)) test(`${kind} is ${what}`, (t) => play(t, kind, strike));
  }
});
