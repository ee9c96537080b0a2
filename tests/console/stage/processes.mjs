// Programs that end with the tests, and waiting for a condition.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';

/** @import { ChildProcess } from 'node:child_process' */

export const PATIENCE_MS = 60_000;

/** @param {string} name */
export function given(name) {
  const value = process.env[name];
  if (!value) throw new Error(`${name} is not set: start the tests with tests/console/run`);
  return value;
}

/** @type {Set<ChildProcess>} */
const running = new Set();
process.on('exit', () => running.forEach((child) => child.kill('SIGKILL')));
process.on('SIGTERM', () => process.exit(1));

/** @param {string} program @param {string[]} words */
export function start(program, words) {
  // A broker would take these for settings.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(ONCELOG|KAFKA|OTEL)/.test(name)));
  const child = spawn(program, words, { env });
  running.add(child);
  child.on('exit', () => running.delete(child));
  return child;
}

/** @param {ChildProcess | undefined} child @param {NodeJS.Signals} signal */
export async function stop(child, signal = 'SIGKILL') {
  if (child && running.has(child) && child.kill(signal)) await once(child, 'exit');
}

export const stopAll = () => Promise.all([...running].map((child) => stop(child)));

/** Fails, and names what it waited for, if that never ends. @template Result @param {string} what @param {number} limit_ms @param {Promise<Result>} work @returns {Promise<Result>} */
export function limited(what, limit_ms, work) {
  return new Promise((resolve, reject) => {
    const late = new Error(`${what} did not end within ${limit_ms} ms`);
    const timer = setTimeout(() => reject(late), limit_ms);
    work.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}

/** Tries until nothing is thrown. @template Result @param {() => Result | Promise<Result>} check @returns {Promise<Result>} */
export async function eventually(check, patience_ms = PATIENCE_MS) {
  const deadline = performance.now() + patience_ms;
  for (;;) {
    try { return await check(); } catch (failure) { if (performance.now() > deadline) throw failure; }
    await pause(40);
  }
}
