"""Replaces the log under running consumers, and compares what each one reads with the table in docs/reference/protocol.md."""

import argparse
import contextlib
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

import launch
from checks import CheckFailed, until
from confluent_kafka import KafkaException, Producer
from confluent_kafka.admin import AdminClient, NewTopic

WAIT_S = 60
# Each consumer has read this many records when its log is replaced.
OLD = 5
ALL, SKIPS, STOPS = "reads all new records", f"skips the first {OLD} new records", "stops with UNKNOWN_TOPIC_ID"


class Client:
    """Changes the topics of a broker of our own, or of a running one of which it has only the address."""

    def __init__(self, server: launch.Broker | str) -> None:
        self.address, self.server = (server, None) if isinstance(server, str) else (server.address, server)
        self.epoch_s = 0

    def command(self, *words: str | Path) -> bool:
        variables = launch.ENVIRONMENT | {"ONCELOG_ADMIN__BIND": self.server.admin_address, "ONCELOG_DATA_DIR": str(self.server.data)}
        return subprocess.run([*self.server.program, *words], env=variables, capture_output=True).returncode == 0

    def start(self) -> None:
        self.wait_for_new_epoch()
        self.server.start()
        self.epoch_s = int(time.time())

    def wait_for_new_epoch(self) -> None:
        """The leader epoch is the second of the startup or of a deletion, and consumers notice a new log by it."""
        until("the next second", lambda: int(time.time()) > self.epoch_s, WAIT_S)

    def create(self, topic: str) -> None:
        admin = AdminClient({"bootstrap.servers": self.address, "log_level": 4})

        def is_created() -> bool:
            with contextlib.suppress(KafkaException):
                return admin.create_topics([NewTopic(topic, 1, 1)])[topic].result(WAIT_S) is None
            return False

        until("the topic is created", is_created, WAIT_S)

    def delete(self, topic: str) -> None:
        admin = AdminClient({"bootstrap.servers": self.address, "log_level": 4})
        self.wait_for_new_epoch()
        admin.delete_topics([topic])[topic].result(WAIT_S)
        self.epoch_s = int(time.time())

    def write(self, topic: str, prefix: str, count: int) -> list[str]:
        producer = Producer({"bootstrap.servers": self.address, "enable.idempotence": True})
        values = [f"{prefix}-{number}" for number in range(count)]
        for value in values:
            producer.produce(topic, value, partition=0)
        if producer.flush(WAIT_S):
            raise CheckFailed("the records were not written")
        return values


class Consumer:
    """A process that prints a line for each record and each error."""

    def __init__(self, command: list[str]) -> None:
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
        self.records: list[str] = []
        self.errors: list[str] = []
        threading.Thread(target=self.listen, daemon=True).start()

    def listen(self) -> None:
        for line in self.process.stdout:
            kind, _, text = line.strip().partition(" ")
            (self.records if kind == "record" else self.errors).append(text)

    def outcome(self, new: list[str]) -> str:
        def has_stopped() -> bool:
            return sum("UNKNOWN_TOPIC_ID" in error for error in self.errors) >= 3

        with contextlib.suppress(CheckFailed):
            until("the last record", lambda: new[-1] in self.records or has_stopped(), WAIT_S)
        # A member of a group commits nothing, so it reads records again after a rebalance.
        read = [value for value in dict.fromkeys(self.records) if value in new]
        if not read and has_stopped():
            return STOPS
        return ALL if read == new else SKIPS if read and read == new[OLD:] else f"read {read}, errors {self.errors[-2:]}"


