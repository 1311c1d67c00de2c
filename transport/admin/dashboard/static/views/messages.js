// The messages of a channel, as its history has them, and a message to try it with. Reading history attaches nobody: a look does not
// make the channel occupied.
import { repeat } from '../api.js';
import { history, publish } from '../client.js';
import { channelToken } from '../control.js';
import { allows } from '../credentials.js';
import { el, moment, name, note, rows, say, section, table, visible } from '../dom.js';
import { clock, failed } from '../format.js';
import { link } from '../router.js';
import { user } from '../session.js';
import { forget, keyForm, keyOf } from '../keys.js';

const longest = 2000; // characters of a message that are shown

export function dataOf(m) {
  const text = m.data === undefined || m.data === null ? '' : typeof m.data === 'string' ? m.data : JSON.stringify(m.data);
  const kind = /base64|cipher/.exec(m.encoding ?? '')?.[0];
  return (kind ? `(${kind === 'cipher' ? 'encrypted' : 'binary'}) ` : '') + (text.length > longest ? `${visible(text.slice(0, longest))}… (${text.length} characters)` : visible(text));
}

// keyOfMessage tells messages and their versions apart. Clients choose ids, so two messages may have the same.
export const keyOfMessage = (m) => JSON.stringify([m.id, m.serial, m.version?.serial]);

export const messageColumns = ['Time', 'Name', ['Client', 'minor'], 'Data'];
export const messageRow = (m) => el('tr', {}, moment(m.timestamp), el('td', {}, name(m.name ?? '–')), el('td', { class: 'minor' }, name(m.clientId ?? '–')), el('td', { class: 'data' }, dataOf(m)));

// publisher is the form that sends a message with send(message).
export function publisher(send) {
  const event = el('input', { name: 'name', autocomplete: 'off', maxlength: 200, placeholder: 'optional' });
  const data = el('input', { name: 'data', autocomplete: 'off', value: 'Hello from the dashboard' });
  const button = el('button', { class: 'first' }, 'Publish');
  const answer = el('p', { class: 'note', role: 'status' });
  return el('form', {
    class: 'controls publisher',
    onsubmit: async (e) => {
      e.preventDefault();
      button.disabled = true;
      say(answer, 'Publishing…', 'note');
      try {
        await send({ data: data.value, ...(event.value ? { name: event.value } : {}) });
        say(answer, `Published at ${clock(Date.now())}.`, 'note good');
      } catch (e) {
        say(answer, failed('published', e), 'note bad');
      }
      button.disabled = false;
    },
  }, el('label', {}, 'Event name ', event), el('label', { class: 'wide' }, 'Message ', data), button, answer);
}

export function messages(app, channel) {
  const body = el('div');
  let polling = null, starts = 0;

  function stop() {
    starts++;
    polling?.end();
    polling = null;
  }

  // start prefers a key that was entered. An admin needs none, but must ask: reading is audited, and counts as the app's usage.
  function start() {
    if (keyOf(app)) return show({ key: keyOf(app) });
    if (!allows(user.role, 'admin')) return ask('');
    stop();
    body.replaceChildren(note('As an admin, you need no API key. The audit log records that you have opened the messages.'),
      el('button', { type: 'button', class: 'first', onclick: showWithToken }, 'Show messages'));
  }

  async function showWithToken() {
    stop();
    const mine = starts;
    body.replaceChildren(note('Loading…'));
    try {
      const credential = await channelToken(app, channel);
      if (mine === starts) show(credential);
    } catch (e) {
      if (mine === starts) ask(`A key is needed: ${e.message}.`);
    }
  }

  function ask(why) {
    stop();
    body.replaceChildren(note('Enter one of the app’s API keys to see its messages. The key stays in this browser tab.'), keyForm(app, why, (key) => show({ key })));
  }

  function show(credential) {
    stop();
    let worked = false;
    const state = el('p', { class: 'note', role: 'status' }, 'Loading…');
    const list = table('Messages', messageColumns, { tall: true });
    const newest = el('button', { type: 'button', hidden: true }, 'Newest'), older = el('button', { type: 'button', disabled: true }, 'Older messages');
    const other = el('button', { type: 'button', class: 'link', onclick: () => { forget(app); ask(''); } }, credential.key ? 'Use another key' : 'Use an API key');
    let page = '', next = '';
    const go = (to) => { page = to; next = ''; newest.hidden = !to; polling.now(); };
    newest.addEventListener('click', () => go(''));
    older.addEventListener('click', () => next && go(next));
    body.replaceChildren(publisher((m) => publish(credential, channel, m)), state, list.node, el('div', { class: 'controls pager' }, newest, older, other));
    polling = repeat(async (signal) => {
      try {
        const got = await history(credential, channel, page, signal);
        if (signal.aborted) return;
        worked = true;
        next = got.next ?? '';
        older.disabled = !next;
        say(state, page ? 'Older messages.' : 'New messages appear here within a second or two.', 'note');
        rows(list.body, got.messages, page ? 'There are no older messages.' : 'The history is empty. Messages are retained for channels.retention, two minutes by default.', keyOfMessage, messageRow);
      } catch (e) {
        if (signal.aborted) return;
        const expired = e.status === 401 && credential.token && worked;
        if (expired) return showWithToken();
        if (e.status === 401) return forget(app), ask(`The ${credential.key ? 'key' : 'token'} was refused: ${e.message}.`);
        say(state, `The messages cannot be read: ${e.message}. Trying again…`, 'note bad');
        return false;
      }
    }, 1000);
  }

  const identified = () => keyOf(app) || start();
  function end() {
    removeEventListener('identified', identified);
    stop();
  }
  addEventListener('identified', identified);
  start();
  return { node: section('Messages', {}, body, el('p', { class: 'more' }, el('a', { href: link('try', { app, channel }) }, 'Connect to this channel as a client'))), end };
}
