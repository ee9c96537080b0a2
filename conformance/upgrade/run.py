"""See README.md."""

from __future__ import annotations

import argparse
import contextlib
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import urllib.request
from concurrent.futures import ThreadPoolExecutor

from checks import CheckFailed, free_port, until
from clients import BUSY, HELD, PARTITIONS, TIMEOUT_S, Held, Logs, Writer, expect, owner, read, settings
from compacted import Table
from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient, NewTopic

WRITERS = 4
# The minimum number of transactions per writer before the broker is stopped.
TRANSACTIONS = 30
REFUSAL = "start the newer release that wrote it"
ENVIRONMENT = {name: text for name, text in os.environ.items() if not name.startswith(("ONCELOG_", "KAFKA_", "OTEL_"))}


class Broker:
    """One data directory and one address, and the process that has them now."""

    def __init__(self, folder: pathlib.Path) -> None:
        self.folder, self.log = folder, folder / "broker.log"
        self.address, self.admin = (f"127.0.0.1:{free_port(first, 1_000)}" for first in (17_000, 18_000))
        self.child: subprocess.Popen[bytes] | None = None

    def start(self, program: pathlib.Path) -> int | None:
        """Returns None when it is ready, or its exit code if it ends instead."""
        own = [
            "data_dir=data",
            f"listeners.external.bind={self.address}",
            f"listeners.external.advertised={self.address}",
            f"admin.bind={self.admin}",
            "topics.segment_bytes=1048576",
        ]
        command = [str(program), *(word for setting in own for word in ("--set", setting))]
        # The old broker would refuse the setting under its own name, and ignores Kafka's.
        variables = ENVIRONMENT | {"KAFKA_LOG_CLEANER_BACKOFF_MS": "100"}
        with self.log.open("ab") as out:
            child = self.child = subprocess.Popen(command, cwd=self.folder, stdout=out, stderr=out, env=variables)
        until("a broker that is ready or has ended", lambda: child.poll() is not None or self.is_ready(), TIMEOUT_S)
        return child.returncode

    def is_ready(self) -> bool:
        with contextlib.suppress(OSError), urllib.request.urlopen(f"http://{self.admin}/readyz", timeout=5):
            return True
        return False

    def opens(self, program: pathlib.Path) -> None:
        if (code := self.start(program)) is not None:
            raise CheckFailed(f"{program} ended with {code}: {self.log.read_text().splitlines()[-1:]}")

    def refuses(self, program: pathlib.Path) -> str:
        before = self.log.stat().st_size
        if not self.start(program):
            raise CheckFailed(f"{program} did not refuse the directory")
        lines = self.log.read_bytes()[before:].decode().splitlines()
        for line in lines:
            if REFUSAL in line:
                return line
        raise CheckFailed(f"{program} refused the directory without saying what to do: {lines}")

    def stop(self, how: signal.Signals) -> int | None:
        if self.child is None:
            return None
        self.child.send_signal(how)
        return self.child.wait(TIMEOUT_S)


