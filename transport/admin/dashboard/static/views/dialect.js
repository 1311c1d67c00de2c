// Shows, enables, changes and disables one client protocol of an app.
import { confirmed } from '../collection.js';
import { change, locked, look, path } from '../control.js';
import { el, note } from '../dom.js';
import { form } from '../form.js';
import { failed } from '../format.js';

/** @typedef {{id: string, kept_in: string, settings: object}} Dialect */

/**
 * @param {string} app
 * @param {{id: string, title: string, about: string, fields: object[], describe: (settings: any) => Node[]}} protocol
 */
export function dialect(app, { id, title, about, fields, describe }) {
  const where = path('apps', app, 'dialects', id);
  const answer = el('div', { role: 'status' }), shown = el('div', { class: 'stack' }, note('Loading…'));
  /** @type {(label: string, onclick: () => unknown) => Node} */
  const button = (label, onclick) => el('button', { type: 'button', onclick }, label);

  /** @param {object | null} settings */
  function edit(settings) {
    answer.replaceChildren();
    shown.replaceChildren(form({
      fields, item: settings, title: `${title} settings`, verb: 'Save', cancel: load,
      /** @param {object} input */
      async save(input) {
        await change(settings ? 'PATCH' : 'PUT', where, input);
        answer.replaceChildren(el('p', { class: 'notice good' }, `Saved the ${title} settings.`));
        await load();
      },
    }));
    shown.querySelector('input, textarea').focus();
  }

  async function disable() {
    if (!(await confirmed(`Disable ${title}’s protocol and disconnect its clients?`, 'Yes'))) return;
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
    const found = dialects.find((d) => d.id === id);
    if (!found) return shown.replaceChildren(note(`This app does not serve ${title} clients.`), el('div', { class: 'controls' }, button(`Enable ${title}`, () => edit(null))));
    const { settings } = found;
    const actions = found.kept_in === 'configuration' ? note('These settings are in the configuration file.') : el('div', { class: 'controls' }, button('Edit', () => edit(settings)), button('Disable', disable));
    shown.replaceChildren(...describe(settings), actions);
  }
  load();
  return el('div', { class: 'stack' }, note(about), answer, shown);
}
