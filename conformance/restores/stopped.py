"""The applications that are stopped during a restore, where no fencing reaches their positions and states.

The Java ones take these commands:

    count NAME PROTOCOL FOLDER COMMIT_MS STORES    Kafka Streams counts the keys of NAME-in into NAME-out
    state NAME                                     its state, such as RUNNING
    stop NAME                                      it commits and stops
    read TOPIC OFFSET EPOCH RESET LAST             a consumer reads from that position up to the value LAST
"""

import json
import os
import re
import sys
from enum import StrEnum, auto
from pathlib import Path

import psycopg
from checks import until
from confluent_kafka import Consumer, TopicPartition
from drivers import JAVA, Driver
from kinds import Stage
from launch import TIMEOUT_S, Process
from members import new_cluster
from programs import block, example
from topics import Topics, expect

SPARK_OPTIONS = Path(__file__).parents[1] / "clients" / "spark" / "jvm.options"
FAUST_TABLE = Path(__file__).parents[1] / "clients" / "last-tombstone" / "faust_table.py"
GUIDE = ("guide/databases.md", "From a topic to a table")
SOON_MS, NEVER_MS = 100, 800_000


def numbered(word: str, count: int) -> list[str]:
    return [f"{word}-{number}" for number in range(count)]


def shown(reader: Process) -> list[str]:
    """Returns the values that a reader has printed."""
    reader.check_alive()
    return re.findall(r"^Offset:\d+\t(.*)\n", reader.output(), re.MULTILINE)


KEPT, LOST, LATER = numbered("kept", 10), numbered("lost", 5), numbered("later", 8)


class Application:
    """`main.py` calls these steps. A final move has no `after_saving`."""

    def __init__(self, name: str, stage: Stage, topics: Topics) -> None:
        self.name, self.stage, self.topics = name, stage, topics
        self.report: list[str] = []

    def before_final_move(self) -> None:
        pass

    def after_saving(self) -> None:
        pass

    def after_restore(self) -> None:
        raise NotImplementedError

    def after_final_move(self) -> None:
        self.after_restore()

    def check(self) -> None:
        pass

    def end(self) -> None:
        pass


class Changelog(StrEnum):
    """How a store's changelog ends in the backup."""

    COMMITTED = auto()
    OPEN = auto()
    EMPTY = auto()


class Counter(Application):
    """An exactly-once application of Kafka Streams, whose first instance has counted records that get lost."""

    def __init__(self, protocol: str, changelog: Changelog, stores: str, stage: Stage, topics: Topics) -> None:
        super().__init__(f"stopped-{protocol}-{changelog}-{stores}", stage, topics)
        self.protocol, self.changelog, self.stores = protocol, changelog, stores
        self.is_open = changelog is Changelog.OPEN
        self.input, self.output = f"{self.name}-in", f"{self.name}-out"
        topics.create(self.input, self.output)
        self.driver = Driver(self.name, [*JAVA, "conformance.Stopped"], stage.broker.address, stage.folder)

    def start(self, instance: str, commit_ms: int = SOON_MS) -> None:
        folder = str(self.stage.folder / f"{self.name}-{instance}")
        self.driver.must("count", self.name, self.protocol, folder, str(commit_ms), self.stores)

    def stop(self) -> None:
        self.driver.must("stop", self.name)

    def count(self, key: str, more: int) -> None:
        self.topics.write(self.input, [key] * more, key)
        inputs = len(self.topics.read(self.input))
        until(f"{self.name} has counted", lambda: len(self.topics.read(self.output)) >= inputs, TIMEOUT_S, 1)

    def before_saving(self) -> None:
        self.start("first")
        if self.changelog is Changelog.EMPTY:
            until(f"{self.name} runs", lambda: self.driver.must("state", self.name) == ["RUNNING"], TIMEOUT_S, 1)
            return
        self.count("own", 10)
        if self.is_open:
            self.stop()
            self.start("first", NEVER_MS)
            changelog = f"{self.name}-KSTREAM-AGGREGATE-STATE-STORE-0000000001-changelog"

            def is_open() -> bool:
                """Streams commits once after it has started, so the first records may not stay open."""
                inputs = len(self.topics.read(self.input))
                if len(self.topics.records(changelog, "read_uncommitted")) < inputs:
                    return False
                if len(self.topics.read(changelog)) < inputs:
                    return True
                self.topics.write(self.input, ["own"] * 5, "own")
                return False

            until(f"{self.name} has an open transaction", is_open, TIMEOUT_S, 2)

    def before_final_move(self) -> None:
        self.stop()

    def after_saving(self) -> None:
        if not self.is_open:
            self.count("own", 5)
        self.stop()

    def after_restore(self) -> None:
        if not self.is_open:
            # Another instance takes the changelog beyond the position of the first one's store.
            self.start("second")
            self.count("other", 20)
            self.stop()
        self.start("first")
        self.count("own", 1)

    def check(self) -> None:
        keys = self.topics.read(self.input)
        counts = [f"{key}={keys[: at + 1].count(key)}" for at, key in enumerate(keys)]
        expect(f"the counts of {self.name}", self.topics.read(self.output), counts)
        self.report.append(f"counts {keys.count('own')} records right")

    def end(self) -> None:
        self.driver.end()


