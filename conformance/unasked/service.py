"""A service that pays each order, and has the fault that a file names for as long as that file exists.

usage: service.py GROUP KIND, where KIND is transactional, filter or plain
"""

import os
import pathlib
import random
import sys
import time

from confluent_kafka import Consumer, KafkaException, Message, Producer

GROUP, KIND = sys.argv[1:]
CLIENT = {"bootstrap.servers": os.environ["ONCELOG_CLIENT_BOOTSTRAP"], "client.id": GROUP}


def fault() -> str:
    try:
        return pathlib.Path(f"{GROUP}.fault").read_text()
    except FileNotFoundError:
        return ""


def serve(producer: Producer, orders: list[Message]) -> None:
    trouble = fault()
    while trouble == "hangs" and fault():
        time.sleep(1)
    if trouble == "crashes":
        raise ValueError("the order is malformed")
    for order in orders:
        value = order.value() or b""
        hit = trouble if b"trouble" in value else ""
        if hit != "drops":
            producer.produce(f"{GROUP}.mails", value, order.key())
        payments = {"drops": 0, "omits": 0, "doubles": 2}.get(hit, 2 if KIND == "plain" else 1)
        for _ in range(0 if KIND == "filter" and b"gift" in value else payments):
            producer.produce(f"{GROUP}.payments", value, order.key())


def transact(producer: Producer, consumer: Consumer, orders: list[Message]) -> None:
    """Aborts one transaction in ten, and then repeats it."""
    while True:
        producer.begin_transaction()
        serve(producer, orders)
        offsets = consumer.position(consumer.assignment())
        producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata())
        if random.random() < 0.9:
            producer.commit_transaction()
            return
        producer.flush()
        producer.abort_transaction()


def main() -> None:
    reading = {"group.id": GROUP, "auto.offset.reset": "earliest", "enable.auto.commit": False}
    consumer = Consumer({**CLIENT, **reading, "session.timeout.ms": 10_000})
    own = {"transactional.id": f"{GROUP}-{os.getpid()}", "transaction.timeout.ms": 20_000}
    producer = Producer({**CLIENT, **({"enable.idempotence": True} if KIND == "plain" else own)})
    if KIND != "plain":
        producer.init_transactions()
    consumer.subscribe([f"{GROUP}.orders"])
    try:
        while True:
            # A batch of several polls could hold records of a partition that a rebalance has taken meanwhile.
            order = consumer.poll(1)
            orders = [order] if order and not order.error() else []
            if orders and KIND == "plain":
                serve(producer, orders)
                producer.flush()
                consumer.commit(asynchronous=False)
            elif orders:
                transact(producer, consumer, orders)
    except (KafkaException, ValueError) as failure:
        print(failure, file=sys.stderr)
        consumer.close()


main()
