// How text is indexed and results are ranked. Both the build and the browser use this file.

/** Splits text into words, without the s of plurals. @param {string} text @returns {string[]} */
const words = (text) => text.toLowerCase().replace(/(?<=[a-z]{2}[a-rt-z])(?<!http)s(?![a-z])/g, '').match(/[\p{L}\p{N}]+/gu) ?? [];
/** @param {string} text */
const phrase = (text) => ` ${words(text).join(' ')} `;

export const indexOptions = { fields: ['name', 'title', 'text'], storeFields: ['url', 'name', 'title', 'text', 'isSynonym'], tokenize: words };

/** Pages about the past rank below those about the current product. @param {string} url */
function relevance(url) {
  if (url.startsWith('decisions/')) return 0.05;
  return /^(changelog|operate\/upgrading)/.test(url) ? 0.3 : 1;
}

/**
 * Prefers a page whose title or file name matches, then a row or section that defines the query, and then one that quotes it.
 * @param {import('minisearch').SearchResult} result @param {string} query
 */
function weight({ url, name, title, text, terms }, query) {
  const wanted = phrase(query);
  const audience = relevance(url);
  const termsInTitle = name === title ? terms.filter((term) => words(`${title} ${url.match(/[\w-]+(?=\.html)/)}`).includes(term)) : [];
  if (termsInTitle.length >= words(query).length) return 30 * audience;
  const isDefinition = name.endsWith(`.${query}`) || name.split(',').some((part) => phrase(part) === wanted);
  if (isDefinition) return 20 * audience;
  return phrase(text).includes(wanted) ? 3 * audience : audience;
}

/** Finds the glossary's terms of several words, also within a question. @param {import('minisearch').default} index @param {string} query */
function synonymsWithin(index, query) {
  const isWithin = (term) => words(term).length > 1 && phrase(query).includes(phrase(term));
  return index.search(query, { fields: ['name'], filter: ({ isSynonym, name }) => isSynonym && name.split(',').some(isWithin) });
}

/** Returns the best passage of each of the best pages. @param {import('minisearch').default} index @param {string} query */
export function search(index, query) {
  const options = { boost: { name: 3 }, prefix: (_, i, terms) => i === terms.length - 1 };
  let found = index.search(query, { ...options, combineWith: 'AND' });
  if (found.length === 0) found = index.search(query, { ...options, fuzzy: (term) => (/\d/.test(term) ? false : 0.2) });
  for (const result of found) result.score *= weight(result, query);
  found.sort((a, b) => b.score - a.score);
  const best = new Map();
  for (const result of [...synonymsWithin(index, query), ...found]) {
    const [page] = result.url.split('#');
    if (!best.has(page)) best.set(page, result);
  }
  return [...best.values()].slice(0, 10);
}

/** @param {{name: string, title: string, text: string, terms: string[]}} result */
export function excerpt({ name, title, text: passage, terms }) {
  const repeatsHeading = title.endsWith(name) && passage.startsWith(name);
  const text = repeatsHeading ? passage.slice(name.length) : passage;
  const start = text.lastIndexOf(' ', text.toLowerCase().indexOf(terms[0]) - 50) + 1;
  const end = start + 170;
  return `${start > 0 ? '…' : ''}${text.slice(start, end)}${end < text.length ? '…' : ''}`;
}
