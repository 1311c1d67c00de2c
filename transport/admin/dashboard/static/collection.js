// A list of things of the control API that can be made, changed and deleted: keys, namespaces, accounts and apps.
import { change, locked, look, path } from './control.js';
import { el, note, rows, say, table, visible } from './dom.js';
import { form } from './form.js';
import { count, failed } from './format.js';

const most = 100; // rows; a search finds the others

// definedElsewhere says where an item is defined that cannot be changed here.
export const definedElsewhere = (item) => ({ configuration: 'in the configuration file', dialect: 'in the Pusher settings' })[item.keptIn ?? item.kept_in];

// confirmed asks before something is deleted that cannot be had back.
export function confirmed(question, verb) {
  const dialog = el('dialog', { 'aria-labelledby': 'question' }, el('form', { method: 'dialog', class: 'stack' }, el('h2', { id: 'question' }, question),
    el('div', { class: 'controls' }, el('button', { class: 'danger', value: 'yes' }, verb), el('button', { value: 'no', autofocus: true }, 'Cancel'))));
  document.body.append(dialog);
  dialog.showModal();
  return new Promise((resolve) => dialog.addEventListener('close', () => { dialog.remove(); resolve(dialog.returnValue === 'yes'); }));
}

// collection shows what is at a path; new ones are made at makes. one is what an item is called, columns are [title, cell(item), class], fields those of its form,
// made(item) is shown after it was made, and actions are [label, does(item, reload), question] besides Edit and Delete.
// If paged is set, the node searches the list, and only one page of it is loaded. With a searchHint, a short list has the search too.
export function collection({ where, makes = where, one, about, columns, fields, made, actions = [], paged = false, searchHint = '' }) {
  const editor = el('div'), answer = el('div', { role: 'status' }), shown = el('div', {}, note('Loading…'));
  const list = table(`List of ${one}s`, [...columns.map(([title, , cls]) => [title, cls]), ['', 'actions']], { stacked: true });
  const add = el('button', { type: 'button', class: 'first', onclick: () => edit(null) }, `New ${one}`);
  const search = el('input', { type: 'search', autocomplete: 'off', spellcheck: 'false', placeholder: searchHint, oninput: () => (paged ? find() : render()) });
  const finder = el('label', { hidden: true }, `Search ${one}s `, search), part = note();
  const tools = el('div', { class: 'controls', hidden: true }, add, finder);
  const previous = el('button', { type: 'button', onclick: () => { cursors.pop(); load(); } }, 'Previous page');
  const following = el('button', { type: 'button', onclick: () => { cursors.push(items[most - 1].id); following.disabled = true; load(); } }, 'Next page');
  const pager = el('div', { class: 'controls pager', hidden: true }, previous, following);
  let items = [], cursors = [], typing, loads = 0; // cursors are the last IDs of the pages before this one

  function find() {
    clearTimeout(typing);
    typing = setTimeout(() => { cursors = []; load(); }, 250);
  }

  function edit(item) {
    answer.replaceChildren();
    editor.replaceChildren(form({
      fields, item, title: item ? `Change ${one} ${visible(item.id)}` : `New ${one}`, verb: item ? 'Save' : 'Create',
      cancel: () => { editor.replaceChildren(); add.focus(); },
      async save(input) {
        const got = await change(item ? 'PATCH' : 'POST', item ? `${where}/${path(item.id)}` : makes, item ? input : Object.fromEntries(Object.entries(input).filter(([, v]) => v !== null)));
        editor.replaceChildren();
        answer.replaceChildren(el('p', { class: 'notice good' }, item ? `Saved ${one} ${visible(got.id)}.` : `Created ${one} ${visible(got.id)}.`, !item && made?.(got)));
        await load();
      },
    }));
    editor.querySelector('input, textarea, select').focus();
  }

  async function act(question, does) {
    if (question && !(await confirmed(question, 'Yes'))) return;
    try {
      answer.replaceChildren(...[await does()].filter((v) => v instanceof Node));
      await load();
    } catch (e) {
      answer.replaceChildren(el('p', { class: 'note bad' }, failed('done', e)));
    }
  }

  const buttons = (item) => (definedElsewhere(item) ? el('small', {}, definedElsewhere(item)) : el('span', { class: 'controls' },
    ...actions.filter(([, , , fits]) => !fits || fits(item)).map(([label, does, question]) => el('button', { type: 'button', class: 'link', onclick: () => act(question?.(item), () => does(item)) }, label)),
    el('button', { type: 'button', class: 'link', 'aria-label': `Edit ${item.id}`, onclick: () => edit(item) }, 'Edit'),
    el('button', { type: 'button', class: 'link', 'aria-label': `Delete ${item.id}`, onclick: () => act(`Delete ${one} ${visible(item.id)}?`, async () => { await change('DELETE', `${where}/${path(item.id)}`); return el('p', { class: 'notice good' }, `Deleted ${one} ${visible(item.id)}.`); }) }, 'Delete')));

  async function load() {
    const mine = ++loads;
    try {
      const page = `?${new URLSearchParams({ limit: most + 1, after: cursors.at(-1) ?? '', contains: search.value.trim() })}`;
      const loaded = await look(where + (paged ? page : ''));
      if (mine !== loads) return;
      items = loaded;
    } catch (e) {
      return shown.replaceChildren(locked(e, load)); // the answer stays: it may hold a key that is shown only once
    }
    tools.hidden = false;
    if (!list.node.isConnected) shown.replaceChildren(part, list.node, pager);
    render();
  }

  function render() {
    const text = search.value.trim().toLowerCase();
    const found = text && !paged ? items.filter((i) => `${i.id} ${i.name ?? ''}`.toLowerCase().includes(text)) : items;
    pager.hidden = !paged || (items.length <= most && !cursors.length);
    [previous.disabled, following.disabled] = [!cursors.length, items.length <= most];
    finder.hidden = !searchHint && items.length <= most && !text && !cursors.length;
    say(part, !pager.hidden ? `Page ${count(cursors.length + 1)}, in the order of the IDs.` : found.length > most ? `The first ${most} of ${count(found.length)}.` : '');
    rows(list.body, found.slice(0, most), text ? `No ${one} matches.` : `There are no ${one}s.`, (i) => JSON.stringify(i), (i) => el('tr', {}, ...columns.map(([, cell, cls]) => el('td', { class: cls }, cell(i))), el('td', { class: 'actions' }, buttons(i))));
  }
  load();
  return el('div', {}, about && note(about), tools, answer, editor, shown);
}
