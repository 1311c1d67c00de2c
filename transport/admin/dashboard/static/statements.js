// Billing cycles and their statements, in the time zone of the account.
import { el, note, visible } from './dom.js';

/** @typedef {{start: string, end: string, timezone: string}} Cycle */
/** @typedef {Cycle & {id: string, incarnation: number, revision: number, complete: boolean, rows: any[]}} Statement */
/** @typedef {{statements: Statement[], current?: Cycle, next?: string, warning?: string}} Billing */

/**
 * Returns a time such as 2026-01-31 23:00:00 Europe/Berlin. It is in UTC if the browser does not know the zone.
 * @param {string | number | undefined} time
 * @param {string} [zone]
 * @returns {string}
 */
export function timeIn(time, zone = 'UTC') {
  if (!time) return '';
  try {
    return `${new Date(time).toLocaleString('sv-SE', { timeZone: zone })} ${zone}`; // Swedish dates follow ISO 8601
  } catch {
    return timeIn(time, 'UTC');
  }
}

/** @param {Cycle} cycle */
export const daysOf = ({ start, end, timezone }) => `${timeIn(start, timezone).slice(0, 10)} to ${timeIn(Date.parse(end) - 1, timezone).slice(0, 10)}`;

/** @param {Cycle} cycle */
export const isMonthInUTC = ({ start, end }) => [start, end].every((time) => time.endsWith('-01T00:00:00Z'));

/**
 * Reads a page of statements without the rows of apps. An older node, and an account that has never had an app, have none.
 * @param {(path: string) => Promise<any>} read
 * @param {string} path
 * @returns {Promise<Billing>}
 */
export function readBilling(read, path, limit = 36, after = '') {
  return read(`${path}?rows=account&limit=${limit}&after=${encodeURIComponent(after)}`).catch((e) => {
    if (e.status === 404) return { statements: [] };
    throw e;
  });
}

/** @type {Record<string, string>} */
const causes = {
  restored: 'is missing, because the service was restored to an earlier state',
  clock: 'may be billed in a later period, because the service’s clock was wrong',
  dropped: 'may be missing, because a server delivered it too late',
  expired: 'is no longer stored',
  lost: 'may be missing, because a file was lost',
  unobserved: 'was not measured, because the service was down',
  unreported: 'may be missing or billed later, because a server failed',
};

/**
 * Returns a warning for each gap that makes a report incomplete, and a list of the others.
 * @param {{gaps?: {kind: string, start: string, end: string}[]}} report
 * @param {string} zone
 */
export function gapNotices({ gaps = [] }, zone) {
  const text = (/** @type {typeof gaps[number]} */ g) => `Usage from ${timeIn(g.start, zone).slice(0, 19)} to ${timeIn(g.end, zone)} ${causes[g.kind] ?? 'is not covered'}.`;
  const outages = gaps.filter((g) => g.kind === 'unobserved' || g.kind === 'unreported');
  return [
    ...gaps.filter((g) => !outages.includes(g)).map((g) => el('p', { class: 'notice' }, el('b', {}, 'Incomplete. '), text(g))),
    ...(outages.length ? [el('details', {}, el('summary', {}, 'Interruptions'), outages.map((g) => note(text(g))))] : []),
  ];
}

/**
 * Says what a report covers, whether it can change, and which plans applied.
 * @param {any} report it may be a statement
 * @param {{plan?: string, planChanges?: {at: string, from: string, to: string}[]}} row
 * @param {string} zone
 */
export function standingOf(report, row, zone) {
  const plan = (/** @type {string} */ id) => (id ? visible(id) : 'none');
  return note(`${report.id ? 'Statement' : 'Usage'} from ${timeIn(report.start, zone).slice(0, 16)} until ${timeIn(report.end, zone).replace(':00 ', ' ')}. `,
    report.revision > 1 && `This is revision ${report.revision}. `, Boolean(report.reissued) && 'It replaces a lost statement. ',
    report.final ? 'These figures are final.' : 'These figures can still change.',
    (row.planChanges ?? []).slice(-5).map((c) => ` The plan changed from ${plan(c.from)} to ${plan(c.to)} on ${timeIn(c.at, zone).slice(0, 10)}.`),
    report.final && Boolean(row.plan) && !row.planChanges && ` The plan was ${plan(row.plan ?? '')}.`);
}
