// The worker groups, and for one of them its workers, channels and recent failures.
import { read, repeat } from '../api.js';
import { resolveChannel } from '../channelfield.js';
import { command, urlFlag } from '../commands.js';
import { el, moment, name, note, rows, say, section, table, visible } from '../dom.js';
import { count } from '../format.js';
import { jobLabel } from '../jobstate.js';
import { channelLink, link } from '../router.js';

const groupsShown = 100;

/** @param {number} n */
const number = (n) => el('td', { class: 'number' }, count(n));
/** @param {Node | string} content */
const cell = (content) => el('td', {}, content);
/** @param {string} text @param {string} level */
const state = (text, level) => cell(el('span', { class: `state ${level}` }, text));

/** @type {Record<string, string>} */
const during = { stop: ' (while stopping)', final_run: ' (final run)' };

/**
 * Rows are rebuilt only when their data changes. On a phone, each cell shows the title of its column.
 * @type {(list: {body: HTMLElement, head: HTMLElement[]}, items: any[], empty: string, columns: (item: any) => HTMLElement[]) => void}
 */
const show = (list, items, empty, columns) => rows(list.body, items, empty, JSON.stringify, (/** @type {any} */ item) => {
  const cells = columns(item);
  cells.forEach((td, i) => i > 0 && td.setAttribute('data-label', list.head[i].textContent ?? ''));
  return el('tr', {}, cells);
});

/** @param {{app?: string, group?: string}} params */
export function workers({ app = '', group = '' }) {
  const status = el('p', { class: 'note', role: 'status' }, 'Loading…');
  const groups = table('Worker groups', ['Group', ['App', 'with-apps'], 'Prefix', ...['Workers', 'Capacity', 'Assigned', 'Waiting', 'Failures'].map((title) => [title, 'number'])]);
  const members = table('Workers', ['Worker', 'State', ['Assigned', 'number'], ['Capacity', 'number'], 'Joined']);
  const channels = table('Channels', ['Channel', 'State', 'Worker', 'Fencing token', 'Occupied since', 'Deadline']);
  const failures = table('Recent failures', ['Time', 'Worker', 'Channel', 'Error']);
  const search = el('input', { type: 'search', autocomplete: 'off', spellcheck: 'false', placeholder: 'full name' });
  const start = el('div', { class: 'stack needs-app', hidden: true });

  const polling = repeat(async (/** @type {AbortSignal} */ signal) => {
    try {
      const { channel = '' } = search.value.trim() ? await resolveChannel(app, search.value) : {};
      const query = new URLSearchParams({ app, group, channel, limit: String(groupsShown) });
      const { groups: list, details, next, stale } = await read(`../workers?${query}`, signal);
      say(status, stale ? `This may be out of date: ${stale}` : next ? `Showing the first ${groupsShown} groups. Choose an app to see only its groups.` : '', stale ? 'note bad' : 'note');
      groups.node.hidden = !list.length;
      start.hidden = list.length > 0;
      show(groups, list, '', (g) => [
        cell(el('a', { href: link('workers', { app: g.app, group: g.id }) }, name(g.id))), el('td', { class: 'with-apps' }, name(g.app)), cell(name(g.prefix)),
        ...[g.workers, g.capacity, g.assigned, g.waiting, g.failed].map(number),
      ]);
      if (!details) return true;
      show(members, details.worker_list, 'No workers are connected.', (w) => [
        cell(name(w.id)), w.draining ? state('draining', 'warn') : w.failing ? state('failing', 'bad') : state('active', 'good'), number(w.assigned), number(w.capacity), moment(w.joined_ms),
      ]);
      show(channels, details.channels, 'No channels.', (c) => [
        cell(channelLink(app, c.channel)), state(...jobLabel(c)), cell(name(c.worker ?? '–')), cell(String(c.fencing_token ?? '–')), c.since_ms ? moment(c.since_ms) : cell('–'),
        c.deadline_ms ? moment(c.deadline_ms) : cell('–'),
      ]);
      show(failures, details.recent_failures, 'No failures.', (f) => [
        moment(f.time_ms), cell(name(f.worker || '–')), cell(f.channel ? channelLink(app, f.channel) : '–'), cell(visible(f.error) + (during[f.during] ?? '')),
      ]);
      return true;
    } catch (e) {
      if (!signal.aborted) say(status, `The worker groups cannot be read: ${/** @type {Error} */ (e).message}. Trying again…`, 'note bad');
      return false;
    }
  }, 2000);
  search.addEventListener('input', polling.now);

  /** @param {any} s */
  function summary(s) {
    if (start.firstChild) return;
    start.append(el('p', {}, 'There are no worker groups. A worker runs your command for each occupied channel:'),
      command(`innkeeper work --group chats --prefix chat: ${urlFlag(s)} --key KEY -- YOUR_COMMAND`));
  }

  const parts = [el('section', { 'aria-label': 'Groups' }, status, start, groups.node)];
  if (group) {
    parts.push(
      section('Workers', {}, members.node),
      section('Channels', {}, el('div', { class: 'controls' }, el('label', { class: 'wide' }, 'Find a channel ', search)),
        note('Up to 100 waiting and 100 assigned channels are listed.'), channels.node),
      section('Recent failures', {}, failures.node));
  }
  return { title: group ? `Worker group ${visible(group)}` : 'Workers', parts, summary, end: polling.end };
}
