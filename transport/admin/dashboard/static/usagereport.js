// The usage of one account or app over a period, compared with its limits. The Usage view and the customers' page both show it.
import { whileShown } from './api.js';
import { el, labeled, name, note, section, table, tiles, visible } from './dom.js';
import { average, bytes, count, none } from './format.js';
import { rangeChart, rangeLegend, rangeText } from './ranges.js';
import { daysOf, downloadCSV, gapNotices, isMonthInUTC, isOfEarlierCustomer, readBilling, readPartialDays, standingOf, timeIn, usageByPlan, withinCycle } from './statements.js';

/** @import {Billing, Cycle, Interval, Statement} from './statements.js' */
/** @import {Range} from './ranges.js' */
/** @typedef {{start: Date, end: Date, unit: 'minute' | 'hour' | 'day' | 'month', zone?: string, cycle?: Cycle}} Period */
/** @typedef {{period?: string, from?: string, to?: string}} Choice a period as the address and the controls have it */

const minute = 60_000, hour = 60 * minute, day = 24 * hour;
const appsShown = 200;
const idLength = { minute: 16, hour: 13, day: 10, month: 7 }; // of an interval's ID, such as 2026-01-31:12
const presets = { month: 'This month', previous: 'Last month', hour: 'Last hour', day: 'Last 24 hours', year: 'Last 12 months', custom: 'Other days…' };

/** @param {string} [text] */
const isStatementID = (text = '') => /^\d{8}T\d{4}Z-\d+-\d+$/.test(text);

/** @type {(t: Date, months: number) => Date} */
export const monthAfter = (t, months) => new Date(Date.UTC(t.getUTCFullYear(), t.getUTCMonth() + months));

/**
 * @param {string} preset
 * @param {string} from the first day of a custom period
 * @param {string} to its last day
 * @returns {Period}
 */
export function periodOf(preset, from, to) {
  const now = new Date();
  /** @type {(length: number, n: number) => {start: Date, end: Date}} */
  const last = (length, n) => {
    const end = (Math.floor(+now / length) + 1) * length;
    return { start: new Date(end - n * length), end: new Date(end) };
  };
  if (preset === 'hour') return { ...last(minute, 60), unit: 'minute' };
  if (preset === 'day') return { ...last(hour, 24), unit: 'hour' };
  if (preset === 'year') return { start: monthAfter(now, -11), end: monthAfter(now, 1), unit: 'month' };
  if (preset !== 'custom') return { start: monthAfter(now, preset === 'previous' ? -1 : 0), end: monthAfter(now, preset === 'previous' ? 0 : 1), unit: 'day' };
  const start = new Date(from), end = new Date(Date.parse(to) + day);
  if (!(start < end)) throw new Error('the first day must not be after the last');
  if (+end - +start > 1000 * day) throw new Error('a period can have at most 1,000 days');
  return { start, end, unit: 'day' };
}

/**
 * Returns the entries of every interval of the period that has begun. An interval without activity has none.
 * @param {Period} period
 * @param {Interval[]} stats
 * @returns {{label: string, entries: Record<string, number>, weight: number}[]}
 */
function intervals({ start, end, unit }, stats) {
  const byId = new Map(stats.map((s) => [s.intervalId, s])), list = [];
  for (let t = start; t < end; t = unit === 'month' ? monthAfter(t, 1) : new Date(+t + { minute, hour, day }[unit])) {
    const iso = t.toISOString(), id = iso.replace('T', ':').slice(0, idLength[unit]);
    if (t > new Date() && !byId.has(id)) break;
    list.push({ label: { month: id, day: iso.slice(5, 10), hour: iso.slice(11, 16), minute: iso.slice(11, 16) }[unit], entries: byId.get(id)?.entries ?? {}, weight: byId.get(id)?.weight ?? 1 });
  }
  return list;
}

/** @type {(cycle: Cycle) => Period} */
const periodOfCycle = (cycle) => ({ start: new Date(cycle.start), end: new Date(cycle.end), zone: cycle.timezone, unit: 'day', cycle });

/**
 * Returns a period that begins with its first interval. Only a billing cycle can begin within one.
 * @param {Period} period
 * @returns {Period}
 */
const charted = (period) => (period.cycle ? { ...period, start: new Date(+period.start - (+period.start % day)) } : period);

