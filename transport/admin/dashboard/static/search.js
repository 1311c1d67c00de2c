// Search fields for lists that are too long to load. The node does the searching.
import { repeat } from './api.js';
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
