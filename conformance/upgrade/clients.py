"""Clients that write under one broker version and verify their data under the next."""

from __future__ import annotations

import contextlib
import itertools
import multiprocessing
from ctypes import c_int

from checks import CheckFailed
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition

TIMEOUT_S = 60.0
PARTITIONS = 6
# Transactions that stay open have a topic of their own, because they hold back its readers.
BUSY, HELD = "busy", "held"
# librdkafka's threads do not survive a fork.
PROCESSES = multiprocessing.get_context("spawn")

# Offset, key and value of the records of each partition.
Logs = list[list[tuple[int, str, bytes]]]


def expect(what: str, found: object, *allowed: object) -> None:
    if found not in allowed:
        raise CheckFailed(f"{what}: found {found}, expected {' or '.join(map(str, allowed))}")


def settings(address: str) -> dict[str, str | int]:
    return {"bootstrap.servers": address, "log_level": 0, "reconnect.backoff.max.ms": 100}


def owner(address: str, name: str) -> Producer:
    """Takes over a transactional id, which ends the transaction that it had open."""
    producer = Producer(settings(address) | {"transactional.id": name, "transaction.timeout.ms": 600_000})
    producer.list_topics(timeout=TIMEOUT_S)
    producer.init_transactions(TIMEOUT_S)
    return producer


def consumer(address: str, group: str, isolation: str = "read_committed") -> contextlib.closing[Consumer]:
    own = {"group.id": group, "isolation.level": isolation, "enable.auto.commit": False}
    reading = {"enable.partition.eof": True, "check.crcs": True, "fetch.wait.max.ms": 10}
    return contextlib.closing(Consumer(settings(address) | own | reading))


def group_offset(address: str, group: str) -> int:
    # A read_committed consumer would wait for pending offsets.
    with consumer(address, group, "read_uncommitted") as reader:
        return reader.committed([TopicPartition(BUSY, 0)], TIMEOUT_S)[0].offset


def read(address: str, topic: str, isolation: str = "read_committed") -> Logs:
    logs: Logs = [[] for _ in range(PARTITIONS)]
    unfinished = set(range(PARTITIONS))
    with consumer(address, "reader", isolation) as reader:
        reader.assign([TopicPartition(topic, part, OFFSET_BEGINNING) for part in unfinished])
        while unfinished:
            record = reader.poll(TIMEOUT_S)
            if record is None:
                raise CheckFailed(f"partitions {unfinished} of {topic} cannot be read to their end")
            if record.error():
                expect(f"reading {topic}", record.error(), KafkaError._PARTITION_EOF)
                unfinished.discard(record.partition())
            else:
                logs[record.partition()].append((record.offset(), record.key().decode(), record.value()))
    return logs


def value(number: int) -> bytes:
    """Some are large, because large appends bypass the journal."""
    return b"%07d " % number * (50_000 if number % 13 == 5 else 128)


def partitions(number: int) -> tuple[int, int]:
    return number % PARTITIONS, (number + 1) % PARTITIONS


def commits(number: int) -> bool:
    return number % 4 != 3


def begin(producer: Producer, group: Consumer, topic: str, name: str, number: int) -> None:
    """A transaction up to its end: a record in each of two partitions, and its number as the group's offset."""
    producer.begin_transaction()
    for part in partitions(number):
        producer.produce(topic, value(number), name, part)
    expect("records without an answer", producer.flush(TIMEOUT_S), 0)
    producer.send_offsets_to_transaction([TopicPartition(BUSY, 0, number)], group.consumer_group_metadata(), TIMEOUT_S)


def expect_records(logs: Logs, name: str, numbers: list[int]) -> None:
    """This producer's records are those of these transactions, once each and in order."""
    for part, log in enumerate(logs):
        found = [data for _, key, data in log if key == name]
        wanted = [number for number in numbers if part in partitions(number)]
        expect(f"transactions of {name} in partition {part}", [int(data[:7]) for data in found], wanted)
        if found != [value(number) for number in wanted]:
            raise CheckFailed(f"a value of {name} in partition {part} has changed")


def write(address: str, name: str, answered: c_int) -> None:
    producer = owner(address, name)
    with consumer(address, name) as group:
        for number in itertools.count():
            begin(producer, group, BUSY, name, number)
            (producer.commit_transaction if commits(number) else producer.abort_transaction)(TIMEOUT_S)
            answered.value = number + 1


class Writer:
    """Writes transactions without pause. It is a process, so it can be killed before a retry repairs anything."""

    def __init__(self, address: str, name: str) -> None:
        self.address, self.name = address, name
        self.answered = PROCESSES.RawValue(c_int, 0)
        self.process = PROCESSES.Process(target=write, args=(address, name, self.answered), daemon=True)
        self.process.start()

    def has_ended(self, transactions: int) -> bool:
        expect(f"exit code of {self.name}", self.process.exitcode, None)
        return self.answered.value >= transactions

    def kill(self) -> None:
        self.process.kill()
        self.process.join()

    def check(self, logs: Logs) -> None:
        """The transaction without an answer may have gone either way, but its records and its offset go together."""
        sure = list(filter(commits, range(self.answered.value)))
        possible = list(filter(commits, range(self.answered.value + 1)))
        offset = group_offset(self.address, self.name)
        expect(f"offset of {self.name}", offset, sure[-1], possible[-1])
        expect_records(logs, self.name, sure if offset == sure[-1] else possible)


class Held:
    """A transaction that stays open while the broker is exchanged. Its group has an offset from a plain commit."""

    BEFORE = 1_000

    def __init__(self, address: str, name: str, number: int) -> None:
        self.address, self.name, self.number = address, name, number
        self.producer = owner(address, name)
        with consumer(address, name) as group:
            group.commit(offsets=[TopicPartition(BUSY, 0, self.BEFORE)], asynchronous=False)
            begin(self.producer, group, HELD, name, number)

    def end(self) -> None:
        """It must still be open, and its producer must be able to end it."""
        expect_records(read(self.address, HELD, "read_uncommitted"), self.name, [self.number])
        expect_records(read(self.address, HELD), self.name, [])
        expect(f"offset of {self.name} while it is open", group_offset(self.address, self.name), self.BEFORE)
        (self.producer.commit_transaction if commits(self.number) else self.producer.abort_transaction)(TIMEOUT_S)
        del self.producer

    def check(self, logs: Logs) -> None:
        numbers, offset = ([self.number], self.number) if commits(self.number) else ([], self.BEFORE)
        expect_records(logs, self.name, numbers)
        expect(f"offset of {self.name}", group_offset(self.address, self.name), offset)
