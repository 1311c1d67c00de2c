// The dialog that chooses an app. The node does the searching, and returns only the first matches.
import { look } from './control.js';
import { el, say, visible } from './dom.js';

/** @typedef {{id: string, name?: string}} App */

const shown = 10;
const typingPause = 200; // ms

/**
 * Searches the index of IDs first, because a search for any part of an ID or name reads all apps.
 * @param {string} text
 * @returns {Promise<App[]>}
 */
async function findApps(text) {
  const find = (/** @type {string} */ parameter) => look(`apps?${new URLSearchParams({ [parameter]: text, limit: String(shown + 1) })}`);
  const byID = await find('search');
  if (!text || byID.length > shown) return byID;
  return [...new Map([...byID, ...await find('contains')].map((app) => [app.id, app])).values()];
}

/** @param {{chosen: string, seen: string[], hrefOf: (app: string) => string}} options seen are offered if the apps cannot be listed */
export function openSwitcher({ chosen, seen, hrefOf }) {
  const input = el('input', { type: 'search', 'aria-label': 'Find an app', placeholder: 'Find an app by ID or name', autocomplete: 'off', spellcheck: 'false', maxlength: 256 });
  const list = el('div', { class: 'choices' }), state = el('p', { class: 'note', role: 'status' }, 'Loading…');
  const form = el('form', { onsubmit: chooseFirst }, input, list, state);
  const dialog = el('dialog', { class: 'switcher', 'aria-label': 'Choose an app', onkeydown: navigate }, form);
  let typing = 0, searches = 0;

  /** @param {App} app */
  const choice = ({ id, name }) => el('a', { href: hrefOf(id), 'aria-current': id === chosen && 'true', onclick: () => dialog.close() },
    el('span', {}, visible(id || 'All apps')), name !== id && name && el('small', {}, visible(name)));

  async function search() {
    clearTimeout(typing);
    const mine = ++searches, text = input.value.trim();
    let problem = '';
    const apps = await findApps(text).catch((e) => {
      problem = e.anonymous ? 'Type the ID of an app, or sign in to search all apps.' : `The apps cannot be listed: ${e.message}.`;
      return [...new Set([text, ...seen])].filter((id) => id && id.includes(text)).map((id) => ({ id }));
    });
    if (mine !== searches) return;
    list.replaceChildren(...[...(text ? [] : [{ id: '' }]), ...apps.slice(0, shown)].map(choice));
    const rest = apps.length > shown ? `These are the first ${shown}. Type to find others.` : '';
    say(state, problem || (apps.length ? rest : 'No app was found.'));
  }

  /** @param {Event} event */
  async function chooseFirst(event) {
    event.preventDefault();
    await search();
    if (dialog.open) list.firstChild?.click();
  }

  /** @param {KeyboardEvent} event */
  function navigate(event) {
    if (event.key === 'Escape') dialog.close(); // a search field would only be cleared
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (!step) return;
    event.preventDefault();
    const stops = [input, ...list.children];
    stops.at((stops.indexOf(document.activeElement) + step) % stops.length).focus();
  }

  input.addEventListener('input', () => {
    clearTimeout(typing);
    typing = setTimeout(search, typingPause);
  });
  dialog.addEventListener('click', (/** @type {Event} */ event) => event.target === dialog && dialog.close()); // the backdrop
  dialog.addEventListener('close', () => {
    clearTimeout(typing);
    dialog.remove();
  });
  document.body.append(dialog);
  dialog.showModal();
  search();
}
