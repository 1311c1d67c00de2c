// How the deliveries of each rule fare.
import { appRules } from '../apprules.js';
import { read } from '../api.js';
import { el, name, note, say, sync, visible } from '../dom.js';
import { count, span, when } from '../format.js';
import { allows } from '../credentials.js';
import { onlyApp } from '../installation.js';
import { user } from '../session.js';
import { current, nodeName } from '../nodes.js';
import { link, moved } from '../router.js';
import { liveSearch } from '../search.js';

const rulesFound = 50;

// Messages, presence and occupancy are sent by the owner of each channel: such a rule has owners, no cursor, and counts channels that wait.
const waiting = (r) => (r.owners ? [r.held, 'channel'] : [r.lag, 'event']);

const failureKinds = { connect: 'connection failed', timeout: 'timeout', broken: 'connection lost', status: 'error status', answer: 'invalid response' };

const figures = [
  ['Waiting', (r) => { const [n, what] = waiting(r); return `${count(n)} ${what}${n === 1 ? '' : 's'}${r.parked_events ? `, ${count(r.parked_events)} parked` : ''}`; }],
  ['Lag', (r) => (r.leading || r.owners ? span(r.lag_seconds) : '–')],
  ['Delivered', (r) => count(r.sent)],
  ['Requests', (r) => count(r.attempts)],
  ['Failed requests', (r) => count(r.failures)],
  ['Open requests', (r) => count(r.in_flight)],
  ['Skipped', (r) => count(r.skipped)],
];

const levels = { healthy: 'good', failing: 'bad', paused: 'bad' };

// judge is [level, text] of the state that the node reports for a rule.
export function judge(r) {
  const next = r.paused && `next attempt ${when(Date.parse(r.next_attempt))}`;
  const doubtful = r.state === 'healthy' && r.web_page;
  return [doubtful ? 'warn' : levels[r.state] ?? 'warn', [r.state ?? 'unknown', r.state_detail, next].filter(Boolean).join(', ')];
}

// rulesOf are the rules of a summary, those that fail first, and among them the operator's own.
export function rulesOf(summary) {
  const weight = { bad: 0, warn: 1, good: 2 };
  return (summary.rules?.rules ?? []).map((r) => ({ ...r, leading: summary.rules.leading }))
    .sort((a, b) => weight[judge(a)[0]] - weight[judge(b)[0]] || !b.customer - !a.customer);
}

// senders says who sends the events of some rules.
function senders(s, rules, alone) {
  if (!rules.length) return 'There are no enabled rules. A rule delivers events, such as occupied and vacated, to your backend.';
  const part = s.rules_set > rules.length && `Showing ${count(rules.length)} of ${count(s.rules_set)} rules, with those that are failing or behind first. Choose an app to see all of its rules.`;
  if (alone && s.rules.leading) return ['Counters reset when the server restarts.', part].filter(Boolean).join(' ');
  const owned = rules.some((r) => r.owners) && 'Messages, presence and occupancy are delivered by each channel’s owner. Their counters are summed over the nodes that respond.';
  const others = rules.some((r) => !r.owners) && (s.rules.leading ? `${owned ? 'State events are delivered' : 'Delivered'} by ${visible(nodeName(s.rules_from))}. Counters reset when the leader changes.`
    : `No node is delivering${owned ? ' state events' : ''}. The backlog shown may be stale.`);
  return [others, owned, part].filter(Boolean).join(' ');
}

export function targets({ app, rule, search }, world) {
  const state = note('Loading…');
  const list = el('div', { id: 'rules', class: 'cards' });
  let chosen = rule && JSON.stringify([app, rule]); // scrolled to once
  const own = appRules(app, 2000, world, summary);
  const edit = el('a', { class: 'button' }, 'Add or edit rules');

  const finder = liveSearch({ label: 'Find the rules of an app', value: search }, async (text, signal) => {
    try {
      const page = await read(`../rules?${new URLSearchParams({ search: text, limit: rulesFound })}`, signal);
      if (signal.aborted) return true;
      say(state, `${page.next ? `The first ${rulesFound} rules` : page.rules.length ? 'The rules' : 'There are no rules'} of apps whose ID begins with “${visible(text)}”.`, 'note');
      show(rulesOf({ rules: page }));
      return true;
    } catch (e) {
      if (!signal.aborted) say(state, `The rules cannot be listed: ${e.message}. Trying again…`, 'note bad');
      return false;
    }
  }, (text) => {
    moved('targets', { search: text });
    if (world.summary) summary(world.summary);
  });

  function summary(s) {
    const edited = app || onlyApp();
    edit.hidden = !allows(user.role, 'admin');
    edit.href = edited ? link('app', { id: edited, part: 'rules' }) : link('apps');
    if (finder.text()) return;
    const part = own.of(s), rules = rulesOf(part);
    say(state, part.problem || senders(part, rules, current(s.members).length === 1), 'note');
    show(rules);
  }

  function show(rules) {
    sync(list, rules, (r) => JSON.stringify([r.app, r.rule]),
      (r) => el('section', { class: 'rule', 'aria-label': `Rule ${visible(r.rule)} of app ${visible(r.app)}` },
        el('h2', {}, el('span', {}, name(r.rule), el('small', {}, ' of app ', el('a', { href: link('app', { id: r.app, part: 'rules' }) }, name(r.app)), ` · ${r.account && r.account !== 'default' ? `account ${visible(r.account)} · ` : ''}${r.format} format`)), el('span')),
        el('p', { class: 'note target' }),
        el('dl', { class: 'pairs' }, ...figures.map(([label]) => el('div', {}, el('dt', {}, label), el('dd')))),
        note(), note(el('a', { href: link('deliveries', { app: r.app, rule: r.rule }) }, 'Attempts and parked events'))),
      (node, r) => {
        const [head, target, pairs, error] = node.children;
        if (r.target && target.lastChild?.textContent !== visible(r.target.address)) target.replaceChildren(`${r.target.kind} `, name(r.target.address));
        const [cls, text] = judge(r);
        say(head.lastChild, text, `state ${cls}`);
        figures.forEach(([, get], i) => say(pairs.children[i].lastChild, get(r)));
        const kinds = Object.entries(r.failures_by_kind ?? {}).filter(([, n]) => n).map(([k, n]) => `${failureKinds[k] ?? k}: ${count(n)}`).join(', ');
        say(error, r.last_error ? `Last error, ${when(Date.parse(r.last_error_time))}: ${r.last_error}${kinds ? `. Failed requests by cause: ${kinds}.` : ''}` : 'No errors.', cls === 'bad' ? 'note bad' : 'note');
        if (node.dataset.key !== chosen) return;
        node.classList.add('chosen');
        node.scrollIntoView({ block: 'center' });
        chosen = null;
      });
  }
  return {
    title: 'Rules', heading: el('div', { class: 'title' }, el('h1', {}, 'Rules'), edit), summary,
    parts: search ? [finder.node, state, list] : [state, list], // only released addresses have a search
    end() {
      finder.end();
      own.end();
    },
  };
}
