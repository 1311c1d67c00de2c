// Turns links between the repository's files into links of the site, and checks the result.
import { existsSync } from 'node:fs';
import { posix as path } from 'node:path';
import { sitePaths, urlOf } from './manual.js';

const external = /^([a-z]+:|\/\/)/;

/** A link to a missing file stays unchanged, for brokenLinks to report. @param {string} html @param {string} file @param {Map<string, unknown>} pages */
export function rewriteLinks(html, file, pages) {
  const dir = path.dirname(file);
  return html.replace(/<a href="([^"#]+)(#[^"]*)?"/g, (link, href, anchor = '') => {
    if (external.test(href)) return link;
    const target = path.join(dir, decodeURI(href));
    const page = [sitePaths[target], target, path.join(target, 'README.md')].find((name) => pages.has(name));
    if (page) return `<a href="${path.relative(dir, urlOf(page))}${anchor}"`;
    const source = path.join('docs', target);
    const isSourceCode = target !== 'innkeeper.yaml' && existsSync(source);
    if (!isSourceCode) return link;
    return process.env.SOURCE_URL ? `<a href="${process.env.SOURCE_URL}/${source}${anchor}"` : `<a title="${source}"`;
  });
}

/** Lists references to missing files and anchors. @param {{outputPath: string, content: string}[]} outputs @returns {string[]} */
export function brokenLinks(outputs) {
  const pages = new Map(outputs.map(({ outputPath, content }) => [path.normalize(outputPath), content]));
  const broken = [];
  for (const [file, html] of pages) {
    for (const [, href] of html.matchAll(/<\w[^<>]* (?:href|src)="([^"]*)"/g)) {
      if (external.test(href)) continue;
      const [name, anchor] = decodeURI(href).split('#');
      const target = name ? path.join(path.dirname(file), name) : file;
      const exists = anchor ? pages.get(target)?.includes(` id="${anchor}"`) : pages.has(target) || existsSync(target);
      if (!exists) broken.push(`${file}: ${href}`);
    }
  }
  return broken;
}
