// The Customers page, which lists the accounts, and the page of one account.
import { whileShown } from '../api.js';
import { collection, confirmed } from '../collection.js';
import { change, locked, look, path } from '../control.js';
import { el, labeled, name, note, say, section, table, visible } from '../dom.js';
import { bytes, count, failed, none, parseZone } from '../format.js';
import { link, moved } from '../router.js';
import { daysOf, downloadCSV, isOfEarlierCustomer, plansOf, readBilling } from '../statements.js';
import { plans } from './plans.js';
import { scopeUsage } from './scopeusage.js';
import { planField, setLimits } from './setlimits.js';
import { usageLinks } from './usagelinks.js';

/** @import {Cycle, Statement} from '../statements.js' */
/** @import {Choice} from '../usagereport.js' */
/** @typedef {{id: string, name?: string, plan?: string, status?: string, apps: string[], moreApps?: boolean, timezone?: string, billingDay?: number}} Account */

const statementsPerPage = 6;
const refreshPause = 3000; // ms

const fields = async () => [
  { name: 'id', label: 'Id', kind: 'text', hint: 'generated if empty', about: 'It cannot be changed.', once: true },
  { name: 'name', label: 'Name', kind: 'text', hint: 'such as Acme Inc.', empty: 'id' },
  await planField(),
  { name: 'status', label: 'Status', kind: 'choice', options: [['active'], ['suspended']], about: 'The apps of a suspended account refuse all clients.' },
  { name: 'timezone', label: 'Time zone', kind: 'text', parse: parseZone, hint: 'UTC', about: 'Such as Europe/Berlin. A change applies from the next billing cycle.' },
  { name: 'billingDay', label: 'Billing day', kind: 'number', hint: '1', about: 'The day on which cycles begin, from 1 to 31. Shorter months use their last day.' },
];

/**
 * @param {Account} a
 * @param {number} most
 */
function appLinks({ apps, moreApps }, most) {
  if (!apps.length) return 'No apps';
  return el('span', {}, apps.slice(0, most).flatMap((id, i) => [i > 0 && ', ', el('a', { href: link('app', { id }) }, visible(id))]),
    apps.length > most && ` and ${moreApps ? 'over ' : ''}${count(apps.length - most)} more`);
}

/** @type {[string, (a: Account) => Node | string][]} */
const columns = [
  ['Account', (a) => el('a', { href: link('account', { id: a.id }) }, name(a.id))],
  ['Name', (a) => visible(a.name ?? none)],
  ['Plan', (a) => visible(a.plan ?? none)],
  ['Status', ({ status = 'active' }) => el('span', { class: `state ${status === 'active' ? 'good' : 'warn'}` }, status)],
  ['Apps', (a) => appLinks(a, 3)],
];

export function accounts() {
  const planList = plans(); // it counts the accounts of each plan
  addEventListener('configured', planList.reload);
  return {
    title: 'Customers', end: () => removeEventListener('configured', planList.reload),
    parts: [el('section', { 'aria-label': 'Customers' }, collection({
      where: 'accounts', one: 'account', fields, columns, paged: true, searchHint: 'ID, name, plan or status',
      about: 'Each customer has an account, whose apps share a plan and a bill. Open an account to see its usage and statements.',
      loses: () => 'Its plan, limits and usage links are lost. Its statements are kept.',
      made: (/** @type {Account} */ a) => el('span', {}, ' ', el('a', { href: link('account', { id: a.id }) }, 'Open it'), '.'),
    })), section('Plans', {}, planList)],
  };
}

/**
 * Returns the button that suspends or resumes an account.
 * @param {Account} a
 * @param {() => Promise<void>} reload
 */
function suspension({ id, status }, reload) {
  const resumes = status === 'suspended', answer = el('p', { class: 'note bad', role: 'alert' });
  const button = el('button', { type: 'button', class: resumes && 'first', onclick: toggle }, resumes ? 'Resume account' : 'Suspend account');
  async function toggle() {
    const agreed = resumes || await confirmed(`Suspend account ${visible(id)}? The clients of all its apps are disconnected.`, 'Suspend');
    if (!agreed) return;
    button.disabled = true;
    say(answer, '');
    try {
      await change('PATCH', path('accounts', id), { status: resumes ? 'active' : 'suspended' });
      await reload();
    } catch (e) {
      say(answer, failed(resumes ? 'resumed' : 'suspended', e));
    }
    button.disabled = false;
  }
  return el('div', { class: 'controls', hidden: status === 'deleting' }, button, answer);
}

/**
 * Returns the line of facts that heads an account's page, and the section that ends it.
 * @param {string} id
 */
