// Composes the site's home page from the repository's README and the manual's index, so that neither text is copied.
import { readFileSync } from 'node:fs';
import { posix as path } from 'node:path';

/** Splits Markdown into the text below its title, and its sections. @param {string} text @returns {string[]} */
const sectionsOf = (text) => text.replace(/^# .*\n/, '').split(/^(?=## )/m).map((section) => section.trim());

/** @param {string | undefined} text @param {string} part */
function required(text, part) {
  if (!text) throw new Error(`README.md has no ${part}, which the home page shows; restore it, or change scripts/site/home.js`);
  return text;
}

/** Makes the README's links relative to docs/. @param {string} text */
const rebased = (text) => text.replace(/(?<=\]\()(?![a-z]+:|#)[^)#]+/g, (target) => path.relative('docs', target));

/** @returns {string} Markdown */
export function homePage() {
  const readme = rebased(readFileSync('README.md', 'utf8'));
  const [opening, ...sections] = sectionsOf(readme);
  const section = (title) => required(sections.find((text) => text.startsWith(`## ${title}\n`)), `section "${title}"`);
  // The introduction ends before the paragraph that announces the first command.
  const introduction = opening.split(/\n\n(?:.+\n)+\n```/)[0];
  const license = required(readme.split('\n\n').findLast((text) => text.includes('](../LICENSE)')), 'link to LICENSE');

  const [welcome, ...lists] = sectionsOf(readFileSync('docs/README.md', 'utf8'));
  const firstSteps = welcome.split('\n\n').filter((text) => !text.includes('](../README.md')); // that paragraph summarizes the README
  return ['# Innkeeper', introduction, ...firstSteps, section('Comparison'), section('Limits'), ...lists, '## License', license].join('\n\n');
}
