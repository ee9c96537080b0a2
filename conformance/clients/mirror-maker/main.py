"""MirrorMaker copies a topic that has aborted transactions. The copy must equal what was committed."""

import time
from collections.abc import Callable

import launch
from checks import WAIT_S, until
from confluent_kafka import TopicPartition
from confluent_kafka.admin import NewPartitions
from frameworks.broker import Client, Killable, Record, outlast, servers
from frameworks.connect import SOURCE_SETTINGS, WORKER_SETTINGS
from frameworks.process import Process, java, properties
from frameworks.scenarios import check, each_once, jar_version, play, same
from members import Change

TOPIC = "orders"
COPY = f"source.{TOPIC}"
HISTORY = "__transactions"
GROUP = "billing"
BEGAN_MS = int(time.time() * 1000)

source, target = Client(servers("source")), Client(servers("target"))
settings = {
    "clusters": "source,target",
    "source.bootstrap.servers": source.address,
    "target.bootstrap.servers": target.address,
    **{f"target.{name}": value for name, value in WORKER_SETTINGS.items()},
    "dedicated.mode.enable.internal.rest": "true",
    "listeners": f"http://127.0.0.1:{launch.reserve_port()}",
    "source.consumer.isolation.level": "read_committed",
    **{f"source->target.{name}": value for name, value in SOURCE_SETTINGS.items()},
    "source->target.enabled": "true",
    "source->target.groups": GROUP,
    # Heartbeats would start a second worker, for the opposite direction.
    "emit.heartbeats.enabled": "false",
    "sync.group.offsets.enabled": "true",
    "offset.lag.max": 0,
    # A worker starts only when its offsets topic has no open transaction, and so waits for this timeout after a kill.
    "target.producer.transaction.timeout.ms": 20_000,
    "replication.factor": 1,
    **{f"{topic}.topic.replication.factor": 1 for topic in ("checkpoints", "heartbeats", "offset-syncs")},
    **{
        f"{task}.interval.seconds": 2
        for task in ("refresh.topics", "refresh.groups", "sync.topic.configs", "sync.group.offsets", "emit.checkpoints")
    },
}
mirror = Process("mirror", java("org.apache.kafka.connect.mirror.MirrorMaker", properties("mirror", settings)))
committed: list[Record] = []


def feed() -> None:
    partitions = len(source.partitions(TOPIC))
    records = [
        Record(n % partitions, b"key %d" % n, b"order %d" % n if n % 50 else None, BEGAN_MS + n, (("n", b"%d" % n),))
        for n in range(len(committed), len(committed) + 600)
    ]
    source.write(TOPIC, [record._replace(value=b"aborted") for record in records[:30]], commit=False)
    source.write(TOPIC, records)
    committed.extend(records)


def verify() -> str:
    feed()
    copied = target.read_at_least(COPY, len(committed), [source, mirror])
    expected = sorted(committed, key=lambda record: record.partition)
    each_once(COPY, expected, (record._replace(offset=-1) for record in copied))
    return f"{len(committed)} records"


def copy() -> str:
    """Partitions, keys, values, timestamps and headers are kept. Of all topics, the history is left out."""
    source.start()
    target.start()
    source.create(TOPIC, 2, {"retention.ms": "86400000"})
    feed()
    mirror.start()
    figures = verify()
    check(not source.admin.list_topics(HISTORY, WAIT_S).topics[HISTORY].error, "the source has no history")
    copies = [name for name in target.admin.list_topics(timeout=WAIT_S).topics if name.startswith("source.")]
    same("copied topics", [COPY], [name for name in copies if not name.endswith(".internal")])
    return f"{figures}, {source.aborted(TOPIC)} aborted ones left out"


def topic_changes() -> str:
    same("retention of the copy", "86400000", target.config(COPY, "retention.ms"))
    source.configure(TOPIC, {"retention.ms": "172800000"})
    until("the copy has the new retention", lambda: target.config(COPY, "retention.ms") == "172800000")
    source.admin.create_partitions([NewPartitions(TOPIC, 3)])[TOPIC].result(WAIT_S)
    until("the copy has the new partition", lambda: len(target.partitions(COPY)) == 3)
    return verify()


def group_offsets() -> str:
    """A group that moves to the target skips nothing. It repeats nothing either if it had read to the end."""
    originals = [record for record in source.read(TOPIC) if record.partition == 0]

    def commit(count: int) -> None:
        with source.consumer(group=GROUP) as consumer:
            consumer.commit(offsets=[TopicPartition(TOPIC, 0, originals[count - 1].offset + 1)], asynchronous=False)

    def passed_in_target() -> int:
        with target.consumer(group=GROUP) as consumer:
            offset = consumer.committed([TopicPartition(COPY, 0)], WAIT_S)[0].offset
        return sum(record.partition == 0 and record.offset < offset for record in target.read(COPY))

    half = len(originals) // 2
    commit(half)
    until("the group has an offset in the target", passed_in_target)
    check(passed_in_target() <= half, "the group would skip records in the target")
    commit(len(originals))
    until("the group is at the end in the target", lambda: passed_in_target() == len(originals))
    return f"at the end of {len(originals)} records in both"


def lose_source(fault: Callable[[], Change]) -> str:
    """The source's leader changes while MirrorMaker has records left to read."""
    mirror.pause()
    feed()
    change = fault()
    change.await_vacancy()
    mirror.resume()
    return outlast(change, verify)


def interrupt(*processes: Killable) -> str:
    aborted_before = target.aborted(COPY)
    target.pause_in_transaction(COPY, [mirror], feed)
    for process in processes:
        process.kill()
    for process in processes:
        process.start()
    figures = verify()
    aborted = target.aborted(COPY) - aborted_before
    check(aborted > 0, "no transaction was interrupted")
    return f"{figures}, {aborted} aborted"


play(
    f"connect-mirror {jar_version('connect-mirror')}",
    {
        "copy": copy,
        "group-offsets": group_offsets,
        "topic-changes": topic_changes,
        **target.faults_in_transaction(COPY, [mirror], feed, verify),
        **{f"source-{name}": scenario for name, scenario in source.faults(lose_source).items()},
        "kill-restart": lambda: interrupt(mirror),
        "kill-all": lambda: interrupt(source, target, mirror),
    },
)
