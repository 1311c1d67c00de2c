// The control API: apps, keys, namespaces, rules and limits. Whoever has signed in to this page may only read, so changes ask for a
// token with the role that allows them. It is forgotten when the page is reloaded.
import { patience, read } from './api.js';
import { el, note, say } from './dom.js';

let token = '';

export class Refusal extends Error {
  constructor(status, error) {
    super(error?.message ?? `the node returned status ${status}`);
    this.status = status;
    this.anonymous = status === 401 && /^no token\b/.test(this.message);
    this.details = error?.details ?? []; // [{field, message}]
    this.unknown = error?.code === 50003; // a change may have been made
  }
  get unlocks() { return this.status === 401 || this.status === 403; }
}

async function ask(method, path, body) {
  const headers = { accept: 'application/json' }, used = token;
  if (used) headers.authorization = `Bearer ${used}`;
  if (body !== undefined) headers['content-type'] = 'application/json';
  const signal = method === 'GET' && !path.endsWith('&format=csv') ? AbortSignal.timeout(patience) : undefined; // an export, or the outcome of a change, is worth waiting for
  const r = await fetch(path.startsWith('../') ? path : `../v1/${path}`, { method, headers, signal, body: body === undefined ? undefined : JSON.stringify(body) })
    .catch((e) => { throw Object.assign(e, { unknown: method !== 'GET' }); }); // a change whose answer is lost may have been made
  if (r.status === 204) return null;
  if (r.ok && r.headers.has('content-disposition')) return r.blob();
  const answer = await r.json().catch(() => null);
  if (r.status === 401 && token === used) token = ''; // else it would keep the session from being used
  if (!r.ok) throw new Refusal(r.status, answer?.error);
  return answer;
}

// stream calls take with each line of JSON until signal aborts it. It always ends with an error.
export async function stream(url, signal, take) {
  const used = token, silent = new AbortController();
  const watchdog = () => setTimeout(() => silent.abort(new Error('the node is not responding')), patience);
  let timer = watchdog();
  try {
    const r = await fetch(url, { headers: used ? { authorization: `Bearer ${used}` } : {}, signal: AbortSignal.any([signal, silent.signal]) });
    if (r.status === 401 && token === used) token = '';
    if (!r.ok) throw new Refusal(r.status, (await r.json().catch(() => null))?.error);
    const reader = r.body.pipeThrough(new TextDecoderStream()).getReader();
    for (let rest = ''; ;) {
      const { value, done } = await reader.read();
      if (done) throw new Error('the node ended the stream');
      clearTimeout(timer);
      timer = watchdog();
      const lines = (rest + value).split('\n');
      rest = lines.pop();
      for (const line of lines) take(JSON.parse(line));
    }
  } finally {
    clearTimeout(timer);
    silent.abort();
  }
}

// path joins parts that may hold anything.
export const path = (...parts) => parts.map(encodeURIComponent).join('/');
export const look = (where) => ask('GET', where);

// change asks for a token, as often as needed, where the one there is does not allow it.
export async function change(method, where, body) {
  for (;;) {
    try {
      return await ask(method, where, body);
    } catch (e) {
      if (!e.unlocks || !(await unlock(e))) throw e;
    }
  }
}

// unlock asks for a token and resolves to whether one was given.
export function unlock(refusal) {
  const input = el('input', { type: 'password', autocomplete: 'off', required: true, autofocus: true });
  const dialog = el('dialog', { 'aria-labelledby': 'unlock' },
    el('form', { method: 'dialog', class: 'stack' },
      el('h2', { id: 'unlock' }, 'Admin token required'), el('p', {}, refusal.anonymous ? 'Enter a token from admin.tokens or admin.access.'
        : /session is read-only/.test(refusal.message) ? `Signing in only lets you read, and this needs the role ${/needs the role (\w+)/.exec(refusal.message)?.[1]}. If the token that you signed in with has that role, enter it again.` : `Refused: ${refusal.message}.`),
      el('label', {}, 'Token with the role admin ', input), note('It is kept until this page is reloaded.'),
      el('div', { class: 'controls' }, el('button', { class: 'first', value: 'use' }, 'Continue'), el('button', { value: 'cancel', formnovalidate: true }, 'Cancel'))));
  document.body.append(dialog);
  dialog.showModal();
  return new Promise((resolve) => dialog.addEventListener('close', () => {
    const given = dialog.returnValue === 'use' && input.value.trim();
    if (given) token = given;
    dialog.remove();
    resolve(Boolean(given));
  }));
}

// signInOffer replaces what needs a credential, or one with a higher role. Single sign-on gives only the role viewer.
function signInOffer(refusal, again) {
  const role = /needs the role (\w+)/.exec(refusal.message)?.[1];
  const buttons = el('div', { class: 'controls' }, el('button', { type: 'button', class: 'first', onclick: async () => { if (await unlock(refusal)) again(); } }, 'Sign in'));
  if (refusal.anonymous) {
    read('../session').then(({ signOn }) => signOn && buttons.append(
      el('a', { href: signOn, onclick: () => sessionStorage.setItem('view', location.hash) }, 'Sign in at your identity provider')), () => {});
  }
  return el('div', { class: 'offer' }, el('p', {}, role ? `Sign in with a token that has the role ${role} to see this.` : 'Sign in to see this.'), buttons);
}

// locked is what a list shows instead of itself when it cannot be read: why, a way to try again, and one to a token where that may help.
export function locked(e, again) {
  if (e.anonymous || e.status === 403 && / needs the role /.test(e.message)) return signInOffer(e, again);
  const text = el('p', { class: 'note bad', role: 'alert' });
  say(text, `This cannot be shown: ${e.message}.`);
  return el('div', {}, text, el('div', { class: 'controls' }, el('button', { type: 'button', onclick: again }, 'Try again'), e.unlocks && el('button', { type: 'button', onclick: async () => { if (await unlock(e)) again(); } }, 'Sign in')));
}
