"""A workload that gives every metric a series: commits, aborts, fencing and groups."""

import contextlib
import json
import logging
import uuid
from typing import Any

from broker import ObservedBroker, get
from checks import until
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

# Fencing is expected here, so the clients' logs are suppressed.
SILENT = logging.getLogger("clients")
SILENT.addHandler(logging.NullHandler())
SILENT.propagate = False
QUIET: dict[str, Any] = {"log_level": 0, "logger": SILENT}


def make_topic(bootstrap: str, name: str, partitions: int = 2, config: dict[str, str] | None = None) -> None:
    # The client must outlive the request, because dropping it cancels the request.
    admin = AdminClient({"bootstrap.servers": bootstrap, **QUIET})
    for future in admin.create_topics([NewTopic(name, partitions, 1, config=config or {})]).values():
        try:
            future.result(20)
        except KafkaException as error:
            if error.args[0].code() != KafkaError.TOPIC_ALREADY_EXISTS:
                raise


def producer(bootstrap: str, transactional_id: str, timeout_ms: int = 10_000) -> Producer:
    made = Producer(
        {
            "bootstrap.servers": bootstrap,
            "transactional.id": transactional_id,
            "transaction.timeout.ms": timeout_ms,
            "linger.ms": 0,
            **QUIET,
        }
    )
    made.init_transactions(20)
    return made


def write(made: Producer, topic: str, records: int = 10) -> None:
    for number in range(records):
        made.produce(topic, f"record {number}", str(number))
    made.flush(20)


def lose_commit(broker: ObservedBroker, topic: str, transactional_id: str) -> None:
    """Writes ten records in a transaction, and commits when its timeout has aborted it."""
    late = producer(broker.address, transactional_id, 5000)
    late.begin_transaction()
    write(late, topic)
    url = f"http://{broker.admin_address}/v1/transactions/{transactional_id}"
    until("the timeout aborts the transaction", lambda: json.loads(get(url))["state"] == "CompleteAbort", 60)
    try:
        late.commit_transaction(60)
    except KafkaException:
        return
    raise AssertionError("a commit after the timeout has succeeded")


def fence_and_hang(bootstrap: str) -> None:
    """Fences an id three times, and leaves its last transaction open."""
    make_topic(bootstrap, "hanging")
    for _ in range(4):
        made = producer(bootstrap, "hanging", 300_000)
        made.begin_transaction()
        write(made, "hanging")


def consumer(bootstrap: str, group: str) -> Consumer:
    return Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": group,
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            "isolation.level": "read_committed",
            "session.timeout.ms": 6000,
            **QUIET,
        }
    )


def add_offset(made: Producer, reader: Consumer, topic: str, offset: int) -> None:
    """Adds an offset in the first partition to the open transaction, for the group of `reader`, which it closes."""
    made.send_offsets_to_transaction([TopicPartition(topic, 0, offset)], reader.consumer_group_metadata(), 60)
    reader.close()


def some_of_everything(bootstrap: str) -> tuple[str, str]:
    """Runs the workload, which takes a second or two, and returns its topic and group."""
    topic = f"orders-{uuid.uuid4().hex[:6]}"
    own_id, group = f"{topic}-writer", f"{topic}-readers"
    make_topic(bootstrap, topic)
    first = producer(bootstrap, own_id)
    first.begin_transaction()
    write(first, topic)
    first.commit_transaction(20)
    first.begin_transaction()
    write(first, topic)
    first.abort_transaction(20)
    reader = consumer(bootstrap, group)
    reader.subscribe([topic])
    seen = 0
    for _ in range(60):
        seen += sum(1 for message in reader.consume(10, 0.5) if not message.error())
        if seen >= 10:
            break
    first.begin_transaction()
    write(first, topic)
    first.send_offsets_to_transaction(reader.position(reader.assignment()), reader.consumer_group_metadata(), 20)
    # The next owner of the id: the first one is fenced in the middle of its transaction.
    second = producer(bootstrap, own_id)
    with contextlib.suppress(KafkaException):
        first.commit_transaction(20)
    second.begin_transaction()
    write(second, topic)
    second.commit_transaction(20)
    reader.commit(asynchronous=False)
    reader.close()
    return topic, group
