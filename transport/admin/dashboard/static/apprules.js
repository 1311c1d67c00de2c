// The rules of the chosen app. They are requested only while the summary omits some rules.
import { read, repeat } from './api.js';

/**
 * @param {string} app "" for all apps
 * @param {number} pause between two requests, in ms
 * @param {{summary: any}} world
 * @param {(summary: any) => void} changed
 */
export function appRules(app, pause, world, changed) {
  /** @type {any} */
  let page = null;
  /** @type {{end: () => void} | undefined} */
  let polling;
  let problem = 'Loading…';

  /** @param {AbortSignal} signal */
  async function load(signal) {
    page = await read(`../rules?${new URLSearchParams({ app, limit: '1000' })}`, signal).catch((e) => {
      problem = `The rules cannot be listed: ${e.message}. Trying again…`;
      return null;
    });
    if (!signal.aborted) changed(world.summary);
    return Boolean(page);
  }

  return {
    /**
     * Returns the fields of a summary that describe rules, for this app only. problem says why they are unknown.
     * @param {any} s
     */
    of(s) {
      if (!app) return s;
      const all = s.rules?.rules ?? [];
      if (s.rules_set > all.length) polling ??= repeat(load, pause);
      const rules = polling ? page : { ...s.rules, rules: all.filter((/** @type {{app: string}} */ r) => r.app === app) };
      return { rules, rules_from: s.rules_from, problem: rules ? '' : problem };
    },
    end: () => polling?.end(),
  };
}
