// The icons of the views, as strokes on a grid of 16 pixels.
import { svg } from './dom.js';

/** @type {Record<string, string>} */
const paths = {
  '': 'M2.5 7 8 2.5 13.5 7v6.5H10v-4H6v4H2.5z',
  channels: 'M6.5 2.5 5 13.5M11 2.5l-1.5 11M3 6h10.5M2.5 10H13',
  connections: 'M6 2v3M10 2v3M4 5h8v2a4 4 0 0 1-8 0zM8 11v3',
  events: 'M1.5 8h3L6.5 3l3 10 2-5h3',
  usage: 'M3 13.5V9M8 13.5v-11M13 13.5V6',
  targets: 'M14 2 2 6.5l5 2.5 2.5 5zM7 9l7-7',
  workers: 'M2 5.5h12v8H2zM5.5 5.5v-3h5v3M2 9h12',
  console: 'm2.5 4 4 4-4 4M8.5 12.5h5',
  try: 'M4.5 2.5v11L13 8z',
  app: 'M2 4.5h12M2 11.5h12M10.5 2.5v4M5.5 9.5v4',
  apps: 'M2.5 2.5h4v4h-4zM9.5 2.5h4v4h-4zM2.5 9.5h4v4h-4zM9.5 9.5h4v4h-4z',
  customers: 'M5.5 4.5a2.5 2.5 0 1 0 5 0 2.5 2.5 0 1 0-5 0M3 14c0-6 10-6 10 0',
  limits: 'M3.5 13a6 6 0 1 1 9 0M8 9.5l2.5-3',
  nodes: 'M2 2.5h12V7H2zM2 9h12v4.5H2zM4.5 4.75H5M4.5 11.25H5',
};

/** @param {string} view */
export const icon = (view) => svg('svg', { class: 'icon', viewBox: '0 0 16 16', 'aria-hidden': 'true' }, svg('path', { d: paths[view] }));
