// Checks that every page of the dashboard must pass. With SCREENSHOTS=DIR, they also save each layout.
import { join } from 'node:path';
import axe from 'axe-core';

/** @import {Page} from 'playwright-core' */

/** @type {(page: Page, options: object) => Promise<string[]>} */
async function violations(page, options) {
  const loaded = await page.evaluate(() => Boolean(window.axe));
  if (!loaded) await page.evaluate(axe.source);
  return page.evaluate(async (given) => {
    const result = await window.axe.run({ ...given, resultTypes: ['violations'], preload: false });
    return result.violations.map((v) => `${v.id}: ${v.nodes[0].html.slice(0, 160)}`);
  }, options);
}

/** @type {(page: Page) => Promise<string[]>} */
const clipped = (page) => page.locator('html, .scroll').evaluateAll((all) => all.filter((e) => e.scrollWidth > e.clientWidth + 1).map((e) => `too wide: ${e.ariaLabel ?? 'the page'}`));

/**
 * Presses Tab through the content, and returns the controls that did not get a visible focus.
 * @param {Page} page
 * @returns {Promise<string[]>}
 */
async function unreachable(page) {
  const state = await page.evaluateHandle(() => {
    const root = document.querySelector('dialog[open]') ?? document.querySelector('main');
    const left = new Set(root.querySelectorAll('a, button, input, select, textarea, summary'));
    root.addEventListener('focusin', ({ target }) => {
      if (getComputedStyle(target).outlineStyle !== 'none') left.delete(target);
    });
    root.tabIndex = -1;
    root.focus();
    return left;
  });
  const missed = () => state.evaluate((left) => [...left].filter((e) => e.checkVisibility() && !e.disabled).map((e) => `no keyboard focus: ${e.outerHTML.slice(0, 160)}`));
  const otherStops = 40; // tables, charts, and rows that arrive meanwhile
  let faults = await missed();
  for (let presses = faults.length + otherStops; presses > 0 && faults.length; presses--) {
    await page.keyboard.press('Tab');
    faults = await missed();
  }
  return faults;
}

/**
 * Returns what is wrong with the current page: by axe-core in both themes, at 390 and 1,280 pixels, and with the keyboard.
 * @param {Page} page
 * @param {string} name
 * @returns {Promise<string[]>}
 */
export async function pageFaults(page, name) {
  const faults = [];
  const colors = { runOnly: ['color-contrast', 'link-in-text-block'] }; // a theme changes nothing else
  for (const [width, colorScheme, options] of [[390, 'light', {}], [1280, 'dark', colors], [1280, 'light', {}]]) {
    await page.emulateMedia({ colorScheme, reducedMotion: 'reduce' });
    await page.setViewportSize({ width, height: 800 });
    const found = [...await violations(page, options), ...await clipped(page)];
    faults.push(...found.map((fault) => `${width} ${colorScheme}: ${fault}`));
    if (process.env.SCREENSHOTS) await page.screenshot({ path: join(process.env.SCREENSHOTS, `${name}-${width}-${colorScheme}.png`), fullPage: true });
  }
  return [...faults, ...await unreachable(page)].map((fault) => `${name}: ${fault}`);
}
