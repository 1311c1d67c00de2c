// The usage of one account or app, a search for another one, and one page of all customers.
import { locked, look, path } from '../control.js';
import { el, name, note, section, table, visible } from '../dom.js';
import { bytes, count } from '../format.js';
import { link, moved } from '../router.js';
import { appsOf, usageReport } from '../usagereport.js';

const accountsPerPage = 25, rowsShown = 200, suggestions = 10;
const typingPause = 200; // ms

/**
 * Returns a table of the apps that retain the most memory.
 * @param {{app?: string, retainedBytes?: number}[]} rows
 */
function memoryByApp(rows) {
  const apps = rows.filter((r) => r.app).map(({ app = '', retainedBytes = 0 }) => ({ app, retainedBytes })).sort((a, b) => b.retainedBytes - a.retainedBytes);
  const list = table('Memory by app', ['App', ['Retained now', 'number']]);
  list.body.append(...apps.slice(0, 20).map(({ app, retainedBytes }) => el('tr', {}, el('th', { scope: 'row' }, visible(app)), el('td', { class: 'number' }, bytes(retainedBytes)))));
  return section('Memory', {}, list.node, note('Channels, messages and presence in memory, without replicas. At most 20 apps are listed.'));
}

/**
 * Returns a row of the table of customers.
 * @param {any} r of a report
 * @param {Record<string, string>} period the parameters that a link to another scope keeps
 * @param {string} chosen
 */
function customerRow(r, period, chosen) {
  const of = r.app ? `app/${r.app}` : `account/${r.account}`, id = name(r.app ?? r.account);
  return el('tr', { class: r.app ? 'of-account' : undefined, 'aria-current': of === chosen && !r.deleted && 'true' },
    el('th', { scope: 'row' }, r.deleted ? [id, el('small', {}, ' deleted')] : el('a', { href: link('usage', { of, ...period }) }, id)), el('td', {}, visible(r.plan ?? '–')),
    el('td', { class: 'number' }, count(r.messages.total)),
    [bytes(r.bytes.total), count(r.connections.peak), count(r.channels.peak), bytes(r.storedBytes)].map((text) => el('td', { class: 'number minor' }, text)));
}

/**
 * Returns a table of accounts and their apps, which loads one page at a time.
 * @param {string} query the parameters of the period
 * @param {Record<string, string>} period
 * @param {string} chosen
 */
function customers(query, period, chosen) {
  const list = table('Usage of all customers', ['Account or app', 'Plan', ['Messages', 'number'], ['Data', 'number minor'], ['Peak connections', 'number minor'],
    ['Peak channels', 'number minor'], ['Stored', 'number minor']], { id: 'customers', tall: true });
  const footer = el('div', { class: 'controls' });

  /** @param {string[]} cursors of the pages up to the one to show */
  async function show(cursors) {
    try {
      const { rows, next } = await look(`usage?${query}&limit=${accountsPerPage}&after=${encodeURIComponent(cursors.at(-1) ?? '')}`);
      list.body.replaceChildren(...rows.slice(0, rowsShown).map((/** @type {any} */ r) => customerRow(r, period, chosen)));
      footer.replaceChildren(...[
        cursors.length > 0 && el('button', { type: 'button', onclick: () => show(cursors.slice(0, -1)) }, 'Previous accounts'),
        next && el('button', { type: 'button', onclick: () => show([...cursors, next]) }, 'Next accounts'),
        rows.length > rowsShown && note(`Showing ${rowsShown} of the ${count(rows.length)} rows of these accounts. The CSV of all accounts has every row.`),
      ].filter(Boolean));
    } catch (e) {
      footer.replaceChildren(locked(e, () => show(cursors)));
    }
  }

  show([]);
  return section('All usage in this period', { class: 'with-others' }, list.node, footer);
}

/**
 * Returns the scopes whose IDs begin with a text, such as account/acme.
 * @param {string} text it may begin with account/ or app/
 * @returns {Promise<string[]>}
 */