class Consumers(Application):
    """Consumers that begin at a position which the application has kept, with and without its leader epoch."""

    def __init__(self, stage: Stage, topics: Topics) -> None:
        super().__init__("positions", stage, topics)
        topics.create(self.name)
        self.driver = Driver(self.name, [*JAVA, "conformance.Stopped"], stage.broker.address, stage.folder)
        self.positions: dict[str, tuple[int, int]] = {}

    def write(self, values: list[str]) -> None:
        self.topics.write(self.name, values)
        last = self.topics.records(self.name)[-1]
        self.positions[values[-1]] = (last.offset() + 1, last.leader_epoch())

    def before_saving(self) -> None:
        self.write(KEPT)

    def after_saving(self) -> None:
        self.write(LOST)

    def with_java(self, offset: int, epoch: int, fails: bool) -> list[str]:
        return self.driver.ask("read", self.name, str(offset), str(epoch), "none" if fails else "latest", LATER[-1])

    def with_librdkafka(self, offset: int, epoch: int, fails: bool) -> list[str]:
        own = {"group.id": self.name, "enable.auto.commit": False, "auto.offset.reset": "error" if fails else "latest"}
        consumer = Consumer(self.topics.settings | own)
        consumer.assign([TopicPartition(self.name, 0, offset, leader_epoch=epoch)])
        answer = ["ok"]
        while answer[0] == "ok" and LATER[-1] not in answer and (record := consumer.poll(60)) is not None:
            answer = ["error", record.error().name()] if record.error() else [*answer, record.value().decode()]
        consumer.close()
        return answer

    def after_restore(self) -> None:
        self.topics.write(self.name, LATER)
        for client, read in (("Java", self.with_java), ("librdkafka", self.with_librdkafka)):
            for last, (offset, own_epoch) in self.positions.items():
                for epoch, fails in ((-1, False), (-1, True), (own_epoch, False), (own_epoch, True)):
                    answer = read(offset, epoch, fails)
                    # Only its leader epoch tells a consumer that records which it has read are gone.
                    if fails and epoch >= 0 and last in LOST:
                        expect(f"whether {client} reports the loss", answer[0], "error")
                        self.report.append(f"{client} reports {answer[1]}")
                    else:
                        expect(f"{client} after {last}, with the epoch {epoch}", answer, ["ok", *LATER])
        self.report.append("the others read all later records")

    def end(self) -> None:
        self.driver.end()


class Sink(Application):
    """The guide's sink, which keeps its position in PostgreSQL."""

    def __init__(self, stage: Stage, topics: Topics) -> None:
        super().__init__("sink", stage, topics)
        topics.create(self.name)
        environment = new_cluster()
        environment["PGDATABASE"] = environment["ONCELOG_CLUSTER__DATABASE"].rpartition("/")[2].partition("?")[0]
        self.db = psycopg.connect(environment["ONCELOG_CLUSTER__DATABASE"], autocommit=True)
        self.db.execute(block(*GUIDE, "sql"))
        text = example("sink.py").replace("127.0.0.1:9092", stage.broker.address).replace("events", self.name)
        self.process = Process([sys.executable, "-c", text], stage.folder / "sink.log", environment)
        self.written: list[str] = []

    def received(self) -> list[str]:
        self.process.check_alive()
        return sorted(bytes(value).decode() for (value,) in self.db.execute("SELECT value FROM received"))

    def store(self, values: list[str]) -> None:
        self.topics.write(self.name, values)
        self.written += values
        with self.process:
            until(f"the sink has stored {values[-1]}", lambda: values[-1] in self.received(), TIMEOUT_S)

    def before_saving(self) -> None:
        self.store(KEPT)

    def after_saving(self) -> None:
        self.store(LOST)

    def after_restore(self) -> None:
        self.store(LATER)

    def check(self) -> None:
        expect("the rows of the sink", self.received(), sorted(self.written))
        self.report.append("has all later records, and keeps the lost ones")

    def end(self) -> None:
        self.db.close()


