"""A broker or a cluster that a stack owns, and what librdkafka sees of its topics."""

import os
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import closing
from functools import partial
from typing import Any, NamedTuple, Protocol

import launch
from checks import WAIT_S, CheckFailed, until
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic, ResourceType
from members import Change, Cluster

from frameworks.process import Process
from frameworks.scenarios import WORK, check, each_once, same


class Record(NamedTuple):
    """A timestamp of 0 lets the producer choose. The offset is ignored in writing."""

    partition: int
    key: bytes | None
    value: bytes | None
    timestamp_ms: int = 0
    headers: tuple[tuple[str, bytes], ...] = ()
    offset: int = -1


class Compaction(NamedTuple):
    """Numbers of committed records."""

    before: int
    after: int

    def __str__(self) -> str:
        return f"{self.before} records compacted to {self.after}"


def _record_of(message: Any) -> Record:
    contents = message.key(), message.value(), message.timestamp()[1], tuple(message.headers() or ())
    return Record(message.partition(), *contents, message.offset())


class Killable(Protocol):
    """A process, or all brokers."""

    def start(self) -> None: ...
    def kill(self) -> None: ...


def outlast(change: Change, verify: Callable[[], str]) -> str:
    """Verifies the framework's work on the next leader, and only then lets a killed broker come back."""
    figures = f"{change.finish()}, {verify()}"
    change.revive()
    change.cluster.await_whole()
    return figures


class Servers(Killable, Protocol):
    """A broker, three of them, or Apache Kafka."""

    @property
    def address(self) -> str: ...
    def check_alive(self) -> None: ...


def servers(name: str = "broker", more_settings: Iterable[str] = ()) -> launch.Broker | Cluster:
    """A single node, or three brokers in a run with --cluster.

    They take settings from the environment too, so that a stack can be run with others.
    """
    settings = ["topics.compaction_check_interval_ms=500", *more_settings]
    program, place = os.environ["BROKER_BIN"], WORK / name
    if os.environ.get("BROKERS", "1") != "1":
        return Cluster(program, place, settings)
    return launch.Broker([program], place, WORK / f"{name}.log", settings, os.environ)


