"""The records of the rows that move many, as a file and as a topic."""

# mypy: disable-error-code="import-not-found"

import random
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from confluent_kafka import TopicPartition
from confluent_kafka.admin import OffsetSpec
from stage import Stage, expect, fixture, results

AT_SIZE_ONE = 200_000
# One order in a thousand has this text, and every order has the status `paid`.
RARE = "sku-rare"


@dataclass(frozen=True)
class Orders:
    # Each line has a key, a tab, and about 220 bytes of JSON.
    path: Path
    count: int
    keys: int
    rare: int


@cache
def _write(folder: Path, count: int) -> Orders:
    made = Orders(folder / f"orders-{count}.txt", count, keys=max(1, count // 4), rare=len(range(0, count, 1000)))
    bits, cities = random.Random(1).getrandbits, ["Köln", "Lyon", "Osaka", "Quito"]
    with made.path.open("w", encoding="utf-8") as file:
        for n in range(count):
            sku = f"sku-{bits(10)}" if n % 1000 else RARE
            file.write(
                f'k{n % made.keys}\t{{"order": {n}, "customer": {{"id": {bits(17)}, "city": "{cities[bits(2)]}"}}, '
                f'"status": "paid", "cents": {bits(20)}, "token": "{bits(128):032x}", '
                f'"items": [{{"sku": "{sku}", "n": 1}}, {{"sku": "sku-{bits(10)}", "n": 2}}]}}\n'
            )
    return made


def orders(stage: Stage, at_size_one: int = AT_SIZE_ONE) -> Orders:
    return _write(stage.inputs, stage.count(at_size_one))


def kcat_writes(topic: str, path: Path, codec: str = "none") -> str:
    return f"kcat -P -t {topic} -K '\\t' -X compression.codec={codec} -X enable.idempotence=true -l {path}"


def stored(stage: Stage, topic: str, partitions: int = 3) -> int:
    """Returns the sum of the topic's end offsets."""
    asked = {TopicPartition(topic, partition): OffsetSpec.latest() for partition in range(partitions)}
    return sum(found.offset for found in results(stage.admin.list_offsets(asked)))


def fill(stage: Stage, given: Orders, codec: str = "none", partitions: int = 3) -> str:
    topic = stage.topic(partitions)
    stage.shell(kcat_writes(topic, given.path, codec))
    expect("records", stored(stage, topic, partitions), given.count)
    return topic


@fixture
def filled(stage: Stage) -> str:
    return fill(stage, orders(stage))


def time_writing(stage: Stage, line: str, topic: str, path: Path, count: int) -> None:
    with stage.timed([path], writes_bytes=path.stat().st_size):
        stage.shell(line)
    expect("records", stored(stage, topic), count)
