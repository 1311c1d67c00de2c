// What needs somebody, and where to look: the line on top of every view.
import { el, sync, visible } from './dom.js';
import { count, span, when } from './format.js';
import { current, nodeName } from './nodes.js';
import { link } from './router.js';

const certificateDays = 14; // before the end of a certificate
const day = 86_400_000;
const shown = 6;
const levels = ['bad', 'warn', 'info']; // a customer's limit is not a fault of the cluster

// soon says whether a certificate is about to end. One that lives for less than two months is renewed later: its last quarter counts.
const soon = ({ certificate_from_ms: from = 0, certificate_until_ms: until }, now) => until - now < Math.min(certificateDays * day, (until - from) / 4);

// grouped is one problem for each item, or one for all of them when there are more than two. number is how many there are where the
// summary has a part of them.
function grouped(level, items, one, many, all, number = items.length) {
  if (number <= 2) return items.map((i) => ({ level, text: one(i), href: all.href(i) }));
  return [{ level, text: many(count(number)), href: all.href() }];
}

const nodes = { href: (m) => link('nodes', { node: m?.node }) };
const targets = { href: (r) => link('targets', { app: r?.app, rule: r?.rule }) };
const limits = { href: (l) => link('limits', { of: l && `${l.scope} ${l.id}` }) };
const usage = { href: (app) => link('usage', { of: app && `app/${app}` }) };

function ofNodes(s) {
  const members = current(s.members);
  const live = members.filter((m) => m.state === 'alive' || m.state === 'leaving');
  const called = (m) => visible(nodeName(m.node));
  const out = [];
  if (!s.leader || s.lease_ms === 0) out.push({ level: 'bad', text: 'The cluster has no quorum', href: link('nodes') });
  out.push(...grouped('bad', members.filter((m) => m.state === 'dead'), (m) => `Node ${called(m)} is dead`, (n) => `${n} nodes are dead`, nodes));
  out.push(...grouped('bad', live.filter((m) => m.figures?.short?.length), (m) => `Node ${called(m)} is low on ${m.figures.short.join(' and ')}`, (n) => `${n} nodes are low on resources`, nodes));
  out.push(...grouped('warn', live.filter((m) => !m.figures), (m) => `Node ${called(m)} is not responding`, (n) => `${n} nodes are not responding`, nodes));
  out.push(...grouped('warn', live.filter((m) => m.figures?.stalled_ms), (m) => `Node ${called(m)} was starved of CPU for ${span(m.figures.stalled_ms / 1000)}`, (n) => `${n} nodes were starved of CPU`, nodes));
  const ends = live.filter((m) => m.security?.certificate_until_ms && soon(m.security, s.time_ms));
  const over = ends.filter((m) => m.security.certificate_until_ms <= s.time_ms);
  out.push(...grouped('bad', over, (m) => `The certificate of node ${called(m)} has expired`, (n) => `The certificates of ${n} nodes have expired`, nodes));
  out.push(...grouped('warn', ends.filter((m) => !over.includes(m)), (m) => `The certificate of node ${called(m)} expires ${when(m.security.certificate_until_ms)}`, (n) => `The certificates of ${n} nodes expire soon`, nodes));
  out.push(...grouped('warn', members.filter((m) => s.files_differ?.includes(m.node)), (m) => `The configuration file of node ${called(m)} differs from the applied apps`, (n) => `The configuration files of ${n} nodes differ from the applied apps`, nodes));
  const open = live.filter((m) => m.security && m.security.secret !== 'closed' && !m.security.private);
  if (open.length) out.push({ level: 'warn', text: 'Nodes without a secret can join the cluster', href: link('nodes') });
  return out;
}

// problems lists what is wrong, the worst first.
export function problems(s) {
  const rules = s.rules?.rules ?? [];
  const met = (level) => (s.limits ?? []).filter((l) => l.level === level);
  const ofLimit = (l) => `${l.limit} of ${l.scope} ${visible(l.id)}`;
  const outOfMemory = [...new Set(current(s.members).flatMap((m) => m.figures?.apps_out_of_memory ?? []))];
  const list = [
    ...ofNodes(s),
    ...grouped('warn', outOfMemory, (app) => `App ${visible(app)} has used up its share of memory`, (n) => `${n} apps have used up their share of memory`, usage),
    ...grouped('bad', rules.filter((r) => r.paused || r.in_backoff), (r) => `Target ${visible(r.rule)} of ${visible(r.app)} is failing`, (n) => `${n} targets are failing`, targets, s.rules_failing),
    ...grouped('warn', met('exceeded'), (l) => `Limit ${ofLimit(l)} is exceeded`, (n) => `${n} limits are exceeded`, limits, s.limits_exceeded),
    ...grouped('info', met('approaching'), (l) => `Limit ${ofLimit(l)} is nearly reached`, (n) => `${n} limits are nearly reached`, limits, s.limits_approaching),
  ];
  if (s.not_ready.length && list.every((p) => p.level === 'info')) list.push({ level: 'warn', text: `Node ${visible(nodeName(s.node))} is not ready`, href: link('nodes', { node: s.node }) });
  return list.sort((a, b) => levels.indexOf(a.level) - levels.indexOf(b.level));
}

// showStatus fills the line. lost is text while nothing is heard, else "".
export function showStatus(line, summary, lost) {
  const list = summary ? problems(summary) : [];
  const level = lost ? 'bad' : !summary ? 'unknown' : list[0]?.level ?? 'good';
  if (line.dataset.level !== level) line.dataset.level = level;
  const n = summary ? current(summary.members).length : 0;
  const parts = lost ? [{ text: lost }] : !summary ? [{ text: 'Loading…' }]
    : list.length ? list.slice(0, shown) : [{ text: `Cluster healthy: ${count(n)} ${n === 1 ? 'node' : 'nodes'}` }];
  if (!lost && list.length > shown) parts.push({ text: `and ${count(list.length - shown)} more`, href: link('') });
  sync(line, parts, (p) => `${p.href ?? ''} ${p.text}`, (p) => (p.href ? el('a', { href: p.href }, p.text) : el('span', {}, p.text)));
}
