"""Publishes each row of an outbox table once. docs/guide/databases.md explains it."""

# mypy: disable-error-code="import-not-found"
import json
import os
import time

import psycopg
from confluent_kafka import Consumer, Message, Producer, TopicPartition
from restore import restore

BROKER = {"bootstrap.servers": os.environ.get("ONCELOG_CLIENT_BOOTSTRAP", "127.0.0.1:9092")}
if ca_file := os.environ.get("ONCELOG_CLIENT_CA_FILE"):
    BROKER |= {"security.protocol": "SSL", "ssl.ca.location": ca_file}
if user := os.environ.get("ONCELOG_CLIENT_USER"):
    BROKER |= {
        "security.protocol": "SASL_SSL" if ca_file else "SASL_PLAINTEXT",
        "sasl.mechanism": os.environ.get("ONCELOG_CLIENT_MECHANISM", "SCRAM-SHA-256"),
        "sasl.username": user,
        "sasl.password": os.environ["ONCELOG_CLIENT_PASSWORD"],
    }
db = psycopg.connect(autocommit=True)
group = Consumer({**BROKER, "group.id": "relay"})
producer = Producer({
    **BROKER,
    "transactional.id": "relay",  # the same in every instance
    "partitioner": "murmur2_random",
})
producer.init_transactions()  # fences the previous relay and settles its transaction
ids = json.loads(restore("relayed", 0, group="relay", broker=BROKER).get(b"ids", "[]"))
sent: list[Message] = []
while True:
    db.execute("DELETE FROM outbox WHERE id = ANY(%s)", [ids])
    while not (rows := db.execute("SELECT id, key, value, headers FROM outbox ORDER BY id LIMIT 500").fetchall()):
        time.sleep(0.1)
    ids = [row[0] for row in rows]
    producer.begin_transaction()
    for _, key, value, headers in rows:
        producer.produce("events", key=key, value=value, headers=headers)
    sent.clear()
    producer.produce("relayed", key="ids", value=json.dumps(ids), on_delivery=lambda _, message: sent.append(message))
    producer.flush()
    # An offset in the transaction tells the broker that aborted work is repeated, so it reports no lost commit.
    position = [TopicPartition("relayed", 0, message.offset() + 1) for message in sent if not message.error()]
    producer.send_offsets_to_transaction(position, group.consumer_group_metadata())
    producer.commit_transaction()