class Client:
    """Reads and writes the topics of the servers that it is given. `settings` are those of librdkafka."""

    def __init__(self, servers: Servers, settings: Mapping[str, object] | None = None) -> None:
        self._servers = servers
        self.cluster = servers if isinstance(servers, Cluster) else None
        self._client: dict[str, Any] = {"bootstrap.servers": self.address, **(settings or {})}

    @property
    def address(self) -> str:
        """The bootstrap servers, which in a cluster are its present followers."""
        return self._servers.address

    @property
    def leader(self) -> launch.Broker:
        """The single node, or the member that leads now."""
        return self.cluster.leader() if self.cluster else self._servers

    def start(self) -> None:
        self._servers.start()
        self.admin = AdminClient(self._client)

    def kill(self) -> None:
        self._servers.kill()

    def check_alive(self) -> None:
        self._servers.check_alive()

    def faults(self, play: Callable[[Callable[[], Change]], str]) -> dict[str, Callable[[], str]]:
        """The two scenarios that a cluster adds. `play` gets the function that begins the fault."""
        if not self.cluster:
            return {}
        return {"leader-kill": partial(play, self.cluster.kill_leader), "handover": partial(play, self.cluster.hand_over)}

    def faults_in_transaction(
        self, topic: str, writers: Sequence[Process], feed: Callable[[], None], verify: Callable[[], str]
    ) -> dict[str, Callable[[], str]]:
        """Each fault meets an open transaction of the writers, which must go on without a restart."""

        def play(fault: Callable[[], Change]) -> str:
            self.pause_in_transaction(topic, writers, feed)
            change = fault()
            change.await_vacancy()
            for writer in writers:
                writer.resume()
            return outlast(change, verify)

        return self.faults(play)

    def create(self, topic: str, partitions: int, configs: Mapping[str, str] | None = None) -> None:
        self.admin.create_topics([NewTopic(topic, partitions, 1, config=dict(configs or {}))])[topic].result(WAIT_S)

    def configure(self, topic: str, configs: Mapping[str, str]) -> None:
        entries = [ConfigEntry(*config, incremental_operation=AlterConfigOpType.SET) for config in configs.items()]
        resource = ConfigResource(ResourceType.TOPIC, topic, incremental_configs=entries)
        self.admin.incremental_alter_configs([resource])[resource].result(WAIT_S)

    def config(self, topic: str, name: str) -> str:
        resource = ConfigResource(ResourceType.TOPIC, topic)
        return str(self.admin.describe_configs([resource])[resource].result(WAIT_S)[name].value)

    def partitions(self, topic: str) -> list[int]:
        """Empty if the topic does not exist. Asking for all topics creates none."""
        found = self.admin.list_topics(timeout=WAIT_S).topics.get(topic)
        return sorted(found.partitions) if found else []

    def write(
        self, topic: str, records: Iterable[Record], commit: bool = True, settings: Mapping[str, int] | None = None
    ) -> None:
        """Writes the records in one transaction."""
        producer = Producer({**self._client, "transactional.id": "conformance", **(settings or {})})
        producer.init_transactions(WAIT_S)
        producer.begin_transaction()
        # Without this, librdkafka looks the topic up only after a second.
        producer.list_topics(topic, WAIT_S)
        for record in records:
            producer.produce(
                topic, record.value, record.key, record.partition,
                timestamp=record.timestamp_ms, headers=list(record.headers),
            )  # fmt: skip
        same("records that were not sent", 0, producer.flush(WAIT_S))
        (producer.commit_transaction if commit else producer.abort_transaction)(WAIT_S)

    def consumer(self, isolation: str = "read_committed", group: str = "conformance") -> "closing[Consumer]":
        settings = {"enable.auto.commit": False, "enable.partition.eof": True, "fetch.wait.max.ms": 10}
        return closing(Consumer({**self._client, **settings, "group.id": group, "isolation.level": isolation}))

    def read(self, topic: str, isolation: str = "read_committed") -> list[Record]:
        """All that the topic shows now, ordered by partition and offset."""
        unread = set(self.partitions(topic))
        records = []
        with self.consumer(isolation) as consumer:
            consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in unread])
            while unread:
                message = consumer.poll(WAIT_S)
                if message is None:
                    raise CheckFailed(f"partitions {unread} of {topic} do not end")
                if not (error := message.error()):
                    records.append(_record_of(message))
                elif error.code() == KafkaError._PARTITION_EOF:
                    unread.discard(message.partition())
                else:
                    raise KafkaException(error)
        return sorted(records, key=lambda record: record.partition)

    def read_at_least(self, topic: str, count: int, writers: Sequence[Process] = ()) -> list[Record]:
        """Waits for so many committed records, and for the end of every transaction that could add one too many."""

        def is_complete() -> bool:
            for process in (self, *writers):
                process.check_alive()
            return len(self.read(topic)) >= count and not self._open_transactions(topic)

        until(f"{topic} has {count} committed records and no open transaction", is_complete)
        return self.read(topic)

    def aborted(self, topic: str) -> int:
        """The number of aborted records, if no transaction is open."""
        return len(self.read(topic, "read_uncommitted")) - len(self.read(topic))

    def compact(self, topics: Iterable[str]) -> Compaction:
        """Has idle topics compacted from now on. Each must shrink to exactly the last committed record of each key."""
        counts = [self._compact(topic) for topic in topics]
        return Compaction(sum(count.before for count in counts), sum(count.after for count in counts))

    def _compact(self, topic: str) -> Compaction:
        before = self.read_at_least(topic, 1)
        last = {(record.partition, record.key): record for record in before}
        check(len(last) < len(before), f"{topic} has nothing to compact")
        self.configure(topic, {"max.compaction.lag.ms": "1000"})
        until(f"{topic} is compacted", lambda: len(self.read(topic, "read_uncommitted")) <= len(last))
        each_once(
            topic, (record for record in before if last[record.partition, record.key] is record), self.read(topic)
        )
        return Compaction(len(before), len(last))

    def _ends(self, topic: str, isolation: str) -> list[int]:
        with self.consumer(isolation) as consumer:
            partitions = [TopicPartition(topic, partition) for partition in self.partitions(topic)]
            return [consumer.get_watermark_offsets(partition, WAIT_S)[1] for partition in partitions]

    def _open_transactions(self, topic: str) -> set[tuple[int, int]]:
        """The partition and the last stable offset, wherever a transaction holds that offset back."""
        written, stable = self._ends(topic, "read_uncommitted"), self._ends(topic, "read_committed")
        return {(partition, at) for partition, (at, end) in enumerate(zip(stable, written, strict=False)) if at < end}

    def pause_in_transaction(self, topic: str, writers: Sequence[Process], feed: Callable[[], None]) -> None:
        """Feeds the writers until it has paused them with records of an open transaction in the topic."""

        def is_caught() -> bool:
            feed()
            # The writers run in short slices, so that the time which a look takes cannot hide a transaction.
            for _ in range(10):
                for writer in writers:
                    writer.pause()
                if caught := self._open_transactions(topic):
                    # A commit that was sent before the pause needs a moment to show.
                    time.sleep(1)
                    if caught & self._open_transactions(topic):
                        return True
                for writer in writers:
                    writer.resume()
                time.sleep(0.1)
            return False

        until(f"a transaction is open in {topic}", is_caught)
