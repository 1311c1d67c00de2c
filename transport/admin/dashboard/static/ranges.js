// A chart of minimum, mean and peak by interval. The pointer and the arrow keys select an interval to read.
import { steps } from './chart.js';
import { el, say, svg } from './dom.js';
import { average, axis, count } from './format.js';

/**
 * @typedef {object} Range
 * @property {string} label on the time axis
 * @property {number} min
 * @property {number} mean
 * @property {number} peak
 * @property {string} text the readout while the interval is selected
 * @property {boolean} [total] it is a sum, drawn as a bar from 0 to peak
 * @property {boolean} [running] the interval has not ended
 */

const pad = { top: 10, right: 10, bottom: 22, left: 44 };
const labelWidth = 62;

/** @param {{min: number, mean: number, peak: number}} r */
export const rangeText = (r) => `min ${count(r.min)} · mean ${average(r.mean)} · peak ${count(r.peak)}`;

export const rangeLegend = () => el('span', {}, el('span', { class: 'key band' }), 'min to ', el('span', { class: 'key' }), 'peak ', el('span', { class: 'key mark' }), 'mean');

/**
 * @param {Range[]} ranges
 * @param {number} selected an index, or -1
 * @param {number} width
 * @param {number} height
 * @returns {SVGElement[]}
 */
function shapes(ranges, selected, width, height) {
  /** @type {number[]} */
  const ticks = steps(Math.max(0, ...ranges.map((r) => r.peak)), true);
  const bottom = height - pad.bottom, slot = (width - pad.left - pad.right) / Math.max(ranges.length, 1), bar = Math.max(1, Math.min(slot - 1, 40));
  const y = (/** @type {number} */ v) => bottom - (bottom - pad.top) * (v / ticks[ticks.length - 1]);
  const parts = ticks.flatMap((t) => [
    svg('line', { class: 'grid', x1: pad.left, x2: width - pad.right, y1: Math.round(y(t)), y2: Math.round(y(t)) }),
    svg('text', { x: pad.left - 6, y: y(t) + 4, 'text-anchor': 'end' }, axis(t)),
  ]);
  ranges.forEach((r, i) => {
    const middle = pad.left + (i + 0.5) * slot, x1 = middle - bar / 2, x2 = middle + bar / 2;
    if ((ranges.length - 1 - i) % Math.ceil(labelWidth / slot) === 0) {
      parts.push(svg('line', { class: 'grid', x1: Math.round(middle), x2: Math.round(middle), y1: bottom, y2: bottom + 4 }),
        svg('text', { x: Math.min(middle, width - 3.5 * r.label.length), y: height - 6, 'text-anchor': 'middle' }, r.label));
    }
    if (r.peak) {
      parts.push(svg('rect', { class: r.running ? 'range running' : 'range', x: x1, width: bar, y: y(r.peak), height: Math.max(0, y(r.min) - y(r.peak)) }),
        svg('line', { class: 'top', x1, x2, y1: y(r.peak), y2: y(r.peak) }));
      if (!r.total) parts.push(svg('line', { class: 'mean', x1, x2, y1: y(r.mean), y2: y(r.mean) }));
    }
    if (i === selected) parts.push(svg('line', { class: 'cursor', x1: middle, x2: middle, y1: pad.top, y2: bottom }));
  });
  return parts;
}

/**
 * Returns a figure that fits its container. show takes the ranges, oldest first, a name for screen readers, and the readout for
 * when nothing is selected.
 * @param {...HTMLElement} caption
 * @returns {{figure: HTMLElement, show: (ranges: Range[], name: string, overall: string) => void, end: () => void}}
 */
export function rangeChart(...caption) {
  const picture = svg('svg', { role: 'img', tabindex: 0, 'aria-label': 'No data yet' }), readout = el('div', { class: 'readout' });
  const figure = el('figure', { class: 'chart' }, el('figcaption', {}, caption), picture, readout);
  /** @type {Range[]} */
  let ranges = [];
  let overall = '', selected = -1;

  function draw() {
    if (!overall) return; // show has not been called
    const width = Math.max(picture.clientWidth, 200), height = Math.max(picture.clientHeight, 100);
    say(readout, ranges[selected]?.text ?? overall);
    picture.setAttribute('viewBox', `0 0 ${width} ${height}`);
    picture.replaceChildren(...shapes(ranges, selected, width, height));
  }

  /** @param {number} [index] */
  function select(index) {
    selected = index === undefined ? -1 : Math.min(ranges.length - 1, Math.max(0, index));
    draw();
  }

  picture.addEventListener('pointermove', (/** @type {PointerEvent} */ e) => {
    const box = picture.getBoundingClientRect();
    select(Math.floor(((e.clientX - box.left - pad.left) / (box.width - pad.left - pad.right)) * ranges.length));
  });
  picture.addEventListener('pointerleave', () => select());
  picture.addEventListener('blur', () => select());
  picture.addEventListener('keydown', (/** @type {KeyboardEvent} */ e) => {
    if (e.key === 'Escape') select();
    if (e.key !== 'ArrowLeft' && e.key !== 'ArrowRight') return;
    e.preventDefault();
    select((selected < 0 ? ranges.length : selected) + (e.key === 'ArrowLeft' ? -1 : 1));
  });
  const sizes = new ResizeObserver(draw);
  sizes.observe(figure);
  return {
    figure,
    show(newRanges, name, newOverall) {
      ranges = newRanges;
      overall = newOverall;
      picture.setAttribute('aria-label', `${name}: ${overall}`);
      draw();
    },
    end: () => sizes.disconnect(),
  };
}
