// The search box, the sidebar's position, the language tabs and the copy buttons.
import { excerpt, loadIndex, search } from './search.js';

const input = document.querySelector('header input');
const results = document.querySelector('#search-results');
/** @type {Promise<import('./search.js').Index> | undefined} */
let loading;

/** @param {string} tag @param {...(Node | string)} children */
function element(tag, ...children) {
  const node = document.createElement(tag);
  node.append(...children);
  return node;
}

async function fetchIndex() {
  const response = await fetch(new URL('index.json', import.meta.url));
  return loadIndex(await response.json());
}

/** @param {import('minisearch').SearchResult} result */
function resultLink(result) {
  const link = element('a', element('b', result.title), element('small', excerpt(result)));
  link.href = new URL(`../${result.url}`, import.meta.url);
  return link;
}

async function showResults() {
  loading ??= fetchIndex();
  results.ariaBusy = 'true';
  try {
    const index = await loading;
    const query = input.value.trim();
    const links = search(index, query).map(resultLink);
    const nothingMatches = query !== '' && links.length === 0;
    results.replaceChildren(...(nothingMatches ? [element('p', `No page matches "${query}".`)] : links));
  } catch {
    loading = undefined;
    results.replaceChildren(element('p', 'The search index could not be loaded. Check your connection, and type again.'));
  }
  results.ariaBusy = 'false';
}

input.addEventListener('focus', showResults);
input.addEventListener('input', showResults);
document.addEventListener('click', ({ target }) => {
  if (target !== input) results.replaceChildren();
});
document.addEventListener('keydown', (event) => {
  const opensSearch = event.key === '/' && !event.target.matches('input, textarea');
  if (!opensSearch) return;
  event.preventDefault();
  input.focus();
});
input.parentElement.addEventListener('keydown', (event) => {
  const stops = [input, ...results.querySelectorAll('a')];
  const at = stops.indexOf(event.target);
  if (event.key === 'ArrowDown') stops[at + 1]?.focus();
  else if (event.key === 'ArrowUp') stops[at - 1]?.focus();
  else if (event.key === 'Enter') stops[at || 1]?.click();
  else if (event.key === 'Escape') results.replaceChildren();
  else return;
  event.preventDefault();
});

// scrollIntoView would also scroll the page, whose end has the menu on a phone.
const menu = document.querySelector('#site-menu');
const currentLink = menu.querySelector('[aria-current]');
if (currentLink) menu.scrollTop = currentLink.offsetTop - menu.clientHeight * 0.8;

for (const tabs of document.querySelectorAll('.tabs')) {
  const panels = [...tabs.children];
  const buttons = panels.map((panel) => element('button', panel.dataset.language));
  const select = (chosen) => panels.forEach((panel, i) => {
    panel.hidden = i !== chosen;
    buttons[i].setAttribute('aria-pressed', i === chosen);
  });
  buttons.forEach((button, i) => button.addEventListener('click', () => select(i)));
  tabs.prepend(...buttons);
  select(0);
}

/** Browsers offer the clipboard only over HTTPS and on localhost. Otherwise this selects the code. @param {Element} code @returns {Promise<string>} the outcome */
async function copy(code) {
  try {
    await navigator.clipboard.writeText(code.textContent.trimEnd()); // a final newline would run a pasted command
    return 'Copied';
  } catch {
    getSelection().selectAllChildren(code);
    return 'Selected';
  }
}

for (const code of document.querySelectorAll('.example > pre > code')) {
  const button = element('button', 'Copy');
  button.ariaLive = 'polite';
  button.addEventListener('click', async () => {
    button.textContent = await copy(code);
    setTimeout(() => button.replaceChildren('Copy'), 2000);
  });
  code.parentElement.before(button);
}