/** @type {(start: Date, end: Date) => string} */
export const queryOf = (start, end) => String(new URLSearchParams({ start: start.toISOString(), end: end.toISOString() }));

/**
 * Returns a handler that replaces a 404 with a value, because reports and statements outlive their accounts and apps.
 * @param {any} fallback
 */
const ifMissing = (fallback) => (/** @type {any} */ error) => (error.status === 404 ? fallback : Promise.reject(error));

/** @param {Billing} billing */
const lastCycleOf = ({ statements, current }) => statements.find((s) => s.end === current?.start && !isOfEarlierCustomer(s, current));

/** @param {{rows: any[]}} report */
const mainRow = ({ rows }) => rows.filter((r) => r.scope === rows[0].scope).at(-1); // the latest user of the ID

/**
 * Returns the rows of one customer. A report has those of all accounts that have used the ID in its period.
 * @param {any[]} rows
 * @param {any} [main]
 */
const rowsOfCustomer = (rows, main) => rows.filter((r) => main?.scope !== 'account' || (r.accountIncarnation ?? main.incarnation) === main.incarnation);

/**
 * @param {{rows: any[]}} report
 * @param {any} row
 */
const hasOtherIncarnations = ({ rows }, row) => rows.some((r) => r.scope === row.scope && r.incarnation !== row.incarnation);

/**
 * Says whose figures a page shows, if its ID has been reused.
 * @param {any} report
 * @param {any} row
 * @param {boolean} earlier whether the row is that of an earlier customer
 */
function reuseNotices(report, row, earlier) {
  const download = row.scope === 'account' ? 'and the download omits it too' : 'but the download has its rows, with a lower incarnation';
  return [
    earlier && `This ${report.id ? 'statement' : 'usage'} belongs to an earlier customer with this ID, whose account was deleted.`,
    row.app && row.deleted && 'This usage belongs to an app with this ID that was deleted.',
    hasOtherIncarnations(report, row) && `An earlier ${row.scope} had the same ID in this period. Its usage is not shown here, ${download}.`,
  ].filter(Boolean).map((text) => el('p', { class: 'notice' }, text));
}

/** @typedef {{limits: Record<string, {soft?: number, hard?: number}>, own?: Limits['limits'], now: Record<string, {value: number}>, plan?: string, scope?: string, id?: string}} Limits */

/**
 * Returns the limits with which a report can be compared. Today's say nothing about a past period, so that needs a statement.
 * @param {Period} period
 * @param {any} report
 * @param {any} row
 * @param {Limits | undefined} today undefined if the period had ended when it was selected
 * @returns {Limits | undefined}
 */
function limitsOf(period, report, row, today) {
  if (!report.id) return Date.now() - +period.start < 35 * day ? today : undefined;
  const quotas = !row.planChanges; // otherwise several quotas have applied
  return report.limits && { limits: report.limits, now: quotas ? { monthlyMessages: { value: row.messages.total }, monthlyBytes: { value: row.bytes.total } } : {} };
}

/**
 * Reports whether a peak exceeds a limit only because the plan was changed afterwards.
 * @param {Limits} set
 * @param {any} row
 * @param {string} key
 */
function underEarlierPlan(set, row, key) {
  const { soft, hard } = set.limits[key] ?? {};
  return row[key].peak > (hard ?? soft ?? Infinity) && Date.parse(row[key].peakAt) <= Date.parse(row.planChanges?.at(-1).at);
}

/**
 * Returns tiles with the peaks of a period, when they were first reached, and their limits if those are known.
 * @param {Limits | undefined} set
 * @param {any} row the scope's usage in the period
 * @param {string} zone
 * @param {Limits} [other] further limits that apply
 */
function peakTiles(set, row, zone, other) {
  return el('dl', { class: 'tiles main peaks' }, ['channels', 'connections'].map((key) => {
    const { soft, hard } = set?.limits[key] ?? {}, { peak, peakAt } = row[key];
    const otherwise = other?.limits[key] ? `limited by the ${other.scope}` : 'no limit';
    const limit = hard ? `limit ${count(hard)}` : soft ? `soft limit ${count(soft)}` : otherwise;
    return el('div', {}, el('dt', {}, `Peak ${key}`), el('dd', {}, count(peak), ' ', set && el('small', {}, underEarlierPlan(set, row, key) ? 'under an earlier plan' : limit),
      el('small', { class: 'at' }, peak ? timeIn(peakAt, zone) : 'No activity')));
  }));
}

