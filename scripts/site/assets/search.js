// How text is indexed and results are ranked. Both the build and the browser use this file.
import MiniSearch from 'minisearch';
import { stemmer } from 'stemmer';

/**
 * @typedef {{url: string, title: string, name: string, text: string, isSynonym?: boolean}} PassageEntry a section or a table row
 * @typedef {{id: string, title: string, opening: string, headings: string, text: string}} PageEntry its id is the page's address
 * @typedef {{passages: MiniSearch, pages: MiniSearch}} Index
 * @typedef {import('minisearch').SearchResult} Result
 */

/** Articles, pronouns, auxiliary verbs and the like, which say nothing about the topic of a question. */
const fillers = new Set(`a about am an and any are as at be been but by can cannot could d did didn do does doesn don for from get gets had has have
  how i if in into is isn it its ll m many me much my need not of on or our s should so some t than that the their them there these they this to
  up use using ve want was way we were what when where whether which while who why will with won would you your`.split(/\s+/));

/** @param {string} text @returns {string[]} */
const words = (text) => text.toLowerCase().match(/[\p{L}\p{N}]+/gu) ?? [];
/** The stemmer would take HTTPS and TLS for plurals. @param {string} word */
const stem = (word) => (/[aeiouy]/.test(word) ? stemmer(word) : word);
/** @param {string} text */
const phrase = (text) => ` ${words(text).map(stem).join(' ')} `;
/** @param {string} url */
const pageOf = (url) => url.split('#')[0];

/** Returns the words to search for. Fillers count only if the query has nothing else. @param {string} query */
function keywords(query) {
  const meaningful = words(query).filter((word) => !fillers.has(word));
  return [...new Set(meaningful.length > 0 ? meaningful : words(query))];
}

const analysis = { tokenize: words, processTerm: stem };
const passageOptions = { ...analysis, fields: ['name', 'title', 'text'], storeFields: ['url', 'name', 'title', 'text', 'isSynonym'] };
const pageOptions = { ...analysis, fields: ['title', 'opening', 'headings', 'text'] };
const pageWeights = { boost: { title: 3, opening: 1.5, headings: 1.5, text: 2 }, bm25: { k: 2, b: 0.75, d: 0 } };

/** @param {{passages: PassageEntry[], pages: PageEntry[]}} entries @returns {Index} */
export function buildIndex(entries) {
  const index = { passages: new MiniSearch(passageOptions), pages: new MiniSearch(pageOptions) };
  index.passages.addAll(entries.passages.map((entry, id) => ({ id, ...entry })));
  index.pages.addAll(entries.pages);
  return index;
}

/** @param {{passages: object, pages: object}} json an index after JSON.stringify and JSON.parse @returns {Index} */
export const loadIndex = (json) => ({ passages: MiniSearch.loadJS(json.passages, passageOptions), pages: MiniSearch.loadJS(json.pages, pageOptions) });

/** Guides rank above the reference, and pages for maintainers or about the past come last. @param {string} url */
function relevance(url) {
  if (/^(changelog|operate\/upgrading|internals\/(?!guarantees))/.test(url)) return 0.5;
  return url.startsWith('reference/') ? 0.75 : 1;
}

/** Only a word that the manual lacks can be unfinished or mistyped. @param {number[]} pageCounts how many pages have each word */
function tolerance(pageCounts) {
  const unknown = pageCounts.map((count) => count === 0);
  const isUnfinished = (i) => i === unknown.length - 1 && (unknown[i] || i === 0);
  return { prefix: (_, i) => isUnfinished(i), fuzzy: (term, i) => (unknown[i] && !/\d/.test(term) ? 0.2 : false) };
}

/** Reports whether the query is the name of a row or a section, such as a setting or an error code. @param {Result} passage @param {string} query */
function defines({ name }, query) {
  return name.endsWith(`.${query}`) || name.split(',').some((part) => words(part).join() === words(query).join());
}

/** Reports whether a passage is a term of another product that the query contains. @param {Result} passage @param {string} query */
function translates({ isSynonym, name }, query) {
  const isWithin = (term) => words(term).length > 1 && phrase(query).includes(phrase(term));
  return isSynonym && name.split(',').some(isWithin);
}

