"""See README.md."""

from __future__ import annotations

import argparse
import functools
import pathlib
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Mapping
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
# These releases write the present format, so they must open what this build has written.
OF_PRESENT_FORMAT: tuple[str, ...] = ()


def command(
    program: pathlib.Path, *words: str | pathlib.Path, environment: Mapping[str, str] = launch.ENVIRONMENT, text: str = ""
) -> str:
    done = subprocess.run([program, *words], env=environment, input=text, capture_output=True, text=True, timeout=TIMEOUT_S)
    if done.returncode:
        raise CheckFailed(f"{program} {words[0]} ended with {done.returncode}: {done.stdout}{done.stderr}")
    return done.stdout


def version(program: pathlib.Path) -> str:
    return command(program, "--version").split()[1]


def is_first_release(program: pathlib.Path) -> bool:
    """The first releases print the same version. The very first has no journal, compaction, backups or console."""
    return "storage.journal_bytes" not in command(program, "config")


def restore_as_final(program: pathlib.Path, backup: pathlib.Path, data: pathlib.Path) -> None:
    """The releases without the flag never fence."""
    flags = ["--final"] if "--final" in command(program, "restore", "--help") else []
    command(program, "restore", backup, data, *flags)


class UpgradedBroker(launch.Broker):
    """One data directory and one address, which an earlier release and then this one serve."""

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

    def after_kill(self, old: pathlib.Path, new: pathlib.Path) -> None:
        self.stop_under_load(signal.SIGKILL)
        self.opens_whole(new, "old killed, new opens")
        for how in (signal.SIGKILL, signal.SIGTERM):
            self.stop_under_load(how)
            if version(old) in OF_PRESENT_FORMAT:
                self.opens_whole(old, f"new ends by {how.name}, old opens")
                self.restart(new)
            else:
                print(f"pass new ends by {how.name}, old refuses: {self.broker.refuses(old)}", flush=True)
                self.opens_whole(new, "new opens after that")

    def restart(self, program: pathlib.Path) -> None:
        self.broker.shut_down()
        self.broker.opens(program)

    def backups(self, old: pathlib.Path, new: pathlib.Path) -> None:
        """The writers end first, so each backup must have all that they were told."""
        backup = self.broker.folder / "backup"
        for restorer, what in ((old, "old backs up, new starts, old restores"), (new, "old backs up, new restores")):
            self.start_load()
            self.end_writers()
            command(old, "backup", backup, "--admin", self.broker.admin_address)
            self.restart(new)
            self.broker.kill()
            shutil.rmtree(self.broker.data)
            command(restorer, "verify", backup)
            restore_as_final(restorer, backup, self.broker.data)
            self.opens_whole(restorer, what)
            shutil.rmtree(backup)

    def through_cluster(self, old: pathlib.Path, new: pathlib.Path, servers: dict[str, str]) -> None:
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
        restore_as_final(new, backup, broker.data)
        broker.environment = single
        self.opens_whole(new, "leader killed, exported, new opens")

    def gaps(self, old: pathlib.Path, new: pathlib.Path) -> None:
        """Each release leaves a gap in a topic without transactions."""

        def end() -> int:
            consumer = Consumer(settings(self.address) | {"group.id": "ends"})
            _, found = consumer.get_watermark_offsets(TopicPartition(PLAIN, 0), TIMEOUT_S)
            consumer.close()
            return found

        def write(value: str) -> None:
            command(new, "produce", PLAIN, "--bootstrap", self.address, text=value)

        command(new, "topic", "create", PLAIN, "--partitions", "1", "--bootstrap", self.address)
        for maker, value, expected in ((old, "first", 102), (new, "second", 103)):
            write(value)
            self.broker.shut_down()
            command(maker, "mark-restored", self.broker.data, "--gap", "100")
            self.broker.opens(maker)
            self.restart(new)
            expect(f"the end after the {value} gap", end(), expected)
        write("third")
        values = command(new, "consume", PLAIN, "--bootstrap", self.address).split()
        expect("the records", (values, end()), (["first", "second", "third"], 205))
        print("pass new reads across the gaps of both", flush=True)

    def after_stop(self, old: pathlib.Path, new: pathlib.Path) -> None:
        table = Table(self.address)
        table.write()
        if not is_first_release(old):
            table.wait_until_compacted()
        self.stop_under_load(signal.SIGTERM)
        self.opens_whole(new, "old stopped, new opens")
        table.check()
        table.write()
        table.wait_until_compacted()
        print("pass new reads, appends to and compacts the old one's compacted topic", flush=True)


def play(leg: Callable[[Run, pathlib.Path, pathlib.Path], None], old: pathlib.Path, new: pathlib.Path) -> bool:
    """Each leg begins with a new directory that the old broker serves, because none can go back to it."""
    broker = UpgradedBroker(pathlib.Path(tempfile.mkdtemp(prefix="upgrade.")))
    try:
        broker.opens(old)
        run = Run(broker)
        run.create_topics()
        leg(run, old, new)
        broker.shut_down()
        command(new, "verify", broker.data)
    except (CheckFailed, KafkaException, OSError, subprocess.SubprocessError) as error:
        print(f"upgrade FAILED: {error}; kept: {broker.folder}")
        return False
    finally:
        broker.end()
    shutil.rmtree(broker.folder)
    return True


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
    old, new = given.old.resolve(), given.new.resolve()
    print(f"from {old}", flush=True)
    legs: list[Callable[[Run, pathlib.Path, pathlib.Path], None]] = [Run.after_kill, Run.after_stop] * given.rounds
    legs.append(functools.partial(Run.through_cluster, servers=variables_in(given.servers)))
    if not is_first_release(old):
        legs.append(Run.backups)
    if version(old) == "0.4.0":
        legs.append(Run.gaps)
    if not all(play(leg, old, new) for leg in legs):
        return 1
    print(f"upgrade passed: rounds {given.rounds}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