async function findScopes(text) {
  const [, only, prefix] = /^(?:(account|app)[/ ])?(.*)$/s.exec(text.trim()) ?? [];
  const lists = await Promise.all((only ? [only] : ['account', 'app']).map(async (kind) => {
    /** @type {{id: string}[]} */
    const found = await look(`${kind}s?search=${encodeURIComponent(prefix)}&limit=${suggestions}`);
    return found.filter(({ id }) => id.startsWith(prefix)).slice(0, suggestions).map(({ id }) => `${kind}/${id}`); // an older node ignores the parameters
  }));
  const isExact = (/** @type {string} */ scope) => Number(scope.endsWith(`/${prefix}`));
  return lists.flat().sort((a, b) => isExact(b) - isExact(a));
}

/**
 * Returns the account default if it has an app, or else the account of the first app.
 * @returns {Promise<string | undefined>}
 */
async function firstAccount() {
  const [own, all] = await Promise.all([look('accounts/default/apps?limit=1'), look('apps?limit=1')]);
  return (own[0] ?? all[0])?.accountId;
}

/** @param {{of?: string, period?: string, from?: string, to?: string}} params */
export function usage(params) {
  let scope = params.of ?? '', searches = 0, ended = false;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  let typing;
  const options = el('datalist', { id: 'usage-scopes' });
  const field = el('input', { type: 'search', list: 'usage-scopes', value: scope, autocomplete: 'off', spellcheck: 'false', placeholder: 'The start of an ID', oninput: suggest, onchange: choose });
  const allAccounts = el('button', { type: 'button', class: 'with-customers', onclick: () => report.download({ read: look, usage: 'usage?', id: 'all' }) }, 'CSV of all accounts');

  const report = usageReport(params, () => {
    if (!scope) throw new Error('no account or app is selected');
    const [kind, id] = scope.split('/'), where = path(`${kind}s`, id);
    return { read: look, id, usage: `usage?${new URLSearchParams({ [kind]: id })}&`, stats: `${where}/stats`, limits: `${where}/limits`, statements: kind === 'account' ? `${where}/statements` : undefined };
  }, ({ report: { rows }, query, chosen, current, isStatement }) => {
    moved('usage', { of: scope, ...chosen });
    if (isStatement) return [appsOf(rows)];
    const others = scope.startsWith('app/') ? [] : [customers(query, chosen, scope)];
    return [...others, ...(current ? [memoryByApp(rows)] : [])];
  }, locked);

  async function openFirst() {
    try {
      const id = await firstAccount();
      if (ended || scope) return;
      if (!id) {
        report.shown.replaceChildren(note('There are no apps yet, so there is no usage.'));
        return;
      }
      field.value = scope = `account/${id}`;
      report.load();
    } catch (e) {
      report.shown.replaceChildren(locked(e, openFirst));
    }
  }

  function suggest() {
    clearTimeout(typing);
    typing = setTimeout(async () => {
      const mine = ++searches, found = await findScopes(field.value).catch(() => []); // choose reports the error
      if (mine === searches) options.replaceChildren(...found.map((value) => el('option', { value })));
    }, typingPause);
  }

  async function choose() {
    const text = field.value;
    if (!text.trim()) return;
    try {
      const [best] = await findScopes(text);
      if (text !== field.value) return;
      if (!best) throw new Error(`no account or app begins with “${visible(text)}”`);
      field.value = scope = best;
      report.load();
    } catch (e) {
      report.end();
      report.shown.replaceChildren(locked(e, choose));
    }
  }

  /** @param {Event} event */
  const stay = (event) => event.preventDefault();
  const form = el('form', { class: 'controls', onsubmit: stay }, el('label', { class: 'with-customers' }, 'Account or app ', field), options, report.controls, allAccounts, report.outcome);
  if (scope) report.load();
  else openFirst();
  return {
    title: 'Usage',
    parts: [el('section', { 'aria-label': 'Scope and period' }, form), report.shown],
    end() {
      ended = true;
      clearTimeout(typing);
      report.end();
    },
  };
}
