// The usage of one account or app over a period, compared with its limits. The Usage view and the customers' page both show it.
import { el, labeled, name, note, say, section, table, tiles, visible } from './dom.js';
import { average, bytes, count, failed } from './format.js';
import { rangeChart, rangeLegend, rangeText } from './ranges.js';

/** @import {Range} from './ranges.js' */
/** @typedef {{start: Date, end: Date, unit: 'minute' | 'hour' | 'day' | 'month'}} Period */

const minute = 60_000, hour = 60 * minute, day = 24 * hour;
const idLength = { minute: 16, hour: 13, day: 10, month: 7 }; // of an interval's ID, such as 2026-01-31:12
const presets = { month: 'This month', previous: 'Last month', hour: 'Last hour', day: 'Last 24 hours', year: 'Last 12 months', custom: 'Other days…' };

/** @type {(t: Date, months: number) => Date} */
const monthAfter = (t, months) => new Date(Date.UTC(t.getUTCFullYear(), t.getUTCMonth() + months));

/**
 * @param {string} preset
 * @param {string} from the first day of a custom period
 * @param {string} to its last day
 * @returns {Period}
 */
function periodOf(preset, from, to) {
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
 * @param {{intervalId: string, entries: Record<string, number>}[]} stats
 * @returns {{label: string, entries: Record<string, number>}[]}
 */
function intervals({ start, end, unit }, stats) {
  const byId = new Map(stats.map((s) => [s.intervalId, s.entries])), list = [];
  for (let t = start; t < end; t = unit === 'month' ? monthAfter(t, 1) : new Date(+t + { minute, hour, day }[unit])) {
    const iso = t.toISOString(), id = iso.replace('T', ':').slice(0, idLength[unit]);
    if (t > new Date() && !byId.has(id)) break;
    list.push({ label: { month: id, day: iso.slice(5, 10), hour: iso.slice(11, 16), minute: iso.slice(11, 16) }[unit], entries: byId.get(id) ?? {} });
  }
  return list;
}

/** @param {string} [time] */
const utc = (time) => (time ? `${time.slice(0, 19).replace('T', ' ')} UTC` : '');

/** @param {Period} period */
const isCurrent = (period) => +period.end > Date.now();

/**
 * Returns tiles with the peaks of a period, when they were first reached, and their current limits.
 * @param {{limits: Record<string, {soft?: number, hard?: number}>}} set
 * @param {any} row the scope's usage in the period
 */
function peakTiles(set, row) {
  return el('dl', { class: 'tiles main peaks' }, ['channels', 'connections'].map((key) => {
    const { soft, hard } = set.limits[key] ?? {}, { peak, peakAt } = row[key];
    const limit = hard ? `limit ${count(hard)}` : soft ? `soft limit ${count(soft)}` : 'no limit';
    return el('div', {}, el('dt', {}, `Peak ${key}`), el('dd', {}, count(peak), ' ', el('small', {}, limit), el('small', { class: 'at' }, utc(peakAt) || 'No activity')));
  }));
}

/**
 * Returns a bar for each limit that has a total. A past period has none for the totals that describe the present.
 * @param {{limits: Record<string, {soft?: number, hard?: number}>, now: Record<string, {value: number}>, plan?: string}} set
 * @param {any} row the scope's usage in the period
 * @param {boolean} current
 */
function limitBars(set, row, current) {
  /** @type {[string, string, number | undefined, (n: number) => string][]} */
  const totals = [
    ['channels', 'Peak channels in the period', row.channels.peak, count], ['connections', 'Peak connections in the period', row.connections.peak, count],
    ['monthlyMessages', 'Messages this month', set.now.monthlyMessages?.value, count], ['monthlyBytes', 'Data this month', set.now.monthlyBytes?.value, bytes],
    ['retainedBytes', 'Memory now', row.retainedBytes, bytes],
  ];
  const bars = totals.filter(([limit]) => set.limits[limit] && (current || limit === 'channels' || limit === 'connections')).map(([limit, label, value = 0, format]) => {
    const { soft, hard } = set.limits[limit], max = hard ?? soft ?? 1, near = soft ?? 0.8 * max;
    const level = hard && value >= hard ? 'bad' : value >= near ? 'warn' : 'good';
    return el('label', { class: `quota ${level}` }, el('span', {}, label), el('span', {}, `${format(value)} of ${format(max)}${hard ? '' : ' (soft)'}`), el('progress', { value, max }),
      hard !== undefined && limit.startsWith('monthly') && el('small', {}, `${format(Math.max(hard - value, 0))} remaining`));
  });
  return section(set.plan ? `Limits of plan ${visible(set.plan)}` : 'Limits', {}, bars.length ? el('div', { class: 'charts' }, bars) : note(`No limit applies to ${current ? 'channels, connections, monthly messages or monthly data' : 'channels or connections'}.`));
}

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
 * @param {{label: string, entries: Record<string, number>}[]} all the intervals of a period
 * @param {string} key
 * @returns {Range[]}
 */
const gauge = (all, key) => all.map(({ label, entries }) => {
  const range = { min: entries[`${key}.min`] ?? 0, mean: entries[`${key}.mean`] ?? 0, peak: entries[`${key}.peak`] ?? 0 };
  return { ...range, label, text: `${label}: ${rangeText(range)}` };
});

/**
 * Returns the mean of the intervals that a chart shows. Idle ones are left out, or a day's use would round to 0 in a month.
 * @param {Range[]} ranges
 */
function activeMean(ranges) {
  const active = ranges.filter((r) => r.peak > 0);
  return active.reduce((sum, r) => sum + r.mean, 0) / Math.max(active.length, 1);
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
    [count(c.minutes), average(activeMean(ranges[i])), count(c.peak)].map((text) => el('td', { class: 'number' }, text)), el('td', { class: 'time minor' }, utc(c.peakAt)))));
  const charts = regions.map(({ region }, i) => chartOf(`Connections in ${visible(region)}`, ranges[i]));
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
    ['Channel-minutes', count(row.channels.minutes)], ['Connection-minutes', count(row.connections.minutes)]]);
  const summary = table('Minimum, mean and peak', ['', ['Minimum', 'number'], ['Mean', 'number'], ['Peak', 'number'], ['Peak at', 'minor']]);
  /** @type {[string, number, number, number, string][]} */
  const lines = [
    ['Channels', least(channels.map((r) => r.min)), activeMean(channels), row.channels.peak, utc(row.channels.peakAt)],
    ['Connections', least(connections.map((r) => r.min)), activeMean(connections), row.connections.peak, utc(row.connections.peakAt)],
    [`Messages per ${period.unit}`, least(messages.map((r) => r.peak)), activeMean(messages), busiest.peak, busiest.label],
  ];
  summary.body.append(...lines.map(([title, min, mean, peak, at]) => el('tr', {}, el('th', { scope: 'row' }, title),
    [count(min), average(mean), count(peak)].map((text) => el('td', { class: 'number' }, text)), el('td', { class: 'time minor' }, at))));
  const charts = [chartOf('Channels', channels), chartOf('Connections', connections), chartOf('Messages', messages)];
  const legend = note(rangeLegend(), `. The table’s mean covers the ${period.unit}s with activity. A channel is open while clients are attached, and for channels.idle_close after its last use. Times are in UTC.`);
  return { charts, totals, detail: section(`By ${period.unit}`, {}, summary.node, el('div', { class: 'charts' }, charts.map((c) => c.figure)), legend) };
}

