// The usage of one account or app over a period, compared with its limits.
import { locked, look, path } from '../control.js';
import { el, name, note, say, section, table, tiles, visible } from '../dom.js';
import { average, bytes, count, failed } from '../format.js';
import { rangeChart, rangeLegend, rangeText } from '../ranges.js';
import { link, moved } from '../router.js';

/** @import {Range} from '../ranges.js' */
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
    return el('label', { class: `quota ${level}` }, el('span', {}, label), el('span', {}, `${format(value)} of ${format(max)}${hard ? '' : ' (soft)'}`), el('progress', { value, max }));
  });
  return section(set.plan ? `Limits of plan ${visible(set.plan)}` : 'Limits', {}, bars.length ? el('div', { class: 'charts' }, bars) : note(`No limit applies to ${current ? 'channels, connections, monthly messages or monthly data' : 'channels or connections'}.`));
}

/**
 * Returns a table of the apps that retain the most memory.
 * @param {{app?: string, retainedBytes?: number}[]} rows
 */
function memoryByApp(rows) {
  const apps = rows.filter((r) => r.app).map(({ app = '', retainedBytes = 0 }) => ({ app, retainedBytes })).sort((a, b) => b.retainedBytes - a.retainedBytes);
  const list = table('Memory by app', ['App', ['Retained now', 'number']]);
  list.body.append(...apps.slice(0, 20).map(({ app, retainedBytes }) => el('tr', {}, el('th', { scope: 'row' }, visible(app)), el('td', { class: 'number' }, bytes(retainedBytes)))));
  return section('Memory', {}, list.node, note('Channels, messages and presence in memory, without replicas. At most 20 apps are listed.'));
}

const customersShown = 200;

/**
 * Returns a table of all accounts and their apps, those with the most messages first.
 * @param {any[]} rows of a report on all accounts
 * @param {Record<string, string>} period the parameters that a link to another scope keeps
 * @param {string} chosen
 */
