"""A pipeline's service: `payments` reads orders, and `ledger` payments. A result has a new key and the old trace id.

The arguments are the role and the transactional id. A record's field `trouble` can name a role and what it then does:

    abort    aborts the batch once, and goes back
    crash    dies once after it has written the batch's results
    forget   aborts the batch, and does not go back
    drop     commits without a result
    double   writes two results
"""

import json
import os
import sys
from pathlib import Path
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Message, Producer, TopicPartition

ROLE, ID = sys.argv[1:]
SOURCE, SINK = {"payments": ("orders", "payments"), "ledger": ("payments", "ledger")}[ROLE]
BROKER = {"bootstrap.servers": os.environ["ONCELOG_CLIENT_BOOTSTRAP"], "client.id": ID}


def trouble_of(value: dict[str, Any]) -> str:
    """An abort or a crash happens only at the first try, of whichever process."""
    role, _, trouble = str(value.get("trouble", "")).partition(" ")
    tried = Path(f"tried-{value['id']}")
    if role != ROLE or tried.exists():
        return ""
    if trouble in ("abort", "crash"):
        tried.touch()
    return trouble


def work(consumer: Consumer, producer: Producer, batch: list[Message]) -> bool:
    """Returns whether the consumer goes on from here."""
    producer.begin_transaction()
    troubles = set()
    for message in batch:
        value = json.loads(message.value() or b"")
        trouble = trouble_of(value)
        troubles.add(trouble)
        key = f"p-{value['id']}" if ROLE == "payments" else f"c-{value['id'] % 7}"
        for _ in range({"drop": 0, "double": 2}.get(trouble, 1)):
            producer.produce(SINK, json.dumps({**value, "fresh": os.urandom(4).hex()}), key, headers=message.headers())
    producer.flush()
    if "crash" in troubles:
        os._exit(1)
    ends = {message.partition() or 0: (message.offset() or 0) + 1 for message in batch}
    offsets = [TopicPartition(SOURCE, *end) for end in ends.items()]
    producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata())
    if troubles & {"abort", "forget"}:
        producer.abort_transaction()
        return "forget" in troubles
    producer.commit_transaction()
    return True


def main() -> None:
    """A failure ends the process, and the test starts it again."""
    timing = {"session.timeout.ms": 6000, "heartbeat.interval.ms": 500, "fetch.wait.max.ms": 100}
    reading = {"group.id": ROLE, "enable.auto.commit": False, "auto.offset.reset": "earliest"}
    consumer = Consumer({**BROKER, **reading, **timing})
    producer = Producer({**BROKER, "transactional.id": ID, "transaction.timeout.ms": 20_000})
    producer.init_transactions()
    consumer.subscribe([SOURCE])
    while True:
        batch = [message for message in consumer.consume(5, 0.1) if not message.error()]
        try:
            goes_on = not batch or work(consumer, producer, batch)
        except KafkaException as failure:
            if not failure.args[0].txn_requires_abort():
                raise
            producer.abort_transaction()
            goes_on = False
        for position in [] if goes_on else consumer.committed(consumer.assignment()):
            position.offset = max(position.offset, OFFSET_BEGINNING)
            consumer.seek(position)


main()
