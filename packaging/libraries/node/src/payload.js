// The data of messages, which travels as text with an encoding.

/** @typedef {{ data?: string | undefined, encoding?: string | undefined }} Payload */

/**
 * @param {unknown} value
 * @returns {Payload}
 */
export function encode(value) {
  if (value === undefined || typeof value === 'string') return { data: value };
  if (value instanceof ArrayBuffer) return encode(new Uint8Array(value));
  if (ArrayBuffer.isView(value)) return { data: Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString('base64'), encoding: 'base64' };
  return { data: JSON.stringify(value), encoding: 'json' };
}

/**
 * Reverses the steps of an encoding as far as it can. Publishers can declare any encoding, so this never throws.
 * @param {Payload} payload
 */
export function decode({ data, encoding = '' }) {
  /** @type {any} */
  let value = data;
  for (const step of encoding.split('/').reverse()) {
    try {
      if (step === 'base64' && typeof value === 'string') value = Buffer.from(value, 'base64');
      else if (step === 'json') value = JSON.parse(value);
      else if (step === 'utf-8') value = value.toString();
      else break;
    } catch {
      break;
    }
  }
  return value;
}
