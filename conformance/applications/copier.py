"""Copies orders to receipts. The arguments are its kind, the group protocol and, without a subscription, a partition.

After an abort, `right` and `no-plus-one` rewind, `merges` adds the aborted records to its next transaction, `exits` and
`latest` end, and `wrong` goes on. All but `right` and `merges` also end when they have read their share of the input.
"""

import os
import sys

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Producer, TopicPartition

kind, protocol, *partition = sys.argv[1:]
broker = {"bootstrap.servers": os.environ["ONCELOG_CLIENT_BOOTSTRAP"]}
reading = {"group.id": "receipts", "group.protocol": protocol, "enable.auto.commit": False}
consumer = Consumer({**broker, **reading, "auto.offset.reset": "latest" if kind == "latest" else "earliest"})
producer = Producer({**broker, "transactional.id": "-".join(["receipts", *partition])})
producer.init_transactions()
if partition:
    consumer.assign([TopicPartition("orders", int(partition[0]))])
else:
    consumer.subscribe(["orders"])
unread = int(os.environ["RECORDS"])
kept = []
while kind in ("right", "merges") or unread > 0:
    batch = [message for message in consumer.consume(10, 0.2) if not message.error()]
    if not batch and not kept:
        continue
    unread -= len(batch)
    producer.begin_transaction()
    try:
        for message in kept + batch:
            producer.produce("receipts", key=message.key(), value=message.value())
        # Unlike the guide's loop, it also sends the positions that have not moved.
        positions = consumer.position(consumer.assignment())
        if kind == "no-plus-one":
            lasts = {message.partition(): message.offset() for message in batch}
            positions = [TopicPartition("orders", index, offset) for index, offset in lasts.items()]
        producer.send_offsets_to_transaction(positions, consumer.consumer_group_metadata())
        producer.commit_transaction()
        kept = []
    except KafkaException as failure:
        if not failure.args[0].txn_requires_abort():
            raise
        producer.abort_transaction()
        if kind in ("exits", "latest"):
            break
        if kind == "merges":
            kept += batch
        elif kind != "wrong":
            unread += len(batch)
            for position in consumer.committed(consumer.assignment()):
                position.offset = max(position.offset, OFFSET_BEGINNING)
                consumer.seek(position)
consumer.close()