/** @typedef {[limit: string, label: string, value: number | undefined, format: (n: number) => string]} Total */

/**
 * Returns a bar for each total that is known and has a limit.
 * @param {Limits} set
 * @param {Total[]} totals
 * @param {boolean} current
 */
function barsOf(set, totals, current) {
  return totals.filter(([limit, , value]) => set.limits[limit] && value !== undefined).map(([limit, label, value = 0, format]) => {
    const { soft, hard } = set.limits[limit], max = hard ?? soft ?? 1, near = soft ?? 0.8 * max;
    const level = hard && value >= hard ? 'bad' : value >= near ? 'warn' : 'good';
    return el('label', { class: `quota ${level}` }, el('span', {}, label), el('span', {}, `${format(value)} of ${format(max)}${hard ? '' : ' (soft)'}`), el('progress', { value, max }),
      current && hard !== undefined && limit.startsWith('monthly') && el('small', {}, `${format(Math.max(hard - value, 0))} remaining`));
  });
}

/**
 * Reports whether the value with which a bar compares a total is the scope's own, and not its plan's.
 * @param {Limits} set
 * @param {Total} total
 */
function isOwn({ limits, own = {} }, [limit]) {
  return Boolean(own[limit]?.[limits[limit]?.hard ? 'hard' : 'soft']);
}

/**
 * Returns the sections that compare usage with its limits. A past period has no bars for the totals that describe the present.
 * @param {Limits} set
 * @param {any} row the scope's usage in the period
 * @param {boolean} current
 * @param {Limits} [other] further limits that apply, which are compared with their usage now
 */
function limitBars(set, row, current, other) {
  const month = current ? ' this billing cycle' : '';
  /** @type {(key: string, title: string) => Total} A peak under an earlier plan says nothing about today's limit, but the usage now does. */
  const gaugeOf = (key, title) => (underEarlierPlan(set, row, key)
    ? [key, `${title} now`, current ? set.now[key]?.value : undefined, count] : [key, `Peak ${key} in the period`, row[key].peak, count]);
  /** @type {(of: Limits) => Total[]} */
  const quotas = ({ now }) => [['monthlyMessages', `Messages${month}`, now.monthlyMessages?.value, count], ['monthlyBytes', `Data${month}`, now.monthlyBytes?.value, bytes]];
  /** @type {Total[]} */
  const totals = [
    gaugeOf('channels', 'Channels'), gaugeOf('connections', 'Connections'),
    ...quotas(set), ['retainedBytes', 'Memory now', current ? row.retainedBytes : undefined, bytes],
  ];
  const ownBars = barsOf(set, totals.filter((total) => isOwn(set, total)), current);
  const bars = barsOf(set, totals.filter((total) => !isOwn(set, total)), current), otherBars = other ? barsOf(other, [
    ['channels', 'Channels now', other.now.channels?.value, count], ['connections', 'Connections now', other.now.connections?.value, count],
    ...quotas(other), ['retainedBytes', 'Memory now', other.now.retainedBytes?.value, bytes],
  ], true) : [];
  const isLimited = otherBars.length > 0 || totals.some(([limit]) => set.limits[limit]);
  const unlimited = note(`No limit applies to ${current ? 'channels, connections, monthly messages or monthly data' : 'channels or connections'}.`,
    !other && row.scope === 'account' && ' An app can have limits of its own.');
  return [
    section(set.plan ? `Limits of plan ${visible(set.plan)}` : 'Limits', { hidden: isLimited && !bars.length }, bars.length ? el('div', { class: 'charts' }, bars) : !isLimited && unlimited),
    ...(ownBars.length ? [section(`Limits set for this ${row.scope}`, {}, el('div', { class: 'charts' }, ownBars))] : []),
    ...(other && otherBars.length ? [section(`Limits of ${other.scope} ${visible(other.id)}`, {}, el('div', { class: 'charts' }, otherBars))] : []),
  ];
}

/** @param {{users?: {active: number, complete: boolean}}} row */
export const activeUsers = ({ users }) => `${users?.complete === false ? 'at least ' : ''}${count(users?.active)}`;

/** @param {Range[]} ranges */
const highest = (ranges) => ranges.reduce((a, r) => (r.peak > a.peak ? r : a), { label: '', peak: 0 });

/**
 * @param {string} title
 * @param {Range[]} ranges
 */
