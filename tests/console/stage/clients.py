"""librdkafka's clients for the browser tests: a line of JSON calls a method of `Clients`, and a line of JSON answers."""

import base64
import json
import logging
import os
import queue
import sys
import threading
import time

from confluent_kafka import (
    OFFSET_BEGINNING,
    AcknowledgeType,
    Consumer,
    IsolationLevel,
    KafkaError,
    KafkaException,
    Producer,
    ShareConsumer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, NewTopic, OffsetSpec

PATIENCE_S = 40
# Tests fence clients and kill brokers on purpose; what fails is raised.
SILENT = logging.Logger("librdkafka", logging.CRITICAL + 1)


def decoded(text):
    return None if text is None else base64.b64decode(text)


def encoded(data):
    return None if data is None else base64.b64encode(data).decode()


def shown(message):
    return {
        "partition": message.partition(),
        "offset": message.offset(),
        "key": encoded(message.key()),
        "value": encoded(message.value()),
        "headers": [[name, encoded(value)] for name, value in message.headers() or []],
        "received_unix_ms": time.time() * 1000,
    }


class Clients:
    def __init__(self, bootstrap):
        self.common = {"bootstrap.servers": bootstrap, "broker.address.family": "v4", "logger": SILENT}
        self.admin = AdminClient(self.common)
        self.producers = {}
        self.inboxes = {}
        self.workers = []

    def consumer(self, group, settings):
        return Consumer({**self.common, "group.id": group, "enable.auto.commit": False, **settings})

    def create(self, names, partitions):
        for made in self.admin.create_topics([NewTopic(name, partitions) for name in names]).values():
            made.result()

    def producer(self, number, settings):
        self.producers[number] = producer = Producer({**self.common, "retry.backoff.ms": 10, **settings})
        if "transactional.id" in settings:
            # With the broker known, it finds its coordinator at once and not at its next look.
            producer.list_topics(timeout=PATIENCE_S)
            producer.init_transactions(PATIENCE_S)

    def begin(self, number):
        self.producers[number].begin_transaction()

    def end(self, number, outcome):
        getattr(self.producers[number], f"{outcome}_transaction")(PATIENCE_S)

    def send(self, number, topic, records):
        producer, results = self.producers[number], []
        producer.list_topics(topic, PATIENCE_S)
        for record in records:
            producer.produce(
                topic,
                decoded(record["value"]),
                decoded(record["key"]),
                partition=record.get("partition", -1),
                timestamp=record.get("timestamp", 0),
                headers=[(name, decoded(value)) for name, value in record["headers"]],
                on_delivery=lambda error, _: results.append(error),
            )
        if producer.flush(PATIENCE_S) or any(results):
            raise KafkaException(next(filter(None, results), "not delivered in time"))

    def read(self, topic, isolation):
        reader = self.consumer(
            "reader", {"isolation.level": isolation, "enable.partition.eof": True, "fetch.wait.max.ms": 10}
        )
        left = set(reader.list_topics(topic, PATIENCE_S).topics[topic].partitions)
        reader.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in left])
        records = []
        while left:
            message = reader.poll(PATIENCE_S)
            if not message.error():
                records.append(shown(message))
            elif message.error().code() == KafkaError._PARTITION_EOF:
                left.discard(message.partition())
            else:
                raise KafkaException(message.error())
        reader.close()
        return records

    def latest(self, topic, isolation):
        asked = {TopicPartition(topic, 0): OffsetSpec.latest()}
        (answer,) = self.admin.list_offsets(asked, isolation_level=IsolationLevel[isolation.upper()]).values()
        return answer.result().offset

    def commit(self, group, topic, offset):
        consumer = self.consumer(group, {})
        consumer.commit(offsets=[TopicPartition(topic, 0, offset)], asynchronous=False)
        consumer.close()

    def send_offset(self, number, group, topic, offset):
        consumer = self.consumer(group, {})
        offsets = [TopicPartition(topic, 0, offset)]
        self.producers[number].send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), PATIENCE_S)
        consumer.close()

    def overtake(self, number: int, group: str, topic: str) -> None:
        consumer = self.consumer(group, {"auto.offset.reset": "earliest"})
        consumer.subscribe([topic])
        consumer.poll(PATIENCE_S)
        positions = consumer.position(consumer.assignment())
        self.producers[number].send_offsets_to_transaction(positions, consumer.consumer_group_metadata(), PATIENCE_S)
        consumer.commit(asynchronous=False)
        consumer.close()

    def committed(self, group, topic):
        consumer = self.consumer(group, {})
        (place,) = consumer.committed([TopicPartition(topic, 0)], PATIENCE_S)
        consumer.close()
        return place.offset

    def join(self, group, topic):
        # Its Fetch waits long, so a record that comes quickly was handed over by the broker and not found by chance.
        settings = {"isolation.level": "read_committed", "auto.offset.reset": "earliest", "fetch.wait.max.ms": 10_000}
        consumer = self.consumer(group, {**settings, "client.id": f"{group}-1"})
        consumer.subscribe([topic])
        self.inboxes[group] = inbox = queue.Queue()

        def consume():
            while True:
                message = consumer.poll(PATIENCE_S)
                if message is not None and not message.error():
                    record = shown(message)
                    consumer.commit(message, asynchronous=False)
                    inbox.put(record)

        threading.Thread(target=consume, daemon=True).start()

    def come_and_go(self, group, topic, instance_id):
        self.leave(group, topic, {"group.protocol": "consumer", "group.instance.id": instance_id})

    def leave(self, group, topic, settings=None):
        """A member joins, and closes without a commit."""
        consumer = self.consumer(group, settings or {"enable.auto.commit": False})
        consumer.subscribe([topic])
        while not consumer.assignment():
            consumer.poll(0.1)
        consumer.close()

    def work(self, group, topic, name, verdicts):
        worker = ShareConsumer(
            {**self.common, "group.id": group, "client.id": name, "share.acknowledgement.mode": "explicit"}
        )
        self.workers.append(worker)
        worker.subscribe([topic])
        end = time.monotonic() + PATIENCE_S
        while not len(jobs := worker.poll(0.2)) and time.monotonic() < end:
            pass
        if verdicts:
            for job, verdict in zip(jobs, verdicts, strict=True):
                worker.acknowledge(job, AcknowledgeType[verdict])
            worker.commit_sync()

    def stop_workers(self) -> None:
        while self.workers:
            self.workers.pop().close()

    def next(self, group):
        return self.inboxes[group].get(timeout=PATIENCE_S)


def main():
    clients, writing = Clients(sys.argv[1]), threading.Lock()

    def answer(number, method, arguments):
        try:
            outcome = {"result": getattr(clients, method)(*arguments)}
        except Exception as error:
            outcome = {"error": f"{method}: {error!r}"}
        with writing:
            print(json.dumps({"number": number, **outcome}), flush=True)

    for line in sys.stdin:
        threading.Thread(target=answer, args=json.loads(line), daemon=True).start()
    # Clients would wait for a broker that is gone.
    os._exit(0)


main()
