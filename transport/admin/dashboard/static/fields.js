// The controls of forms. Each kind builds a control from a field, the value to show, and the item (null for a new one).
import { el } from './dom.js';
import { parseCount, ungrouped } from './format.js';
import { anyOf, expressionOf, hasWildcard, isPattern, patternsOf, resemblesExpression, separator } from './patterns.js';

/**
 * @typedef {object} Field
 * @property {string} name its path in the request, such as target.url
 * @property {string} label
 * @property {string} kind one of kinds
 * @property {string} [hint] the placeholder
 * @property {string} [about]
 * @property {string[][]} [options] of a choice: [value, text]
 * @property {boolean} [needed]
 * @property {boolean} [unseen] only screen readers get the label
 * @property {boolean} [once] it is set when the item is created, and never again
 * @property {any} [start] what the form for a new item proposes
 * @property {(item: any) => any} [fallback] the value in effect while the field is not set, which is shown but not sent
 * @property {boolean} [merged] the API merges this object with the stored one, so a removed name is sent as null
 * @property {boolean} [concealed] the values of this merged object are secrets, which the form replaces with a placeholder
 * @property {string} [empty] the member of the item that is sent instead of an empty value, which the API refuses
 * @property {string} [emptyMeans] the text that is sent instead of an empty value
 * @property {boolean} [omitted] the API omits this secret, so the form cannot tell whether it is set
 * @property {boolean} [several] this secret is a list
 * @property {(text: string) => any} [parse] reads what format writes, and returns undefined for text that is to be sent as it is
 * @property {(value: any) => string} [format] writes a value for people, such as a number with a unit
 */

/** @typedef {{inputs: any[], read: () => any}} Control read returns undefined if it is empty, and throws if it is invalid */

/** @type {(f: Field, value: any, more?: object) => any} */
const line = (f, value, more) => el('input', { autocomplete: 'off', spellcheck: 'false', placeholder: f.hint, value, ...more });
/** @type {(f: Field, value: string, more?: object) => any} */
const area = (f, value, more) => el('textarea', { rows: 2, spellcheck: 'false', placeholder: f.hint, ...more }, value);
/** @type {(options: string[][], chosen: string, more?: object) => any} */
const select = (options, chosen, more) => el('select', more, options.map(([value, text]) => el('option', { value, selected: value === chosen }, text ?? value)));
/** @type {(input: HTMLInputElement) => string | undefined} */
const textOf = (input) => input.value.trim() || undefined;
/** @type {(input: HTMLInputElement) => string[] | undefined} */
const linesOf = (input) => textOf(input)?.split('\n').map((l) => l.trim()).filter(Boolean);
/** @type {(input: any, read: (input: any) => any) => Control} */
const single = (input, read) => ({ inputs: [input], read: () => read(input) });

/** @type {(input: HTMLInputElement, parse: Field['parse']) => any} */
const parsed = (input, parse) => textOf(input) && (parse?.(input.value.trim()) ?? textOf(input));

/** @param {string | undefined} text */
function parseJSON(text) {
  try {
    return text && JSON.parse(text);
  } catch (e) {
    throw new Error(`This is not JSON: ${/** @type {Error} */ (e).message}`, { cause: e });
  }
}

/**
 * Text that is not a number is sent as it is, so that the node explains what is wrong.
 * @type {(f: Field, value: any) => Control}
 */
function number(f, value) {
  const shown = f.format && value ? f.format(value) : value;
  return single(line(f, shown, { inputmode: f.parse ? 'text' : 'numeric' }), (input) => parsed(input, f.parse ?? parseCount));
}

/** @type {(f: Field, value: any) => Control} */
function choice({ options = [] }, value) {
  const isListed = value === undefined || options.some(([one]) => one === value);
  return single(select(isListed ? options : [...options, [value]], value), (input) => input.value || undefined);
}

/**
 * A secret is kept, replaced or removed. Its placeholder never appears in the input.
 * @type {(f: Field, value: any, item: any) => Control}
 */
function secret(f, value, item) {
  const input = f.several ? area(f, '') : line(f, ''), typed = () => (f.several ? linesOf(input) : textOf(input));
  const mayBeSet = item && (value || f.omitted);
  if (!mayBeSet) return single(input, typed);
  const options = [['keep', 'Keep'], ['replace', 'Replace'], ...(f.needed ? [] : [['remove', 'Remove']])];
  const action = select(options, 'keep', { onchange: () => { input.hidden = action.value !== 'replace'; } });
  input.hidden = true;
  input.ariaLabel = `New value of ${f.label}`;
  function read() {
    if (action.value === 'remove') return undefined;
    if (!typed()) throw new Error('Enter the new value, or choose Keep.');
    return typed();
  }
  return { inputs: [action, input], read };
}

/**
 * A rule's channels are glob patterns or a regular expression. The API returns both as the regular expression, which is shown as patterns if
 * it has their form. A change of the syntax translates the text, so that it selects the same channels.
 * @type {(f: Field, value: any) => Control}
 */
function filter(f, value) {
  const patterns = value ? patternsOf(value) : [], input = area(f, patterns?.join('\n') ?? value);
  const syntax = select([['glob', 'Patterns, such as chat:*'], ['regexp', 'Regular expression, such as ^chat:']], patterns ? 'glob' : 'regexp', { 'aria-label': 'Syntax of the filter', onchange: translate });
  /** @param {string} text */
  const isExpression = (text) => resemblesExpression(text) || (!patterns && text === value && !hasWildcard(text));
  /** @param {string} text */
  const listed = (text) => (isExpression(text) ? [text] : text.split(separator).map((part) => part.trim()));
  // Each line is translated separately, because some may already be in the new syntax.
  function translate() {
    const lines = linesOf(input) ?? [];
    if (syntax.value === 'glob') input.value = lines.flatMap((text) => patternsOf(text) ?? text).join('\n');
    else input.value = anyOf(lines.flatMap(listed).map((text) => (isPattern(text) && !isExpression(text) ? expressionOf([text]) : text)));
  }
  function read() {
    const [, glob] = /^\{\s*"?glob"?\s*:(.*)\}$/s.exec(input.value.trim()) ?? []; // the form that the API's messages advise
    if (glob) return { glob: parseJSON(glob) };
    const lines = linesOf(input);
    if (!lines) return undefined;
    if (syntax.value === 'regexp') {
      const pattern = lines.find(hasWildcard);
      if (pattern) throw new Error(`${pattern} is a pattern. Choose that syntax, or write ${expressionOf([pattern])} instead.`);
      return anyOf(lines);
    }
    const expression = lines.find(isExpression);
    if (expression) throw new Error(`${expression} is a regular expression. Choose that syntax, or write a pattern such as chat:*.`);
    return { glob: lines.flatMap(listed) };
  }
  return { inputs: [input, syntax], read };
}

/** @satisfies {Record<string, (f: Field, value: any, item: any) => Control>} */
export const kinds = {
  text: (f, value) => single(line(f, value), (input) => parsed(input, f.parse)),
  duration: (f, value) => single(line(f, value), (input) => parsed(input, ungrouped)),
  check: (f, value) => single(el('input', { type: 'checkbox', checked: Boolean(value) }), (input) => input.checked),
  lines: (f, value) => single(area(f, [value ?? []].flat().join('\n')), linesOf),
  json: (f, value) => single(area(f, JSON.stringify(value, null, 2) ?? '', { rows: 4, class: 'id' }), (input) => parseJSON(textOf(input))),
  number, choice, secret, filter,
};