function chartOf(title, ranges) {
  const chart = rangeChart(el('b', {}, title)), { peak, label } = highest(ranges);
  chart.show(ranges, title, peak ? `Highest: ${count(peak)}, ${label}` : 'No activity');
  return chart;
}

/**
 * @param {ReturnType<typeof intervals>} all the intervals of a period
 * @param {string} key
 * @returns {(Range & {weight: number})[]}
 */
const gauge = (all, key) => all.map(({ label, entries, weight }) => {
  const range = { min: entries[`${key}.min`] ?? 0, mean: entries[`${key}.mean`] ?? 0, peak: entries[`${key}.peak`] ?? 0 };
  return { ...range, label, weight, text: `${label}: ${rangeText(range)}` };
});

/**
 * Returns the mean of the intervals that a chart shows. Idle ones are left out, or a day's use would round to 0 in a month.
 * @param {(Range & {weight?: number})[]} ranges
 */
function activeMean(ranges) {
  const active = ranges.filter((r) => r.peak > 0);
  const weights = active.reduce((sum, { weight = 1 }) => sum + weight, 0);
  return weights && active.reduce((sum, { mean, weight = 1 }) => sum + mean * weight, 0) / weights;
}

/**
 * Returns a table and charts of the connections in each region.
 * @param {Period} period
 * @param {{region: string, connections: {peak: number, peakAt?: string, minutes: number}}[]} regions
 * @param {any[][]} stats of each region
 */
function byRegion(period, regions, stats) {
  const list = table('Connections by region', ['Region', ['Connection-minutes', 'number'], ['Mean', 'number'], ['Peak', 'number'], ['Peak at', 'minor']]);
  const ranges = stats.map((one) => gauge(intervals(period, one), 'connections.all'));
  list.body.append(...regions.map(({ region, connections: c }, i) => el('tr', {}, el('th', { scope: 'row' }, visible(region)),
    [count(c.minutes), stats[i].length ? average(activeMean(ranges[i])) : none, count(c.peak)].map((text) => el('td', { class: 'number' }, text)), el('td', { class: 'time minor' }, timeIn(c.peakAt, period.zone)))));
  const charts = regions.flatMap(({ region }, i) => (stats[i].length ? [chartOf(`Connections in ${visible(region)}`, ranges[i])] : []));
  const node = section('By region', { hidden: !regions.length }, list.node, el('div', { class: 'charts' }, charts.map((c) => c.figure)),
    note('Regions can peak at different times, so their peaks can add up to more than the total. A channel counts once for the whole cluster.'));
  return { charts, node };
}

/**
 * Returns the figures and charts of a period.
 * @param {Period} period
 * @param {any} row the scope's usage in the period
 * @param {any[]} stats
 */
function figures(period, row, stats) {
  const all = intervals(period, stats);
  const channels = gauge(all, 'channels'), connections = gauge(all, 'connections.all');
  const messages = all.map(({ label, entries }) => {
    const n = entries['messages.all.all.count'] ?? 0;
    return { label, min: 0, mean: n, peak: n, total: true, text: `${label}: ${count(n)}` };
  });
  const least = (/** @type {number[]} */ values) => (values.length ? Math.min(...values) : 0);
  const busiest = highest(messages);

  const totals = el('dl', { class: 'tiles main' });
  tiles(totals, [['Messages', count(row.messages.total)], ['Data', bytes(row.bytes.total)],
    ['Channel-minutes', count(row.channels.minutes)], ['Connection-minutes', count(row.connections.minutes)],
    ...(row.users?.active ? [['Active users', activeUsers(row)]] : [])]);
  const summary = table('Minimum, mean and peak', ['', ['Minimum', 'number'], ['Mean', 'number'], ['Peak', 'number'], ['Peak at', 'minor']]);
  /** @type {[string, number, number, number, string][]} */
  const lines = [
    ['Channels', least(channels.map((r) => r.min)), activeMean(channels), row.channels.peak, timeIn(row.channels.peakAt, period.zone)],
    ['Connections', least(connections.map((r) => r.min)), activeMean(connections), row.connections.peak, timeIn(row.connections.peakAt, period.zone)],
    [`Messages per ${period.unit}`, least(messages.map((r) => r.peak)), activeMean(messages), busiest.peak, busiest.label && `${busiest.label} UTC`],
  ];
  summary.body.append(...lines.map(([title, min, mean, peak, at]) => el('tr', {}, el('th', { scope: 'row' }, title),
    [count(min), average(mean), count(peak)].map((text) => el('td', { class: 'number' }, text)), el('td', { class: 'time minor' }, at))));
  const charts = [chartOf('Channels', channels), chartOf('Connections', connections), chartOf('Messages', messages)];
  const legend = note(rangeLegend(), `. The table’s mean covers the ${period.unit}s with activity. A channel is open while clients are attached, and for a short time after its last use. The charts are in UTC.`);
  return { charts, totals, detail: section(`By ${period.unit}`, {}, summary.node, el('div', { class: 'charts' }, charts.map((c) => c.figure)), legend) };
}

