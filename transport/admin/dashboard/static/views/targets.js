// The list of rules, with the state of each.
import { appRules } from '../apprules.js';
import { read, repeat } from '../api.js';
import { look, path } from '../control.js';
import { cells, el, name, note, ofApp, rows, say, table, visible } from '../dom.js';
import { count, when } from '../format.js';
import { allows } from '../credentials.js';
import { onlyApp } from '../installation.js';
import { user } from '../session.js';
import { link, moved } from '../router.js';
import { liveSearch } from '../search.js';
import { withoutPath, withoutPaths } from '../secrets.js';
import { newRule } from './rulesettings.js';

const rulesFound = 50;

// Messages, presence and occupancy are sent by the owner of each channel: such a rule has owners, no cursor, and counts channels that wait.
export function waiting(r) {
  return `${r.owners ? counted(r.waiting, 'channel') : counted(r.lag, 'event')}${r.parked_events ? `, ${count(r.parked_events)} parked` : ''}`;
}

const counted = (n, what) => `${count(n)} ${what}${n === 1 ? '' : 's'}`;
const sentByOwners = ['channel.message', 'channel.presence', 'channel.occupancy'];

/**
 * Describes what waits for a rule, which may be disabled. It is empty if nothing waits.
 * @param {{source: string, health?: {waiting?: number, dead_letters?: number}}} rule as the control API shows it
 */
export function backlogOf({ source, health }) {
  const parts = [[health?.waiting, sentByOwners.includes(source) ? 'channel' : 'event'], [health?.dead_letters, 'dead letter']];
  return parts.filter(([n]) => n).map(([n, what]) => counted(n, what)).join(', ');
}

const levels = { healthy: 'good', failing: 'bad', paused: 'bad' };

// judge is [level, text] of the state that the node reports for a rule.
export function judge(r) {
  const next = r.paused && `next attempt ${when(Date.parse(r.next_attempt))}`;
  if (r.state === 'healthy' && r.web_page) return ['warn', 'healthy, but responds with a web page'];
  return [levels[r.state] ?? 'warn', [r.state ?? 'unknown', r.state_detail, next].filter(Boolean).join(', ')];
}

// judgeInactive is judge for a rule that no node reports. Only an admin can read its settings, which give the reason; null means deleted.
export function judgeInactive(settings) {
  if (settings === null) return ['warn', 'This rule does not exist.'];
  if (!settings) return ['warn', 'This rule is disabled, or does not exist.'];
  if (settings.problem) return ['bad', `cannot run: ${visible(settings.problem)}`];
  return ['warn', settings.enabled === false ? 'disabled' : 'starting'];
}

// rulesOf are the rules of a summary, those that fail first, and among them the operator's own.
export function rulesOf(summary) {
  const weight = { bad: 0, warn: 1, good: 2 };
  return (summary.rules?.rules ?? []).map((r) => ({ ...r, leading: summary.rules.leading }))
    .sort((a, b) => weight[judge(a)[0]] - weight[judge(b)[0]] || !b.customer - !a.customer);
}

function describe(s, rules) {
  if (s.rules_set > rules.length) return `Showing ${count(rules.length)} of ${count(s.rules_set)} rules, with those that are failing or behind first. Choose an app to see all of its rules.`;
  return 'A rule delivers events, such as occupied and vacated, to your backend.';
}

export function targets({ app, search }, world) {
  const state = note('Loading…'), editor = el('div');
  const list = table('List of rules', ['Rule', 'Target', 'Waiting', 'State'], { id: 'rules', stacked: true });
  const own = appRules(app, 2000, world, summary);
  const add = el('button', { type: 'button', class: 'first needs-app', hidden: true, onclick: create }, 'New rule');
  let settings = null, polling; // of the app's rules, including the disabled ones

  function create() {
    editor.replaceChildren(newRule(app || onlyApp(), () => { editor.replaceChildren(); add.focus(); }));
    editor.querySelector('input').focus();
  }

  async function loadSettings(signal) {
    settings = await look(path('apps', app || onlyApp(), 'rules')).catch(() => []); // the enabled rules are still listed
    if (!signal.aborted) summary(world.summary);
  }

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
    const edited = app || onlyApp(), admin = allows(user.role, 'admin');
    add.hidden = !admin || !edited;
    if (!add.hidden) polling ??= repeat(loadSettings, 3000);
    if (finder.text()) return;
    const part = own.of(s), rules = rulesOf(part);
    const inactive = (settings ?? []).filter((r) => (r.enabled === false || r.problem) && !rules.some((active) => active.rule === r.id));
    say(state, part.problem || describe(part, rules) + (admin && !edited ? ' To add a rule or see disabled ones, choose an app.' : ''), 'note');
    list.node.hidden = Boolean(part.problem);
    show([...rules, ...inactive.map((r) => ({ app: edited, rule: r.id, target: { address: r.target?.url && withoutPath(r.target.url) }, inactive: { ...r, problem: r.problem && withoutPaths(r.problem) } }))]);
  }

  function show(rules) {
    rows(list.body, rules, settings ? 'There are no rules.' : 'There are no enabled rules.', (r) => JSON.stringify([r.app, r.rule, r.target?.address]),
      (r) => el('tr', {}, el('td', {}, el('a', { href: link('rule', { app: r.app, rule: r.rule }) }, name(r.rule)), ofApp(r.app)),
        el('td', { class: 'long' }, name(r.target?.address ?? '–')), el('td'), el('td', { class: 'long' }, el('span'))),
      (row, r) => {
        const [level, text] = r.inactive ? judgeInactive(r.inactive) : judge(r);
        cells(row, 2, [r.inactive ? backlogOf(r.inactive) || '–' : waiting(r)]);
        say(row.lastChild.firstChild, text, `state ${level}`);
      });
  }
  return {
    title: 'Rules', heading: el('div', { class: 'title' }, el('h1', {}, 'Rules'), add), summary,
    parts: [el('section', { 'aria-label': 'Rules' }, search && finder.node, state, editor, list.node)], // only released addresses have a search
    end() {
      finder.end();
      polling?.end();
      own.end();
    },
  };
}
