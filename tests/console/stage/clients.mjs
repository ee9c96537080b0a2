// Real Kafka clients, which run in clients.py.
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { given, limited, start } from './processes.mjs';

/** @typedef {string | Buffer | null} Data */
/** @typedef {string | { key?: Data, value: Data, headers?: [string, Data][], partition?: number, timestamp?: number }} Outgoing a string is the value */
/** @typedef {{ partition: number, offset: number, key: string | null, value: string | null, headers: [string, string | null][], received_unix_ms: number }} Received bytes as base64 */
/** @typedef {'read_committed' | 'read_uncommitted'} Isolation */

/** Longer than the timeouts in clients.py, so it ends only a call that has none, or whose process has died. */
const CALL_MS = 90_000;

const encoded = (/** @type {Data} */ data = null) => (data === null ? null : Buffer.from(data).toString('base64'));
export const textOf = (/** @type {string | null} */ base64) => Buffer.from(base64 ?? '', 'base64').toString();

/** @param {Outgoing} outgoing */
function wire(outgoing) {
  const record = typeof outgoing === 'string' ? { value: outgoing } : outgoing;
  return { ...record, key: encoded(record.key), value: encoded(record.value), headers: (record.headers ?? []).map(([name, value]) => [name, encoded(value)]) };
}

export class Clients {
  /** @type {((answer: { result?: unknown, error?: string }) => void)[]} */
  calls = [];
  producers = 0;
  /** @type {ReturnType<Clients['producer']> | undefined} */
  plain;

  /** @param {string} bootstrap */
  constructor(bootstrap) {
    this.bootstrap = bootstrap;
    this.python = start(given('CONSOLE_PYTHON'), [fileURLToPath(new URL('clients.py', import.meta.url)), bootstrap]);
    this.python.stderr.pipe(process.stderr);
    createInterface(this.python.stdout).on('line', (line) => { const answer = JSON.parse(line); this.calls[answer.number](answer); });
  }

  /** @param {string} method @param {unknown[]} values @returns {Promise<any>} */
  call(method, ...values) {
    return limited(`the client's ${method}`, CALL_MS, new Promise((resolve, reject) => {
      this.python.stdin.write(`${JSON.stringify([this.calls.length, method, values])}\n`);
      this.calls.push(({ result, error }) => (error ? reject(new Error(error)) : resolve(result)));
    }));
  }

  /** @param {string | string[]} names */
  create(names, partitions = 1) { return this.call('create', [names].flat(), partitions); }

  /** With a transactional id, sending begins a transaction if none is open. @param {string | null} id @param {object} settings */
  async producer(id, settings = {}) {
    const number = this.producers++;
    await this.call('producer', number, { ...(id && { 'transactional.id': id, 'client.id': `${id}-app`, 'transaction.timeout.ms': 600_000 }), ...settings });
    let open = false;
    const end = (/** @type {string} */ outcome) => { open = false; return this.call('end', number, outcome); };
    const send = async (/** @type {string} */ topic, /** @type {Outgoing[]} */ records) => {
      if (id && !open) await this.call('begin', number);
      open = true;
      await this.call('send', number, topic, records.map(wire));
    };
    /** A member reads one record, and commits its offset both in the open transaction and outside it. @param {string} group @param {string} topic */
    const overtake = (group, topic) => this.call('overtake', number, group, topic);
    /** For partition 0. @param {string} group @param {string} topic @param {number} offset */
    const sendOffset = async (group, topic, offset) => {
      if (!open) await this.call('begin', number);
      open = true;
      await this.call('send_offset', number, group, topic, offset);
    };
    return { send, sendOffset, overtake, commit: () => end('commit'), abort: () => end('abort') };
  }

  /** A transaction that is left open. @param {string} id @param {string} topic @param {Outgoing[]} records */
  async begin(id, topic, records) {
    const producer = await this.producer(id);
    await producer.send(topic, records);
    return producer;
  }

  /** Outside of a transaction. @param {string} topic @param {Outgoing[]} records */
  async send(topic, records) { await (await (this.plain ??= this.producer(null))).send(topic, records); }

  /** All that a consumer gets. @param {string} topic @param {Isolation} isolation @returns {Promise<Received[]>} */
  read(topic, isolation = 'read_committed') { return this.call('read', topic, isolation); }

  /** The end of partition 0 by ListOffsets, which is what kafka-get-offsets asks. @param {string} topic @param {Isolation} isolation @returns {Promise<number>} */
  latest(topic, isolation) { return this.call('latest', topic, isolation); }

  /** For partition 0. @param {string} group @param {string} topic @param {number} offset */
  commit(group, topic, offset) { return this.call('commit', group, topic, offset); }

  /** @param {string} group @param {string} topic @returns {Promise<number>} */
  committed(group, topic) { return this.call('committed', group, topic); }

  /** A member of a share group takes one batch, and keeps it locked unless it has verdicts. @param {string} group @param {string} topic @param {string} name @param {string[]} verdicts */
  work(group, topic, name, verdicts = []) { return this.call('work', group, topic, name, verdicts); }

  /** All members of share groups leave. */
  stopWorkers() { return this.call('stop_workers'); }

  /** Members of a streams group that count a topic's records, as far as their heartbeats go. @param {string} group @param {string} topic @param {string[]} names */
  stream(group, topic, names) {
    const program = fileURLToPath(new URL('../../../conformance/observe/stream_threads.py', import.meta.url));
    start(given('CONSOLE_PYTHON'), [program, this.bootstrap, group, topic, ...names]).stderr.pipe(process.stderr);
  }

  /** A read_committed member that keeps reading, and commits each record. @param {string} group @param {string} topic @returns {Promise<{ next: () => Promise<Received> }>} */
  async join(group, topic) {
    await this.call('join', group, topic);
    return { next: () => this.call('next', group) };
  }
}
