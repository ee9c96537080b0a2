// Three brokers of one cluster, with a PostgreSQL server and a bucket in a folder. It needs the tests' own network.
import { execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { Broker } from './broker.mjs';
import { eventually, given, start, stop } from './processes.mjs';

const DATABASE = 'postgres://oncelog@127.0.0.1:5432/postgres';

/** PostgreSQL refuses to run as root, which the tests are in their namespace. @param {string} program @param {string[]} words */
const asUser = (program, ...words) => ['--map-user=1000', '--map-group=1000', join(given('CONSOLE_POSTGRES'), program), ...words];

export class Members {
  /** Node 1 comes first, and is the first leader. */
  brokers = [new Broker(), new Broker(), new Broker()];
  folder = new Broker().data;
  /** @type {ReturnType<typeof start> | undefined} */
  database;

  async start() {
    execFileSync('unshare', asUser('initdb', '-D', join(this.folder, 'database'), '-U', 'oncelog', '-A', 'trust', '--no-locale', '--no-sync'), { stdio: 'pipe' });
    await this.startDatabase();
    mkdirSync(join(this.folder, 'bucket'));
    // A busy machine must not cause take-overs of its own.
    const common = { 'cluster.database': DATABASE, 'cluster.database_replication': 'none', 'cluster.bucket': `file://${this.folder}/bucket`, 'cluster.cache_bytes': `${2 ** 29}`, 'cluster.lease_ms': '5000' };
    for (const [at, broker] of this.brokers.entries()) {
      // A leader that hands over starts again, and with port 0 it would come back elsewhere.
      const ports = { 'listeners.external.bind': `127.0.0.1:${at + 1}092`, 'admin.bind': `127.0.0.1:${at + 1}644`, 'console.bind': `127.0.0.1:${at + 1}645` };
      await broker.start({ ...common, ...ports, 'cluster.node_id': `${at + 1}`, 'cluster.rack': `zone-${at + 1}` });
    }
    return this;
  }

  /** @param {string[]} flags */
  async startDatabase(...flags) {
    this.database = start('unshare', asUser('postgres', '-D', join(this.folder, 'database'), '-h', '127.0.0.1', '-p', '5432', '-k', '', ...flags));
    this.database.stderr.resume();
    await eventually(() => execFileSync(join(given('CONSOLE_POSTGRES'), 'pg_isready'), ['-d', DATABASE]));
  }

  /** SIGTERM would wait for the brokers to disconnect, and SIGKILL would leave its other processes. */
  stopDatabase() { return stop(this.database, 'SIGQUIT'); }

  async stop() {
    await Promise.all(this.brokers.map((broker) => broker.stop()));
    await this.stopDatabase();
  }
}
