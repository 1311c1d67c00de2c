// The recent attempts and the parked channels of one rule, with buttons to test, retry and skip.
import { confirmed } from '../collection.js';
import { change, locked, look, path } from '../control.js';
import { el, name, note, rows, say, section, table, visible } from '../dom.js';
import { count, failed, when } from '../format.js';
import { nodeName } from '../nodes.js';
import { channelLink, link } from '../router.js';
import { judge, rulesOf } from './targets.js';

/**
 * @typedef {{time: string, node: string, test?: boolean, accepted: boolean, status?: string, latency_ms: number, events: number,
 *   channel?: string, request?: string, response?: string, error?: string}} Attempt
 * @typedef {{channel: string, since: string, events: number, skipping: boolean, next_event: {id: string, type: string}, last_error?: string}} Parked
 */

/** @type {(app: string, a: Attempt) => HTMLElement} */
const attemptRow = (app, a) => el('tr', {},
  el('td', { class: 'time' }, when(Date.parse(a.time))),
  el('td', {}, el('span', { class: `state ${a.accepted ? 'good' : 'bad'}` }, `${a.accepted ? 'ok' : 'failed'}${a.test ? ' (test)' : ''}`)),
  el('td', { class: 'minor' }, visible(a.status ?? '–')),
  el('td', { class: 'number minor' }, `${a.latency_ms.toFixed(1)} ms`),
  el('td', { class: 'number minor' }, count(a.events)),
  el('td', { class: 'minor' }, a.channel ? channelLink(app, a.channel) : '–'),
  el('td', { class: 'minor with-nodes' }, visible(nodeName(a.node))),
  el('td', {}, name((a.response || a.error || a.status || '–').trim()),
    a.request && el('details', {}, el('summary', {}, 'Request body'), el('pre', { class: 'payload', tabindex: 0 }, visible(a.request)))));

/** @param {{app?: string, rule?: string}} query */
export function deliveries({ app = '', rule = '' }) {
  const where = path('apps', app, 'rules', rule);
  const state = el('p');
  const result = el('div', { role: 'status' });
  const problem = el('div');
  const unreachable = note();
  const parked = table('Parked channels', ['Channel', ['Events', 'number'], 'Since', 'Next event', 'Last error', ['', 'actions']], { stacked: true });
  const attempts = table('Recent attempts', ['Time', 'Result', ['Status', 'minor'], ['Latency', 'number minor'], ['Events', 'number minor'], ['First channel', 'minor'], ['Node', 'minor with-nodes'], 'Response'], { id: 'attempts' });
  const parkedSection = section('Parked channels', { hidden: true },
    note('The target rejects the events of these channels. They are retried until it accepts them or you skip them.'), parked.node);
  let loading = false;
  let denied = false;

  /**
   * @param {string} done the past participle of the action, for the error message
   * @param {() => Promise<[boolean, string]>} action returns whether it succeeded, and a message
   */
  async function act(done, action) {
    const [ok, text] = await action().catch((e) => [false, failed(done, e)]);
    result.replaceChildren(el('p', { class: `notice ${ok ? 'good' : 'bad'}` }, visible(text)));
    await load();
  }

  /** @param {string} [channel] */
  const retry = (channel) => act('retried', async () => {
    await change('POST', `${where}/retry`, { channel });
    return [true, 'Retrying now.'];
  });

  const test = () => act('sent', async () => {
    /** @type {Attempt} */
    const a = await change('POST', `${where}/test`, {});
    return [a.accepted, a.accepted ? 'The target accepted the sample event.' : `The target did not accept the sample event: ${a.error}`];
  });

  /** @param {string} channel */
  async function skip(channel) {
    if (!(await confirmed(`Skip the parked events of ${visible(channel)}? The target will not receive them.`, 'Skip events'))) return;
    await act('skipped', async () => [true, `Events skipped: ${(await change('POST', `${where}/skip`, { channel })).skipped}.`]);
  }

  /** @param {Parked} p */
  const parkedRow = (p) => el('tr', {},
    el('td', {}, p.channel ? channelLink(app, p.channel) : '–'), el('td', { class: 'number' }, count(p.events)), el('td', { class: 'time' }, when(Date.parse(p.since))),
    el('td', {}, visible(p.skipping ? 'gap marker' : `${p.next_event.type} ${p.next_event.id}`)), el('td', {}, name(p.last_error ?? '–')),
    el('td', { class: 'actions' }, el('span', { class: 'controls' },
      el('button', { type: 'button', class: 'link', 'aria-label': `Retry ${p.channel}`, onclick: () => retry(p.channel) }, 'Retry'),
      el('button', { type: 'button', class: 'link', 'aria-label': `Skip ${p.channel}`, onclick: () => skip(p.channel) }, 'Skip'))));

  async function load() {
    if (loading) return;
    loading = true;
    try {
      const recent = await look(`${where}/attempts`);
      rows(attempts.body, recent.attempts, 'There are no attempts since the nodes started or the rule changed.', JSON.stringify, (/** @type {Attempt} */ a) => attemptRow(app, a));
      say(unreachable, recent.unreachable.length ? `Nodes that did not respond: ${visible(recent.unreachable.map(nodeName).join(', '))}.` : '');
      const { channels } = await look(`${where}/parked`);
      parkedSection.hidden = channels.length === 0;
      // The key leaves out next_attempt, which changes with each retry, so that a row keeps the focus.
      rows(parked.body, channels, '', (/** @type {Parked} */ p) => JSON.stringify([p.channel, p.events, p.skipping, p.last_error]), parkedRow);
      problem.replaceChildren();
      denied = false;
    } catch (e) {
      denied = Boolean(/** @type {{unlocks?: boolean}} */ (e).unlocks);
      problem.replaceChildren(locked(e, load));
    } finally {
      loading = false;
    }
  }

  /** @param {object} live the cluster summary, which arrives every second */
  function summary(live) {
    const status = rulesOf(live).find((/** @type {{app: string, rule: string}} */ r) => r.app === app && r.rule === rule);
    const [level, text] = status ? judge(status) : ['', ''];
    say(state, text, level && `state ${level}`);
    if (!denied) load();
  }

  load();
  return {
    title: `Deliveries of ${visible(rule)}`, of: 'targets', summary,
    heading: el('div', { class: 'heading' }, el('p', {}, el('a', { href: link('targets', { app, rule }) }, 'Rules'), ' /'), el('h1', {}, name(rule), el('small', {}, ' of app ', name(app)))),
    parts: [
      el('section', { 'aria-label': 'Health' }, el('div', { class: 'controls' },
        el('button', { type: 'button', class: 'first', onclick: () => retry() }, 'Retry now'),
        el('button', { type: 'button', onclick: test }, 'Send test event'), state), result, problem),
      parkedSection,
      section('Recent attempts', {}, unreachable, attempts.node),
    ],
  };
}
