"""A librdkafka consumer that prints what it gets. The arguments are the broker, the topic and, optionally, a group."""

import sys

from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition

address, topic, *group = sys.argv[1:]
consumer = Consumer({"bootstrap.servers": address, "group.id": group[0] if group else "unused",
                     "enable.auto.commit": False,
                     "auto.offset.reset": "earliest", "fetch.wait.max.ms": 200, "reconnect.backoff.max.ms": 500})
if group:
    consumer.subscribe([topic])
else:
    consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
while True:
    if (message := consumer.poll(1)) is not None:
        print(*(("error", message.error()) if message.error() else ("record", message.value().decode())), flush=True)
