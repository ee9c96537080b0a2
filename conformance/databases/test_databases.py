"""Runs the outbox relay and the sink of docs/guide/databases.md through kills, zombies and a crash of PostgreSQL.

Writers commit out of order and roll back meanwhile. A pass plays each fault once, in an order from the seed, and takes
about a minute. The faults build on each other, so they are one test.

--passes N        the number of passes
--faults A,B      plays only these faults of databases/faults.py
--naive VARIANT   takes a safeguard out of a program, so that the test must fail
"""

from collections.abc import Iterable

from databases.faults import FAULTS
from databases.stage import Stage
from databases.writers import KEYS, Writers, write
from frameworks.scenarios import each_once
from manual.programs import example
from members import Metrics

ADVANCE = "db.execute(ADVANCE, [message.partition(), message.offset() + 1]).rowcount"
# Each variant has a program, and replacements in its text.
NAIVE = {
    "relay-only-deletes": ("relay", {'restore("relayed", 0, group="relay", broker=BROKER)': "{}"}),
    "relay-keeps-highest-id": (
        "relay",
        {'ORDER BY id LIMIT 500")': 'WHERE id > %s ORDER BY id LIMIT 500", [max(ids, default=0)])'},
    ),
    "sink-commits-to-kafka": (
        "sink",
        {
            ADVANCE: "True",
            ", on_assign=seek": "",
            '"error"': '"earliest"',
            "asynchronous=True": "asynchronous=False",
        },
    ),
    "sink-commits-nothing": ("sink", {"consumer.commit(asynchronous=True)": "pass"}),
    "sink-trusts-its-assignment": ("sink", {" WHERE positions.next < excluded.next": ""}),
}


def texts(naive: str | None) -> dict[str, str]:
    found = {name: example(f"{name}.py") for name in ("relay", "sink", "restore")}
    if naive:
        name, replacements = NAIVE[naive]
        for old, new in replacements.items():
            if found[name].count(old) != 1:
                raise LookupError(f"{naive} no longer fits the program: {old}")
            found[name] = found[name].replace(old, new)
    return found


def by_key(events: Iterable[tuple[bytes, bytes]]) -> list[tuple[bytes, bytes]]:
    """The sort is stable, so it keeps the order within each key."""
    return sorted(events, key=lambda event: event[0])


def verify(stage: Stage) -> None:
    """Sends a last event after all others of each key, and compares both copies with what has committed."""
    with stage.db.transaction():
        for key in KEYS:
            write(stage.db, key, " last")
    ended = "SELECT count(DISTINCT key) FROM received WHERE value LIKE '%% last'"
    stage.wait("each key's last event is in the sink's table", lambda: stage.value(ended) == len(KEYS))
    # The counters give the order of the commits, whatever the ids say.
    written = stage.db.execute("SELECT key, value FROM written").fetchall()
    written.sort(key=lambda event: (event[0], int(event[1].split()[0])))
    each_once("the topic", written, by_key((record.key, record.value) for record in stage.broker.read("events")))
    each_once("the sink's table", written, by_key(stage.db.execute("SELECT key, value FROM received ORDER BY arrival")))
    stage.wait("the outbox is empty", lambda: stage.value("SELECT count(*) FROM outbox") == 0)

    def has_caught_up() -> bool:
        """Only a marker follows the last event of each key."""
        text = stage.broker.leader.ask("GET", "/metrics")
        labels = 'group="sink",to="watermark"'
        return labels in text and Metrics(text).sum("group_lag_records", labels) <= len(KEYS)

    stage.wait("the broker shows that the sink has caught up", has_caught_up)


def test_each_row_arrives_once_and_in_order(frameworks, database, seed, pytestconfig):
    options = pytestconfig.option
    faults = options.faults.split(",") if options.faults else list(FAULTS)
    stage = Stage(database, texts(options.naive), seed)
    writers = Writers(database.url)
    with writers.running(seed):
        stage.launch("relay")
        stage.launch("sink")
        stage.await_flow()
        for _ in range(options.passes):
            for name in stage.chance.sample(faults, len(faults)):
                print(name)
                FAULTS[name](stage)
        stage.wait("a row was overtaken, and one rolled back", lambda: writers.overtaken and writers.rolled_back)
    verify(stage)
    assert stage.broker.aborted("events") or "relay-before-commit" not in faults
