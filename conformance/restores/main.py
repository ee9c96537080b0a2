"""See `run`."""

import argparse
import os
import signal
import sys
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from checks import CheckFailed, until
from drivers import COMMANDS, JAVA, Driver
from kinds import KINDS, Kind, Stage
from launch import TIMEOUT_S, Process
from stopped import stopped_applications
from topics import Topics, expect

# Each transactional producer when the data is saved: its transaction is open, it has none, or it does not exist.
OPEN, IDLE, NEW = "open", "idle", "new"
IDEMPOTENT = "idempotent"
PROTOCOLS = {"Java": ["classic", "consumer"], "librdkafka": ["classic", "consumer"], "franz-go": ["classic"]}
JAVA_ERROR, ERROR = "InvalidPidMappingException", "INVALID_PRODUCER_ID_MAPPING"
# Each producer's error, and whether that producer can go on. docs/reference/backup.md promises these.
EXPECTED: dict[str, dict[str, tuple[str | None, bool]]] = {
    "Java": {OPEN: (JAVA_ERROR, False), IDLE: (JAVA_ERROR, False), NEW: (JAVA_ERROR, False), IDEMPOTENT: (None, True)},
    "librdkafka": {
        OPEN: (ERROR, False),
        IDLE: (ERROR, False),
        NEW: (ERROR, True),
        IDEMPOTENT: ("OUT_OF_ORDER_SEQUENCE_NUMBER", False),
    },
    "franz-go": {OPEN: (ERROR, False), IDLE: (ERROR, False), NEW: (ERROR, True), IDEMPOTENT: (None, True)},
}


class Client:
    """All producers and consumers of one library. An open transfer holds readers back, so each has its own topics."""

    def __init__(self, name: str, stage: Stage, topics: Topics) -> None:
        self.name, self.topics = name, topics
        self.debits, self.credits, self.events = (f"{name}-{topic}" for topic in ("debits", "credits", "events"))
        self.groups = {f"{name}-{protocol}": protocol for protocol in PROTOCOLS[name]}
        topics.create(self.debits, self.credits, self.events)
        self.driver = Driver(name, COMMANDS[name], stage.broker.address, stage.folder)
        # The transfers and events that must be there in the end.
        self.whole: list[str] = []
        self.kept_events: list[str] = []
        self.report: list[str] = []

    def debit(self, role: str, transfer: str) -> None:
        self.driver.must("begin", f"{self.name}-{role}")
        self.driver.must("send", f"{self.name}-{role}", self.debits, transfer)

    def finish(self, role: str, transfer: str) -> str | None:
        """Writes the credit and commits, even if the credit fails. Returns the first error."""
        error = self.driver.error_of("send", f"{self.name}-{role}", self.credits, transfer)
        failure = self.driver.error_of("commit", f"{self.name}-{role}")
        if failure is None:
            self.whole.append(transfer)
        # librdkafka only drops its queued records, and gives the reason at the commit.
        return failure if error in (None, "_PURGE_QUEUE") else error

    def transfer(self, role: str, transfer: str) -> str | None:
        name = f"{self.name}-{role}"
        error = self.driver.error_of("begin", name) or self.driver.error_of("send", name, self.debits, transfer)
        return error or self.finish(role, transfer)

    def send_events(self, *values: str) -> None:
        for value in values:
            self.driver.must("send", "events", self.events, value)

    def await_consumers(self, values: Iterable[str], meanwhile: Callable[[], None] = lambda: None) -> None:
        def have_seen() -> bool:
            meanwhile()
            return all(set(values) <= set(self.driver.must("seen", group)) for group in self.groups)

        until(f"the consumers of {self.name} have {values}", have_seen, TIMEOUT_S, 0.2)

    def before_saving(self) -> None:
        self.driver.must("idempotent", "events")
        for group, protocol in self.groups.items():
            self.driver.must("consumer", group, protocol, self.events)
        for role in (OPEN, IDLE):
            self.driver.must("producer", f"{self.name}-{role}")
            expect(f"{self.name}'s first transfer", self.transfer(role, f"{role}-first"), None)
        self.debit(OPEN, OPEN)
        # A new group begins at the end, whenever it joins.
        self.await_consumers(["hello"], lambda: self.send_events("hello"))
        self.send_events("kept")
        self.await_consumers(["kept"])
        self.kept_events.append("kept")

    def before_final_move(self) -> None:
        pass

    def after_saving(self) -> None:
        """All of this is acknowledged, and then lost."""
        self.driver.must("send", f"{self.name}-{OPEN}", self.debits, f"{OPEN}-fee")
        self.driver.must("producer", f"{self.name}-{NEW}")
        for role in (IDLE, NEW):
            self.debit(role, role)
        self.send_events(*(f"lost-{number}" for number in range(5)))
        self.await_consumers(["lost-4"])

    def compare(self, role: str, error: str | None, goes_on: bool) -> None:
        self.report.append(f"{role}: {error or 'no error'}, {'goes on' if goes_on else 'needs a new producer'}")
        expect(f"{self.name}, {role}: the error, and whether it goes on", (error, goes_on), EXPECTED[self.name][role])

    def after_restore(self) -> None:
        error = self.driver.error_of("send", "events", self.events, "first")
        if error is None:
            self.kept_events.append("first")
        goes_on = self.driver.error_of("send", "events", self.events, "second") is None
        if goes_on:
            self.kept_events.append("second")
        else:
            self.driver.must("idempotent", "events")
        self.compare(IDEMPOTENT, error, goes_on)
        self.go_on_with_events()
        for role in (OPEN, IDLE, NEW):
            name = f"{self.name}-{role}"
            error = self.finish(role, role)
            goes_on = self.driver.error_of("abort", name) is None and self.transfer(role, f"{role}-next") is None
            if not goes_on:
                self.driver.must("producer", name)
                expect(f"a new producer for {name}", self.transfer(role, f"{role}-anew"), None)
            self.compare(role, error, goes_on)

    def after_final_move(self) -> None:
        self.go_on_with_events()
        expect(f"{self.name}'s open transfer", self.finish(OPEN, OPEN), None)
        expect(f"{self.name}'s next transfer", self.transfer(IDLE, IDLE), None)
        self.report.append("no error")

    def go_on_with_events(self) -> None:
        later = [f"later-{number}" for number in range(8)]
        self.send_events(*later)
        self.kept_events += later
        self.await_consumers(self.kept_events)

    def check(self) -> None:
        for topic in (self.debits, self.credits):
            expect(f"the transfers in {topic}", sorted(self.topics.read(topic)), sorted(self.whole))
        events = [value for value in self.topics.read(self.events) if value != "hello"]
        expect(f"the records in {self.events}", events, self.kept_events)

    def end(self) -> None:
        self.driver.end()


