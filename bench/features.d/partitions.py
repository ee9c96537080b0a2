"""Rows of small requests, one at a time and over many partitions."""

# mypy: disable-error-code="import-not-found"

from functools import partial
from typing import Any

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import OffsetSpec
from orders import stored
from stage import TIMEOUT_S, Family, Row, Stage, expect, fixture, results

REQUESTS = 300
# The most topics or groups that the console lists by default.
PAGE_ITEMS = 1000


def single_records(acks: str, stage: Stage) -> None:
    def send() -> None:
        producer.produce(topic, b"x" * 200, partition=0)
        expect("unsent records", producer.flush(TIMEOUT_S), 0)

    topic, producer = stage.topic(), Producer({**stage.client, "acks": acks, "linger.ms": 0})
    producer.list_topics(topic, TIMEOUT_S)
    send()
    with stage.timed():
        for _ in range(stage.count(REQUESTS)):
            send()
    # With acks=1, the last record may not be readable yet.
    stage.shell(f"kcat -C -t {topic} -p 0 -o {stage.count(REQUESTS)} -c 1")
    expect("records", stored(stage, topic), stage.count(REQUESTS) + 1)


def single_commits(stage: Stage) -> None:
    topic = stage.topic()
    with Consumer({**stage.client, "group.id": topic}) as consumer:
        # Unlike a commit, this waits for the coordinator.
        consumer.committed([TopicPartition(topic, 0)], TIMEOUT_S)
        consumer.commit(offsets=[TopicPartition(topic, 0, 0)], asynchronous=False)
        with stage.timed():
            for offset in range(stage.count(REQUESTS)):
                consumer.commit(offsets=[TopicPartition(topic, 0, offset + 1)], asynchronous=False)
        expect("offset", consumer.committed([TopicPartition(topic, 0)], TIMEOUT_S)[0].offset, stage.count(REQUESTS))


def create(at_size_one: int, at_once: int, stage: Stage) -> None:
    with stage.timed():
        stage.topics(stage.count(at_size_one), at_once=at_once)


@fixture
def many(stage: Stage) -> list[str]:
    return stage.topics(stage.count(100))


def every(stage: Stage) -> list[Any]:
    return [TopicPartition(topic, partition) for topic in many(stage) for partition in range(3)]


@fixture
def writer(stage: Stage) -> Any:
    many(stage)
    producer = Producer({**stage.client, "enable.idempotence": True})
    producer.list_topics(timeout=TIMEOUT_S)
    return producer


def write_each(stage: Stage) -> None:
    errors: list[object] = []
    for one in every(stage):
        writer(stage).produce(one.topic, b"x", partition=one.partition, on_delivery=lambda e, _: errors.append(e))
    writer(stage).flush(TIMEOUT_S)
    expect("acknowledged records", errors.count(None), len(many(stage)) * 3)


written = fixture(write_each)


def first_records(stage: Stage) -> None:
    writer(stage)
    with stage.timed():
        written(stage)


def second_records(stage: Stage) -> None:
    written(stage)
    with stage.timed():
        write_each(stage)


def metadata(stage: Stage) -> None:
    topics = set(many(stage))
    with stage.timed():
        for _ in range(20):
            found = stage.admin.list_topics(timeout=TIMEOUT_S)
    expect("missing topics", topics - set(found.topics), set())


def offsets(by_time: bool, stage: Stage) -> None:
    written(stage)
    asked = dict.fromkeys(every(stage), OffsetSpec.for_timestamp(1) if by_time else OffsetSpec.latest())
    with stage.timed():
        for _ in range(5):
            found = results(stage.admin.list_offsets(asked))
    expect("right offsets", sum(one.offset == 0 if by_time else one.offset > 0 for one in found), len(asked))


@fixture
def groups(stage: Stage) -> int:
    """Each group has offsets in ten topics. Returns the number of groups."""
    written(stage)
    for number in range(stage.count(20)):
        some = [TopicPartition(topic, partition, 0) for topic in many(stage)[number:][:10] for partition in range(3)]
        with Consumer({**stage.client, "group.id": f"listed-{number}"}) as consumer:
            consumer.commit(offsets=some, asynchronous=False)
    return stage.count(20)


def lists(of_groups: bool, by_console: bool, stage: Stage) -> None:
    count = groups(stage)
    kind, mark, wanted = ("group", "listed-", count) if of_groups else ("topic", many(stage)[0][:-1], len(many(stage)))
    if by_console:
        field = "group_id" if of_groups else "name"
        stage.time_page(f"/v1/{kind}s?prefix={mark}", f'"{field}":"{mark}', min(wanted, PAGE_ITEMS))
    else:
        stage.time_lines(f"oncelog {kind} list | grep ^{mark}", wanted)


def metrics(stage: Stage) -> None:
    groups(stage)
    stage.time_page("/metrics", "\noncelog_compaction_passes_total ", 1, "admin")


def delete(stage: Stage) -> None:
    written(stage)
    with stage.timed():
        results(stage.admin.delete_topics(many(stage), request_timeout=TIMEOUT_S))


REQUEST_ROWS = [
    Row("one record at a time, acks=all", partial(single_records, "all"), kafka=True),
    Row("one offset commit at a time", single_commits, kafka=True),
    Row("one record at a time, acks=1", partial(single_records, "1"), kafka=True),
    Row("create topics one by one", partial(create, 10, 1), kafka=True),
    Row("create topics at once", partial(create, 100, 200), kafka=True),
]
PARTITION_ROWS = [
    Row("first record in each partition", first_records, kafka=True),
    Row("second record in each partition", second_records, kafka=True),
    Row("metadata of all, 20 times", metadata, kafka=True),
    Row("latest offsets of all, 5 times", partial(offsets, False), kafka=True),
    Row("offsets of all by time, 5 times", partial(offsets, True), kafka=True),
    Row("topic list", partial(lists, False, False)),
    Row("group list", partial(lists, True, False)),
    Row("console: topics", partial(lists, False, True)),
    Row("console: groups", partial(lists, True, True)),
    Row("GET /metrics", metrics),
    # It must be the last, because it deletes the fixture.
    Row("delete topics at once", delete, kafka=True),
]
FAMILIES = [Family("requests", REQUEST_ROWS), Family("partitions", PARTITION_ROWS)]
