"""Testcontainers for Python starts the image that is named, and a transaction is committed and one aborted.

main.py IMAGE
"""

import sys
import time

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from testcontainers.community.kafka import KafkaContainer

TIMEOUT_S = 30


def transactions(bootstrap: str) -> float:
    """Returns the time of the first commit's response."""
    producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": "test"})
    producer.init_transactions(TIMEOUT_S)
    answered = 0.0
    for value, kept in [("kept", True), ("aborted", False), ("last", True)]:
        producer.begin_transaction()
        producer.produce("payments", value=value)
        producer.flush(TIMEOUT_S)
        producer.commit_transaction(TIMEOUT_S) if kept else producer.abort_transaction(TIMEOUT_S)
        answered = answered or time.monotonic()
    read = committed(bootstrap)
    if read != ["kept", "last"]:
        sys.exit(f"read_committed shows {read}")
    return answered


def committed(bootstrap: str) -> list[str]:
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "test", "isolation.level": "read_committed"})
    partition = TopicPartition("payments", 0, 0)
    _, end = consumer.get_watermark_offsets(partition, timeout=TIMEOUT_S)
    consumer.assign([partition])
    values: list[str] = []
    until = time.monotonic() + TIMEOUT_S
    while consumer.position([partition])[0].offset < end and time.monotonic() < until:
        message = consumer.poll(0.1)
        if message and message.error():
            raise KafkaException(message.error())
        if message:
            values.append(message.value().decode())
    consumer.close()
    return values


def main(image: str) -> None:
    for run in ["first", "second"]:
        began = time.monotonic()
        with KafkaContainer(image) as kafka:
            started = time.monotonic()
            answered = transactions(kafka.get_bootstrap_server())
        took = f"started after {(started - began) * 1000:.0f} ms, first commit after {(answered - began) * 1000:.0f} ms"
        print(f"ok    python: KafkaContainer, {run}: {took}", flush=True)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    main(sys.argv[1])
