"""Writes marked records, and removes them as docs/guide/erasing.md says."""

import contextlib
import itertools
import json
import threading
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor

from checks import until
from confluent_kafka import OFFSET_END, Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from erasure.deployment import Contents, Deployment
from launch import TIMEOUT_S

KEPT = "kept"
# There is one topic for each way to remove a record.
REMOVED = ("expired", "trimmed", "compacted", "deleted")
TOPICS = (KEPT, *REMOVED)
# The first append goes through a single node's journal, and the second is too large for it.
MARKS_IN_VALUE = (20, 6_000)


def mark(topic: str) -> str:
    return f"card-4111-{topic}"


def search(topics: Iterable[str], *places: Contents) -> dict[str, list[str]]:
    """Returns the topics whose mark is found, each with the files or tables that have it."""
    found: dict[str, list[str]] = {}
    for name, content in itertools.chain(*places):
        for topic in topics:
            if mark(topic).encode() in content:
                found.setdefault(topic, []).append(name)
    return found


def _settings(deployment: Deployment) -> dict[str, str | int]:
    return {"bootstrap.servers": deployment.address, "log_level": 0}


def _producer(deployment: Deployment, name: str) -> Producer:
    producer = Producer({**_settings(deployment), "transactional.id": name})
    producer.init_transactions(TIMEOUT_S)
    return producer


def create_topics(deployment: Deployment) -> None:
    for topic in TOPICS:
        config = "cleanup.policy=compact" if topic == "compacted" else "retention.ms=-1"
        deployment.client("topic", "create", topic, "--partitions", "1", "--config", config)


def write(deployment: Deployment) -> None:
    """Marks keys, values and headers, committed and aborted. The topics are written together, to share objects."""
    # An offset's metadata is stored in meta.db, and is deleted with its topic.
    consumer = Consumer({**_settings(deployment), "group.id": "readers"})
    consumer.commit(offsets=[TopicPartition("deleted", 0, 0, mark("deleted") * 100)], asynchronous=False)
    consumer.close()
    producer = _producer(deployment, "marks")
    for end in (producer.abort_transaction, producer.commit_transaction):
        producer.begin_transaction()
        for count in MARKS_IN_VALUE:
            for topic in TOPICS:
                producer.produce(topic, mark(topic) * count, mark(topic), headers={"card": mark(topic)})
            producer.flush(TIMEOUT_S)
        end(TIMEOUT_S)


def is_readable(deployment: Deployment, topic: str) -> bool:
    return mark(topic) in deployment.client("consume", topic, "--json", "--isolation", "read_uncommitted")


def remove(deployment: Deployment) -> None:
    """Returns when no consumer gets the records any more."""
    tombstone = {"key": mark("compacted"), "value": None}
    # The last record of a partition stays, even if it is a tombstone.
    deployment.client("produce", "compacted", "--json", text=json.dumps([tombstone, {"key": "other", "value": None}]))
    deployment.client("topic", "set", "compacted", "max.compaction.lag.ms=3000", "delete.retention.ms=1000")
    deployment.client("topic", "set", "expired", "retention.ms=3000", "segment.ms=3000", "--execute")
    admin = AdminClient({**_settings(deployment)})
    for deletion in admin.delete_records([TopicPartition("trimmed", 0, OFFSET_END)]).values():
        deletion.result(TIMEOUT_S)
    deployment.client("topic", "delete", "deleted")

    def are_unreadable() -> bool:
        return not any(is_readable(deployment, topic) for topic in ("compacted", "expired", "trimmed"))

    until("no consumer gets the records", are_unreadable, poll_s=1)


@contextlib.contextmanager
def traffic(deployment: Deployment) -> Iterator[None]:
    """Commits a few transactions a second, also to the partitions that retention and compaction must clean."""
    producer = _producer(deployment, "traffic")
    is_over = threading.Event()

    def commit() -> None:
        while not is_over.wait(0.25):
            producer.begin_transaction()
            for topic in (KEPT, "expired", "compacted"):
                producer.produce(topic, "tick" * 50, "tick")
            producer.commit_transaction(TIMEOUT_S)

    with ThreadPoolExecutor(1) as pool:
        committing = pool.submit(commit)
        try:
            yield
        finally:
            is_over.set()
        committing.result()
