// Eleventy runs in the root of the repository.
import { cpSync, mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { buildIndex } from './assets/search.js';
import { apiReference, layout } from './layout.js';
import { brokenLinks, rewriteLinks } from './links.js';
import { apis, llmsText, readManual, searchEntries, sourceOf, urlOf } from './manual.js';
import { markdown } from './markdown.js';

const output = 'bin/site';
const libraries = {
  'highlight.css': '@highlightjs/cdn-assets/styles/github.min.css',
  'highlight-dark.css': '@highlightjs/cdn-assets/styles/github-dark.min.css',
  'mermaid.js': '@mermaid-js/tiny/dist/mermaid.tiny.js',
  'minisearch.js': 'minisearch/dist/es/index.js',
  'stemmer.js': 'stemmer/index.js',
  'swagger.css': 'swagger-ui-dist/swagger-ui.css',
  'swagger.js': 'swagger-ui-dist/swagger-ui-bundle.js',
};

export const config = { dir: { input: 'docs', output }, templateFormats: ['md', '11ty.js'], markdownTemplateEngine: false };

/** @param {import('@11ty/eleventy').UserConfig} eleventy */
export default function configure(eleventy) {
  const { pages, groups } = readManual();
  const addPage = (file, html) => eleventy.addTemplate(`${file}.11ty.js`, () => html, { permalink: urlOf(file) });

  eleventy.setLibrary('md', markdown);
  eleventy.addGlobalData('permalink', () => ({ page }) => urlOf(relative('docs', page.inputPath)));
  eleventy.addTransform('layout', function (html) {
    const page = pages.get(relative('docs', this.page.inputPath));
    return page ? layout(rewriteLinks(html, page.file, pages), page, groups) : html;
  });
  eleventy.addPreprocessor('home', 'md', ({ page }, text) => (relative('docs', page.inputPath) === 'README.md' ? sourceOf('README.md') : text));
  eleventy.addTemplate('changelog.md', sourceOf('changelog.md'));
  for (const file of Object.values(apis)) addPage(file, layout(apiReference(file), pages.get(file), groups));

  eleventy.addPassthroughCopy('docs/images');
  eleventy.addPassthroughCopy('docs/innkeeper.yaml');
  eleventy.on('eleventy.before', () => {
    for (const file of [...pages.keys()].filter((file) => file.endsWith('.md'))) {
      mkdirSync(dirname(join(output, file)), { recursive: true });
      writeFileSync(join(output, file), sourceOf(file));
    }
    for (const [from, to] of Object.entries(apis)) cpSync(join('docs', from), join(output, to));
    cpSync(join(import.meta.dirname, 'assets'), join(output, 'assets'), { recursive: true });
    for (const [to, from] of Object.entries(libraries)) cpSync(join(import.meta.dirname, 'node_modules', from), join(output, 'assets', to));
  });
  eleventy.on('eleventy.after', ({ results }) => {
    const broken = brokenLinks(results);
    if (broken.length > 0) throw new Error(`Correct these broken links in docs/:\n${broken.join('\n')}`);
    const index = buildIndex(searchEntries(pages));
    writeFileSync(join(output, 'assets/index.json'), JSON.stringify(index));
    writeFileSync(join(output, 'llms.txt'), llmsText(groups));
  });
}
