"""Producers that move money between two topics, and readers of what they have written."""

import json
import random
import subprocess
import threading

from checks import WAIT_S
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition
from launch import ENVIRONMENT

TOPICS = ("debits", "credits")
PARTITIONS = 3
HISTORY = "__transactions"


def oncelog(program, *arguments, text=None):
    command = [program, *arguments]
    return subprocess.run(command, input=text, env=ENVIRONMENT, capture_output=True, text=True, timeout=WAIT_S)


def output(program, *arguments, text=None):
    said = oncelog(program, *arguments, text=text)
    assert said.returncode == 0, said.stderr
    return said.stdout


def create_topics(program, address):
    for topic in TOPICS:
        output(program, "topic", "create", topic, "--partitions", str(PARTITIONS), "--bootstrap", address)


def producer_for(address, name):
    producer = Producer({"bootstrap.servers": address, "transactional.id": name, "linger.ms": 0, "log_level": 0})
    producer.init_transactions(WAIT_S)
    return producer


def transfer(producer, name, draw, commits=True):
    """Writes one debit and up to three credits, which add up to zero."""
    credits = [draw.randint(1, 999) for _ in range(draw.randint(1, 3))]
    producer.begin_transaction()
    for topic, amount in [("debits", -sum(credits)), *(("credits", amount) for amount in credits)]:
        producer.produce(topic, str(amount), key=name, partition=draw.randrange(PARTITIONS))
    producer.flush(WAIT_S)
    if commits:
        producer.commit_transaction()
    else:
        producer.abort_transaction()


class Teller(threading.Thread):
    """Makes transfers until it is stopped, and aborts some. After an error it starts again, as a service would."""

    def __init__(self, address, name, seed):
        super().__init__(name=name, daemon=True)
        self.address = address
        self.draw = random.Random(f"{seed}-{name}")
        self.stopping = threading.Event()
        self.acknowledged = []

    def run(self):
        producer = None
        attempt = 0
        while not self.stopping.wait(0.01) or producer is None:
            attempt += 1
            name = f"{self.name}-{attempt}"
            commits = self.draw.random() > 0.2
            try:
                if producer is None:
                    producer = producer_for(self.address, self.name)
                transfer(producer, name, self.draw, commits)
            except KafkaException:
                producer = None
                continue
            if commits:
                self.acknowledged.append(name)


def read_committed(address):
    """Returns the topic, partition, offset, key and value of each record of the two topics."""
    consumer = Consumer({"bootstrap.servers": address, "group.id": "audit", "enable.partition.eof": True})
    unfinished = {(topic, partition) for topic in TOPICS for partition in range(PARTITIONS)}
    consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for topic, partition in unfinished])
    records = []
    while unfinished:
        message = consumer.poll(WAIT_S)
        assert message is not None, f"{unfinished} do not end"
        place = (message.topic(), message.partition())
        if message.error() is None:
            records.append((*place, message.offset(), message.key().decode(), message.value().decode()))
        elif message.error().code() == KafkaError._PARTITION_EOF:
            unfinished.discard(place)
    consumer.close()
    return records


def json_lines(text):
    """Leaves out a last line that is still being written."""
    return [json.loads(line) for line in text.split("\n")[:-1]]
