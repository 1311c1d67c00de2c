// What the meter measured: min, mean and peak of open channels, of the whole cluster, by interval.
import { read, repeat } from '../api.js';
import { cells, el, note, rows, say, section, table, visible } from '../dom.js';
import { average, count, when, zone } from '../format.js';
import { rangeChart, rangeLegend, rangeText } from '../ranges.js';

// start is when the interval began that lies n intervals before that of a moment, in UTC, as the meter's do.
const lengths = { minute: 60_000, hour: 3_600_000, day: 86_400_000 };
function start(unit, ms, n) {
  const length = lengths[unit];
  if (length) return (Math.floor(ms / length) - n) * length;
  const t = new Date(ms);
  return Date.UTC(t.getUTCFullYear(), t.getUTCMonth() - n, 1);
}
const two = (n) => String(n).padStart(2, '0');
const labels = {
  minute: (t) => `${two(t.getHours())}:${two(t.getMinutes())}`,
  hour: (t) => `${two(t.getHours())}:${two(t.getMinutes())}`,
  day: (t) => `${two(t.getUTCMonth() + 1)}-${two(t.getUTCDate())}`,
  month: (t) => `${t.getUTCFullYear()}-${two(t.getUTCMonth() + 1)}`,
};
const from = (unit, ms) => (unit === 'day' || unit === 'month' ? new Date(ms).toISOString().slice(0, unit === 'day' ? 10 : 7) : when(ms).replace(/:\d\d UTC/, ' UTC'));

const units = { minute: 'minute, last hour', hour: 'hour, last 2 days', day: 'day, last month', month: 'month, last year' };

// history reads the usage of an app, or of all apps, every pause ms.
export function history(app, pause) {
  const form = el('form', { class: 'controls' },
    el('label', {}, 'Per ', el('select', { name: 'unit' }, ...Object.entries(units).map(([value, text]) => el('option', { value }, text)))));
  const chart = rangeChart(el('b', {}, 'Channels (open)'), rangeLegend());
  chart.figure.classList.add('history');
  const state = note('Loading…');
  const list = table('Open channels by interval', ['From', ['Min', 'number'], ['Mean', 'number'], ['Peak', 'number'], ['Peak of connections', 'number']], { tall: true });
  let answer = null;

  // slots are the starts of all intervals of the picture, oldest first.
  function slots() {
    const newest = Math.max(Date.now(), answer.intervals.at(-1)?.start_ms ?? 0);
    return Array.from({ length: answer.limit }, (_, i) => start(answer.unit, newest, answer.limit - 1 - i));
  }

  function render() {
    const { unit, intervals } = answer, at = new Map(intervals.map((r) => [r.start_ms, r]));
    const ranges = slots().map((t) => {
      const r = at.get(t), running = Boolean(r?.as_of_ms);
      const figures = r ? rangeText(r.channels) + (running ? ' so far' : '') : 'no open channels';
      const text = `${from(unit, t)}: ${r?.lost ? 'unknown, because a file was lost' : figures}`;
      return { min: 0, mean: 0, peak: 0, ...r?.channels, label: labels[unit](new Date(t)), text, running };
    });
    const peak = intervals.reduce((a, r) => (!a || r.channels.peak >= a.channels.peak ? r : a), null);
    chart.show(ranges, `Open channels per ${unit}`, peak ? `highest peak ${count(peak.channels.peak)}, ${from(unit, peak.start_ms)}` : 'no open channels');
  }

  function fill() {
    const figuresOf = (r) => (r.lost ? Array(4).fill('lost') : [count(r.channels.min), average(r.channels.mean), count(r.channels.peak), count(r.connections.peak)]);
    rows(list.body, answer.intervals.toReversed(), 'No channels were open.', (r) => `${answer.unit} ${r.start_ms}`,
      (r) => el('tr', {}, el('th', { scope: 'row' }), ...Array.from({ length: 4 }, () => el('td', { class: 'number' }))),
      (row, r) => cells(row, 0, [from(answer.unit, r.start_ms), ...figuresOf(r)]));
  }

  const polling = repeat(async (signal) => {
    const ask = { unit: form.elements.unit.value, ...(app ? { app } : { scope: 'cluster' }), consistency: 'stale' };
    try {
      const got = await read(`../meter?${new URLSearchParams(ask)}`, signal);
      if (signal.aborted) return;
      const subject = app ? `App “${visible(app)}”` : 'All apps';
      answer = got;
      render();
      fill();
      say(state, `${got.stale ? `May be stale: ${got.stale}. ` : ''}${subject}. Empty where nothing was recorded; the last interval is not over. ${ask.unit === 'day' || ask.unit === 'month' ? 'Days begin at 00:00 UTC.' : `Times are in ${zone(Date.now())}.`}`, 'note');
    } catch (e) {
      if (!signal.aborted) say(state, `Usage statistics are unavailable: ${e.message}. Trying again…`, 'note bad');
      return false;
    }
  }, pause);

  form.addEventListener('input', () => polling.now());
  return {
    node: section('Open channels over time', { id: 'history' }, form, chart.figure, state, el('details', {}, el('summary', {}, 'As a table'), list.node)),
    end() { chart.end(); polling.end(); },
  };
}
