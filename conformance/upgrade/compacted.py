"""A compacted topic that an earlier release writes, and this one reads and extends."""

from __future__ import annotations

from checks import until
from clients import PARTITIONS, TIMEOUT_S, expect, owner, read, settings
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

    def __init__(self, address: str) -> None:
        self.address = address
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
