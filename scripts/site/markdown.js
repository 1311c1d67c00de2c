// Renders Markdown as GitHub does, with the same anchors, and adds tabs and diagrams.
import highlighter from '@highlightjs/cdn-assets/es/highlight.js';
import Slugger from 'github-slugger';
import MarkdownIt from 'markdown-it';

/** @typedef {import('markdown-it').Token} Token */

const tabNames = { js: 'JavaScript', python: 'Python', go: 'Go', ruby: 'Ruby' };

export const markdown = new MarkdownIt({
  html: true,
  highlight: (code, language) => (highlighter.getLanguage(language) ? highlighter.highlight(code, { language }).value : ''),
});
export const escape = markdown.utils.escapeHtml;

/** @param {Token[]} tokens inline tokens */
export const plainText = (tokens) => tokens.filter((t) => t.type !== 'html_inline').map((t) => (t.type === 'softbreak' ? ' ' : t.content)).join('');

// Table rows get anchors too, so that a search leads to the row of a setting or an error code.
markdown.core.ruler.push('anchors', ({ tokens }) => {
  const slugger = new Slugger();
  tokens.forEach((token, i) => {
    const isBodyRow = token.type === 'tr_open' && tokens[i + 1].type === 'td_open';
    if (token.type === 'heading_open') token.attrSet('id', slugger.slug(plainText(tokens[i + 1].children)));
    if (isBodyRow) token.attrSet('id', slugger.slug(`row ${plainText(tokens[i + 2].children).replaceAll('.', ' ').slice(0, 70)}`));
  });
});

/** Consecutive examples in different programming languages are alternatives. @param {Token} [a] @param {Token} [b] */
const areAlternatives = (a, b) => a?.info in tabNames && b?.info in tabNames && a.info !== b.info;

/** Escapes a name, and lets it wrap after its dots and slashes. @param {string} name */
export const wrappable = (name) => escape(name).replace(/(?<=[^\s./]{4}[./])(?=\w)/g, '<wbr>');
markdown.renderer.rules.code_inline = (tokens, i) => `<code>${wrappable(tokens[i].content)}</code>`;

// A table or an example that is too wide scrolls, which needs the keyboard's focus.
markdown.renderer.rules.table_open = () => '<table tabindex="0">';

const renderFence = markdown.renderer.rules.fence;
markdown.renderer.rules.fence = (tokens, i, ...rest) => {
  const token = tokens[i];
  if (token.info === 'mermaid') return `<pre class="mermaid">${escape(token.content)}</pre>`;
  const html = `<div class="example">${renderFence(tokens, i, ...rest).replace('<pre>', '<pre tabindex="0">')}</div>`;
  const isFirst = !areAlternatives(tokens[i - 1], token);
  const isLast = !areAlternatives(token, tokens[i + 1]);
  if (isFirst && isLast) return html;
  return `${isFirst ? '<div class="tabs">' : ''}<div data-language="${tabNames[token.info]}">${html}</div>${isLast ? '</div>' : ''}`;
};