/**
 * Returns a table of the channels that made up a peak, and its remedy.
 * @param {{explanation?: {exact: boolean, remedy: string, parts: {app?: string, prefix?: string, channels: number, occupied: number, unoccupied: number}[]}}} channels
 */
function explanationOf({ explanation }) {
  if (!explanation) return [];
  const list = table('Channels of the peak', ['Channels', 'App', ['Open', 'number'], ['Occupied', 'number'], ['Unoccupied', 'number']], { stacked: true });
  list.body.append(...explanation.parts.map((p) => labeled(list.body, el('tr', {},
    el('th', { scope: 'row' }, p.prefix ? name(`${p.prefix}*`) : 'Other channels'), el('td', {}, p.app ? name(p.app) : 'Other apps'),
    el('td', { class: 'number' }, count(p.channels)), el('td', { class: 'number' }, count(p.occupied)), el('td', { class: 'number' }, count(p.unoccupied))))));
  return [section('What made up the peak of channels', {}, list.node, note(explanation.remedy),
    !explanation.exact && note('There were many prefixes, so the other channels may include some with the listed ones.'))];
}

/**
 * @typedef {object} Source where a report is read
 * @property {(path: string) => Promise<any>} read
 * @property {string} usage a path that ends in ? or &, so that parameters can follow
 * @property {string} stats
 * @property {string} limits
 * @property {string} id for the name of a download
 */

