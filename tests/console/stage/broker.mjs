// A real broker on free ports, with a directory of its own.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Clients } from './clients.mjs';
import { eventually, given, start, stop } from './processes.mjs';

const folder = mkdtempSync(join(tmpdir(), 'console-'));
process.on('exit', () => rmSync(folder, { recursive: true, force: true, maxRetries: 3 }));

export class Broker {
  data = mkdtempSync(join(folder, 'data-'));
  log = '';
  url = '';
  /** @type {ReturnType<typeof start> | undefined} */
  process;
  /** @type {Clients | undefined} */
  connected;
  /** @type {ReturnType<typeof start> | undefined} */
  load;
  /** @type {Record<string, string>} */
  settings = { 'listeners.external.bind': '127.0.0.1:0', 'admin.bind': '127.0.0.1:0', 'console.bind': '127.0.0.1:0', 'faults.enabled': 'true', 'storage.reserve_bytes': '0' };

  get bootstrap() { return this.settings['listeners.external.bind']; }
  get clients() { return (this.connected ??= new Clients(this.bootstrap)); }

  /** A later start has the same ports and data. @param {Record<string, string>} settings */
  async start(settings = {}) {
    const words = Object.entries(Object.assign(this.settings, settings)).flatMap(([name, value]) => ['--set', `${name}=${value}`]);
    this.log = '';
    this.process = start(given('ONCELOG'), ['--data-dir', this.data, ...words]);
    for (const output of [this.process.stdout, this.process.stderr]) output.on('data', (text) => { this.log += text; });
    const said = (/** @type {RegExp} */ line) => eventually(() => line.exec(this.log)?.[1] ?? assert.fail(`no ${line} in the broker's log:\n${this.log}`));
    this.settings['listeners.external.bind'] = await said(/listener (\S+) \(external\) advertises/);
    this.settings['admin.bind'] = await said(/(?:ready|as a follower) admin=(\S+)\s/);
    if (this.settings['console.bind'] === 'off') return this;
    const port = await said(/the console is at http:\S+:(\d+)\D/);
    this.settings['console.bind'] = this.settings['console.bind'].replace(/\d+$/, port);
    this.url = `http://127.0.0.1:${port}`;
    return this;
  }

  /** @param {NodeJS.Signals} [signal] */
  stop(signal) { return stop(this.process, signal); }

  /** Puts `oncelog demo` on it. */
  async demo() {
    this.load = start(given('ONCELOG'), ['demo', '--bootstrap', this.bootstrap, '--seconds', '900']);
    this.load.stdout.resume();
    this.load.stderr.resume();
    await eventually(async () => assert.ok((await this.get('topics/demo-payments')).offsets > 0));
  }

  /** Keeps what the demo has written. With a debug broker the demo takes half a core, which slows down long tests. */
  async endDemo() {
    await eventually(async () => assert.match(JSON.stringify(await this.get('fencings')), /demo-shared-id/));
    await stop(this.load, 'SIGTERM');
  }

  /** @param {string} path under /v1/ @returns {Promise<any>} */
  async get(path) {
    const response = await fetch(`${this.url}/v1/${path}`);
    if (!response.ok) assert.fail(`${path}: ${response.status} ${await response.text()}`);
    return response.json();
  }

  /** As the page does it. @param {string} method @param {string} path under /v1/ @param {object} body */
  async change(method, path, body = {}) {
    const response = await fetch(`${this.url}/v1/${path}`, { method, body: JSON.stringify(body), headers: { Origin: this.url, 'Content-Type': 'application/json', 'X-Oncelog-Operator': 'test' } });
    return { status: response.status, answer: await response.json() };
  }

  /** @param {string} fault its name and parameters, see docs/reference/faults.md */
  async fault(fault) {
    const response = await fetch(`http://${this.settings['admin.bind']}/v1/faults/${fault}`, { method: 'POST', headers: { 'X-Oncelog-Operator': 'test' } });
    assert.ok(response.ok, await response.text());
  }
}
