"""See README.md."""

from __future__ import annotations

import argparse
import pathlib
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor

import launch
from checks import CheckFailed, until
from clients import BUSY, HELD, PARTITIONS, TIMEOUT_S, Held, Logs, Writer, expect, owner, read, settings
from compacted import Table
from confluent_kafka import Consumer, KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

PLAIN = "plain"
WRITERS = 4
# The minimum number of transactions per writer before the broker is stopped.
TRANSACTIONS = 30
REFUSAL = "start the newer release that wrote it"


def command(
    program: pathlib.Path, *words: str | pathlib.Path, environment: Mapping[str, str] = launch.ENVIRONMENT, text: str = ""
) -> str:
    done = subprocess.run([program, *words], env=environment, input=text, capture_output=True, text=True, timeout=TIMEOUT_S)
    if done.returncode:
        raise CheckFailed(f"{program} {words[0]} ended with {done.returncode}: {done.stdout}{done.stderr}")
    return done.stdout


def is_first_release(program: pathlib.Path) -> bool:
    """The first releases print the same version. The very first has no journal, compaction, backups or console."""
    return "storage.journal_bytes" not in command(program, "config")


def has_format_3(program: pathlib.Path) -> bool:
    """That format came with cluster mode."""
    return "cluster.database" in command(program, "config")


def restore_as_final(program: pathlib.Path, backup: pathlib.Path, data: pathlib.Path) -> None:
    """The releases without the flag never fence."""
    flags = ["--final"] if "--final" in command(program, "restore", "--help") else []
    command(program, "restore", backup, data, *flags)


class UpgradedBroker(launch.Broker):
    """One data directory and one address, which the releases take turns to serve."""

    def __init__(self, folder: pathlib.Path) -> None:
        # The first release would refuse the cleaner's setting under its own name, and ignores Kafka's.
        variables = launch.ENVIRONMENT | {"KAFKA_LOG_CLEANER_BACKOFF_MS": "100"}
        super().__init__([], folder / "data", folder / "broker.log", ["topics.segment_bytes=1048576"], variables)
        self.folder, self.every_setting = folder, self.settings

    def use(self, program: pathlib.Path) -> None:
        self.program, self.settings = [program], self.every_setting
        if is_first_release(program):
            self.settings = [setting for setting in self.settings if not setting.startswith("console.")]

    def opens(self, program: pathlib.Path) -> None:
        self.use(program)
        self.start()

    def refuses(self, program: pathlib.Path) -> str:
        self.use(program)
        if not self.try_start():
            raise CheckFailed(f"{program} did not refuse the directory")
        for line in self.output().splitlines():
            if REFUSAL in line:
                return line
        raise CheckFailed(f"{program} refused the directory without saying what to do: {self.tail()}")

    def shut_down(self) -> None:
        expect("exit code after SIGTERM", self.stop(), 0)


