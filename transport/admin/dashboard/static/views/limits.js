// How the limits that are set stand.
import { cells, el, name, note, rows, say, table } from '../dom.js';
import { count, limitValue, used, when } from '../format.js';
import { link } from '../router.js';

const states = { calm: ['good', 'within'], approaching: ['warn', 'near'], exceeded: ['bad', 'exceeded'] };

const scopeLink = (l) => el('a', { href: l.scope === 'app' ? link('app', { id: l.id, part: 'limits' }) : link('account', { id: l.id }) }, name(l.id));

export function limits({ of }) {
  const state = note('Loading…');
  const list = table('Limits', ['Of', 'Limit', ['Now', 'number'], ['Soft', 'number'], ['Hard', 'number'], 'State'], { id: 'limits-table' });
  function summary(s) {
    const all = s.limits ?? [];
    const met = all.filter((l) => l.level !== 'calm').length, set = s.limits_set ?? all.length, part = set > all.length; // the summary has a part of them
    say(state, !all.length ? 'No limits are set.'
      : `${count(set)} ${set === 1 ? 'limit is' : 'limits are'} set, ${part && met === all.length ? 'at least ' : ''}${met ? count(met) : 'none'} near or exceeded.${part ? ` Showing ${count(all.length)}, with exceeded and nearly reached limits first. Each app’s page lists all of its limits.` : ''}`);
    rows(list.body, all, 'No limits.', (l) => JSON.stringify([l.scope, l.id, l.limit]),
      (l) => el('tr', { class: `${l.scope} ${l.id}` === of ? 'chosen' : undefined }, el('td', {}, `${l.scope} `, scopeLink(l)), el('td', {}, l.limit, el('small', {}, ` ${l.unit}`)), ...['Now', 'Soft', 'Hard'].map((label) => el('td', { class: 'number', 'data-label': label })), el('td', {}, el('span'))),
      (row, l) => {
        cells(row, 2, [used(l.limit, l.value), l.soft ? limitValue(l.limit, l.soft) : '–', l.hard ? limitValue(l.limit, l.hard) : '–']);
        const [cls, text] = states[l.level] ?? ['warn', l.level];
        say(row.lastChild.firstChild, l.level !== 'calm' && l.since_ms ? `${text} since ${when(l.since_ms)}` : text, `state ${cls}`);
      });
  }
  return { title: 'Limits', parts: [el('section', { 'aria-label': 'Limits' }, state, list.node,
    note('Limits are set for ', el('a', { href: link('apps') }, 'an app'), ' or for ', el('a', { href: link('account', { id: 'default' }) }, 'all apps of the account'), '.'))], summary };
}
