// A chart of minimum, mean and peak by interval.
import { steps } from './chart.js';
import { el, say, svg } from './dom.js';
import { axis, count, rate } from './format.js';

/** @typedef {{label: string, min: number, mean: number, peak: number}} Range */

const height = 170;
const pad = { top: 10, right: 10, bottom: 22, left: 44 };

/**
 * Returns a figure, which draws itself once it has a width. A range whose minimum is 0 and whose mean is its peak looks like a bar.
 * @param {string} title
 * @param {Range[]} ranges oldest first
 * @returns {{figure: HTMLElement, end: () => void}}
 */
export function rangeChart(title, ranges) {
  const picture = svg('svg', { role: 'img' }), readout = el('div', { class: 'readout' });
  const figure = el('figure', { class: 'chart' }, el('figcaption', {}, el('b', {}, title)), picture, readout);
  const highest = ranges.reduce((a, r) => (r.peak > a.peak ? r : a), { label: '', min: 0, mean: 0, peak: 0 });
  const overall = highest.peak ? `Highest: ${count(highest.peak)}, ${highest.label}` : 'No activity';
  picture.setAttribute('aria-label', `${title}. ${overall}`);
  say(readout, overall);

  function draw() {
    const width = Math.max(picture.clientWidth, 200), slot = (width - pad.left - pad.right) / Math.max(ranges.length, 1);
    /** @type {number[]} */
    const ticks = steps(highest.peak, true);
    const y = (/** @type {number} */ v) => pad.top + (height - pad.top - pad.bottom) * (1 - v / ticks[ticks.length - 1]);
    const parts = ticks.flatMap((t) => [
      svg('line', { class: 'grid', x1: pad.left, x2: width - pad.right, y1: Math.round(y(t)), y2: Math.round(y(t)) }),
      svg('text', { x: pad.left - 6, y: y(t) + 4, 'text-anchor': 'end' }, axis(t)),
    ]);
    const bar = Math.max(1, Math.min(slot - 1, 40));
    ranges.forEach((r, i) => {
      const middle = pad.left + (i + 0.5) * slot, x1 = middle - bar / 2, x2 = middle + bar / 2;
      if (i % Math.ceil(80 / slot) === 0 && middle < width - 30) parts.push(svg('text', { x: middle, y: height - 6, 'text-anchor': 'middle' }, r.label));
      if (!r.peak) return;
      const isBar = r.min === 0 && r.mean === r.peak;
      const text = `${r.label}: ${isBar ? count(r.peak) : `min ${count(r.min)} · mean ${rate(r.mean)} · peak ${count(r.peak)}`}`;
      parts.push(svg('rect', { class: 'range', x: x1, width: bar, y: y(r.peak), height: y(r.min) - y(r.peak) }),
        svg('line', { class: 'top', x1, x2, y1: y(r.peak), y2: y(r.peak) }));
      if (!isBar) parts.push(svg('line', { class: 'mean', x1, x2, y1: y(r.mean), y2: y(r.mean) }));
      parts.push(svg('rect', { class: 'hover', x: middle - slot / 2, width: slot, y: 0, height, onpointerenter: () => say(readout, text) }));
    });
    picture.setAttribute('viewBox', `0 0 ${width} ${height}`);
    picture.replaceChildren(...parts);
  }

  picture.addEventListener('pointerleave', () => say(readout, overall));
  const sizes = new ResizeObserver(draw);
  sizes.observe(figure);
  return { figure, end: () => sizes.disconnect() };
}
