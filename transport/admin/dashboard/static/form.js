// Forms for what the control API takes. A field is {name, label, kind, hint, options, once}: name is its path in the body, kind one of
// text, long, number, check, choice, lines and json, and once says that it is set when the thing is made, and never again. merged is for an
// object that the API merges with the one it has: a name that was removed is sent as null. empty is for a field that the API cannot
// empty: the member of the item that is sent instead.
import { el, say } from './dom.js';
import { failed } from './format.js';

const at = (value, path) => path.split('.').reduce((v, k) => v?.[k], value);

function put(body, path, value) {
  const keys = path.split('.'), last = keys.pop();
  let v = body;
  for (const k of keys) v = v[k] ??= {};
  v[last] = value;
}

const isObject = (v) => v !== null && typeof v === 'object' && !Array.isArray(v);

// merging is the JSON merge patch (RFC 7396) that makes value of was, whose members are no objects. It has only what differs: the rest may
// have been changed by somebody else since.
function merging(was, value) {
  if (!isObject(was) || !isObject(value)) return value;
  const differ = Object.keys({ ...was, ...value }).filter((name) => was[name] !== value[name]);
  return Object.fromEntries(differ.map((name) => [name, value[name] ?? null]));
}

// Each kind writes a value into its element and reads it. Empty is undefined.
const kinds = {
  text: { make: (f) => el('input', { autocomplete: 'off', spellcheck: 'false', placeholder: f.hint }), write: (n, v) => { n.value = v ?? ''; }, read: (n) => n.value.trim() || undefined },
  number: { make: (f) => el('input', { inputmode: 'numeric', autocomplete: 'off', placeholder: f.hint }), write: (n, v) => { n.value = v ?? ''; }, read: (n) => (n.value.trim() === '' ? undefined : /^\d+$/.test(n.value.trim()) ? Number(n.value) : n.value.trim()) },
  check: { make: () => el('input', { type: 'checkbox' }), write: (n, v) => { n.checked = Boolean(v); }, read: (n) => n.checked },
  choice: { make: (f) => el('select', {}, ...f.options.map(([value, text]) => el('option', { value }, text ?? value))), write: (n, v) => { n.value = v ?? n.options[0].value; }, read: (n) => n.value || undefined },
  lines: { make: (f) => el('textarea', { rows: 2, spellcheck: 'false', placeholder: f.hint }), write: (n, v) => { n.value = (v ?? []).join('\n'); }, read: (n) => (n.value.trim() ? n.value.split('\n').map((l) => l.trim()).filter(Boolean) : undefined) },
  json: {
    make: (f) => el('textarea', { rows: 4, class: 'id', spellcheck: 'false', placeholder: f.hint }), write: (n, v) => { n.value = v === undefined ? '' : JSON.stringify(v, null, 2); },
    read(n) {
      if (!n.value.trim()) return undefined;
      try {
        return JSON.parse(n.value);
      } catch (e) {
        throw new Error(`This is not JSON: ${e.message}`);
      }
    },
  },
};

// form edits item (null for a new one). save(body) sends what has changed: null for what was emptied. Errors of the API are shown at
// their fields.
export function form({ fields, item, title, verb, save, cancel }) {
  const shown = fields.filter((f) => !item || !f.once);
  const inputs = shown.map((f) => {
    const input = kinds[f.kind].make(f), problem = el('span', { class: 'problem' });
    kinds[f.kind].write(input, item ? at(item, f.name) : f.start);
    if (f.needed) input.required = true;
    const about = f.about && el('small', {}, f.about);
    return { f, input, problem, node: f.kind === 'check' ? el('label', { class: 'check' }, input, f.label, about, problem) : el('label', { class: ['lines', 'json'].includes(f.kind) ? 'long' : undefined }, f.label, input, about, problem) };
  });
  const answer = el('p', { class: 'note bad', role: 'alert' });
  const button = el('button', { class: 'first' }, verb);

  function read() {
    const body = {};
    let sound = true;
    for (const { f, input, problem } of inputs) {
      say(problem, '');
      input.removeAttribute('aria-invalid');
      try {
        const value = kinds[f.kind].read(input) ?? (item && f.empty ? at(item, f.empty) : undefined), was = item ? at(item, f.name) ?? (f.kind === 'check' ? false : undefined) : undefined;
        if (JSON.stringify(value) === JSON.stringify(was)) continue;
        put(body, f.name, value === undefined ? null : f.merged ? merging(was, value) : value);
      } catch (e) {
        sound = wrong({ input, problem }, e.message);
      }
    }
    return sound && body;
  }
  function wrong({ input, problem }, text) {
    say(problem, text);
    input.setAttribute('aria-invalid', 'true');
    return false;
  }
  async function submit(e) {
    e.preventDefault();
    const body = read();
    say(answer, '');
    if (!body) return;
    button.disabled = true;
    try {
      await save(body);
    } catch (error) {
      const left = (error.details ?? []).filter(({ field, message }) => {
        const found = inputs.find(({ f }) => field === f.name || field?.startsWith(`${f.name}.`) || field?.startsWith(`${f.name}[`));
        return !found || wrong(found, `${found.f.name === field ? '' : `${field} `}${message}`);
      });
      say(answer, left.length ? left.map((d) => `${d.field ?? ''} ${d.message}`.trim()).join('. ') : error.details?.length ? 'Not saved; see the fields.' : failed('saved', error));
      node.querySelector('[aria-invalid]')?.focus();
    }
    button.disabled = false;
  }
  const node = el('form', { class: 'editor', novalidate: true, onsubmit: submit, 'aria-label': title }, el('h2', {}, title), el('div', { class: 'fields' }, ...inputs.map((i) => i.node)),
    answer, el('div', { class: 'controls' }, button, el('button', { type: 'button', onclick: cancel }, 'Cancel')));
  return node;
}
