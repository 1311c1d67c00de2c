// The banner on top of every view. It shows the problems that the node reports, and links each to the view that explains it.
import { el, sync, visible } from './dom.js';
import { count } from './format.js';
import { current } from './nodes.js';
import { link } from './router.js';

const shown = 5;
const levels = { error: 'bad', warning: 'warn', info: 'info' };

export function viewOf(p) {
  if (p.kind.startsWith('rule_')) return link('targets', { app: p.app, rule: p.rule });
  if (p.kind.startsWith('limit_')) return link('limits', { of: p.scope?.replace('/', ' ') });
  if (p.kind.startsWith('app_')) return link('usage', { of: p.app && `app/${p.app}` });
  if (p.kind === 'plan_missing' && p.scope) return p.scope.startsWith('app/') ? link('app', { id: p.scope.slice(4), part: 'limits' }) : link('account', { id: p.scope.slice(8) });
  if (p.kind.startsWith('workers_')) return link('workers', { app: p.app });
  if (p.kind.startsWith('outbox_')) return p.app ? link('app', { id: p.app }) : link('apps');
  return link('nodes', { node: p.node });
}

export const sentence = (text) => visible(text[0].toUpperCase() + text.slice(1));

const plural = (n, noun) => `${count(n)} ${noun}${n === 1 ? '' : 's'}`;

// headline does not blame the nodes for a failing target.
function headline(status, problems, nodes) {
  const serious = problems.filter((p) => p.severity !== 'info');
  if (!serious.length) return `Cluster ${status ?? 'status unknown'}: ${plural(nodes, 'node')}`;
  if (serious.every((p) => p.kind.startsWith('rule_'))) return `Deliveries degraded, ${plural(nodes, 'node')} healthy`;
  return `Cluster ${status}: ${plural(serious.length, 'problem')}`;
}

// mostUrgent chooses the problems for the banner. Each kind gets a place before any kind gets a second one.
function mostUrgent(list) {
  const first = list.filter((p, i) => list.findIndex((other) => other.kind === p.kind) === i);
  const chosen = new Set([...new Set([...first, ...list])].slice(0, shown));
  return list.filter((p) => chosen.has(p));
}

// showCustomers fills the line below the banner, which has no alarm color.
export function showCustomers(line, groups = []) {
  line.hidden = !groups.length;
  const parts = groups.slice(0, 3).map((g) => ({ text: sentence(g.summary), href: viewOf(g.count === 1 ? g.examples[0] : g) }));
  if (groups.length > parts.length) parts.push({ text: `and ${count(groups.length - parts.length)} more`, href: link('') });
  sync(line, [{ text: 'Customers:' }, ...parts], (p) => `${p.href ?? ''} ${p.text}`, (p) => el(p.href ? 'a' : 'span', { href: p.href }, p.text));
}

// showStatus fills the banner. lost is the text to show while no updates arrive, else "".
export function showStatus(line, summary, lost) {
  const list = summary?.health?.problems ?? [];
  const level = lost ? 'bad' : !summary?.health ? 'unknown' : levels[list[0]?.severity] ?? 'good';
  if (line.dataset.level !== level) line.dataset.level = level;
  const parts = [];
  if (lost || !summary) parts.push({ text: lost || 'Loading…' });
  else {
    parts.push({ text: headline(summary.health?.status, list, current(summary.members).length) });
    parts.push(...mostUrgent(list).map((p) => ({ text: sentence(p.summary), href: viewOf(p), title: sentence(p.detail ? `${p.detail}; ${p.remedy}` : p.remedy) })));
    if (list.length > shown) parts.push({ text: `and ${count(list.length - shown)} more: run innkeeper status` });
  }
  sync(line, parts, (p) => `${p.href ?? ''} ${p.text}`, (p) => el(p.href ? 'a' : 'span', p.href ? { href: p.href } : {}, p.text), (node, p) => { node.title = p.title ?? ''; });
}
