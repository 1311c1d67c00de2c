// Search fields for lists that are too long to load. The node does the searching.
import { repeat } from './api.js';
import { look } from './control.js';
import { el } from './dom.js';

const field = { type: 'search', autocomplete: 'off', spellcheck: 'false', maxlength: 256 };
const typingPause = 250; // ms

/**
 * A field that loads its matches repeatedly while it has a text.
 * @param {{label: string, value?: string}} props
 * @param {(text: string, signal: AbortSignal) => Promise<boolean>} load resolves to false after an error
 * @param {(text: string) => void} changed is called first when the user has changed the text
 */
export function liveSearch({ label, value }, load, changed) {
  const input = el('input', { ...field, value, placeholder: 'beginning of the ID' });
  const text = () => input.value.trim();
  const polling = repeat(async (/** @type {AbortSignal} */ signal) => !text() || load(text(), signal), 2000);
  let typing = 0;
  input.addEventListener('input', () => {
    clearTimeout(typing);
    typing = setTimeout(() => { changed(text()); polling.now(); }, typingPause);
  });
  return {
    node: el('div', { class: 'controls', role: 'search' }, el('label', { class: 'wide' }, `${label} `, input)),
    text,
    /** @param {string} to */
    set(to) { input.value = to; polling.now(); },
    end() { clearTimeout(typing); polling.end(); },
  };
}

/**
 * A field for the ID of an app, which suggests the IDs that begin with its text.
 * @param {string} [value]
 * @returns {{input: HTMLInputElement, suggestions: HTMLElement, suggest: (prefix: string) => Promise<string[]>}}
 */
export function appField(value) {
  const suggestions = el('datalist', { id: 'app-suggestions' });
  const input = el('input', { ...field, value, list: suggestions.id, placeholder: 'app ID' });
  let typing = 0;
  /** @param {string} prefix */
  async function suggest(prefix) {
    const ids = (await look(`apps?${new URLSearchParams({ search: prefix, limit: '20' })}`)).map((/** @type {{id: string}} */ a) => a.id);
    suggestions.replaceChildren(...ids.map((/** @type {string} */ id) => el('option', { value: id })));
    return ids;
  }
  input.addEventListener('input', () => {
    clearTimeout(typing);
    typing = setTimeout(() => suggest(input.value.trim()).catch(() => {}), typingPause); // the view reports why the node refuses
  });
  return { input, suggestions, suggest };
}
