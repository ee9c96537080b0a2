"""Changes rows in PostgreSQL. After every fault, the table's topic must hold each change once and in order."""

import json
from typing import NamedTuple

import postgres
from frameworks.broker import Client, Killable, Record, servers
from frameworks.connect import Worker
from frameworks.process import Process, java, properties
from frameworks.scenarios import check, each_once, jar_version, play

broker = Client(servers())
database = postgres.Postgres()


class Change(NamedTuple):
    """The operation is Debezium's letter: read in the snapshot, created, updated or deleted."""

    operation: str
    id: int
    amount: int | None


def change_of(record: Record) -> Change:
    event = json.loads(record.value or b"")
    after = event["after"]
    return Change(event["op"], (after or event["before"])["id"], after["amount"] if after else None)


class Capture:
    """One table and the changes made to it."""

    def __init__(self, table: str) -> None:
        self.table = table
        self.topic = f"{table}.public.{table}"
        self.changes = [Change("r", 0, 0)]
        self.rows = 1
        self.settings = {
            "name": table,
            "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
            "database.hostname": "127.0.0.1",
            "database.port": database.port,
            "database.user": "postgres",
            "database.dbname": "postgres",
            "plugin.name": "pgoutput",
            "slot.name": table,
            "topic.prefix": table,
            "table.include.list": f"public.{table}",
            "tombstones.on.delete": "false",
            # Kafka transactions then end in the middle of PostgreSQL's.
            "max.batch.size": "64",
            **{f"{part}.converter": "org.apache.kafka.connect.json.JsonConverter" for part in ("key", "value")},
            **{f"{part}.converter.schemas.enable": "false" for part in ("key", "value")},
        }

    def create(self) -> None:
        broker.create(self.topic, 1)
        database.execute(f"CREATE TABLE {self.table} (id int PRIMARY KEY, amount int);")
        database.execute(f"INSERT INTO {self.table} VALUES (0, 0);")

    def feed(self) -> None:
        """Commits one transaction and rolls one back."""
        statements = []
        for row in range(self.rows, self.rows + 100):
            statements.append(f"INSERT INTO {self.table} VALUES ({row}, 1);")
            statements.append(f"UPDATE {self.table} SET amount = {row + 1} WHERE id = {row};")
            self.changes += [Change("c", row, 1), Change("u", row, row + 1)]
            if row % 2:
                statements.append(f"DELETE FROM {self.table} WHERE id = {row};")
                self.changes.append(Change("d", row, None))
        self.rows += 100
        database.execute(f"BEGIN; {' '.join(statements)} COMMIT; BEGIN; DELETE FROM {self.table}; ROLLBACK;")

    def verify(self, worker: Process) -> str:
        # The first wait keeps new changes out of the snapshot.
        broker.read_at_least(self.topic, 1, [worker])
        self.feed()
        seen = broker.read_at_least(self.topic, len(self.changes), [worker])
        each_once("changes", self.changes, map(change_of, seen))
        return f"{len(self.changes)} changes"

    def interrupt(self, worker: Process, *others: Killable) -> str:
        aborted_before = broker.aborted(self.topic)
        broker.pause_in_transaction(self.topic, [worker], self.feed)
        for process in (*others, worker):
            process.kill()
        self.feed()
        for process in (*others, worker):
            process.start()
        figures = self.verify(worker)
        aborted = broker.aborted(self.topic) - aborted_before
        check(aborted > 0, "no transaction was interrupted")
        return f"{figures}, {aborted} aborted"


orders, invoices = Capture("orders"), Capture("invoices")
engine = Process(
    "engine", java("conformance.Engine", properties("engine", orders.settings)), {"BOOTSTRAP": broker.address}
)
worker = Worker("worker", broker)


def embedded() -> str:
    broker.start()
    database.start()
    broker.create("engine-positions", 1, {"cleanup.policy": "compact"})
    orders.create()
    engine.start()
    return orders.verify(engine)


def embedded_compacted() -> str:
    return f"{broker.compact(['engine-positions'])}, {orders.interrupt(engine, broker)}"


def connect() -> str:
    engine.kill()
    invoices.create()
    worker.start()
    worker.await_ready()
    worker.configure(invoices.table, invoices.settings)
    return invoices.verify(worker)


play(
    f"debezium {jar_version('debezium-embedded')} postgresql {postgres.VERSION}",
    {
        "embedded": embedded,
        **broker.faults_in_transaction(orders.topic, [engine], orders.feed, lambda: orders.verify(engine)),
        "embedded-kill-restart": lambda: orders.interrupt(engine),
        "embedded-kill-all": lambda: orders.interrupt(engine, broker),
        "embedded-compacted": embedded_compacted,
        "connect": connect,
        "connect-kill-all": lambda: invoices.interrupt(worker, broker),
    },
)