/**
 * Returns a table of the channels that made up a peak, and its remedy.
 * @param {{unexplained?: string, explanation?: {exact: boolean, remedy: string, parts: {app?: string, prefix?: string, channels: number, occupied: number, unoccupied: number}[]}}} channels
 */
function explanationOf({ explanation, unexplained }) {
  if (!explanation) return unexplained ? [section('What made up the peak of channels', {}, note(unexplained))] : [];
  const list = table('Channels of the peak', ['Channels', 'App', ['Open', 'number'], ['Occupied', 'number'], ['Unoccupied', 'number']], { stacked: true });
  list.body.append(...explanation.parts.map((p) => labeled(list.body, el('tr', {},
    el('th', { scope: 'row' }, p.prefix ? name(`${p.prefix}*`) : 'Other channels'), el('td', {}, p.app ? name(p.app) : 'Other apps'),
    el('td', { class: 'number' }, count(p.channels)), el('td', { class: 'number' }, count(p.occupied)), el('td', { class: 'number' }, count(p.unoccupied))))));
  return [section('What made up the peak of channels', {}, list.node, note(explanation.remedy),
    !explanation.exact && note('There were many prefixes, so the other channels may include some with the listed ones.'))];
}

/**
 * @param {any[]} rows of a report
 * @param {(app: string) => string} [hrefOf]
 */
export function appsOf(rows, hrefOf) {
  const title = (/** @type {any} */ r) => (hrefOf && !r.deleted ? el('a', { href: hrefOf(r.app) }, name(r.name ?? r.app)) : name(r.name ?? r.app));
  const list = table('Usage by app', ['App', ['Messages', 'number'], ['Data', 'number minor'], ['Peak connections', 'number minor'], ['Peak channels', 'number']]);
  const apps = rows.filter((r) => r.app), tooMany = apps.length > appsShown;
  if (tooMany) apps.sort((a, b) => b.messages.total - a.messages.total);
  list.body.append(...apps.slice(0, appsShown).map((r) => el('tr', {}, el('th', { scope: 'row' }, title(r), r.deleted && el('small', {}, ' deleted')),
    el('td', { class: 'number' }, count(r.messages.total)), [bytes(r.bytes.total), count(r.connections.peak)].map((text) => el('td', { class: 'number minor' }, text)),
    el('td', { class: 'number' }, count(r.channels.peak)))));
  return section('By app', { class: 'with-others', hidden: !list.body.children.length }, list.node,
    note('Apps can peak at different times, so their peaks can add up to more than the total.',
      tooMany && ` These are the ${appsShown} of ${count(apps.length)} apps with the most messages. The download has all.`));
}

/**
 * @typedef {object} Source where a report is read
 * @property {(path: string) => Promise<any>} read
 * @property {string} usage a path that ends in ? or &, so that parameters can follow
 * @property {string} stats
 * @property {string} limits
 * @property {(rows: any[]) => string | Promise<string | undefined>} [otherLimits] the path of further limits that apply to the rows of a report
 * @property {string} [statements] only an account has them
 * @property {number} refreshPause how often to check for changes, in ms
 * @property {string} id for the name of a download
 */

/**
 * @typedef {object} Loaded
 * @property {any} report
 * @property {any} limits
 * @property {Choice} chosen
 * @property {boolean} current
 */

/**
 * Returns the controls that choose a period.
 * @param {Choice} params
 * @param {HTMLElement} stored further options
 * @param {() => void} changed
 */
