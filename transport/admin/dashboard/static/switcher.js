// The dialog that chooses an app or an account. The node does the searching, and returns only the first matches.
import { look } from './control.js';
import { el, say, visible } from './dom.js';
import { installation } from './installation.js';
import { link, place } from './router.js';

/** @typedef {{id: string, name?: string, isAccount?: boolean}} Scope */

const appsShown = 10, accountsShown = 5;
const typingPause = 200; // ms

/**
 * Returns the account that an address names, or "".
 * @param {{view: string, params: Record<string, string>}} at
 */
export function accountOf({ view, params }) {
  if (view === 'account') return params.id ?? 'default';
  return view === 'usage' && params.of?.startsWith('account/') ? params.of.slice('account/'.length) : '';
}

/** @type {(list: string, parameter: string, text: string, most: number) => Promise<Scope[]>} */
const find = (list, parameter, text, most) => look(`${list}?${new URLSearchParams({ [parameter]: text, limit: String(most + 1) })}`);

/** @type {(first: Scope[], second: Scope[]) => Scope[]} */
const union = (first, second) => [...new Map([...first, ...second].map((scope) => [scope.id, scope])).values()];

/**
 * Searches the indexes of IDs first, because a search for any part of an ID or name reads all apps or accounts.
 * @param {string} text
 * @returns {Promise<{scopes: Scope[], more: boolean}>}
 */
async function findScopes(text) {
  let apps = await find('apps', 'search', text, appsShown);
  const withAccounts = installation.hasCustomers && (Boolean(text) || apps.length <= appsShown);
  let accounts = withAccounts ? await find('accounts', 'search', text, accountsShown) : [];
  const isFull = () => apps.length > appsShown || accounts.length > accountsShown;
  if (text && apps.length <= appsShown) apps = union(apps, await find('apps', 'contains', text, appsShown));
  const isSettled = isFull() || [...apps, ...accounts].some(({ id }) => id === text);
  if (text && withAccounts && !isSettled) accounts = union(accounts, await find('accounts', 'contains', text, accountsShown));
  const scopes = [...apps.slice(0, appsShown), ...accounts.slice(0, accountsShown).map((account) => ({ ...account, isAccount: true }))];
  return { scopes: scopes.sort((a, b) => Number(b.id === text) - Number(a.id === text)), more: isFull() };
}

/** @param {{chosen: string, seen: string[], hrefOf: (app: string) => string}} options seen are offered if the apps cannot be listed */
export function openSwitcher({ chosen, seen, hrefOf }) {
  const what = installation.hasCustomers ? 'app or account' : 'app', account = accountOf(place());
  const input = el('input', { type: 'search', 'aria-label': `Find an ${what}`, placeholder: `Find an ${what} by ID or name`, autocomplete: 'off', spellcheck: 'false', maxlength: 256 });
  const list = el('div', { class: 'choices' }), state = el('p', { class: 'note', role: 'status' }, 'Loading…');
  const form = el('form', { onsubmit: chooseFirst }, input, list, state);
  const dialog = el('dialog', { class: 'switcher', 'aria-label': `Choose an ${what}`, onkeydown: navigate }, form);
  let typing = 0, searches = 0;

  /** @param {Scope} scope */
  function choice({ id, name, isAccount }) {
    const isChosen = isAccount ? id === account : !account && id === chosen;
    return el('a', { href: isAccount ? link('account', { id }) : hrefOf(id), 'aria-current': isChosen && 'true', onclick: () => dialog.close() },
      el('span', {}, isAccount && 'Account ', visible(id || 'All apps')), name !== id && name && el('small', {}, visible(name)));
  }

  async function search() {
    clearTimeout(typing);
    const mine = ++searches, text = input.value.trim();
    let problem = '';
    const { scopes, more } = await findScopes(text).catch((e) => {
      problem = e.anonymous ? 'Type the ID of an app, or sign in to search all apps.' : `The apps cannot be listed: ${e.message}.`;
      const ids = [...new Set([text, ...seen])].filter((id) => id && id.includes(text));
      return { scopes: ids.slice(0, appsShown).map((id) => ({ id })), more: false };
    });
    if (mine !== searches) return;
    list.replaceChildren(...[...(text ? [] : [{ id: '' }]), ...scopes].map(choice));
    const rest = more ? `These are the first ${scopes.length}. Type to find others.` : '';
    say(state, problem || (scopes.length ? rest : `No ${what} was found.`));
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
