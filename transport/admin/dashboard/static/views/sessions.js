// The buttons on a channel's page that close the channel, that disconnect or remove its clients, and that stop or start its jobs.
import { confirmed } from '../collection.js';
import { change } from '../control.js';
import { el, name, note, rows, say, section, table, visible } from '../dom.js';
import { count, when } from '../format.js';

/** @typedef {{ client_id?: string, until_ms?: number, reason?: string }} Removal */

/**
 * @param {string} app
 * @param {string} channel
 * @param {() => void} reload
 */
export function sessionControls(app, channel, reload) {
  const general = el('span', { role: 'status' }), disconnected = el('p', { role: 'status' });

  /**
   * A request can succeed without an effect, and others can undo it. The page therefore shows the resulting state instead of a
   * confirmation. done is only for a result that cannot change.
   * @param {{ label: string, path: string, group?: string, query?: Record<string, string>, question?: string, done?: string, outcome?: HTMLElement }} action
   */
  function button({ label, path, group, query = { app, channel, ...(group && { group }) }, question, done = '', outcome = general }) {
    async function act() {
      if (question && !(await confirmed(question, label))) return;
      try {
        await change('POST', `../${path}?${new URLSearchParams(query)}`);
        say(outcome, done, '');
      } catch (e) {
        say(outcome, `${label} failed: ${/** @type {Error} */ (e).message}.`, 'bad');
      }
      reload();
    }
    return el('button', { type: 'button', onclick: act }, label);
  }

  const close = button({
    label: 'Close channel', path: 'channel/close',
    question: `Detach all clients of ${visible(channel)}, and refuse them until you admit them again?`,
  });
  const open = button({ label: 'Admit clients again', path: 'channel/open' });
  const notice = el('p', { class: 'notice warn', hidden: true });
  open.hidden = true;
  const removedNote = note(), removedUsers = table('Users who are removed from the channel', ['Client', 'Until', 'Reason', ['', 'actions']], { stacked: true });
  const removed = section('Removed users', { hidden: true }, removedNote, removedUsers.node);
  /** @param {string} user */
  const admit = (user) => Object.assign(button({
    label: 'Admit again', path: 'channel/open', query: { app, channel, client_id: user }, outcome: disconnected,
  }), { className: 'link' });
  return {
    node: el('div', { class: 'controls needs-app' }, close, open, general),
    notice, disconnected, removed,
    /** @param {{ total: number, latest: Removal[] } | undefined} users */
    showRemoved(users) {
      removed.hidden = !users;
      if (!users) return;
      const shown = users.total > users.latest.length ? ` The latest ${count(users.latest.length)} are shown.` : '';
      say(removedNote, `The channel refuses ${count(users.total)} ${users.total === 1 ? 'user' : 'users'}.${shown}`);
      const items = users.latest.map((r, i) => ({ ...r, key: r.client_id ? JSON.stringify(r) : `${i} ${r.until_ms}` }));
      rows(removedUsers.body, items, '', (/** @type {{ key: string }} */ r) => r.key, (/** @type {Removal} */ r) => el('tr', {},
        el('td', {}, r.client_id ? name(r.client_id) : 'erased'), el('td', {}, r.until_ms ? when(r.until_ms) : 'no end'), el('td', {}, visible(r.reason ?? '–')),
        el('td', { class: 'actions' }, r.client_id ? admit(r.client_id) : '')));
    },
    /** @param {string} user */
    forUser: (user) => Object.assign(button({
      label: 'Remove user', path: 'channel/close', query: { app, channel, client_id: user }, outcome: disconnected,
      question: `Detach all clients of ${visible(user)} from this channel, and refuse them until you admit the user again?`,
    }), { className: 'link' }),
    /** @param {{ until_ms?: number, reason?: string } | undefined} closure */
    show(closure) {
      notice.hidden = open.hidden = !closure;
      close.hidden = Boolean(closure);
      if (!closure) return;
      const end = closure.until_ms ? when(closure.until_ms) : 'clients are admitted again';
      say(notice, `The channel is closed until ${end}${closure.reason ? `: ${visible(closure.reason)}` : '.'}`);
    },
    /** @param {{ connection: string, node: string }} attachment */
    forAttachment: ({ connection, node }) => Object.assign(button({
      label: 'Disconnect', path: `connections/${encodeURIComponent(connection)}/end`, query: { node }, outcome: disconnected,
      question: `Close connection ${visible(connection)}? It leaves all its channels, and its client may connect again.`, done: `Closed connection ${visible(connection)}.`,
    }), { className: 'link' }),
    /** @type {(group: string, outcome: HTMLElement) => HTMLElement[]} */
    forJob: (group, outcome) => [
      button({ label: 'Stop job', path: 'workers/stop', group, outcome, question: `Stop the job of group ${visible(group)}?` }),
      button({ label: 'Start job', path: 'workers/start', group, outcome }),
    ],
  };
}
