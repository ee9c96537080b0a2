// Checks a page in light, in dark and on a phone.
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import axe from 'axe-core';
import { given } from './processes.mjs';

export const LONG = 'w'.repeat(249);
const RULES = ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa', 'wcag22aa', 'best-practice'];
const LOOKS = /** @type {const} */ ([['light', 390], ['dark', 1440], ['light', 1440]]);

/** Notes what is wrong with the page as it is, and may leave pictures to look at. @param {import('./stage.mjs').Tab} tab @param {string} name */
export async function inspect({ page, wrong }, name, { picture = false } = {}) {
  if (!await page.evaluate(() => 'axe' in window)) await page.evaluate(axe.source);
  for (const [colorScheme, width] of LOOKS) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize({ width, height: 900 });
    const found = await page.evaluate(async (runOnly) => {
      const { violations } = await /** @type {typeof axe} */ (Reflect.get(window, 'axe')).run(document, { runOnly, resultTypes: ['violations'], preload: false });
      const boxes = [document.documentElement, ...document.querySelectorAll('dialog, .drawer, .dock')];
      return [...violations.map(({ id, nodes }) => `${id}: ${nodes[0].html} ${nodes[0].failureSummary}`), ...boxes.filter((box) => box.scrollWidth > box.clientWidth).map((box) => `${box.localName} scrolls sideways`)];
    }, RULES);
    wrong.push(...found.map((each) => `${name}, ${colorScheme}, ${width} px: ${each}`.replaceAll(LONG, 'LONG')));
    if (!picture) continue;
    mkdirSync(given('CONSOLE_PICTURES'), { recursive: true });
    await page.screenshot({ path: join(given('CONSOLE_PICTURES'), `${name.replaceAll(' ', '-')}-${colorScheme}-${width}.png`), fullPage: true });
  }
}