function summaryOf(id) {
  const facts = el('div', { class: 'stack' }, note('Loading…')), status = el('div', { class: 'stack' });
  let shown = ''; // the account as JSON
  async function load() {
    try {
      /** @type {Account} */
      const a = await look(path('accounts', id)), suspended = a.status === 'suspended';
      if (JSON.stringify(a) === shown) return;
      shown = JSON.stringify(a);
      facts.replaceChildren(note(a.name && `${visible(a.name)} · `, a.plan ? `Plan ${visible(a.plan)}` : 'No plan', ` · Billing day ${a.billingDay ?? 1}, ${a.timezone ?? 'UTC'} · `, appLinks(a, 10),
        ' · ', el('a', { href: link('apps', { account: id }) }, 'Create an app')));
      if (suspended) facts.prepend(el('p', { class: 'notice bad' }, 'This account is suspended, so its apps refuse all clients. Resume it at the end of this page.'));
      status.replaceChildren(note(`The status is ${a.status}. The apps of a suspended account refuse all clients, and keep their settings and data.`), suspension(a, load));
    } catch (e) {
      const isGone = /** @type {any} */ (e).status === 404;
      shown = '';
      status.replaceChildren();
      facts.replaceChildren(isGone ? note('This account does not exist. A deleted account keeps its statements.') : locked(e, load));
    }
    ending.hidden = !status.children.length;
  }
  const ending = section('Suspension', { hidden: true }, status);
  load();
  whileShown(facts, async () => shown && load(), refreshPause);
  return { facts, ending };
}

/** @param {boolean} ofAll whether the rows name their accounts */
export const statementTable = (ofAll) => table('Statements', [...(ofAll ? ['Account'] : []), 'Billing cycle', 'Plan', 'Figures',
  ['Messages', 'number'], ['Data', 'number'], ['Peak connections', 'number'], ['Peak channels', 'number']], { stacked: true });

/**
 * @param {Statement} s
 * @param {boolean} ofAll
 * @param {Cycle} [current] the account's running cycle
 */
export function statementRow(s, ofAll, current) {
  const [row] = s.rows, href = link('account', { id: s.account, period: s.id });
  const customer = isOfEarlierCustomer(s, current) ? ', earlier customer with this ID' : s.incarnation > 1 && `, customer ${s.incarnation} with this ID`;
  const remarks = el('small', {}, s.timezone, customer, Boolean(s.deleted) && ', deleted', s.revision > 1 && `, revision ${s.revision}`);
  const head = ofAll
    ? [el('th', { scope: 'row' }, el('a', { href }, name(s.account))), el('td', {}, el('span', {}, daysOf(s), ' ', remarks))]
    : el('th', { scope: 'row' }, el('a', { href }, daysOf(s)), ' ', remarks);
  return el('tr', {}, head, el('td', {}, plansOf(row)), el('td', {}, el('span', { class: `state ${s.complete ? 'good' : 'warn'}` }, s.complete ? 'complete' : 'incomplete')),
    [count(row.messages.total), bytes(row.bytes.total), count(row.connections.peak), count(row.channels.peak)].map((text) => el('td', { class: 'number' }, text)));
}

/** @param {string} id */
function statementsOf(id) {
  const list = statementTable(false), outcome = el('p', { class: 'note bad', role: 'alert' });
  /** @param {number} incarnation the file may be passed on to this customer, so it omits the earlier ones */
  const download = (incarnation) => downloadCSV(look, () => ({ path: `${path('accounts', id, 'statements')}?rows=periods&incarnation=${incarnation}`, file: `statements-${id}` }), outcome);
  let hasOwn = false, hasEarlier = false; // among the listed statements
  const footer = el('div', { class: 'controls' });
  async function load(after = '') {
    footer.replaceChildren(note('Loading…'));
    try {
      const { statements, current, next } = await readBilling(look, path('accounts', id, 'statements'), statementsPerPage, after);
      list.body.append(...statements.map((s) => labeled(list.body, statementRow(s, false, current))));
      list.node.hidden = !list.body.children.length;
      footer.replaceChildren(note(list.node.hidden && 'There are no statements yet. ',
        current && ['The current cycle is ', el('a', { href: link('account', { id }) }, daysOf(current)), '.']));
      hasOwn ||= statements.some((s) => !isOfEarlierCustomer(s, current));
      hasEarlier ||= statements.some((s) => isOfEarlierCustomer(s, current));
      if (hasEarlier) footer.append(note('To download a statement of an earlier customer, open it.'));
      if (hasOwn) footer.prepend(el('button', { type: 'button', onclick: () => download(current?.incarnation ?? 1) }, 'Download statements'));
      if (next) footer.prepend(el('button', { type: 'button', onclick: () => load(next) }, 'Older statements'));
    } catch (e) {
      footer.replaceChildren(locked(e, () => load(after)));
    }
  }
  load();
  return section('Statements', {}, list.node, footer, outcome);
}

/**
 * @param {Choice & {id?: string}} params
 * @param {{summary: any}} world
 */
export function account({ id = 'default', ...params }, world) {
  const { facts, ending } = summaryOf(id), usage = scopeUsage('account', id, params, (chosen) => moved('account', { id, ...chosen }));
  return {
    title: `Account ${visible(id)}`, of: 'customers', end: usage.end,
    heading: el('div', { class: 'heading' }, el('p', {}, el('a', { href: link('customers') }, 'Customers'), ' /'), el('h1', {}, 'Account ', name(id))),
    parts: [facts, ...usage.parts, statementsOf(id), usageLinks(id, world), section('Set limits', {}, setLimits('accounts', id)), ending],
  };
}
