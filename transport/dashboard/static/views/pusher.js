// The Pusher settings of an app.
import { confirmed } from '../collection.js';
import { change, locked, look, path } from '../control.js';
import { el, name, note, visible } from '../dom.js';
import { form } from '../form.js';
import { failed } from '../format.js';

/** @typedef {{url: string, events?: string[]}} Webhook */
/** @typedef {{app_id: string, key: string, webhooks?: Webhook[], [name: string]: unknown}} Settings */
/** @typedef {{id: string, kept_in: string, settings: Settings}} Dialect */

const switches = [
  { name: 'public_channels', label: 'Public channels', kind: 'check', about: 'Anyone who knows the key can subscribe to the channels whose names start with “public:”.' },
  { name: 'client_events', label: 'Client events', kind: 'check' },
  { name: 'subscription_count', label: 'Subscription counts', kind: 'check' },
  { name: 'watchlist', label: 'Watchlists', kind: 'check' },
];

const fields = [
  { name: 'app_id', label: 'App ID', kind: 'text', hint: 'such as 4711', needed: true },
  { name: 'key', label: 'Key', kind: 'text', needed: true, about: 'Use the key that your clients already have.' },
  { name: 'secret', label: 'Secret', kind: 'text', about: 'The secret is never displayed. Leave this empty to keep the current one.' },
  { name: 'authorize_within', label: 'Close unauthorized connections after', kind: 'text', hint: 'never' },
  { name: 'allowed_origins', label: 'Allowed origins', kind: 'lines', hint: 'shop.example.com', about: 'One host or origin per line. Leave this empty to allow all.' },
  { name: 'payloads', label: 'Payloads', kind: 'text', hint: 'pusher or soketi' },
  ...switches,
  { name: 'webhooks', label: 'Webhooks', kind: 'json', hint: '[{"url": "URL of your backend", "events": ["member_removed"]}]' },
];

/** @param {Settings} settings */
function describe(settings) {
  const facts = [
    ['App ID', name(settings.app_id)], ['Key', name(settings.key)],
    ...switches.map((s) => [s.label, settings[s.name] ? 'on' : s.name === 'public_channels' && !(s.name in settings) ? 'on, unless the app used them before' : 'off']),
  ];
  return [
    el('dl', { class: 'pairs' }, ...facts.map(([title, value]) => el('div', {}, el('dt', {}, title), el('dd', {}, value)))),
    ...(settings.webhooks ?? []).map((w) => el('p', {}, 'Webhook ', name(w.url), ` receives ${visible(w.events?.join(', ') ?? 'all events')}.`)),
  ];
}

/** @param {string} app */
export function pusher(app) {
  const where = path('apps', app, 'dialects', 'pusher');
  const answer = el('div', { role: 'status' }), shown = el('div', { class: 'stack' }, note('Loading…'));
  /** @type {(label: string, onclick: () => unknown) => Node} */
  const button = (label, onclick) => el('button', { type: 'button', onclick }, label);

  /** @param {Settings | null} settings */
  function edit(settings) {
    answer.replaceChildren();
    shown.replaceChildren(form({
      fields, item: settings, title: 'Pusher settings', verb: 'Save', cancel: load,
      /** @param {object} input */
      async save(input) {
        await change(settings ? 'PATCH' : 'PUT', where, input);
        answer.replaceChildren(el('p', { class: 'notice good' }, 'Saved the Pusher settings.'));
        await load();
      },
    }));
    shown.querySelector('input').focus();
  }

  async function disable() {
    if (!(await confirmed('Disable Pusher’s protocol and disconnect its clients?', 'Yes'))) return;
    try {
      await change('DELETE', where);
      answer.replaceChildren();
      await load();
    } catch (e) {
      answer.replaceChildren(el('p', { class: 'note bad' }, failed('done', e)));
    }
  }

  async function load() {
    /** @type {Dialect[]} */
    let dialects;
    try {
      dialects = await look(path('apps', app, 'dialects'));
    } catch (e) {
      return shown.replaceChildren(locked(e, load));
    }
    const found = dialects.find((d) => d.id === 'pusher');
    if (!found) return shown.replaceChildren(note('This app does not serve Pusher clients.'), el('div', { class: 'controls' }, button('Enable Pusher', () => edit(null))));
    const { settings } = found;
    const actions = found.kept_in === 'configuration' ? note('These settings are in the configuration file.') : el('div', { class: 'controls' }, button('Edit', () => edit(settings)), button('Disable', disable));
    shown.replaceChildren(...describe(settings), actions);
  }
  load();
  return el('div', { class: 'stack' }, note('Pusher clients and Laravel Echo connect with this key, and backends sign their requests with the secret.'), answer, shown);
}
