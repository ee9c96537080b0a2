"""The pipeline with confluent-kafka. Its loop is that of the guide to exactly-once processing."""

import functools
import threading
import time

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from reporting import BOOTSTRAP, HAS_LOGS, INPUT, NAME, OUTPUT, PARTITIONS, RESTART_S, ROUND_S, ROUNDS, report


def settings(role):
    common = {"bootstrap.servers": BOOTSTRAP, "client.id": f"{NAME}-{role}"}
    if HAS_LOGS:
        common["debug"] = "broker,metadata,topic,cgrp,consumer,eos,protocol"
    return common


def subscribe(role, topic):
    own = {
        "group.id": f"{NAME}-{role}",
        "group.protocol": NAME.rpartition("-")[2],
        "auto.offset.reset": "earliest",
        "enable.auto.commit": role == "reader",
    }
    consumer = Consumer(settings(role) | own)
    consumer.subscribe([topic], on_assign=lambda *_: report("assigned", role))
    return consumer


def poll(consumer, role):
    first = consumer.poll(0.2)
    if first is None:
        return []
    records = []
    for message in [first, *consumer.consume(500, 0)]:
        if not message.error():
            records.append(message)
        elif message.error().fatal():
            raise KafkaException(message.error())
        else:
            report("error", role, message.error())
    return records


def retry(call, *arguments):
    while True:
        try:
            return call(*arguments)
        except KafkaException as failure:
            if not failure.args[0].retriable():
                raise
            report("error loop", failure)


def on_delivery(number, error, _message):
    if error:
        report("error feeder", error)
    else:
        report("acknowledged", number)


def feed():
    producer = Producer(settings("feeder") | {"enable.idempotence": True})
    for first in range(0, ROUNDS * PARTITIONS, PARTITIONS):
        for partition in range(PARTITIONS):
            number = first + partition
            producer.produce(INPUT, str(number), partition=partition, callback=functools.partial(on_delivery, number))
        next_round = time.monotonic() + ROUND_S
        while (left_s := next_round - time.monotonic()) > 0:
            producer.poll(left_s + 0.001)


def rewind(consumer, batch):
    firsts = {record.partition(): record.offset() for record in reversed(batch)}
    for position in consumer.committed(consumer.assignment()):
        if position.partition in firsts:
            if position.offset < 0:
                position.offset = firsts[position.partition]
            consumer.seek(position)


def copy(batch, consumer, producer):
    ends = {record.partition(): record.offset() + 1 for record in batch}
    offsets = [TopicPartition(INPUT, partition, end) for partition, end in ends.items()]
    producer.begin_transaction()
    try:
        for record in batch:
            producer.produce(OUTPUT, record.value(), partition=record.partition())
        retry(producer.send_offsets_to_transaction, offsets, consumer.consumer_group_metadata())
        retry(producer.commit_transaction)
    except KafkaException as failure:
        if not failure.args[0].txn_requires_abort():
            raise
        report("error loop", failure)
        retry(producer.abort_transaction)
        report("abort")
        rewind(consumer, batch)


def loop():
    producer = Producer(settings("transactions") | {"transactional.id": NAME})
    retry(producer.init_transactions)
    with subscribe("loop", INPUT) as consumer:
        while True:
            if batch := poll(consumer, "loop"):
                copy(batch, consumer, producer)


def read():
    with subscribe("reader", OUTPUT) as consumer:
        while True:
            for record in poll(consumer, "reader"):
                report("result", record.value().decode(), record.offset())


def supervise(role, work):
    while True:
        try:
            work()
        except KafkaException as failure:
            report("error", role, "fatal:", failure)
        time.sleep(RESTART_S)


threading.Thread(target=supervise, args=("loop", loop), daemon=True).start()
threading.Thread(target=supervise, args=("reader", read), daemon=True).start()
feed()
