"""Rows that read what many small transactions have left: their records, their history, and its audit."""

# mypy: disable-error-code="import-not-found"

import json
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from typing import Any

from confluent_kafka import Consumer, Producer, TopicPartition
from stage import KCAT_READS, TIMEOUT_S, Family, Row, Stage, expect, fixture

PRODUCERS = 10
GROUP = "billing"


@dataclass(frozen=True)
class Written:
    topic: str
    commits: int
    aborts: int
    # The topic that the transactions have read, if any.
    source: str = ""


def transact(stage: Stage, topic: str, outcomes: list[bool], write: Callable[[Any, int, int], None]) -> tuple[int, int]:
    """Each producer has a transaction for each outcome. Returns the numbers of all commits and of all aborts.

    `write` gets the producer, its number, and the number of its commits so far.
    """

    def run(number: int) -> None:
        name = f"{topic}-{number}"
        producer = Producer({**stage.client, "transactional.id": name, "linger.ms": 0, "retry.backoff.ms": 1})
        producer.list_topics(topic, TIMEOUT_S)
        producer.init_transactions(TIMEOUT_S)
        commits = 0
        for is_commit in outcomes:
            producer.begin_transaction()
            write(producer, number, commits)
            # An abort would drop the records that are not sent yet.
            producer.flush(TIMEOUT_S)
            (producer.commit_transaction if is_commit else producer.abort_transaction)(TIMEOUT_S)
            commits += is_commit

    with ThreadPoolExecutor(PRODUCERS) as pool:
        list(pool.map(run, range(PRODUCERS)))
    return PRODUCERS * outcomes.count(True), PRODUCERS * outcomes.count(False)


@fixture
def ledger(stage: Stage) -> Written:
    """A group copies each order to an invoice. One transaction in five is aborted, and its work is repeated."""

    def write(producer: Any, number: int, done: int) -> None:
        producer.produce(invoices, b'{"n":%d}' % done, f"{number}-{done}", partition=number % 3)
        producer.send_offsets_to_transaction([TopicPartition(source, number, done + 1)], group, TIMEOUT_S)

    outcomes = [False, True, True, True, True] * stage.count(20)
    source, invoices, producer = stage.topic(PRODUCERS), stage.topic(), Producer(stage.client)
    producer.list_topics(source, TIMEOUT_S)
    for number in range(PRODUCERS):
        for order in range(outcomes.count(True)):
            producer.produce(source, b'{"n":%d}' % order, f"{number}-{order}", partition=number)
        producer.flush(TIMEOUT_S)
    with Consumer({**stage.client, "group.id": GROUP}) as consumer:
        group = consumer.consumer_group_metadata()
    return Written(invoices, *transact(stage, invoices, outcomes, write), source)


@fixture
def aborted(stage: Stage) -> Written:
    """Nine transactions in ten are aborted, all in one partition."""
    topic, outcomes = stage.topic(1), [*[False] * 9, True] * stage.count(10)
    return Written(topic, *transact(stage, topic, outcomes, lambda producer, *_: producer.produce(topic, b"x" * 200)))


@fixture
def transfers(stage: Stage, partitions: int) -> Written:
    """Each transaction has two records, and the transactions go round all partitions."""

    def write(producer: Any, number: int, done: int) -> None:
        for side in range(2):
            partition = ((done * PRODUCERS + number) * 2 + side) % partitions
            producer.produce(topic, b'{"n":%d}' % done, partition=partition)

    topic = stage.topic(partitions)
    return Written(topic, *transact(stage, topic, [True] * stage.count(50), write))


def reads(made: Callable[[Stage], Written], line: str, lines_of_commit: int = 1) -> Callable[[Stage], None]:
    return lambda stage: stage.time_lines(line.format(made(stage).topic), made(stage).commits * lines_of_commit)


def history(stage: Stage) -> None:
    stage.time_lines("oncelog txn history --json --limit 0", ledger(stage).commits + ledger(stage).aborts)


def audit(flags: str, passed: bool, stage: Stage) -> None:
    commits = ledger(stage).commits
    with stage.timed():
        said = stage.shell(f"oncelog group audit {GROUP} --json {flags}")
    expect("counted inputs", json.loads(said)["passed"], commits if passed else 0)


def follows(line: str, stage: Stage) -> None:
    """Follows one of the oldest orders, which one transaction has read."""
    stage.time_lines(f"oncelog {line} {ledger(stage).source}:0:1 | grep committed", 1)


def page(path: str, mark: str, wanted: int) -> Callable[[Stage], None]:
    return lambda stage: stage.time_page(path.format(ledger(stage).source), mark, wanted)


def whole(partitions: int) -> Family:
    def made(stage: Stage) -> Written:
        return transfers(stage, partitions)

    rows = [
        Row(f"consume {flag}, {partitions} partitions", reads(made, f"oncelog consume {{}} {flag}", lines), needs)
        for flag, lines, needs in (("--json", 2, ""), ("--whole-transactions", 1, "consume --whole-transactions"))
    ]
    return Family(f"whole-{partitions}", rows)


HISTORY = [
    Row("kcat -C of small transactions", reads(ledger, KCAT_READS + " -t {}")),
    Row("consume of small transactions", reads(ledger, "oncelog consume {}")),
    Row("txn history --json", history, "txn history"),
    Row("txn show --input", partial(follows, "txn show --input"), "txn show --input"),
    Row("trace", partial(follows, "trace"), "trace"),
    Row("group audit --offsets-only", partial(audit, "--offsets-only", False), "group audit"),
    Row("group audit --match key", partial(audit, "--match key", True), "group audit"),
    Row("console: transactions", page("/v1/transactions", '"transactional_id"', PRODUCERS), is_fixed=True),
    Row("console: a group", page(f"/v1/groups/{GROUP}", '"committed_offset"', PRODUCERS), is_fixed=True),
    Row("console: history", page("/v1/history?limit=50", '"outcome"', 50), "txn history", is_fixed=True),
    Row("console: audit", page(f"/v1/groups/{GROUP}/audit?match=key", '"exit_code":0', 1), "group audit"),
    Row("console: trace", page("/v1/trace?record={}:0:1", '"outcome":"committed"', 1), "trace"),
]
ABORTS = [
    Row("kcat -C over many aborts", reads(aborted, KCAT_READS + " -t {}"), kafka=True),
    Row("consume over many aborts", reads(aborted, "oncelog consume {}")),
]
FAMILIES = [Family("history", HISTORY), Family("aborts", ABORTS), *map(whole, (3, 64, 1000))]
