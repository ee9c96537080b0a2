// The fixture of the acceptance tests: a broker under `oncelog demo`, clients, and a browser.
import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { chromium } from 'playwright-core';
import { Broker } from './broker.mjs';
import { eventually, given, limited, PATIENCE_MS, stopAll } from './processes.mjs';

/** @import { Locator, Page } from 'playwright-core' */

export { Broker, eventually };

export const broker = await new Broker().start();
export const { clients } = broker;
// Names under .test stand for foreign sites that resolve to this machine; no other name is looked up.
const RESOLVER = '--host-resolver-rules=MAP *.test 127.0.0.1, MAP localhost 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1';
const [browser] = await Promise.all([chromium.launch({ executablePath: given('CHROMIUM'), args: ['--disable-gpu', '--disable-quic', '--no-proxy-server', RESOLVER] }), broker.demo()]);
// A tab costs far less than a window, so an empty one keeps the window open between tests.
export const profile = await browser.newContext({ viewport: { width: 1440, height: 900 }, timezoneId: 'Europe/Berlin' });
await profile.newPage();
after(async () => { await limited('closing the browser', 60_000, browser.close()); await stopAll(); });

/** Scripts in a page have no timeout. Without this limit, one that hangs would fail its whole file and leave no screenshot. */
const SCENE_MS = 300_000;

export const WITHOUT_OWN_NETWORK = !process.env.CONSOLE_OWN_NETWORK && 'this machine does not allow a network namespace';

/** @template Item @param {number} length @param {(n: number) => Item} make */
export const times = (length, make) => Array.from({ length }, (_, n) => make(n));

/** A tab with the console in it. It notes what no page may do: throw, log an error, run a client's text, ask another host. */
export class Tab {
  /** @type {string[]} */
  wrong = [];
  broker = broker;
  /** Chromium logs every request that is refused or not answered; a test that causes one says so. */
  expectsRefusals = false;

  /** @param {Page} page */
  constructor(page) {
    this.page = page;
    page.setDefaultTimeout(PATIENCE_MS);
    page.on('pageerror', (error) => this.wrong.push(`threw: ${error.stack}`));
    page.on('dialog', (dialog) => { this.wrong.push('ran text as a script'); dialog.dismiss(); });
    page.on('request', (request) => { if (!request.url().startsWith(`${this.broker.url}/`)) this.wrong.push(`asked ${request.url()}`); });
    page.on('console', (line) => {
      if (line.type() === 'error' && !(this.expectsRefusals && line.text().startsWith('Failed to load resource'))) this.wrong.push(`logged: ${line.text()} ${line.location().url}`);
    });
  }

  /** @param {string} address after the '#/' */
  async open(address, at = this.broker) {
    if (at !== this.broker) await this.page.goto('about:blank');
    this.broker = at;
    await this.page.goto(`${at.url}/#/${address}`);
    await this.page.evaluate(() => new Promise(requestAnimationFrame));
    await this.says('h1', /./);
    await this.counts('.waiting', 0);
  }

  /** The text of each match, with single spaces. @param {string} selector */
  async texts(selector) { return (await this.page.locator(selector).allInnerTexts()).map((text) => text.replaceAll(/\s+/g, ' ').trim()); }

  /** Waits until a match has this text. @param {string} selector @param {RegExp | string} wanted */
  says(selector, wanted) {
    return eventually(async () => {
      const texts = await this.texts(selector);
      assert.ok(texts.some((text) => (typeof wanted === 'string' ? text.includes(wanted) : wanted.test(text))), `${selector} should say ${wanted}, and says ${JSON.stringify(texts).slice(0, 1500)}`);
    });
  }

  /** Waits until these are the texts of all matches. @param {string} selector @param {string[]} wanted */
  lists(selector, wanted) { return eventually(async () => assert.deepEqual(await this.texts(selector), wanted)); }

  /** @param {string} selector @param {number} wanted */
  counts(selector, wanted) { return eventually(async () => assert.deepEqual({ [selector]: await this.page.locator(selector).count() }, { [selector]: wanted })); }

  /** @param {string} name @returns {Locator} */
  button(name) { return this.page.getByRole('button', { name, exact: true }).first(); }

  /** @param {string[]} names of buttons, one after another */
  async click(...names) { for (const name of names) await this.button(name).click(); }

  /** @param {string} name */
  choose(name) { return this.page.getByRole('radio', { name, exact: true }).check(); }

  /** @param {string[]} keys */
  async press(...keys) { for (const key of keys) await this.page.keyboard.press(key); }

  /** Waits until the page has asked for this twice more, so the first answer has been drawn. @param {string} path */
  async refreshed(path) { for (let round = 0; round < 2; round += 1) await this.page.waitForResponse((response) => response.url().includes(path)); }
}

/** A test with a tab of its own. @param {string} name @param {(tab: Tab, report: (figure: string) => void) => Promise<void>} body @param {{ skip?: string | false }} options */
export function scene(name, body, options = {}) {
  test(name, options, async (context) => {
    const tab = new Tab(await profile.newPage());
    try {
      await limited(name, SCENE_MS, body(tab, (figure) => context.diagnostic(figure)));
      assert.deepEqual(tab.wrong, []);
    } catch (failure) {
      const path = join(given('CONSOLE_FAILED'), name.replaceAll(/\W+/g, '-').slice(0, 60));
      mkdirSync(given('CONSOLE_FAILED'), { recursive: true });
      writeFileSync(`${path}.log`, [...tab.wrong, tab.broker.log].join('\n'));
      await tab.page.screenshot({ path: `${path}.png` });
      throw failure;
    } finally {
      if (tab.page.url().startsWith('http')) await tab.page.evaluate(() => localStorage.clear());
      await tab.page.close();
    }
  });
}

/** Reports a time. Only `run --benchmark` holds it to the limit. Other work on the machine only ever adds time, so it repeats a measurement above the limit. @param {number} limit_ms @param {(round: number) => Promise<number>} measure */
export async function within(limit_ms, measure) {
  if (!process.env.CONSOLE_BENCHMARK) return `${Math.round(await measure(0))} ms`;
  const took = [];
  do took.push(await measure(took.length)); while (took.length < 20 && Math.min(...took) >= limit_ms);
  const figures = `${took.map(Math.round).join(', then ')} ms (limit ${limit_ms})`;
  assert.ok(Math.min(...took) < limit_ms, figures);
  return figures;
}

/** Milliseconds from going to an address until so many rows are laid out. @param {Tab} tab @param {string} address @param {string} selector @param {number} rows @returns {Promise<number>} */
export const timeToRows = (tab, address, selector, rows) => tab.page.evaluate((wanted) => new Promise((resolve, reject) => {
  const began = performance.now();
  setTimeout(() => reject(new Error(`never ${wanted.rows} of ${wanted.selector}`)), wanted.PATIENCE_MS);
  new MutationObserver((_, observer) => {
    if (document.querySelectorAll(wanted.selector).length !== wanted.rows) return;
    observer.disconnect();
    document.body.getBoundingClientRect();
    resolve(performance.now() - began);
  }).observe(document.body, { subtree: true, childList: true });
  location.hash = `#/${wanted.address}`;
}), { address, selector, rows, PATIENCE_MS });