/** Rates how literally a passage with every word agrees with the query. The other two parts of its score are at most 1 each. @param {Result} passage @param {string} query */
function bonus(passage, query) {
  if (translates(passage, query)) return 4;
  const isTitle = passage.name === passage.title && phrase(`${passage.title} ${passage.url.match(/[\w-]+(?=\.html)/)}`).includes(phrase(query));
  if (isTitle) return 3;
  if (defines(passage, query)) return 2;
  const isQuoted = words(query).length > 1 && passage.text.toLowerCase().includes(query.toLowerCase());
  const isInHeading = passage.title.endsWith(passage.name) && phrase(passage.name).includes(phrase(query));
  return isQuoted || isInHeading ? 1 : 0.4;
}

/** Returns the share of the query's neighboring words that are also neighbors in a passage. @param {Result} passage @param {string[]} stems */
function proximity({ name, text }, stems) {
  const sequence = ` ${words(`${name} ${text}`).filter((word) => !fillers.has(word)).map(stem).join(' ')} `;
  const pairs = stems.slice(1).map((second, i) => [` ${stems[i]} ${second} `, ` ${second} ${stems[i]} `]);
  return pairs.filter((orders) => orders.some((pair) => sequence.includes(pair))).length / Math.max(pairs.length, 1);
}

/**
 * Scales scores to at most 1. MiniSearch multiplies a score by the number of matching words, which lets several common words outweigh a
 * rare one. This multiplies it by their rarity instead.
 * @param {Result[]} results @param {Map<string, number>} rarity the inverse document frequency of each stem
 */
function normalized(results, rarity) {
  const scores = results.map(({ score, queryTerms }) => score / queryTerms.length * queryTerms.reduce((sum, term) => sum + rarity.get(term), 0));
  const highest = Math.max(...scores);
  return results.map((result, i) => ({ ...result, score: scores[i] / highest }));
}

/**
 * Returns the best passage of each of the best pages. A page's score adds up how well the whole page matches, which finds the topic of a
 * question, and how well its best passage does, which finds a detail. Neither needs to contain every word.
 * @param {Index} index @param {string} query @returns {Result[]}
 */
export function search(index, query) {
  const terms = keywords(query);
  const pageCounts = terms.map((term) => index.pages.search(term).length);
  const rarity = new Map(terms.map((term, i) => [stem(term), Math.log(1 + index.pages.documentCount / (pageCounts[i] + 1))]));
  const options = tolerance(pageCounts);
  const pages = normalized(index.pages.search(terms.join(' '), { ...options, ...pageWeights }), rarity);
  const pageScores = new Map(pages.map(({ id, score }) => [id, score]));
  const passages = normalized(index.passages.search(terms.join(' '), options), rarity);
  for (const passage of passages) {
    const hasEveryWord = passage.queryTerms.length >= rarity.size;
    const literal = hasEveryWord || translates(passage, query) ? bonus(passage, query) : 0;
    const isLookup = literal > 0 && passage.url.startsWith('reference/') && /^\S+[._]\S+$/.test(query); // an identifier, such as data_dir
    passage.score = (passage.score + (pageScores.get(pageOf(passage.url)) ?? 0) + literal) * (isLookup ? 1 : relevance(passage.url));
  }
  const byScore = (a, b) => b.score - a.score;
  // Proximity needs the stems of a whole passage, which is too slow for all of them.
  for (const passage of passages.sort(byScore).slice(0, 60)) passage.score += 0.6 * proximity(passage, [...rarity.keys()]) * relevance(passage.url);
  const best = new Map();
  for (const passage of passages.sort(byScore)) {
    if (!best.has(pageOf(passage.url))) best.set(pageOf(passage.url), passage);
  }
  return [...best.values()].slice(0, 10);
}

/** @param {{name: string, title: string, text: string, terms: string[]}} result */
export function excerpt({ name, title, text: passage, terms }) {
  const repeatsHeading = title.endsWith(name) && passage.startsWith(name);
  const text = repeatsHeading ? passage.slice(name.length) : passage;
  const firstMatch = [...text.matchAll(/[\p{L}\p{N}]+/gu)].find(([word]) => terms.includes(stem(word.toLowerCase())));
  const start = text.lastIndexOf(' ', (firstMatch?.index ?? 0) - 50) + 1;
  const end = start + 170;
  return `${start > 0 ? '…' : ''}${text.slice(start, end)}${end < text.length ? '…' : ''}`;
}
