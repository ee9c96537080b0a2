"""A topic of one partition, and what has been written to it."""

import contextlib
import os
import struct
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from checks import WAIT_S
from confluent_kafka import ConsumerGroupTopicPartitions, KafkaError, Message, Producer, TopicPartition
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewTopic,
    ResourceType,
)
from frameworks.scenarios import same

STRETCH_BYTES = 100_000_000
LARGE_BYTES = 100_000
# The base offset, the length of what follows it, the attributes and the number of records.
BATCH_HEADER = struct.Struct(">qi9xh34xi")
LENGTH_END = 12
CONTROL_BIT = 0x20


class Transaction:
    def __init__(self, topic: "Topic", name: str, producer: Producer) -> None:
        self.topic, self.name, self.producer = topic, name, producer
        self.offsets: list[int] = []
        producer.begin_transaction()

    def write(self, keys: Sequence[str], padding_bytes: int = 50) -> "Transaction":
        reports: list[KafkaError | int] = []

        def note(error: KafkaError | None, message: Message) -> None:
            reports.append(error or message.offset())

        offsets = range(self.topic.end, self.topic.end + len(keys))
        for offset, key in zip(offsets, keys, strict=True):
            value = f"{self.name}-{key}-{os.urandom(padding_bytes // 2).hex()}"
            self.producer.produce(self.topic.name, value, key, partition=0, on_delivery=note)
            self.topic.written[offset] = value
            self.topic.keys[offset] = key
        self.producer.flush(WAIT_S)
        same(f"the offsets of {self.name}", list(offsets), reports)
        self.offsets += offsets
        self.topic.end = offsets.stop
        return self

    def commit(self) -> None:
        self.producer.commit_transaction(WAIT_S)
        self.topic.committed |= {offset: self.topic.written[offset] for offset in self.offsets}
        self._note_marker()

    def abort(self) -> None:
        self.producer.abort_transaction(WAIT_S)
        self.topic.aborted += self.offsets
        self._note_marker()

    def _note_marker(self) -> None:
        self.topic.markers.append(self.topic.end)
        self.topic.end += 1


def keys(prefix: str, count: int) -> list[str]:
    return [f"{prefix}{number}" for number in range(count)]


class Topic:
    """Compaction keeps each producer's last batch, even without records, and its marker.

    With `reuses_producer` few of those stay. Otherwise every transaction has a producer of its own.
    """

    def __init__(self, address: str, name: str, configs: Mapping[str, str], reuses_producer: bool = False) -> None:
        self.address, self.name = address, name
        self.admin = AdminClient({"bootstrap.servers": address, "log_level": 0})
        self.admin.create_topics([NewTopic(name, 1, 1, config=dict(configs))])[name].result(WAIT_S)
        self.end = 0
        # Values and keys by their offsets.
        self.written: dict[int, str] = {}
        self.committed: dict[int, str] = {}
        self.keys: dict[int, str] = {}
        self.aborted: list[int] = []
        self.markers: list[int] = []
        self._producer = self._new_producer("reused") if reuses_producer else None

    def _new_producer(self, name: str) -> Producer:
        settings = {"transactional.id": f"{self.name}-{name}", "transaction.timeout.ms": 900_000, "log_level": 0}
        producer = Producer({"bootstrap.servers": self.address, **settings})
        producer.init_transactions(WAIT_S)
        producer.list_topics(self.name, WAIT_S)
        return producer

    def begin(self, name: str) -> Transaction:
        return Transaction(self, name, self._producer or self._new_producer(name))

    def fill(self, stretch_bytes: int) -> None:
        """Aborted records have the keys of committed ones, so that compaction would lose those if it counted them."""
        self.begin("aborted-first").write(keys("a", 20)).abort()
        self.begin("replaced").write(keys("b", 20)).commit()
        kept = self.begin("kept")
        dropped = Transaction(self, "aborted-between", self._new_producer("between"))
        for prefix in "abc":
            kept.write(keys(prefix, 20))
            dropped.write(keys(prefix, 20))
        kept.commit()
        dropped.abort()
        # There is no marker within the stretch, so the broker has nothing to send until it has scanned all of it.
        self.begin("aborted-stretch").write(keys("a", stretch_bytes // LARGE_BYTES), LARGE_BYTES).abort()
        self.begin("after-stretch").write(keys("c", 10) + keys("d", 10)).commit()
        self.begin("aborted-last").write(keys("d", 20)).abort()

    def open_after_aborted(self) -> Transaction:
        """The last batch below the last stable offset is aborted, and its marker lies above."""
        dropped = Transaction(self, "aborted-before-open", self._new_producer("before-open")).write(keys("e", 20))
        still_open = self.begin("open").write(keys("e", 20))
        dropped.abort()
        return still_open

    def forget_replaced(self) -> None:
        """Keeps the last committed record of each key, as compaction does."""
        last = {self.keys[offset]: offset for offset in sorted(self.committed)}
        self.committed = {offset: self.committed[offset] for offset in last.values()}

    def configure(self, kind: ResourceType, name: str, configs: Mapping[str, str]) -> None:
        entries = [ConfigEntry(*pair, incremental_operation=AlterConfigOpType.SET) for pair in configs.items()]
        resource = ConfigResource(kind, name, incremental_configs=entries)
        self.admin.incremental_alter_configs([resource])[resource].result(WAIT_S)

    def offset_of(self, group: str) -> int:
        asked = ConsumerGroupTopicPartitions(group, [TopicPartition(self.name, 0)])
        return int(self.admin.list_consumer_group_offsets([asked])[group].result(WAIT_S).topic_partitions[0].offset)


@dataclass(frozen=True)
class Batch:
    offset: int
    records: int
    is_marker: bool


def stored_batches(folder: Path) -> list[Batch]:
    """The batches in a partition's files, hidden ones too. The list is incomplete while compaction replaces a file."""
    batches = []
    for path in sorted(folder.glob("*.log")):
        with contextlib.suppress(FileNotFoundError), path.open("rb") as file:
            while len(header := file.read(BATCH_HEADER.size)) == BATCH_HEADER.size and any(header):
                offset, length, attributes, records = BATCH_HEADER.unpack(header)
                batches.append(Batch(offset, records, bool(attributes & CONTROL_BIT)))
                file.seek(LENGTH_END + length - BATCH_HEADER.size, os.SEEK_CUR)
    return batches
