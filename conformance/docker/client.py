"""An application at a broker that it did not start: librdkafka, through Kafka's protocol and nothing else.

    client.py once BOOTSTRAP              a topic, a committed and an aborted transaction, what is read back
    client.py write BOOTSTRAP TOPIC N     N records in one transaction
    client.py read BOOTSTRAP TOPIC N      must be exactly these
    client.py loop BOOTSTRAP UNTIL        copies numbers from one topic to another, exactly once, until the file UNTIL is there;
                                          the broker may come and go meanwhile. Ends with what was copied, or exit code 1

The variable CLIENT_SETTINGS may have a JSON object with further settings of librdkafka.
"""

import json
import os
import pathlib
import sys
import threading
import time
import uuid

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

# Nothing waits longer than this for a broker.
TIMEOUT_S = 120
# The copier's timeout for one step. It then restarts, which is always safe.
STEP_S = 10
ABORT_EVERY = 5
AT_ONCE = 200
POLL_S = 0.05


class CheckFailed(Exception):
    """A check failed."""


def at(bootstrap):
    # With its default, librdkafka 2.16 forgets its only broker while that restarts, and may then wait for the forgotten one
    # for ever, in send_offsets_to_transaction, whatever the timeout. Its log of connections that come and go is expected here.
    return {"bootstrap.servers": bootstrap, "log_level": 0} | json.loads(os.environ.get("CLIENT_SETTINGS", "{}"))


def create(bootstrap, topic, partitions=3):
    admin = AdminClient(at(bootstrap))
    for future in admin.create_topics([NewTopic(topic, partitions, 1)], operation_timeout=TIMEOUT_S).values():
        future.result(TIMEOUT_S)


def transactional(bootstrap, ident):
    producer = Producer(at(bootstrap) | {"transactional.id": ident, "transaction.timeout.ms": 60_000})
    producer.init_transactions(TIMEOUT_S)
    return producer


def write(bootstrap, topic, values, commit=True, ident=None):
    producer = transactional(bootstrap, ident or f"once-{uuid.uuid4()}")
    producer.begin_transaction()
    for value in values:
        producer.produce(topic, value=value)
    producer.flush(TIMEOUT_S)
    producer.commit_transaction(TIMEOUT_S) if commit else producer.abort_transaction(TIMEOUT_S)


def read(bootstrap, topic, isolation="read_committed"):
    """Reads the topic up to its current end."""
    settings = at(bootstrap) | {"group.id": f"reader-{uuid.uuid4()}", "enable.auto.commit": False}
    consumer = Consumer(settings | {"isolation.level": isolation, "auto.offset.reset": "error"})
    parts = [TopicPartition(topic, p, 0) for p in consumer.list_topics(topic, timeout=TIMEOUT_S).topics[topic].partitions]
    ends = {p.partition: consumer.get_watermark_offsets(p, timeout=TIMEOUT_S)[1] for p in parts}
    consumer.assign(parts)
    values, until = [], time.monotonic() + TIMEOUT_S
    while any(max(position.offset, 0) < ends[position.partition] for position in consumer.position(parts)):
        if time.monotonic() > until:
            raise CheckFailed(f"{topic} was not read to its end: {consumer.position(parts)} of {ends}")
        message = consumer.poll(0.2)
        if message and message.error():
            raise KafkaException(message.error())
        if message:
            values.append(message.value())
    consumer.close()
    return values


def exactly(found, wanted, what):
    if sorted(found) != sorted(wanted):
        lost, twice = set(wanted) - set(found), len(found) - len(set(found))
        raise CheckFailed(f"{what}: {len(wanted)} records expected, {len(found)} found, {len(lost)} lost, {twice} twice")


def numbers(count):
    return [b"%d" % n for n in range(count)]


def once(bootstrap):
    topic = f"once-{uuid.uuid4()}"
    create(bootstrap, topic)
    write(bootstrap, topic, numbers(100))
    write(bootstrap, topic, [b"aborted"] * 100, commit=False)
    exactly(read(bootstrap, topic), numbers(100), topic)
    exactly(read(bootstrap, topic, "read_uncommitted"), numbers(100) + [b"aborted"] * 100, topic)
    print("100 records committed and read, 100 aborted and not shown")