class Run:
    """Everything that was written so far is checked after every start."""

    def __init__(self, broker: Broker) -> None:
        self.broker, self.address = broker, broker.address
        self.writers: list[Writer] = []
        self.held: list[Held] = []
        self.seen: Logs = [[] for _ in range(PARTITIONS)]

    def create_topics(self) -> None:
        admin = AdminClient(settings(self.address))
        for created in admin.create_topics([NewTopic(topic, PARTITIONS) for topic in (BUSY, HELD)]).values():
            created.result(TIMEOUT_S)

    def stop_under_load(self, how: signal.Signals) -> None:
        # Transaction 1 will commit and 3 will abort. They share no partition.
        for number in (1, 3):
            self.held.append(Held(self.address, f"held-{len(self.held)}", number))
        for _ in range(WRITERS):
            self.writers.append(Writer(self.address, f"writer-{len(self.writers)}"))
        writers = self.writers[-WRITERS:]
        until("transactions of every writer", lambda: all(writer.has_ended(TRANSACTIONS) for writer in writers), TIMEOUT_S)
        expect(f"exit code after {how.name}", self.broker.stop(how), 0 if how == signal.SIGTERM else -how)
        for writer in writers:
            writer.kill()

    def opens_whole(self, program: pathlib.Path, what: str) -> None:
        self.broker.opens(program)
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(Held.end, self.held[-2:]))
            list(pool.map(lambda writer: owner(self.address, writer.name), self.writers[-WRITERS:]))
            busy, held = read(self.address, BUSY), read(self.address, HELD)
            list(pool.map(lambda writer: writer.check(busy), self.writers))
            list(pool.map(lambda transaction: transaction.check(held), self.held))
        for part, (before, now) in enumerate(zip(self.seen, busy, strict=True)):
            if now[: len(before)] != before:
                raise CheckFailed(f"records that were read from partition {part} before have moved or gone")
        self.seen = busy
        print(f"pass {what}: {sum(writer.answered.value for writer in self.writers)} transactions so far", flush=True)

    def round(self, old: pathlib.Path, new: pathlib.Path) -> None:
        self.stop_under_load(signal.SIGKILL)
        self.opens_whole(new, "old killed, new opens")
        self.stop_under_load(signal.SIGKILL)
        print(f"pass new killed, old refuses: {self.broker.refuses(old)}", flush=True)
        self.opens_whole(new, "new opens after that")
        self.stop_under_load(signal.SIGTERM)
        self.opens_whole(old, "new stopped, old opens")
        self.stop_under_load(signal.SIGTERM)
        self.opens_whole(new, "old stopped, new opens")
        self.stop_under_load(signal.SIGKILL)
        self.broker.opens(new)
        expect("exit code after SIGTERM", self.broker.stop(signal.SIGTERM), 0)
        self.opens_whole(old, "new killed, started and stopped at once, old opens")

    def restart(self, program: pathlib.Path) -> None:
        expect("exit code after SIGTERM", self.broker.stop(signal.SIGTERM), 0)
        self.broker.opens(program)

    def compaction(self, old: pathlib.Path, new: pathlib.Path) -> None:
        """Begins while the old broker runs."""
        table = Table(self.address, self.broker.folder / "data")
        table.write()
        self.restart(new)
        table.wait_until_compacted()
        self.restart(old)
        table.check()
        table.write()
        table.check()
        print("pass new compacted, old reads and appends", flush=True)
        before = table.segments()
        self.restart(new)
        table.wait_until_compacted()
        expect("exit code after SIGTERM", self.broker.stop(signal.SIGTERM), 0)
        table.interrupt_swap(before)
        interrupted, logged = table.segments(), self.broker.log.stat().st_size
        self.broker.start(old)
        table.touch()
        until("a report of damage", lambda: b"partition damaged" in self.broker.log.read_bytes()[logged:], TIMEOUT_S)
        expect("the old broker left the segments alone", table.segments() == interrupted, True)
        self.restart(new)
        table.check()
        print("pass swap interrupted, old reports damage, new opens", flush=True)


def main() -> int:
    words = argparse.ArgumentParser(prog="conformance/run upgrade")
    words.add_argument("--old", type=pathlib.Path, required=True, help=argparse.SUPPRESS)
    words.add_argument("--new", type=pathlib.Path, required=True, help=argparse.SUPPRESS)
    words.add_argument("--rounds", type=int, default=1)
    given = words.parse_args()
    if given.rounds < 1:
        words.error("--rounds must be at least 1")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    broker = Broker(pathlib.Path(tempfile.mkdtemp(prefix="upgrade.")))
    run = Run(broker)
    try:
        broker.opens(given.old.resolve())
        run.create_topics()
        for _ in range(given.rounds):
            run.round(given.old.resolve(), given.new.resolve())
        run.compaction(given.old.resolve(), given.new.resolve())
    except (CheckFailed, KafkaException, OSError, subprocess.SubprocessError) as error:
        print(f"upgrade FAILED: {error}; kept: {broker.folder}")
        return 1
    finally:
        broker.stop(signal.SIGKILL)
    shutil.rmtree(broker.folder)
    print(f"upgrade passed: rounds {given.rounds}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
