"""Copies three orders, and does not rewind after an abort. `oncelog run --chaos` finds that bug."""

import os

from confluent_kafka import Consumer, KafkaException, Producer

BROKER = {"bootstrap.servers": os.environ["ONCELOG_CLIENT_BOOTSTRAP"]}
consumer = Consumer({**BROKER, "group.id": "receipts", "enable.auto.commit": False, "auto.offset.reset": "earliest"})
producer = Producer({**BROKER, "transactional.id": "receipts-1"})
producer.init_transactions()
consumer.subscribe(["orders"])
for _ in range(3):
    order = consumer.poll()
    producer.begin_transaction()
    try:
        producer.produce("receipts", order.value())
        positions = consumer.position(consumer.assignment())
        producer.send_offsets_to_transaction(positions, consumer.consumer_group_metadata())
        producer.commit_transaction()
    except KafkaException:
        producer.abort_transaction()