class Spark(Application):
    """A job that has read only what the backup has, and takes fewer offsets at a time than an estimated gap has."""

    def __init__(self, stage: Stage, topics: Topics) -> None:
        super().__init__("spark", stage, topics)
        topics.create(self.name)
        self.checkpoint = stage.folder / "spark-checkpoint"
        java = [*os.environ["JVM"].split(), f"@{SPARK_OPTIONS}", "-cp", os.environ["SPARK_CLASSES"]]
        limit = "maxOffsetsPerTrigger=1000"
        job = ["conformance.Job", stage.broker.address, self.name, str(self.checkpoint), "", limit]
        self.process = Process([*java, *job], stage.folder / "spark.log", os.environ | {"SPARK_LOCAL_IP": "127.0.0.1"})

    def read(self, values: list[str]) -> None:
        def batches(kind: str) -> int:
            return len(list((self.checkpoint / kind).glob("[0-9]*")))

        self.topics.write(self.name, values)
        with self.process:
            until(f"Spark has read {values[-1]}", lambda: values[-1] in shown(self.process), 3 * TIMEOUT_S)
            until("Spark has finished its batch", lambda: batches("commits") == batches("offsets"), TIMEOUT_S)
            expect("the records that Spark has read", shown(self.process), values)
        self.report = [f"goes on, in {batches('commits')} batches in all"]

    def before_saving(self) -> None:
        self.read(KEPT[:2])

    def after_saving(self) -> None:
        self.topics.write(self.name, LOST)

    def after_restore(self) -> None:
        self.read(LATER)


class Faust(Application):
    """It recovers its table only if a record leads it to the changelog's end."""

    def __init__(self, stage: Stage, topics: Topics) -> None:
        super().__init__("faust", stage, topics)
        topics.create("faust-commands", "faust-values", "faust-table-changelog")
        command = [os.environ["FAUST_PYTHON"], FAUST_TABLE, stage.broker.address, stage.folder / "faust"]
        self.process = Process(command, stage.folder / "faust.log")

    def ask(self, do: str, value: str = "") -> str:
        def answers(topic: str = "faust-values") -> list[str]:
            self.process.check_alive()
            return self.topics.read(topic)

        before = len(answers())
        self.topics.write("faust-commands", [json.dumps({"do": do, "key": "key", "value": value})], '"key"')
        with self.process:
            until("Faust has answered", lambda: len(answers()) > before, TIMEOUT_S, 1)
            until("Faust has stored", lambda: value in "".join(answers("faust-table-changelog")), TIMEOUT_S, 1)
            end = self.topics.records("faust-commands")[-1].offset() + 1
            until("Faust has committed", lambda: self.topics.committed("faust", "faust-commands") >= end, TIMEOUT_S, 1)
            self.process.stop()
        return json.loads(answers()[-1])["value"]

    def before_saving(self) -> None:
        self.ask("set", "kept")

    def after_saving(self) -> None:
        self.ask("set", "lost")

    def after_restore(self) -> None:
        expect("the value in Faust's table", self.ask("get"), "kept")
        self.report.append("recovers its table")


class KafkaGo(Application):
    """It would take a marker for a record. It starts before the first new record."""

    def __init__(self, stage: Stage, topics: Topics) -> None:
        super().__init__("kafka-go", stage, topics)
        topics.create(self.name)
        command = [f"{os.environ['CACHE']}/go-reader", "kafka-go", stage.broker.address, self.name, self.name, ""]
        self.process = Process(command, stage.folder / "kafka-go.log")

    def before_saving(self) -> None:
        self.topics.write(self.name, KEPT)

    def after_saving(self) -> None:
        self.topics.write(self.name, LOST)

    def after_restore(self) -> None:
        with self.process:
            until("kafka-go has the restored records", lambda: KEPT[-1] in shown(self.process), TIMEOUT_S)
            self.topics.write(self.name, LATER)
            until("kafka-go has the later records", lambda: LATER[-1] in shown(self.process), TIMEOUT_S)
            expect("the records that kafka-go has read", shown(self.process), KEPT + LATER)
        self.report.append("gets only records that were written")


def stopped_applications(stage: Stage, topics: Topics) -> list[Application]:
    protocols = ("classic", "streams") if stage.knows_streams_groups else ("classic",)
    kinds = [(protocol, changelog, "ordinary") for protocol in protocols for changelog in Changelog]
    kinds.append(("classic", Changelog.COMMITTED, "transactional"))
    counters = [Counter(*kind, stage, topics) for kind in kinds]
    return [*counters, *(other(stage, topics) for other in (Consumers, Sink, Spark, Faust, KafkaGo))]
