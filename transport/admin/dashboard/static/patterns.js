// A rule stores its channel patterns as one regular expression. These functions translate both ways, as cmd/node/config/pattern.go does.

/** @param {string} pattern */
function expressionOfOne(pattern) {
  const parts = pattern.split(':'), last = parts.length - 1;
  const quoted = parts.map((part) => (part === '*' ? '[^:]*' : part.replace(/[\\.+*?()|[\]{}^$]/g, '\\$&')));
  return parts[last] === '*' ? `^${[...quoted.slice(0, last), ''].join(':')}` : `^${quoted.join(':')}$`;
}

/** @param {string[]} patterns */
export const expressionOf = (patterns) => patterns.map(expressionOfOne).join('|');

/**
 * Joins regular expressions. A flag such as (?i) would also apply to the following ones, so it is enclosed with its own.
 * @param {string[]} expressions
 */
export const anyOf = (expressions) => expressions.map((one, i) => (i < expressions.length - 1 && /\(\?[imsU-]+\)/.test(one) ? `(?:${one})` : one)).join('|');

/**
 * Reports whether a pattern was probably meant as a regular expression. As a pattern, it would select no channel.
 * @param {string} pattern
 */
export const resemblesExpression = (pattern) => /^[\^(]|\$$|[\\|]|[.\])][*+?{]|\[[^\]]*\w-\w[^\]]*\]/.test(pattern);

/** A rule's page prints this between patterns, so the form accepts it too. */
export const separator = ', ';

/** @param {string} text */
export function isPattern(text) {
  const isOneName = /^[^\s[](.*\S)?$/.test(text) && !text.includes(separator);
  return isOneName && !resemblesExpression(text) && text.split(':').every((part) => part === '*' || !part.includes('*'));
}

/**
 * Reports whether a text can only be meant as a pattern. As a regular expression, chat:* would select every name that contains "chat".
 * @param {string} text
 */
export const hasWildcard = (text) => isPattern(text) && text.includes('*');

/**
 * Returns the patterns that are stored as exactly this expression, or undefined if there are none.
 * @param {string} expression
 */
export function patternsOf(expression) {
  const patterns = expression.split('|').map((one) => {
    const name = one.slice(1).replaceAll('[^:]*', '*').replace(/\\(.)/g, '$1');
    return one.endsWith('$') ? name.slice(0, -1) : `${name}*`;
  });
  return patterns.every(isPattern) && expressionOf(patterns) === expression ? patterns : undefined;
}