function customers(rows, period, chosen) {
  const busiest = (/** @type {any[]} */ some) => some.sort((a, b) => b.messages.total - a.messages.total);
  const appsOf = new Map(); // by account; deleted apps have none
  for (const r of rows.filter((one) => one.app)) {
    const account = r.deleted ? '' : r.account;
    if (!appsOf.has(account)) appsOf.set(account, []);
    appsOf.get(account).push(r);
  }
  const all = [...busiest(rows.filter((r) => !r.app)).flatMap((account) => [account, ...busiest(appsOf.get(account.account) ?? [])]), ...appsOf.get('') ?? []];
  const list = table('Usage of all customers', ['Account or app', 'Plan', ['Messages', 'number'], ['Data', 'number minor'], ['Peak connections', 'number minor'],
    ['Peak channels', 'number minor'], ['Stored', 'number minor']], { id: 'customers', tall: true });
  list.body.append(...all.slice(0, customersShown).map((r) => {
    const of = r.app ? `app/${r.app}` : `account/${r.account}`, id = name(r.app ?? r.account);
    const selectable = r.app ? !r.deleted : appsOf.has(r.account);
    return el('tr', { class: r.app ? 'of-account' : undefined, 'aria-current': of === chosen && 'true' },
      el('th', { scope: 'row' }, selectable ? el('a', { href: link('usage', { of, ...period }) }, id) : id, r.deleted && el('small', {}, ' deleted')), el('td', {}, visible(r.plan ?? '–')),
      el('td', { class: 'number' }, count(r.messages.total)),
      [bytes(r.bytes.total), count(r.connections.peak), count(r.channels.peak), bytes(r.storedBytes)].map((text) => el('td', { class: 'number minor' }, text)));
  }));
  return section('All customers in this period', {}, list.node, all.length > customersShown && note(`Showing ${customersShown} of ${count(all.length)} rows. The CSV of all accounts has every row.`));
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

/** @param {{of?: string, period?: string, from?: string, to?: string}} params */
export function usage(params) {
  const today = new Date().toISOString().slice(0, 10);
  const scope = el('select');
  const preset = el('select', {}, Object.entries(presets).map(([value, text]) => el('option', { value, selected: value === params.period }, text)));
  const from = el('input', { type: 'date', value: params.from ?? `${today.slice(0, 8)}01` }), to = el('input', { type: 'date', value: params.to ?? today });
  const days = [el('label', {}, 'First day ', from), el('label', {}, 'Last day ', to)];
  const outcome = el('p', { class: 'note bad', role: 'alert' }), shown = el('div', { class: 'stack' }, note('Loading…'));
  const form = el('form', { class: 'controls', onchange: load }, el('label', {}, 'Account or app ', scope), el('label', {}, 'Period ', preset), days,
    el('button', { type: 'button', onclick: () => download(true) }, 'Download CSV'), el('button', { type: 'button', onclick: () => download(false) }, 'CSV of all accounts'), outcome);
  /** @type {{end: () => void}[]} */
  let charts = [];
  let latest = 0;

  /** @param {boolean} chosenOnly */
  function query(chosenOnly) {
    const period = periodOf(preset.value, from.value, to.value), [kind, id] = scope.value.split('/');
    return { period, kind, id, text: new URLSearchParams({ start: period.start.toISOString(), end: period.end.toISOString(), ...(chosenOnly && { [kind]: id }) }) };
  }

  /** @param {boolean} chosenOnly */
  async function download(chosenOnly) {
    try {
      const { period, id, text } = query(chosenOnly), href = URL.createObjectURL(await look(`usage?${text}&format=csv`));
      el('a', { href, download: `usage-${chosenOnly ? id : 'all'}-${period.start.toISOString().slice(0, 10)}.csv` }).click();
      setTimeout(() => URL.revokeObjectURL(href), minute);
      say(outcome, '');
    } catch (e) {
      say(outcome, failed('downloaded', e));
    }
  }

  async function listScopes() {
    /** @type {{id: string, apps: string[]}[]} */
    const accounts = await look('accounts');
    const option = (/** @type {string} */ value) => el('option', { value, selected: value === params.of }, visible(value.replace('/', ' ')));
    scope.replaceChildren(...accounts.filter((a) => a.apps.length).flatMap((a) => [option(`account/${a.id}`), ...a.apps.map((id) => option(`app/${id}`))]));
  }

  async function load() {
    const mine = ++latest, custom = preset.value === 'custom';
    for (const label of days) label.hidden = !custom;
    try {
      if (!scope.length) await listScopes();
      if (!scope.length) throw new Error('there are no apps yet');
      const { period, kind, id, text } = query(true), where = path(`${kind}s`, id);
      const statsPath = `${where}/stats?unit=${period.unit}&start=${+period.start}&end=${+period.end - 1}&limit=1000`;
      const [report, stats, limits, everyone] = await Promise.all([look(`usage?${text}`), look(statsPath), look(`${where}/limits`), look(`usage?${query(false).text}`)]);
      /** @type {Parameters<typeof byRegion>[1]} */
      const regions = report.rows[0].regions ?? [];
      const regionStats = await Promise.all(regions.map(({ region }) => look(`${statsPath}&region=${encodeURIComponent(region)}`)));
      if (mine !== latest) return;
      const when = { period: preset.value, ...(custom && { from: from.value, to: to.value }) };
      moved('usage', { of: scope.value, ...when });
      const made = figures(period, report.rows[0], stats), regional = byRegion(period, regions, regionStats);
      for (const chart of charts) chart.end();
      charts = [...made.charts, ...regional.charts];
      shown.replaceChildren(peakTiles(limits, report.rows[0]), made.totals, limitBars(limits, report.rows[0], isCurrent(period)), made.detail, regional.node,
        customers(everyone.rows, when, scope.value), ...(isCurrent(period) ? [memoryByApp(report.rows)] : []));
    } catch (e) {
      if (mine === latest) shown.replaceChildren(locked(e, load));
    }
  }

  load();
  return {
    title: 'Usage',
    parts: [el('section', { 'aria-label': 'Scope and period' }, form), shown],
    end() {
      latest++;
      for (const chart of charts) chart.end();
    },
  };
}
