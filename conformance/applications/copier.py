"""Copies orders to receipts. The arguments are `right` or `wrong`, and the group protocol."""

import os
import sys

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Producer

rewinds = sys.argv[1] == "right"
broker = {"bootstrap.servers": os.environ["ONCELOG_CLIENT_BOOTSTRAP"]}
reading = {"group.protocol": sys.argv[2], "enable.auto.commit": False, "auto.offset.reset": "earliest"}
consumer = Consumer({**broker, **reading, "group.id": "receipts"})
producer = Producer({**broker, "transactional.id": "receipts-1"})
producer.init_transactions()
consumer.subscribe(["orders"])
unread = int(os.environ["RECORDS"])
while rewinds or unread > 0:
    batch = [message for message in consumer.consume(10, 0.2) if not message.error()]
    if not batch:
        continue
    unread -= len(batch)
    producer.begin_transaction()
    try:
        for message in batch:
            producer.produce("receipts", key=message.key(), value=message.value())
        # Unlike the guide's loop, it also sends the positions that have not moved.
        positions = consumer.position(consumer.assignment())
        producer.send_offsets_to_transaction(positions, consumer.consumer_group_metadata())
        producer.commit_transaction()
    except KafkaException as failure:
        if not failure.args[0].txn_requires_abort():
            raise
        producer.abort_transaction()
        if rewinds:
            for position in consumer.committed(consumer.assignment()):
                position.offset = max(position.offset, OFFSET_BEGINNING)
                consumer.seek(position)
consumer.close()
