"""Prints the records of the topic payments since noon yesterday."""

# mypy: disable-error-code="import-not-found"
from datetime import date, datetime, time, timedelta

from confluent_kafka import Consumer, TopicPartition

noon_ms = int(datetime.combine(date.today() - timedelta(days=1), time(12)).timestamp() * 1000)
consumer = Consumer({
    "bootstrap.servers": "localhost:9092",
    "group.id": "replay",
    "enable.auto.commit": False,
})
partitions = consumer.list_topics("payments").topics["payments"].partitions
consumer.assign(consumer.offsets_for_times([TopicPartition("payments", p, noon_ms) for p in partitions]))
while (message := consumer.poll(5)) is not None:
    print(message.error() or message.value())
consumer.close()
