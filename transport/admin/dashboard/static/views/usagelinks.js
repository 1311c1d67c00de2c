// The links with which a customer opens its own usage page. Each contains an account token.
import { collection } from '../collection.js';
import { clientOrigin, command } from '../commands.js';
import { change, path } from '../control.js';
import { el, name, section, visible } from '../dom.js';
import { none, when } from '../format.js';

/** @typedef {{id: string, name?: string, created: number, expires?: number, page?: string}} Token */

/** @type {[string, (t: Token) => Node | string][]} */
const columns = [['Id', (t) => name(t.id)], ['Name', (t) => visible(t.name ?? none)], ['Created', (t) => when(t.created)], ['Expires', (t) => (t.expires ? when(t.expires) : 'never')]];

/**
 * @param {string} account
 * @param {{summary: any}} world
 */
export const usageLinks = (account, world) => section('Usage links', {}, collection({
  where: path('accounts', account, 'tokens'), one: 'usage link', offers: [],
  about: 'A link shows this account’s usage, limits and statements to anyone who has it, and nothing else.',
  fields: [
    { name: 'name', label: 'Name', kind: 'text', hint: 'such as Finance team' },
    { name: 'duration', label: 'Valid for', kind: 'duration', hint: 'until it is revoked', about: 'Such as 12h or 30d.' },
  ],
  columns,
  made: (/** @type {Token} */ t) => el('span', {}, ' Copy it now, because it is shown only once. If clients connect through a proxy, replace the host.', command(clientOrigin(world.summary) + t.page)),
  actions: [[
    'Revoke', (/** @type {Token} */ t) => change('DELETE', path('accounts', account, 'tokens', t.id)),
    (/** @type {Token} */ t) => `Revoke usage link ${visible(t.name ?? t.id)}? It stops working for everyone who has it.`,
  ]],
}));
