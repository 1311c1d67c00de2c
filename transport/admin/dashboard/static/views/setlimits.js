// The limits of an app or an account, to be changed.
import { read } from '../api.js';
import { change, locked, look, path } from '../control.js';
import { el, note, say, table } from '../dom.js';
import { bytes, defaultSoft, exactBytes, failed, isByteLimit, parseBytes, used } from '../format.js';

const states = { calm: ['good', 'within'], approaching: ['warn', 'near'], exceeded: ['bad', 'exceeded'] };

// setLimits edits the limits at apps/ID or accounts/ID.
export function setLimits(kind, id) {
  const where = `${path(kind, id)}/limits`;
  const list = table('Limits to set', ['Limit', ['Now', 'number minor'], 'Soft', 'Hard', ['State', 'minor']], { id: 'set-limits' });
  const answer = el('p', { class: 'note', role: 'status' }), button = el('button', { class: 'first' }, 'Save');
  const body = el('form', { novalidate: true }, note('Loading…'));
  const plan = el('select');
  let rows = []; // {name, soft, hard, was}

  function show(got, plans, texts) {
    rows = Object.entries(texts).map(([name, about]) => {
      const was = (got.own ?? got.limits)[name] ?? {}, planned = (!was.hard && got.limits[name]) || {}, now = got.now[name];
      const sized = isByteLimit(name), exact = sized ? exactBytes : String, rounded = sized ? bytes : String;
      const input = (which) => {
        const fallback = planned[which] ?? (which === 'soft' && defaultSoft(name, got.limits[name]?.hard));
        return el('input', {
          inputmode: sized ? 'text' : 'numeric', autocomplete: 'off', size: 8, value: was[which] ? exact(was[which]) : '', placeholder: fallback ? rounded(fallback) : 'none',
          'aria-label': `${which === 'soft' ? 'Soft' : 'Hard'} limit ${name}`,
        });
      };
      const [cls, text] = states[now?.level] ?? ['', ''];
      const r = { name, was, soft: input('soft'), hard: input('hard') };
      r.node = el('tr', {}, el('th', { scope: 'row' }, name, el('small', {}, ` ${about}`)), el('td', { class: 'number minor' }, now ? used(name, now.value) : ''), el('td', { 'data-label': 'Soft' }, r.soft), el('td', { 'data-label': 'Hard' }, r.hard), el('td', { class: 'minor' }, el('span', { class: `state ${cls}` }, text)));
      return r;
    });
    list.body.replaceChildren(...rows.map((r) => r.node));
    plan.was = got.plan ?? '';
    plan.replaceChildren(...[...new Set(['', ...plans.map((p) => p.id), plan.was])].map((p) => el('option', { value: p, selected: p === plan.was }, p || 'none')));
    body.replaceChildren(el('div', { class: 'controls', hidden: plan.length < 2 }, el('label', {}, 'Plan ', plan), note('The plan supplies the limits that are left empty below.')), list.node, el('div', { class: 'controls' }, button), answer);
  }

  // A text that is no number is sent as it is, so that the node explains what is wrong.
  function value(name, input) {
    const text = input.value.trim();
    if (text === '') return null;
    if (isByteLimit(name)) return parseBytes(text) ?? text;
    return /^\d+$/.test(text) ? Number(text) : text;
  }
  body.addEventListener('submit', async (e) => {
    e.preventDefault();
    const set = plan.value === plan.was ? {} : { plan: plan.value || null };
    for (const r of rows) {
      for (const part of ['soft', 'hard']) { // one that is as it was may have been changed by somebody else since
        const to = value(r.name, r[part]);
        if (to !== (r.was[part] || null)) (set[r.name] ??= {})[part] = to;
        r[part].removeAttribute('aria-invalid');
      }
    }
    button.disabled = true;
    say(answer, '', 'note');
    try {
      await change('PATCH', where, set);
      await load();
      say(answer, 'Saved.', 'note good');
    } catch (error) {
      for (const d of error.details ?? []) {
        const [name, which] = d.field.split('.');
        rows.find((r) => r.name === name)?.[which ?? 'hard']?.setAttribute('aria-invalid', 'true');
      }
      say(answer, error.details?.length ? `Not saved: ${error.details.map((d) => `${d.field} ${d.message}`).join('. ')}.` : failed('saved', error), 'note bad');
    }
    button.disabled = false;
  });

  async function load() {
    try {
      const [got, plans, api] = await Promise.all([look(where), look('plans?limit=1000'), read('../openapi.json')]);
      show(got, plans, Object.fromEntries(Object.entries(api.components.schemas.LimitSet.properties).filter(([k]) => k !== 'plan').map(([k, v]) => [k, v.description])));
    } catch (e) {
      body.replaceChildren(locked(e, load), answer);
    }
  }
  load();
  return el('div', {}, note('A hard limit rejects requests, and a soft limit only triggers a warning. The soft limit defaults to 80% of the hard limit. Sizes can have a unit, such as 64 KB or 1.5 GB.'), body);
}