class Run:
    """Everything that was written so far is checked after every start."""

    def __init__(self, broker: UpgradedBroker) -> None:
        self.broker, self.address = broker, broker.address
        self.writers: list[Writer] = []
        self.held: list[Held] = []
        self.seen: Logs = [[] for _ in range(PARTITIONS)]

    def create_topics(self) -> None:
        admin = AdminClient(settings(self.address))
        for created in admin.create_topics([NewTopic(topic, PARTITIONS) for topic in (BUSY, HELD)]).values():
            created.result(TIMEOUT_S)

    def start_load(self) -> None:
        # Transaction 1 will commit and 3 will abort. They share no partition.
        for number in (1, 3):
            self.held.append(Held(self.address, f"held-{len(self.held)}", number))
        for _ in range(WRITERS):
            self.writers.append(Writer(self.address, f"writer-{len(self.writers)}"))
        writers = self.writers[-WRITERS:]
        until("transactions of every writer", lambda: all(writer.has_ended(TRANSACTIONS) for writer in writers), TIMEOUT_S)

    def end_writers(self) -> None:
        for writer in self.writers[-WRITERS:]:
            writer.kill()

    def stop_under_load(self, how: signal.Signals) -> None:
        self.start_load()
        expect(f"exit code after {how.name}", self.broker.end(how), 0 if how == signal.SIGTERM else -how)
        self.end_writers()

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
        if has_format_3(old):
            self.opens_whole(old, "new killed, old opens")
            self.stop_under_load(signal.SIGKILL)
        else:
            print(f"pass new killed, old refuses: {self.broker.refuses(old)}", flush=True)
        self.opens_whole(new, "new opens after that")
        self.stop_under_load(signal.SIGTERM)
        self.opens_whole(old, "new stopped, old opens")
        self.stop_under_load(signal.SIGTERM)
        self.opens_whole(new, "old stopped, new opens")
        self.stop_under_load(signal.SIGKILL)
        self.broker.opens(new)
        self.broker.shut_down()
        self.opens_whole(old, "new killed, started and stopped at once, old opens")

    def restart(self, program: pathlib.Path) -> None:
        self.broker.shut_down()
        self.broker.opens(program)

    def backup(self, maker: pathlib.Path, restorer: pathlib.Path, what: str) -> None:
        """Begins while `maker` runs. The writers end first, so the backup must have all that they were told."""
        self.start_load()
        self.end_writers()
        backup = self.broker.folder / "backup"
        command(maker, "backup", backup, "--admin", self.broker.admin_address)
        self.broker.kill()
        shutil.rmtree(self.broker.data)
        command(restorer, "verify", backup)
        restore_as_final(restorer, backup, self.broker.data)
        self.opens_whole(restorer, what)
        shutil.rmtree(backup)

    def through_cluster(self, old: pathlib.Path, new: pathlib.Path, servers: dict[str, str]) -> None:
        """Begins and ends while the old broker runs."""
        broker, single, backup = self.broker, self.broker.environment, self.broker.folder / "backup"
        cluster = {**single, **servers, "ONCELOG_DATA_DIR": str(broker.folder / "scratch")}
        if not is_first_release(old):
            command(old, "backup", backup, "--admin", broker.admin_address)
            command(new, "cluster", "adopt", backup, "--draft", environment=cluster)
            shutil.rmtree(backup)
        self.stop_under_load(signal.SIGTERM)
        command(new, "cluster", "adopt", broker.data, environment=cluster)
        shutil.rmtree(broker.data)
        broker.environment = cluster
        self.opens_whole(new, "old stopped, adopted, new leads")
        self.stop_under_load(signal.SIGKILL)
        shutil.rmtree(broker.data)
        command(new, "cluster", "export", backup, environment=cluster)
        restorer = new if is_first_release(old) else old
        restore_as_final(restorer, backup, broker.data)
        broker.environment = single
        self.opens_whole(old, "leader killed, exported, old opens")
        shutil.rmtree(backup)

    def gaps(self, old: pathlib.Path, new: pathlib.Path) -> None:
        """Each release leaves a gap in a topic without transactions. Begins and ends while the old broker runs."""

        def end() -> int:
            consumer = Consumer(settings(self.address) | {"group.id": "ends"})
            _, found = consumer.get_watermark_offsets(TopicPartition(PLAIN, 0), TIMEOUT_S)
            consumer.close()
            return found

        def write(value: str) -> None:
            command(new, "produce", PLAIN, "--bootstrap", self.address, text=value)

        command(new, "topic", "create", PLAIN, "--partitions", "1", "--bootstrap", self.address)
        for maker, value, ends in ((old, "first", (102, 102)), (new, "second", (103, 204))):
            write(value)
            self.broker.shut_down()
            command(maker, "mark-restored", self.broker.data, "--gap", "100")
            self.broker.opens(maker)
            for reader, expected in zip((new, old), ends, strict=True):
                self.restart(reader)
                expect(f"the end that {reader} gives after the {value} gap", end(), expected)
        write("third")
        for reader in (new, old):
            self.restart(reader)
            values = command(new, "consume", PLAIN, "--bootstrap", self.address).split()
            expect(f"the records that {reader} gives", (values, end()), (["first", "second", "third"], 205))
        print("pass each release reads across the gaps of both", flush=True)

    def compaction(self, old: pathlib.Path, new: pathlib.Path) -> None:
        """Begins while the old broker runs."""
        table = Table(self.address, self.broker.data)
        table.write()
        self.restart(new)
        table.wait_until_compacted()
        self.restart(old)
        table.check()
        table.write()
        table.check()
        print("pass new compacted, old reads and appends", flush=True)
        if is_first_release(old):
            self.interrupted_swap(table, old, new)
            return
        table.wait_until_compacted()
        self.restart(new)
        table.check()
        table.write()
        table.wait_until_compacted()
        print("pass old compacted, new reads, appends and compacts", flush=True)

    def interrupted_swap(self, table: Table, old: pathlib.Path, new: pathlib.Path) -> None:
        before = table.segments()
        self.restart(new)
        table.wait_until_compacted()
        self.broker.shut_down()
        table.interrupt_swap(before)
        interrupted = table.segments()
        self.broker.use(old)
        self.broker.try_start()
        table.touch()
        until("a report of damage", lambda: "partition damaged" in self.broker.output(), TIMEOUT_S)
        expect("the old broker left the segments alone", table.segments() == interrupted, True)
        self.restart(new)
        table.check()
        print("pass swap interrupted, old reports damage, new opens", flush=True)

    def play(self, old: pathlib.Path, new: pathlib.Path, rounds: int, servers: dict[str, str]) -> None:
        self.broker.opens(old)
        self.create_topics()
        for _ in range(rounds):
            self.round(old, new)
        if not is_first_release(old):
            self.backup(old, new, "old backs up, new restores")
            self.backup(new, old, "new backs up, old restores")
        self.through_cluster(old, new, servers)
        if command(old, "--version").split()[1] == "0.4.0":
            self.gaps(old, new)
        self.compaction(old, new)
        self.broker.shut_down()
        print(f"pass new verifies: {command(new, 'verify', self.broker.data).splitlines()[-1]}", flush=True)


def variables_in(script: pathlib.Path) -> dict[str, str]:
    """Reads the lines `export NAME='VALUE'` that name a database and a bucket."""
    return dict(word.split("=", 1) for word in shlex.split(script.read_text(), comments=True) if "=" in word)


def main() -> int:
    words = argparse.ArgumentParser(prog="conformance/run upgrade")
    words.add_argument("--old", type=pathlib.Path, required=True, help=argparse.SUPPRESS)
    words.add_argument("--new", type=pathlib.Path, required=True, help=argparse.SUPPRESS)
    words.add_argument("--servers", type=pathlib.Path, required=True, help=argparse.SUPPRESS)
    words.add_argument("--rounds", type=int, default=1)
    given = words.parse_args()
    if given.rounds < 1:
        words.error("--rounds must be at least 1")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    broker = UpgradedBroker(pathlib.Path(tempfile.mkdtemp(prefix="upgrade.")))
    print(f"from {given.old}", flush=True)
    try:
        Run(broker).play(given.old.resolve(), given.new.resolve(), given.rounds, variables_in(given.servers))
    except (CheckFailed, KafkaException, OSError, subprocess.SubprocessError) as error:
        print(f"upgrade FAILED: {error}; kept: {broker.folder}")
        return 1
    finally:
        broker.end()
    shutil.rmtree(broker.folder)
    print(f"upgrade passed: rounds {given.rounds}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
