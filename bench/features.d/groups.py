"""Rows of share groups, of rebalances, and of a broker with many groups."""

# mypy: disable-error-code="import-not-found"

import socket
import struct
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from confluent_kafka import Consumer, ShareConsumer
from orders import fill, orders
from stage import TIMEOUT_S, Family, Row, Stage, expect, fixture

from conformance.lib.checks import until

# A member learns of a rebalance from a heartbeat, so the default intervals would hide the broker's share of the time.
CLASSIC_HEARTBEAT_MS = 100
# In the consumer protocol, librdkafka gives up a heartbeat after one interval, which a busy machine must meet.
HEARTBEAT_MS = 1000
KAFKA_SETTINGS = [f"group.consumer.{least}heartbeat.interval.ms={HEARTBEAT_MS}" for least in ("", "min.")]
SETTINGS = [f"groups.consumer_heartbeat_interval_ms={HEARTBEAT_MS}"]
BALANCED_WITHIN_S = 30
IDLE_GROUPS = 4_000
OFFSET_COMMIT = 8


def share(stage: Stage) -> None:
    """The time begins with the first delivery, so it leaves out the joining."""
    given = orders(stage, 20_000)
    topic = fill(stage, given)
    stage.configure("group", topic, {"share.auto.offset.reset": "earliest"})
    with ShareConsumer({**stage.client, "group.id": topic, "max.poll.records": 500}) as consumer:
        consumer.subscribe([topic])
        found = until("the first records arrive", lambda: len(consumer.poll(0.1)), poll_s=0)
        with stage.timed():
            end_s = time.monotonic() + TIMEOUT_S
            while found < given.count and time.monotonic() < end_s:
                found += len(consumer.poll(0.1))
            errors = [error for error in consumer.commit_sync().values() if error]
    expect("records and errors", (found, errors), (given.count, []))


def rebalance(protocol: str, stage: Stage) -> None:
    """A group has 10 members at size 1, and the last of them joins in the measured time."""

    def member(owned: set[int]) -> None:
        with Consumer(settings) as consumer:
            consumer.subscribe(
                [topic],
                on_assign=lambda _, some: owned.update(one.partition for one in some),
                on_revoke=lambda _, some: owned.difference_update(one.partition for one in some),
            )
            while not stop.is_set():
                consumer.poll(0.5)

    def join() -> None:
        shares.append(set())
        pool.submit(member, shares[-1])

    def is_balanced() -> bool:
        return sum(map(len, shares)) == len(set[int]().union(*shares)) == 2 * count and min(map(len, shares)) >= 2

    count = max(2, stage.count(10))
    topic, shares, stop = stage.topic(2 * count), list[set[int]](), threading.Event()
    pool = stage.cleanup.enter_context(ThreadPoolExecutor(count))
    stage.cleanup.callback(stop.set)
    settings = {**stage.client, "group.id": topic, "group.protocol": protocol, "enable.auto.commit": False}
    if protocol == "classic":
        settings["heartbeat.interval.ms"] = CLASSIC_HEARTBEAT_MS
    for _ in range(count - 1):
        join()
    until("the group is balanced", is_balanced, BALANCED_WITHIN_S, poll_s=0.1)
    with stage.timed():
        join()
        until("the group is balanced again", is_balanced, BALANCED_WITHIN_S, poll_s=0.002)


@fixture
def idle_groups(stage: Stage) -> str:
    """Each group has an offset in the same partition. A client library would need a consumer for each."""

    def text(name: str) -> bytes:
        return struct.pack(">h", len(name)) + name.encode()

    topic = stage.topic(1)
    stage.shell(f"seq 10 | oncelog produce {topic}")
    offsets = struct.pack(">i", 1) + text(topic) + struct.pack(">iiq", 1, 0, 5) + text("")
    with socket.create_connection(("127.0.0.1", stage.server.port)) as connection, connection.makefile("rb") as reader:
        for number in range(stage.count(IDLE_GROUPS)):
            member = struct.pack(">i", -1) + text("") + struct.pack(">q", -1)
            request = struct.pack(">hhi", OFFSET_COMMIT, 2, number) + text("") + text(f"g-{number}") + member + offsets
            connection.sendall(struct.pack(">i", len(request)) + request)
            expect("the error code", reader.read(int.from_bytes(reader.read(4)))[-2:], bytes(2))
    return topic


def list_groups(stage: Stage) -> None:
    idle_groups(stage)
    stage.time_lines("oncelog group list | grep ^g-", stage.count(IDLE_GROUPS))


def trace(stage: Stage) -> None:
    stage.time_lines(f"oncelog trace {idle_groups(stage)}:0:7 | grep ':0:7'", 1)


def scrape(stage: Stage) -> None:
    idle_groups(stage)
    stage.time_page("/metrics", "# TYPE oncelog_group_lag_records ", 1, "admin")


IDLE = [
    Row("group list, many groups", list_groups),
    Row("trace, many groups", trace, "trace"),
    Row("scrape, many groups", scrape),
]
ROWS = [
    Row("share group", share, kafka=True),
    *(Row(f"rebalance, {name} protocol", partial(rebalance, name), kafka=True) for name in ("classic", "consumer")),
]
FAMILIES = [Family("groups", ROWS, SETTINGS), Family("idle-groups", IDLE, ["durability=relaxed"])]