@contextlib.contextmanager
def consumers(cache: Path, address: str, topic: str, in_group: bool) -> Iterator[dict[str, Consumer]]:
    commands = {
        "java": ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", f"{cache}/classes:{cache}/lib/*",
                 "conformance.Printer"],
        "librdkafka": [sys.executable, str(Path(__file__).with_name("printer.py"))],
        "franz-go": [str(cache / "printer")],
    }
    running = {name: Consumer([*command, address, topic, *[f"{topic}-{name}"] * in_group]) for name, command in commands.items()}
    try:
        yield running
    finally:
        for consumer in running.values():
            consumer.process.kill()
            consumer.process.wait()


def recreate(broker: Client, topic: str) -> None:
    broker.delete(topic)
    broker.create(topic)


def recreate_later(broker: Client, topic: str) -> None:
    """Leaves the topic absent for a while, so that the consumers see it gone. The outcome is the same if they do not."""
    broker.delete(topic)
    time.sleep(4)
    broker.create(topic)


def restore(broker: Client, _: str) -> None:
    broker.server.stop()
    if not broker.command("restore", broker.server.data.with_name("backup"), broker.server.data, "--replace"):
        raise CheckFailed("the restore failed")
    broker.start()


def wipe(broker: Client, topic: str) -> None:
    broker.server.stop()
    shutil.rmtree(broker.server.data)
    broker.start()
    broker.create(topic)


class Case(NamedTuple):
    name: str
    change: Callable[[Client, str], None]
    # How many records are written after the change.
    count: int
    # Paused consumers look again only when all of those are there.
    pauses: bool = True
    in_group: bool = False


CASES = [
    Case("recreated-shorter", recreate, 3),
    Case("recreated-longer", recreate, 8),
    Case("recreated-longer-in-a-group", recreate, 8, in_group=True),
    Case("recreated-later", recreate_later, 3, pauses=False),
    Case("recreated-later-in-a-group", recreate_later, 3, pauses=False, in_group=True),
    Case("restored", restore, 8),
    Case("wiped", wipe, 8),
]


def expected(case: Case, client: str, offer_ids: str, is_ours: bool) -> list[str]:
    if client == "franz-go" and offer_ids != "never" and case.change is not restore:
        return [STOPS]
    if case.change is not recreate or case.count <= OLD:
        return [ALL]
    # Apache Kafka gives every new topic the same leader epoch.
    if not is_ours:
        return [SKIPS]
    # franz-go checks its position when a fetch is fenced, but not if the deletion has ended a fetch that was waiting.
    return [SKIPS, ALL] if client == "franz-go" else [ALL]


def play(broker: Client, cache: Path, case: Case) -> dict[str, str]:
    topic = f"recreate-{uuid.uuid4().hex[:8]}"
    broker.create(topic)
    first = broker.write(topic, "first", 1)
    if case.change is restore and not broker.command("backup", broker.server.data.with_name("backup")):
        raise CheckFailed("the backup failed")
    old = first + broker.write(topic, "old", OLD - 1)
    with consumers(cache, broker.address, topic, case.in_group) as running:
        until("all have read the old records", lambda: all(old[-1] in one.records for one in running.values()), WAIT_S)
        paused = running.values() if case.pauses else []
        for consumer in paused:
            consumer.process.send_signal(signal.SIGSTOP)
        case.change(broker, topic)
        new = broker.write(topic, "new", case.count)
        for consumer in paused:
            consumer.process.send_signal(signal.SIGCONT)
        return {name: consumer.outcome(new) for name, consumer in running.items()}


def check(broker: Client, cache: Path, offer_ids: str) -> int:
    failures = 0
    for case in CASES:
        if case.change in (restore, wipe) and not broker.server:
            continue
        for client, outcome in play(broker, cache, case).items():
            wanted = expected(case, client, offer_ids, bool(broker.server))
            failures += outcome not in wanted
            verdict = f"{offer_ids} {case.name} {client} {outcome}"
            print(f"pass {verdict}" if outcome in wanted else f"FAIL {verdict} (expected: {' or '.join(wanted)})", flush=True)
    if broker.server and offer_ids != "never" and "franz-go reads no new topic" not in broker.server.log.read_text():
        print("FAIL the log does not warn of the franz-go consumer that has stopped", flush=True)
        failures += 1
    return failures


def main() -> int:
    parser = argparse.ArgumentParser()
    parser.add_argument("--broker")
    parser.add_argument("--cache", type=Path)
    parser.add_argument("--bootstrap")
    parser.add_argument("offers", nargs="*", default=["auto", "never"])
    options = parser.parse_args()
    if options.bootstrap:
        return check(Client(options.bootstrap), options.cache, "always")
    failures = 0
    for offer_ids in options.offers:
        with tempfile.TemporaryDirectory(prefix="recreate.") as folder:
            settings = [f"topics.offer_ids={offer_ids}", "topics.auto_create=false"]
            broker = Client(launch.Broker([options.broker], Path(folder, "data"), Path(folder, "broker.log"), settings, os.environ))
            try:
                broker.start()
                failures += check(broker, options.cache, offer_ids)
            finally:
                broker.server.end()
    return failures


if __name__ == "__main__":
    sys.exit(1 if main() else 0)
