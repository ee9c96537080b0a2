"""Publishes each row of an outbox table once. docs/guide/databases.md explains it."""

# mypy: disable-error-code="import-not-found"
import json
import time

import psycopg
from confluent_kafka import Consumer, Message, Producer, TopicPartition
from restore import restore

BROKER = {"bootstrap.servers": "127.0.0.1:9092"}
db = psycopg.connect(autocommit=True)
group = Consumer({**BROKER, "group.id": "relay"})
producer = Producer({
    **BROKER,
    "transactional.id": "relay",  # the same in every instance
    "partitioner": "murmur2_random",
})
producer.init_transactions()  # fences the previous relay and settles its transaction
ids = json.loads(restore("relayed", 0, group="relay").get(b"ids", "[]"))
sent: list[Message] = []
while True:
    db.execute("DELETE FROM outbox WHERE id = ANY(%s)", [ids])
    while not (rows := db.execute("SELECT id, key, value FROM outbox ORDER BY id LIMIT 500").fetchall()):
        time.sleep(0.1)
    ids = [row[0] for row in rows]
    producer.begin_transaction()
    for _, key, value in rows:
        producer.produce("events", key=key, value=value)
    sent.clear()
    producer.produce("relayed", key="ids", value=json.dumps(ids), on_delivery=lambda _, message: sent.append(message))
    producer.flush()
    # An offset in the transaction tells the broker that aborted work is repeated, so it reports no lost commit.
    position = [TopicPartition("relayed", 0, message.offset() + 1) for message in sent if not message.error()]
    producer.send_offsets_to_transaction(position, group.consumer_group_metadata())
    producer.commit_transaction()