/**
 * @typedef {object} Loaded
 * @property {any} report
 * @property {any} limits
 * @property {string} query the parameters of the period
 * @property {Record<string, string>} chosen the period as the controls have it
 * @property {boolean} current
 */

/**
 * Returns the controls for a period, and the report that they select.
 * @param {{period?: string, from?: string, to?: string}} params
 * @param {() => Source} source
 * @param {(loaded: Loaded) => Node[]} more further parts of the page
 * @param {(error: any, again: () => void) => Node} refused what replaces a report that cannot be read
 */
export function usageReport(params, source, more, refused) {
  const today = new Date().toISOString().slice(0, 10);
  const preset = el('select', { onchange: load }, Object.entries(presets).map(([value, text]) => el('option', { value, selected: value === params.period }, text)));
  const from = el('input', { type: 'date', onchange: load, value: params.from ?? `${today.slice(0, 8)}01` }), to = el('input', { type: 'date', onchange: load, value: params.to ?? today });
  const days = [el('label', {}, 'First day ', from), el('label', {}, 'Last day ', to)];
  const outcome = el('p', { class: 'note bad', role: 'alert' }), shown = el('div', { class: 'stack' }, note('Loading…'));
  /** @type {{end: () => void}[]} */
  let charts = [];
  let latest = 0;

  function selected() {
    const period = periodOf(preset.value, from.value, to.value);
    return { period, query: String(new URLSearchParams({ start: period.start.toISOString(), end: period.end.toISOString() })) };
  }

  /** @param {Pick<Source, 'read' | 'usage' | 'id'>} of */
  async function download({ read, usage, id }) {
    try {
      const { period, query } = selected(), href = URL.createObjectURL(await read(`${usage}${query}&format=csv`));
      el('a', { href, download: `usage-${id}-${period.start.toISOString().slice(0, 10)}.csv` }).click();
      setTimeout(() => URL.revokeObjectURL(href), minute);
      say(outcome, '');
    } catch (e) {
      say(outcome, failed('downloaded', e));
    }
  }

  function end() {
    latest++;
    for (const chart of charts) chart.end();
  }

  async function load() {
    const mine = ++latest, custom = preset.value === 'custom';
    for (const label of days) label.hidden = !custom;
    try {
      const { period, query } = selected(), of = source();
      const statsPath = `${of.stats}?unit=${period.unit}&start=${+period.start}&end=${+period.end - 1}&limit=1000`;
      const [report, stats, limits] = await Promise.all([of.read(of.usage + query), of.read(statsPath), of.read(of.limits)]);
      const row = report.rows.findLast((/** @type {any} */ r) => r.scope === report.rows[0].scope); // the latest user of the ID
      /** @type {Parameters<typeof byRegion>[1]} */
      const regions = row?.regions ?? [];
      const regionStats = await Promise.all(regions.map(({ region }) => of.read(`${statsPath}&region=${encodeURIComponent(region)}`)));
      if (mine !== latest) return;
      end();
      const current = isCurrent(period), further = more({ report, limits, query, current, chosen: { period: preset.value, ...(custom && { from: from.value, to: to.value }) } });
      if (!row) {
        shown.replaceChildren(note(`${visible(of.id)} did not exist in this period.`), ...further);
        return;
      }
      const made = figures(period, row, stats), regional = byRegion(period, regions, regionStats);
      charts = [...made.charts, ...regional.charts];
      const state = note(report.final ? 'These figures are final.' : 'These figures can still change.', Boolean(row.plan) && !current && ` The plan at the end of the period was ${visible(row.plan)}.`);
      shown.replaceChildren(peakTiles(limits, row), made.totals, state, limitBars(limits, row, current), ...explanationOf(row.channels), made.detail, regional.node, ...further);
    } catch (e) {
      if (mine === latest) shown.replaceChildren(refused(e, load));
    }
  }

  const controls = [el('label', {}, 'Period ', preset), ...days, el('button', { type: 'button', onclick: () => download(source()) }, 'Download CSV')];
  return { controls, outcome, shown, load, download, end };
}