class Copier:
    """A read-process-write loop that restarts after any error."""

    def __init__(self, bootstrap, source, target):
        self.bootstrap, self.source, self.target = bootstrap, source, target
        self.commits = self.aborts = self.restarts = 0
        self.last_commit, self.longest_pause_s = None, 0.0

    def begin(self):
        producer = transactional(self.bootstrap, f"copier-{self.target}")
        settings = at(self.bootstrap) | {"group.id": self.target, "enable.auto.commit": False}
        settings |= {"isolation.level": "read_committed", "auto.offset.reset": "earliest", "session.timeout.ms": 10_000}
        consumer = Consumer(settings)
        consumer.subscribe([self.source])
        return producer, consumer

    def turn(self, producer, consumer, count):
        messages = [m for m in consumer.consume(AT_ONCE, POLL_S) if not m.error()]
        if not messages:
            return 0
        producer.begin_transaction()
        for message in messages:
            producer.produce(self.target, value=message.value(), key=message.key())
        offsets = {}
        for message in messages:
            offsets[message.partition()] = TopicPartition(self.source, message.partition(), message.offset() + 1)
        producer.send_offsets_to_transaction(list(offsets.values()), consumer.consumer_group_metadata(), STEP_S)
        if count % ABORT_EVERY == 0:
            producer.abort_transaction(STEP_S)
            self.aborts += 1
            first = {}
            for message in messages:
                first.setdefault(message.partition(), TopicPartition(self.source, message.partition(), message.offset()))
            for part in first.values():
                consumer.seek(part)
            return 0
        producer.commit_transaction(STEP_S)
        self.commits += 1
        now = time.monotonic()
        pause_s = now - (self.last_commit or now)
        self.last_commit, self.longest_pause_s = now, max(self.longest_pause_s, pause_s)
        if pause_s > 2 * POLL_S:
            sys.stdout.write(f"pause: {pause_s:.1f}\n")
        return len(messages)

    def run(self, fed, end):
        copied, turn, until = 0, 0, None
        while not (end.is_set() and copied >= fed["count"]):
            if end.is_set():
                until = until or time.monotonic() + TIMEOUT_S
                if time.monotonic() > until:
                    raise CheckFailed(f"only {copied} of {fed['count']} records were copied")
            producer = consumer = None
            try:
                producer, consumer = self.begin()
                # The outcome of the last commit is now final, and the group's offsets show it.
                copied = self.known()
                while not (end.is_set() and copied >= fed["count"]):
                    turn += 1
                    copied += self.turn(producer, consumer, turn)
                    if until and time.monotonic() > until:
                        break
            except KafkaException as error:
                print(f"restarting: {error}", file=sys.stderr, flush=True)
                self.restarts += 1
            finally:
                # The old producer must not keep running in the background.
                if producer:
                    producer.purge()
                if consumer:
                    consumer.close()

    def known(self):
        """Returns the group's progress, which equals the number of copied records."""
        asker = Consumer(at(self.bootstrap) | {"group.id": self.target})
        try:
            count = len(asker.list_topics(self.source, timeout=TIMEOUT_S).topics[self.source].partitions)
            parts = asker.committed([TopicPartition(self.source, p) for p in range(count)], timeout=TIMEOUT_S)
            return sum(max(part.offset, 0) for part in parts)
        finally:
            asker.close()


def feed(bootstrap, topic, fed, end):
    producer = Producer(at(bootstrap) | {"enable.idempotence": True, "delivery.timeout.ms": TIMEOUT_S * 1000})
    while not end.is_set():
        producer.produce(topic, value=b"%d" % fed["sent"])
        fed["sent"] += 1
        producer.poll(0.01)
    fed["left"] = producer.flush(TIMEOUT_S)
    fed["count"] = fed["sent"]


def loop(bootstrap, until):
    name = uuid.uuid4().hex[:8]
    source, target = f"numbers-{name}", f"copies-{name}"
    create(bootstrap, source, 4)
    create(bootstrap, target, 4)
    fed, ended, copier = {"sent": 0, "count": 1 << 62}, threading.Event(), Copier(bootstrap, source, target)
    feeding = threading.Event()
    feeder = threading.Thread(target=feed, args=(bootstrap, source, fed, feeding), daemon=True)
    failures = []

    def copy():
        try:
            copier.run(fed, ended)
        except Exception as error:  # noqa: BLE001, it is raised where it is waited for
            failures.append(error)

    copying = threading.Thread(target=copy, daemon=True)
    feeder.start()
    copying.start()
    print("running", flush=True)
    while not pathlib.Path(until).exists() and copying.is_alive():
        print(f"commits: {copier.commits}\n", end="", flush=True)
        time.sleep(0.5)
    feeding.set()
    feeder.join()
    ended.set()
    copying.join()
    if failures:
        raise failures[0]
    if fed["left"]:
        raise CheckFailed(f"{fed['left']} records were never taken")
    exactly(read(bootstrap, source), numbers(fed["sent"]), source)
    exactly(read(bootstrap, target), numbers(fed["sent"]), target)
    done = f"{copier.commits} transactions committed, {copier.aborts} aborted, {copier.restarts} restarts"
    print(f"{fed['sent']} records copied, each once; {done}; longest pause {copier.longest_pause_s:.1f} s")


def main():
    match sys.argv[1:]:
        case ["once", bootstrap]:
            once(bootstrap)
        case ["write", bootstrap, topic, count]:
            create(bootstrap, topic)
            write(bootstrap, topic, numbers(int(count)))
            print(f"{count} records written in one transaction")
        case ["read", bootstrap, topic, count]:
            exactly(read(bootstrap, topic), numbers(int(count)), topic)
            print(f"{count} records read")
        case ["loop", bootstrap, until]:
            loop(bootstrap, until)
        case _:
            sys.exit(__doc__)


try:
    main()
except (CheckFailed, KafkaException) as error:
    sys.exit(f"client: {error}")
