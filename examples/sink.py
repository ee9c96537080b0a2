"""Stores each record of a topic in a table, once. docs/guide/databases.md explains it."""

# mypy: disable-error-code="import-not-found"
import psycopg
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, TopicPartition

ADVANCE = """INSERT INTO positions VALUES (%s, %s) ON CONFLICT (part)
             DO UPDATE SET next = excluded.next WHERE positions.next < excluded.next"""
db = psycopg.connect(autocommit=True)
db.execute("SET idle_in_transaction_session_timeout = '5s'")  # frees a zombie's locks
consumer = Consumer({
    "bootstrap.servers": "127.0.0.1:9092",
    "group.id": "sink",
    "isolation.level": "read_committed",
    "enable.auto.commit": False,
    "auto.offset.reset": "error",  # never skip expired records
    "session.timeout.ms": 6000,
})


def seek(consumer: Consumer, partitions: list[TopicPartition]) -> None:
    stored = dict(db.execute("SELECT part, next FROM positions").fetchall())
    for partition in partitions:
        partition.offset = stored.get(partition.partition, OFFSET_BEGINNING)
    consumer.assign(partitions)


consumer.subscribe(["events"], on_assign=seek)
while True:
    batch = consumer.consume(500, timeout=0.2)
    with db.transaction():
        for message in batch:
            if message.error():
                raise KafkaException(message.error())
            if db.execute(ADVANCE, [message.partition(), message.offset() + 1]).rowcount:
                db.execute("INSERT INTO received VALUES (%s, %s)", [message.key(), message.value()])
    if batch:
        consumer.commit(asynchronous=True)  # only for monitoring; the client logs a failure
