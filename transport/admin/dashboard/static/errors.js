// Makes the errors and responses of targets readable. The node quotes a response as a Go string, and responses are often JSON.
import { visible } from './dom.js';

/** @type {Record<string, string>} */
const escapes = { n: ' ', r: ' ', t: ' ', '"': '"', '\\': '\\' };

/**
 * @param {unknown} value
 * @param {string} path
 * @returns {string[]}
 */
function fields(value, path) {
  const nested = value !== null && typeof value === 'object';
  if (!nested) return [path ? `${path}: ${value}` : String(value)];
  return Object.entries(value).flatMap(([key, inner]) => fields(inner, Array.isArray(value) ? path : [path, key].filter(Boolean).join('.')));
}

/**
 * Lists the fields of a JSON body. Other text, including JSON that was cut off, only loses its line breaks.
 * @param {string} body
 */
export function readableBody(body) {
  const text = body.trim().replace(/[\r\n\t]+ */g, ' ');
  const wouldBeRounded = /[:[,]\s*-?\d{16}/.test(text);
  try {
    return visible((!wouldBeRounded && fields(JSON.parse(text), '').join(', ')) || text);
  } catch {
    return visible(text);
  }
}

/** @param {string} error */
export function readableError(error) {
  const [, before, quoted, rest] = /^(.*?: )"((?:[^"\\]|\\.)*)"(…?)$/s.exec(error) ?? [];
  if (!before) return visible(error);
  return visible(before) + readableBody(quoted.replace(/\\(.)/g, (escape, c) => escapes[c] ?? escape)) + rest;
}
