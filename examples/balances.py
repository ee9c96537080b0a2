"""Adds each deposit to the balance of its account, once. docs/guide/exactly-once.md explains it."""

# mypy: disable-error-code="import-not-found"
import logging
from collections.abc import Callable

from confluent_kafka import Consumer, KafkaException, Message, Producer, TopicPartition
from restore import restore

BROKER = {
    "bootstrap.servers": "127.0.0.1:9092",
}
consumer = Consumer({
    **BROKER,
    "group.id": "balances",
    "isolation.level": "read_committed",
    "enable.auto.commit": False,  # the transaction commits the offsets
    "auto.offset.reset": "earliest",
})
producer = Producer({**BROKER, "transactional.id": "balances-1"})
states: dict[int, dict[bytes, bytes]] = {}  # for each partition, the balances by account


def retry(call: Callable[..., None], *args: object) -> None:
    """Repeats the call after retriable errors. Raises abortable and fatal errors."""
    while True:
        try:
            return call(*args)
        except KafkaException as failure:
            if not failure.args[0].retriable():
                raise
            logging.warning("retrying: %s", failure)


def read_batch() -> list[Message]:
    """Returns the next records. Logs the consumer's errors, and raises a fatal error."""
    batch = []
    for message in consumer.consume(100, timeout=0.2):
        if not message.error():
            batch.append(message)
        elif message.error().fatal():
            raise KafkaException(message.error())
        else:
            logging.error("cannot read: %s", message.error())
    return batch


def rewind(batch: list[Message]) -> None:
    """Moves the consumer back to the committed offsets, or to the start of the batch if there are none."""
    firsts = {(message.topic(), message.partition()): message.offset() for message in reversed(batch)}
    read = [position for position in consumer.assignment() if (position.topic, position.partition) in firsts]
    for position in consumer.committed(read) if read else []:
        if position.offset < 0:
            position.offset = firsts[position.topic, position.partition]
        consumer.seek(position)


retry(producer.init_transactions)
consumer.subscribe(["deposits"], on_assign=lambda *_: states.clear())  # another instance may have changed the state
while True:
    batch = read_batch()
    if not batch:
        continue
    for partition in {message.partition() for message in batch}:
        if partition not in states:
            states[partition] = restore("balances", partition, group="balances")
    ends = {(message.topic(), message.partition()): message.offset() + 1 for message in batch}
    positions = [TopicPartition(topic, partition, end) for (topic, partition), end in ends.items()]
    producer.begin_transaction()
    try:
        for message in batch:
            balances, account = states[message.partition()], message.key()
            if account is None or not (message.value() or b"").isdigit():
                logging.error("malformed deposit: partition %d, offset %d", message.partition(), message.offset())
                continue
            balances[account] = b"%d" % (int(balances.get(account, 0)) + int(message.value()))
            producer.produce("balances", key=account, value=balances[account], partition=message.partition())
        retry(producer.send_offsets_to_transaction, positions, consumer.consumer_group_metadata())
        retry(producer.commit_transaction)
    except KafkaException as failure:
        if not failure.args[0].txn_requires_abort():
            raise  # fatal: exit and restart with new clients
        logging.warning("aborting: %s", failure)
        retry(producer.abort_transaction)
        states.clear()  # the balances in memory include the aborted deposits
        rewind(batch)
