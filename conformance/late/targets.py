"""Brokers behind the proxy, and how the runs of a client are played on them and judged."""

import asyncio
import contextlib
import itertools
import time
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from pathlib import Path
from typing import TypeVar

from checks import WAIT_S, CheckFailed
from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from late import drivers
from late.cases import Case, Point, Way
from late.proxy import HOST, Proxy
from late.runs import IN_PARTITIONS, HonestProgram, Program, Run
from launch import Broker, reserve_port

P = TypeVar("P", bound=Program)

# Runs mostly wait for their library's timers.
SIDE_BY_SIDE = 40
OUT_PARTITIONS = 2
_NUMBERS = itertools.count()


def behind_proxy(brokers: Iterable[Broker]) -> dict[int, int]:
    """Makes brokers that have yet to start advertise ports of the proxy, and returns its routes."""
    routes = {}
    for broker in brokers:
        port = reserve_port()
        routes[port] = broker.port
        broker.settings.remove(f"listeners.external.advertised={broker.address}")
        broker.settings.append(f"listeners.external.advertised={HOST}:{port}")
    return routes


class Stage:
    """One driver, and a running proxy."""

    def __init__(self, proxy: Proxy, driver: drivers.Driver, bootstrap: str) -> None:
        self.proxy, self.driver = proxy, driver
        self.settings = {"bootstrap.servers": bootstrap, "log_level": 2}
        self.runs: list[Run] = []

    def honest_program(self, seed: int, delay_s: float) -> HonestProgram:
        program = HonestProgram(f"run-{next(_NUMBERS)}", self.driver, seed, delay_s)
        self.proxy.faults[program.name] = program
        return program

    def add(self, case: Case, point: Point | None = None, way: Way | None = None) -> Run:
        run = Run(f"run-{next(_NUMBERS)}", self.driver, case, point, way or Way())
        self.proxy.faults[run.name] = run
        self.runs.append(run)
        return run

    async def play(self, runs: Sequence[Run], between: Callable[[], object] | None = None) -> None:
        """`between` is called once, when all runs hold their request and none has begun its next transaction."""
        room = asyncio.Semaphore(SIDE_BY_SIDE)

        async def play_parts(*parts: Callable[[Run], Awaitable[None]]) -> None:
            async def play_one(run: Run) -> None:
                async with room:
                    for part in parts:
                        await part(run)

            await asyncio.gather(*map(play_one, runs))

        if between:
            await play_parts(Run.play_first)
            await asyncio.to_thread(between)
            await play_parts(Run.play_rest)
        else:
            await play_parts(Run.play_first, Run.play_rest)

    async def damage(self, programs: Sequence[P]) -> dict[P, list[str]]:
        records = await asyncio.to_thread(self._records)
        offsets = await asyncio.to_thread(self._offsets, [program.name for program in programs])
        return {program: program.damage(records, offsets[program.name]) for program in programs}

    async def wrong_runs(self) -> list[str]:
        baselines = {run.case: run for run in self.runs if not run.point}
        damage = await self.damage(self.runs)
        findings = {run: damage[run] + run.faults(baselines[run.case]) for run in self.runs}
        return [f"{run}: {'; '.join(found)}" for run, found in findings.items() if found]

    def create_topics(self) -> None:
        admin = AdminClient(self.settings)
        if "out" not in admin.list_topics(timeout=WAIT_S).topics:
            topics = [NewTopic("out", OUT_PARTITIONS), NewTopic("in", IN_PARTITIONS)]
            for created in admin.create_topics(topics).values():
                created.result(WAIT_S)

    def _records(self) -> Counter[str]:
        """Reads up to a record that it appends to each partition, which an open transaction would hide."""
        end = f"end-{next(_NUMBERS)}"
        producer = Producer({**self.settings, "enable.idempotence": True})
        for partition in range(OUT_PARTITIONS):
            producer.produce("out", end, partition=partition)
        producer.flush(WAIT_S)
        records: Counter[str] = Counter()
        deadline = time.monotonic() + WAIT_S
        reading = {"group.id": "reader", "isolation.level": "read_committed", "enable.auto.commit": False}
        with contextlib.closing(Consumer({**self.settings, **reading, "fetch.wait.max.ms": 50})) as consumer:
            consumer.assign([TopicPartition("out", partition, 0) for partition in range(OUT_PARTITIONS)])
            while records[end] < OUT_PARTITIONS:
                if time.monotonic() > deadline:
                    raise CheckFailed("a read_committed consumer does not reach the end")
                for message in consumer.consume(1000, 0.05):
                    if message.error():
                        raise CheckFailed(f"the consumer has failed: {message.error()}")
                    records[message.value().decode()] += 1
        return records

    def _offsets(self, groups: Sequence[str]) -> dict[str, dict[int, int]]:
        admin = AdminClient(self.settings)
        answers = {}
        for group in groups:
            asked = [ConsumerGroupTopicPartitions(group)]
            answers |= admin.list_consumer_group_offsets(asked, require_stable=True, request_timeout=WAIT_S)
        return {
            group: {one.partition: one.offset for one in answer.result().topic_partitions if one.offset >= 0}
            for group, answer in answers.items()
        }


@contextlib.asynccontextmanager
async def staged(routes: dict[int, int], command: Sequence[str | Path], log: Path) -> AsyncIterator[Stage]:
    """Of a cluster, clients know only the brokers after the first, which begin as followers."""
    ports = list(routes)
    bootstrap = ",".join(f"{HOST}:{port}" for port in ports[1:] or ports)
    proxy = Proxy(routes)
    async with proxy.listening(), drivers.running([*command, bootstrap], log) as driver:
        stage = Stage(proxy, driver, bootstrap)
        await asyncio.to_thread(stage.create_topics)
        yield stage
