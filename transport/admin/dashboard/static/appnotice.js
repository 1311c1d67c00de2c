// The notice on every page of an app that serves no clients.
import { el, name, sync, visible } from './dom.js';
import { link, place } from './router.js';

/** @import {AppState} from './chosenapp.js' */

const viewsOfCluster = ['nodes', 'apps', 'customers', 'account', 'plan'];

/**
 * @param {AppState & {disabled?: boolean}} state
 * @returns {(Node | string)[]}
 */
function textOf({ app, account, disabled, suspended }) {
  if (!account) return ['App ', name(app), ' has been deleted, or never existed. Only its past usage and events can remain.'];
  const causes = [
    disabled && ['it is disabled. Its status is under ', el('a', { href: link('apps') }, 'Apps')],
    suspended && ['its account ', el('a', { href: link('account', { id: account }) }, visible(account)), ' is suspended'],
  ].filter((cause) => Array.isArray(cause));
  return causes.flatMap((cause, i) => [i ? ' It also refuses them because ' : 'This app refuses all clients, because ', ...cause, '.']);
}

export function appNotice() {
  const node = el('div', { class: 'notices', id: 'app-notice' });
  /** @param {AppState | null} state */
  function show(state) {
    const text = state && !viewsOfCluster.includes(place().view) ? textOf(state) : [];
    document.body.classList.toggle('app-deleted', text.length > 0 && !state?.account); // hides the class needs-app
    const notices = text.length ? [el('p', { class: 'notice bad', role: 'status' }, text)] : [];
    sync(node, notices, (/** @type {HTMLElement} */ p) => p.textContent, (/** @type {HTMLElement} */ p) => p);
  }
  return { node, show };
}
