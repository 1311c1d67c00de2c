// Derives the sidebar, llms.txt and search entries from the manual's files. Paths are relative to docs/.
import { readFileSync, readdirSync } from 'node:fs';
import { posix as path } from 'node:path';
import yaml from 'js-yaml';
import { homePage } from './home.js';
import { markdown, plainText } from './markdown.js';

/**
 * @typedef {{anchor: string, headings: string[], name: string, text: string, links: string[]}} Passage a section or a table row.
 *   headings leads from the page's title to the section, and name is a row's first cell.
 * @typedef {{file: string, title: string, passages: Passage[]}} Page
 * @typedef {{title: string, pages: Page[]}} Group
 */

/** The OpenAPI documents, with their paths in the site. */
export const apis = {
  'reference/client-api.yaml': 'reference/client-api.yaml',
  'reference/admin-api.yaml': 'reference/admin-api.yaml',
  '../transport/control/openapi.json': 'reference/control-api.json',
};

/** The files that have another path in the site. */
export const sitePaths = { ...apis, '../CHANGELOG.md': 'changelog.md' };

/** @param {string} file a page of the site @returns {string} its Markdown */
export function sourceOf(file) {
  if (file === 'README.md') return homePage();
  return file === 'changelog.md' ? readFileSync('CHANGELOG.md', 'utf8').replaceAll('](docs/', '](') : readFileSync(`docs/${file}`, 'utf8');
}

/** @param {string} file a page or an OpenAPI document, with an optional anchor */
export const urlOf = (file) => file.replace(/README\.md/, 'index.md').replace(/\.(md|yaml|json)(?=#|$)/, '.html');

/** @param {string} dir @returns {string[]} */
function markdownFiles(dir) {
  return readdirSync(`docs/${dir}`, { withFileTypes: true }).flatMap((entry) => {
    if (/^(\.|node_modules$)/.test(entry.name)) return [];
    if (entry.isDirectory()) return markdownFiles(`${dir}${entry.name}/`);
    return entry.name.endsWith('.md') ? [dir + entry.name] : [];
  });
}

/** @param {string} file @param {string} source @returns {Page} */
function readPage(file, source) {
  const tokens = markdown.parse(source, {});
  if (tokens[0]?.tag !== 'h1') throw new Error(`docs/${file} has no title; begin it with "# Title"`);
  const passages = [];
  let section, current;
  const begin = (anchor, headings, name) => {
    current = { anchor, headings, name, text: '', links: [] };
    passages.push(current);
  };
  tokens.forEach((token, i) => {
    const anchor = token.attrGet('id');
    if (token.type === 'heading_open') {
      const parents = section?.headings.slice(0, Number(token.tag[1]) - 1) ?? [];
      begin(anchor, [...parents, plainText(tokens[i + 1].children)], '');
      section = current;
    } else if (anchor) {
      begin(anchor, section.headings, plainText(tokens[i + 2].children));
    } else if (token.type === 'table_close') {
      current = section;
    } else if (token.type === 'fence') {
      current.text += token.content;
    } else if (token.type === 'inline') {
      current.text += `${plainText(token.children)} `;
      const targets = token.children.filter((t) => t.type === 'link_open').map((link) => path.join(path.dirname(file), link.attrGet('href')));
      current.links.push(...targets.map((target) => sitePaths[target] ?? target));
    }
  });
  return { file, title: passages[0].headings[0], passages };
}

/** @param {[string, string]} paths @returns {Page} */
function readAPI([source, file]) {
  const { info, paths } = yaml.load(readFileSync(`docs/${source}`, 'utf8'));
  const passages = Object.entries(paths).flatMap(([route, methods]) =>
    Object.entries(methods).filter(([, operation]) => operation.operationId).map(([method, { tags, operationId, summary, description }]) => ({
      anchor: `/${tags?.[0] ?? 'default'}/${operationId}`,
      headings: [info.title, `${method.toUpperCase()} ${route}`],
      name: '',
      text: [summary, description].join('. '),
      links: [],
    })));
  return { file, title: info.title, passages };
}

/** Each section of the index is one group of the sidebar. @returns {{pages: Map<string, Page>, groups: Group[]}} */
export function readManual() {
  const texts = [...markdownFiles(''), 'changelog.md'].map((file) => readPage(file, sourceOf(file)));
  const references = Object.entries(apis).map(readAPI);
  const pages = new Map([...texts, ...references].map((page) => [page.file, page]));
  const index = readPage('README.md', readFileSync('docs/README.md', 'utf8'));
  const groups = index.passages.map(({ headings, links }, i) => ({
    title: i === 0 ? 'Start' : headings.at(-1),
    pages: [...new Set(links.flatMap((link) => pages.get(link.split('#')[0]) ?? []))],
  }));
  return { pages, groups: groups.toSpliced(-1, 0, { title: 'OpenAPI', pages: references }) };
}

/** @param {Page | undefined} page @param {string} heading */
const rowsBelow = (page, heading) => page?.passages.filter((p) => p.name && p.headings.at(-1) === heading) ?? [];

/** Adds the environment variable to the name of a setting that has one. @param {Page} page @param {string} name */
function withVariable(page, name) {
  const hasVariable = page.file === 'reference/configuration.md' && /^[a-z][\w.]+$/.test(name);
  return hasVariable ? `INNKEEPER_${name.replaceAll('.', '_').toUpperCase()}, ${name}` : name;
}

/** A page's file name counts as a part of its title. @param {Page} page @returns {import('./assets/search.js').PageEntry} */
function pageEntry({ file, title, passages }) {
  return {
    id: urlOf(file),
    title: `${title} ${path.parse(file).name}`,
    opening: passages[0]?.text.slice(0, 400) ?? '',
    headings: passages.filter(({ name }) => !name).map(({ headings }) => headings.at(-1)).join('\n'),
    text: passages.map(({ name, text }) => `${name} ${text}`).join('\n'),
  };
}

/**
 * Another product's term leads to the page that the glossary names for it. Decision records are left out, and so is the home page, whose
 * list of pages would match every query.
 * @param {Map<string, Page>} pages
 */
export function searchEntries(pages) {
  const synonyms = rowsBelow(pages.get('concepts/glossary.md'), 'Terms of other products');
  const searched = [...pages.values()].filter(({ file }) => file !== 'README.md' && !file.startsWith('decisions/'));
  const passages = searched.flatMap((page) => page.passages.map((passage) => {
    const { anchor, headings, name, text, links } = passage;
    if (synonyms.includes(passage)) return { url: urlOf(links[0]), title: pages.get(links[0].split('#')[0]).title, name, text, isSynonym: true };
    const title = [...new Set([page.title, ...headings.slice(-2)])].join(' › ');
    return { url: `${urlOf(page.file)}#${anchor}`, title, name: withVariable(page, name) || headings.at(-1), text };
  }));
  return { passages, pages: searched.map(pageEntry) };
}

/** @param {Group[]} groups */
export function llmsText(groups) {
  const summary = 'A self-hosted realtime broker for Ably, Centrifugo and Pusher clients, which reliably reports occupied and vacated channels.';
  const lists = groups.map(({ title, pages }) => `## ${title}\n\n${pages.map((page) => `- [${page.title}](${page.file})\n`).join('')}`);
  return `# Innkeeper\n\n> ${summary}\n\n${lists.join('\n')}`;
}
