"""A compacted topic that one broker version compacts and the other reads and extends."""

from __future__ import annotations

import contextlib
import pathlib

from checks import until
from clients import PARTITIONS, TIMEOUT_S, consumer, expect, owner, read, settings
from confluent_kafka import KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

TOPIC = "table"
KEYS = 20
TRANSACTIONS = 30
# Small segments, of which the new broker compacts even the active one at once.
CONFIG = {
    "cleanup.policy": "compact",
    "internal.segment.bytes": "2000",
    "max.compaction.lag.ms": "1",
    "delete.retention.ms": "0",
}


class Table:
    """The latest committed value of each key in partition 0."""

    def __init__(self, address: str, data: pathlib.Path) -> None:
        self.address, self.folder = address, data / f"{TOPIC}-0"
        self.values: dict[str, bytes] = {}
        self.written = 0
        admin = AdminClient(settings(address))
        admin.create_topics([NewTopic(TOPIC, PARTITIONS, config=CONFIG)])[TOPIC].result(TIMEOUT_S)

    def write(self) -> None:
        """Every third transaction aborts, and so does the last, which leaves a tail without records."""
        producer = owner(self.address, TOPIC)
        for number in range(self.written, self.written + TRANSACTIONS):
            changes = {f"key-{(number * 7 + n) % KEYS}": b"%d" % number if (number + n) % 5 else None for n in range(4)}
            producer.begin_transaction()
            for key, value in changes.items():
                producer.produce(TOPIC, value, key, 0)
            expect("records without an answer", producer.flush(TIMEOUT_S), 0)
            if number % 3 == 2:
                producer.abort_transaction(TIMEOUT_S)
                continue
            producer.commit_transaction(TIMEOUT_S)
            self.values = {key: value for key, value in (self.values | changes).items() if value is not None}
        self.written += TRANSACTIONS

    def check(self) -> None:
        latest = {key: value for _, key, value in read(self.address, TOPIC)[0]}
        expect("the latest values", {key: value for key, value in latest.items() if value is not None}, self.values)

    def wait_until_compacted(self) -> None:
        until("compaction", lambda: len(read(self.address, TOPIC, "read_uncommitted")[0]) == len(self.values), TIMEOUT_S)
        self.check()

    def touch(self) -> None:
        """Makes the broker open the partition, whether or not it can serve it."""
        with consumer(self.address, "reader") as reader, contextlib.suppress(KafkaException):
            reader.get_watermark_offsets(TopicPartition(TOPIC, 0), 5)

    def segments(self) -> dict[int, bytes]:
        return {int(path.stem): path.read_bytes() for path in sorted(self.folder.glob("*.log"))}

    def interrupt_swap(self, before: dict[int, bytes]) -> None:
        """Puts back the segments that were merged into the first, as a crash just after the commit point leaves them."""
        first, end = list(self.segments())[:2]
        merged = [base for base in before if first < base < end]
        expect("segments were merged", bool(merged), True)
        for base in merged:
            (self.folder / f"{base:020}.log").write_bytes(before[base])
        (self.folder / f"{first:020}-{end:020}.swap").touch()