class Streams:
    """Its local store has counted the lost orders too, and must not keep them."""

    name = "Kafka Streams"

    def __init__(self, stage: Stage, topics: Topics) -> None:
        self.topics = topics
        self.report: list[str] = []
        topics.create("orders", "debits", "credits", "counts")
        command = [*JAVA, "conformance.Ledger", stage.folder / "streams"]
        self.driver = Process(command, stage.folder / "streams.log", os.environ | {"BOOTSTRAP": stage.broker.address})
        self.driver.start()

    def order(self, batch: str, count: int) -> None:
        def is_booked() -> bool:
            self.driver.check_alive()
            return f"{batch}-{count - 1}" in self.topics.read("credits")

        self.topics.write("orders", (f"{batch}-{number}" for number in range(count)))
        until(f"Kafka Streams has booked the orders {batch}", is_booked, TIMEOUT_S, 0.5)

    def before_saving(self) -> None:
        self.order("kept", 10)

    def before_final_move(self) -> None:
        pass

    def after_saving(self) -> None:
        self.order("lost", 10)

    def after_restore(self) -> None:
        self.order("later", 30)
        self.report.append("goes on")

    after_final_move = after_restore

    def check(self) -> None:
        orders = self.topics.read("orders")
        expect("the number of orders", len(orders), 40)
        for topic in ("debits", "credits"):
            expect(f"the {topic} of Kafka Streams", self.topics.read(topic), orders)
        expect("the counts of Kafka Streams", self.topics.read("counts"), [str(count) for count in range(1, 41)])

    def end(self) -> None:
        self.driver.end()


def play(name: str, kind: Kind, before: str, present: str) -> None:
    folder = Path(os.environ["WORK"]) / name
    folder.mkdir()
    stage = Stage(before, present, folder, kind.is_cluster)
    stage.broker.start()
    topics = Topics(stage.broker.address)
    clients = [Streams(stage, topics), *(Client(client, stage, topics) for client in COMMANDS)]
    clients += stopped_applications(stage, topics)

    def all_of(step: str) -> None:
        with ThreadPoolExecutor(len(clients)) as pool:
            list(pool.map(lambda client: getattr(client, step)(), clients))

    try:
        all_of("before_saving")
        if kind.is_final:
            all_of("before_final_move")
        kind.save(stage)
        if not kind.is_final:
            all_of("after_saving")
        said = kind.put_back(stage)
        spares_all = "nobody is fenced" in said or "has fenced nobody" in said
        expect(f"whether it says that nobody is fenced: {said}", spares_all, kind.is_final)
        stage.broker.start()
        all_of("after_final_move" if kind.is_final else "after_restore")
        all_of("check")
    finally:
        for client in clients:
            print(f"  {client.name}: {'; '.join(client.report)}", flush=True)
            client.end()
        stage.broker.end()


def main() -> int:
    words = argparse.ArgumentParser(prog="conformance/run restores")
    words.add_argument("--before", type=os.path.abspath, default=os.environ["BROKER_BIN"])
    words.add_argument("kinds", nargs="*", metavar="KIND")
    given = words.parse_args()
    if unknown := set(given.kinds) - set(KINDS):
        words.error(f"{', '.join(unknown)} is not among {', '.join(KINDS)}")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    failed = 0
    names = given.kinds or list(KINDS)
    for name in names:
        print(name, flush=True)
        try:
            play(name, KINDS[name], given.before, os.environ["BROKER_BIN"])
        except CheckFailed as error:
            failed += 1
            print(f"FAILED {name}: {error}", flush=True)
    print(f"{len(names) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
