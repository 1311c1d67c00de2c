// The HTML around the content. All addresses are relative, so the site works below any path.
import { basename } from 'node:path';
import { urlOf } from './manual.js';
import { escape, wrappable } from './markdown.js';

const diagramTheme = `<script>mermaid.initialize({ theme: matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : 'default' });</script>`;

/** @param {string} content @param {import('./manual.js').Page} page @param {import('./manual.js').Group[]} groups */
export function layout(content, page, groups) {
  const root = '../'.repeat(page.file.split('/').length - 1);
  const link = (to) => `<a href="${root}${urlOf(to.file)}"${to === page ? ' aria-current="page"' : ''}>${escape(to.title)}</a>`;
  const current = groups.find(({ pages }) => pages.includes(page)) ?? groups[0];
  const sidebar = groups.map((group) =>
    `<details${group === current ? ' open' : ''}><summary>${escape(group.title)}</summary>${group.pages.map(link).join('')}</details>`);
  const sections = page.file.endsWith('.md') ? page.passages.slice(1).filter(({ name }) => !name) : [];
  const outline = sections.map(({ anchor, headings }) => `<a href="#${anchor}" style="margin-left: ${headings.length - 2}em">${wrappable(headings.at(-1))}</a>`);
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${page.file === 'README.md' ? '' : `${escape(page.title)} | `}Innkeeper</title>
<link rel="icon" href="data:,">
<link rel="stylesheet" href="${root}assets/highlight.css" media="not (prefers-color-scheme: dark)">
<link rel="stylesheet" href="${root}assets/highlight-dark.css" media="(prefers-color-scheme: dark)">
<link rel="stylesheet" href="${root}assets/site.css">
<script type="importmap">{"imports": {"minisearch": "./${root}assets/minisearch.js", "stemmer": "./${root}assets/stemmer.js"}}</script>
<script type="module" src="${root}assets/page.js"></script>
<header>
  <a href="${root}index.html">Innkeeper</a>
  <div role="search"><input type="search" aria-label="Search the manual" placeholder="Search (press /)"><div id="search-results" aria-live="polite"></div></div>
  <a href="#site-menu">Menu</a>
</header>
<main>${content}</main>
<nav id="site-menu" aria-label="Manual">${sidebar.join('')}</nav>
<nav id="site-outline" aria-label="This page">${outline.join('')}<a href="${basename(page.file)}">Source of this page</a></nav>
${content.includes('<pre class="mermaid">') ? `<script src="${root}assets/mermaid.js"></script>${diagramTheme}` : ''}
</html>`;
}

/** @param {string} file an OpenAPI document in reference/ */
export const apiReference = (file) => `<link rel="stylesheet" href="../assets/swagger.css">
<div id="api"></div>
<script src="../assets/swagger.js"></script>
<script>
SwaggerUIBundle({ url: '${basename(file)}', dom_id: '#api', deepLinking: true, validatorUrl: null, supportedSubmitMethods: [], defaultModelsExpandDepth: 0 });
// Swagger UI reads the anchor only when it starts.
addEventListener('hashchange', () => { if (location.hash.length > 2) location.reload(); });
</script>`;
