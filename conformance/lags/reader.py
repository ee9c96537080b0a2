"""Prints as many records as its second argument says, and commits the offset after each."""

import sys

from confluent_kafka import Consumer, KafkaException

reading = {"group.id": "readers", "enable.auto.commit": False, "auto.offset.reset": "earliest"}
consumer = Consumer({"bootstrap.servers": sys.argv[1], **reading})
consumer.subscribe(["orders"])
for _ in range(int(sys.argv[2])):
    message = consumer.poll()
    if message.error():
        raise KafkaException(message.error())
    print(message.value().decode())
    consumer.commit(message, asynchronous=False)
consumer.close()