export function periodPicker(params, stored, changed) {
  const today = new Date().toISOString().slice(0, 10);
  const preset = el('select', { onchange: change }, Object.entries(presets).map(([value, text]) => el('option', { value, selected: value === params.period }, text)), stored);
  const from = el('input', { type: 'date', onchange: change, value: params.from ?? `${today.slice(0, 8)}01` }), to = el('input', { type: 'date', onchange: change, value: params.to ?? today });
  const hidden = params.period !== 'custom', days = [el('label', { hidden }, 'First day ', from), el('label', { hidden }, 'Last day ', to)];
  function change() {
    for (const label of days) label.hidden = preset.value !== 'custom';
    changed();
  }
  /** @returns {Choice} */
  const chosen = () => ({ period: preset.value, ...(preset.value === 'custom' && { from: from.value, to: to.value }) });
  return { controls: [el('label', { class: 'period' }, 'Period ', preset), ...days], preset, chosen };
}

/**
 * Returns the controls for a period, and the report that they select.
 * @param {Choice} params
 * @param {Source} of
 * @param {(loaded: Loaded) => Node[]} more further parts of the page
 * @param {(error: any, again: () => void) => Node} refused what replaces a report that cannot be read
 */
export function usageReport(params, of, more, refused) {
  const stored = el('optgroup', { label: 'Statements' }, isStatementID(params.period) && el('option', { value: params.period, selected: true }, 'Loading…'));
  const picker = periodPicker(params, stored, load), { preset } = picker;
  const outcome = el('p', { class: 'note bad', role: 'alert' }), shown = el('div', { class: 'stack' }, note('Loading…'));
  /** @type {{end: () => void}[]} */
  let charts = [];
  let latest = 0;
  /** @type {{paths: string[], seen: string} | undefined} the limits in the report of a current period */
  let watched;
  let catchingUp = false; // reports lag behind the limits, so each change is followed by one more load

  /**
   * Returns the period that the controls select, and its statement if it has one. For an account, the months are its billing cycles.
   * @returns {Promise<{period: Period, query: string, billing: Billing, statement?: Statement}>}
   */
  async function selected() {
    const { period: choice = 'month', from = '', to = '' } = picker.chosen();
    /** @type {Billing} */
    const billing = of.statements ? await readBilling(of.read, of.statements) : { statements: [] };
    const id = choice === 'previous' ? lastCycleOf(billing)?.id : isStatementID(choice) && choice;
    const statement = id && of.statements ? (await of.read(`${of.statements}?id=${id}`)).statements[0] : undefined;
    const fallback = isStatementID(choice) ? 'month' : choice; // the address may name a statement that does not exist
    const cycle = statement ?? (fallback === 'month' && billing.current);
    const period = cycle ? periodOfCycle(cycle) : periodOf(fallback, from, to);
    return { period, billing, statement, query: queryOf(period.start, period.end) };
  }

  /**
   * Offers the cycles and statements of the account that is shown.
   * @param {Billing} billing
   * @param {Statement} [chosen]
   */
  function offer({ statements, current }, chosen) {
    const choice = preset.value, local = current && !isMonthInUTC(current);
    const all = chosen && !statements.some((s) => s.id === chosen.id) ? [...statements, chosen] : statements;
    stored.replaceChildren(...all.map((s) => el('option', { value: s.id }, daysOf(s), isOfEarlierCustomer(s, current) && ' (earlier customer)')));
    stored.hidden = !all.length;
    preset.options[0].text = local ? 'This billing cycle' : presets.month;
    preset.options[1].text = local && lastCycleOf({ statements, current }) ? 'Last billing cycle' : presets.previous;
    preset.value = isStatementID(choice) && !chosen ? 'month' : choice;
  }

  /**
   * Reads a report, and divides an account's usage by plan if that has changed.
   * @param {string} query
   */
  async function readReport(query) {
    const report = await of.read(of.usage + query);
    return of.statements && mainRow(report)?.planChanges ? of.read(`${of.usage}${query}&rows=periods`) : report;
  }

  const download = () => downloadCSV(of.read, async () => {
    const { period, query, statement } = await selected();
    const report = statement ?? await readReport(query), row = mainRow(report), { periods = [] } = statement ?? row ?? {};
    const customer = row?.scope === 'account' && hasOtherIncarnations(report, row) ? `&incarnation=${row.incarnation}` : '';
    const rows = periods.length > 1 ? '&rows=periods' : ''; // one row would give the last plan the usage of all
    return { path: statement ? `${of.statements}?id=${statement.id}${rows}` : of.usage + query + customer + rows, file: `usage-${of.id}-${timeIn(+period.start, period.zone).slice(0, 10)}` };
  }, outcome);

  function end() {
    latest++;
    for (const chart of charts) chart.end();
  }

  async function load() {
    const mine = ++latest;
    watched = undefined;
    const selectedAt = Date.now(); // the last hour ends with this minute, which can be over when the report arrives
    try {
      const { period, query, billing, statement } = await selected(), whole = charted(period), { zone = 'UTC' } = period;
      const statsPath = `${of.stats}?unit=${period.unit}&start=${+whole.start}&end=${+whole.end - 1}&limit=1000`;
      const [report, limits] = await Promise.all([statement ?? readReport(query), of.read(of.limits).catch(ifMissing(undefined))]);
      const row = mainRow(report), earlier = Boolean(row) && isOfEarlierCustomer(statement ?? row, billing.current);
      const readStats = (filter = '') => (earlier ? [] : of.read(statsPath + filter).catch(ifMissing([]))); // they are those of the current customer
      const stats = await readStats();
      const parts = period.cycle && stats.length ? await readPartialDays(period.cycle, async (start, until) => mainRow(await of.read(`${of.usage}${queryOf(start, until)}&ranges=true`)) ?? {}) : [];
      /** @type {Parameters<typeof byRegion>[1]} */
      const regions = row?.regions ?? [];
      const regionStats = await Promise.all(regions.map(({ region }) => readStats(`&region=${encodeURIComponent(region)}`)));
      const current = !statement && +period.end > selectedAt;
      const otherPath = current && row && await of.otherLimits?.(report.rows), other = otherPath ? await of.read(otherPath).catch(ifMissing(undefined)) : undefined;
      if (mine !== latest) return;
      end();
      if (current) watched = { paths: otherPath ? [of.limits, otherPath] : [of.limits], seen: JSON.stringify(otherPath ? [limits, other] : [limits]) };
      offer(billing, statement);
      const further = more({ report: { ...report, rows: rowsOfCustomer(report.rows, row) }, limits, current, chosen: picker.chosen() });
      if (!row) {
        shown.replaceChildren(note(`${visible(of.id)} did not exist in this period.`), ...gapNotices(report, zone), ...further);
        return;
      }
      const made = figures(whole, row, withinCycle(stats, parts, row)), applied = limitsOf(period, report, row, current ? limits : undefined);
      const regional = byRegion(whole, regions, regionStats.map((one, i) => withinCycle(one, parts, row, regions[i].region)));
      charts = [...made.charts, ...regional.charts];
      made.detail.hidden = earlier || (Boolean(statement || row.deleted) && !stats.length); // reports and statements outlive the statistics
      if (parts.some((p) => !p.row)) made.detail.append(note('The first and the last day may include usage of the adjacent billing cycles, because their hours are no longer stored.'));
      if ([stats, ...regionStats].flat().some((s) => s.lost)) made.detail.append(note(`Some ${period.unit}s may be missing from the charts, because a file was lost.`));
      shown.replaceChildren(standingOf(report, row, zone), ...gapNotices(report, zone), peakTiles(applied, row, zone, other), made.totals, ...usageByPlan(statement ?? row, zone),
        ...(applied ? limitBars(applied, row, current, other) : []), ...explanationOf(row.channels), made.detail, regional.node, ...further);
      shown.prepend(...reuseNotices(report, row, earlier));
    } catch (e) {
      if (mine === latest) shown.replaceChildren(refused(e, load));
    }
  }

  // refresh loads the report again if the limits, or the usage that they count, have changed. It keeps the keyboard's focus.
  async function refresh() {
    const before = watched;
    if (!before) return;
    const limits = await Promise.all(before.paths.map((path) => of.read(path).catch(ifMissing(undefined))));
    const changed = JSON.stringify(limits) !== before.seen;
    if (watched !== before || (!changed && !catchingUp)) return;
    catchingUp = changed;
    const stops = () => [...shown.querySelectorAll('a, [tabindex]')], focused = stops().indexOf(document.activeElement);
    await load();
    if (document.activeElement === document.body) stops()[focused]?.focus({ preventScroll: true });
  }
  whileShown(shown, refresh, of.refreshPause);

  const form = el('section', { 'aria-label': 'Period' }, el('div', { class: 'controls' }, picker.controls, el('button', { type: 'button', onclick: download }, 'Download CSV'), outcome));
  return { form, shown, load, end };
}
