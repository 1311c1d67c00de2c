// Figures as people read them.

const whole = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
const fine = new Intl.NumberFormat('en', { maximumFractionDigits: 1 });
const tiny = new Intl.NumberFormat('en', { maximumSignificantDigits: 2 });
const short = new Intl.NumberFormat('en', { notation: 'compact', maximumFractionDigits: 1 });

export const none = '–';
const known = (n) => n !== null && n !== undefined && Number.isFinite(n);

export const count = (n) => (known(n) ? whole.format(n) : none);
// used is the current value of a limit. One of a single channel, connection or publish has none.
const single = ['channelMessageRate', 'connectionInRate', 'connectionOutRate', 'presenceMembers', 'messageSize', 'userConnections'];
export const used = (limit, n) => (single.includes(limit) ? none : limitValue(limit, n));
export const isByteLimit = (limit) => /Bytes$|Size$/.test(limit);
export const limitValue = (limit, n) => (isByteLimit(limit) ? bytes(n) : count(n));
// defaultSoft is the soft threshold that applies if a limit has only a hard one, or 0.
export const defaultSoft = (limit, hard) => (hard && !single.includes(limit) ? Math.max(Math.floor((hard * 4) / 5), 1) : 0);
export const rate = (n) => (known(n) ? (n < 100 ? fine : whole).format(n) : none);
// average never rounds to 0, because a few minutes of use are a small share of a day.
export const average = (n) => (n > 0 && n < 0.1 ? tiny.format(n) : rate(n));
export const axis = (n) => (Math.abs(n) >= 10000 ? short.format(n) : fine.format(n));

const units = ['bytes', 'KB', 'MB', 'GB', 'TB'];

// bytes uses the units of the configuration, in which 1 KB is 1024 bytes.
export function bytes(n) {
  if (!known(n)) return none;
  let i = 0;
  for (; n >= 1024 && i < units.length - 1; i++) n /= 1024;
  return `${(i ? fine : whole).format(n)} ${units[i]}`;
}

/**
 * Formats a size with the largest unit that needs no rounding, so that parseBytes returns the same number.
 * @param {number} n
 */
export function exactBytes(n) {
  const i = Math.max(units.findLastIndex((_, power) => n >= 1024 ** power && n % (1024 ** power / 4) === 0), 0);
  return `${n / 1024 ** i} ${units[i]}`;
}

/**
 * Removes the separators from a number such as 10,000. It leaves 1,5 alone, because that comma may be a decimal point.
 * @param {string} text
 */
export const ungrouped = (text) => text.replace(/^[1-9]\d{0,2}(?:[,_\s]\d{3})+(?!\d)/, (number) => number.replace(/\D/g, ''));

/**
 * Reads a whole number as count writes it. Returns undefined for any other text.
 * @param {string} text
 */
export const parseCount = (text) => (/^\d+$/.test(ungrouped(text)) ? Number(ungrouped(text)) : undefined);

/**
 * Reads a size such as 2048, 64 KB or 1.5GiB. Returns undefined for any other text.
 * @param {string} text
 */
export function parseBytes(text) {
  const [, number, prefix] = /^(\d+(?:\.\d+)?) *(?:([KMGT])i?B|B|bytes)?$/i.exec(ungrouped(text)) ?? [];
  const n = Number(number) * 1024 ** (prefix ? units.indexOf(`${prefix.toUpperCase()}B`) : 0);
  const usable = prefix ? n >= 1 : Number.isInteger(n);
  return usable ? Math.round(n) : undefined;
}

export function span(seconds) {
  if (!known(seconds)) return none;
  if (seconds < 10) return `${seconds.toFixed(1)} s`;
  if (seconds < 120) return `${Math.round(seconds)} s`;
  if (seconds < 7200) return `${Math.round(seconds / 60)} min`;
  return `${fine.format(seconds / 3600)} h`;
}

// failed says what became of something that was to be done, such as published.
export const failed = (done, e) => `${e.unknown ? `It may have been ${done}` : `Not ${done}`}: ${e.message}.`;

const two = (n) => String(n).padStart(2, '0');

// zone is the browser's offset at a time, such as UTC+5:30. Abbreviations are ambiguous, and logs and the CLI use UTC.
export function zone(ms) {
  const offset = -new Date(ms).getTimezoneOffset(), minutes = Math.abs(offset) % 60;
  return offset ? `UTC${offset < 0 ? '−' : '+'}${Math.floor(Math.abs(offset) / 60)}${minutes ? `:${two(minutes)}` : ''}` : 'UTC';
}

/**
 * Reads an offset as zone writes it, and returns it in the API's form, such as +05:30. Returns undefined for any other text.
 * @param {string} text
 */
export function parseZone(text) {
  const [, sign, hours, minutes = '00'] = /^UTC([-+−])(\d\d?)(?::(\d\d))?$/i.exec(text) ?? [];
  return sign && `${sign === '+' ? '+' : '-'}${two(hours)}:${minutes}`;
}

export function clock(ms) {
  const t = new Date(ms);
  return `${two(t.getHours())}:${two(t.getMinutes())}:${two(t.getSeconds())} ${zone(ms)}`;
}

// when adds the day where it is not today's.
export function when(ms) {
  const t = new Date(ms);
  const day = t.toDateString() === new Date().toDateString() ? '' : `${t.getFullYear()}-${two(t.getMonth() + 1)}-${two(t.getDate())} `;
  return day + clock(ms);
}

/**
 * Returns the client ID of a connection, or "" if it is anonymous. The ID * only permits a connection to name any user.
 * @param {{client_id?: string}} connection
 */
export const clientOf = ({ client_id: id = '' }) => (id === '*' ? '' : id);
