"""Feeds `Job.java`. Spark asks ListOffsets for the end of each batch, and fails unless its position gets there."""

import re
from collections.abc import Callable
from pathlib import Path

from checks import WAIT_S, until
from confluent_kafka import Producer
from frameworks.broker import Client, Record, outlast, servers
from frameworks.process import Process, java
from frameworks.scenarios import WORK, each_once, jar_version, play, same
from members import Change

TOPIC = "events"

broker = Client(servers())
command = java("conformance.Job", broker.address, TOPIC, WORK / "checkpoint", "")
command.insert(command.index("-cp"), f"@{Path(__file__).with_name('jvm.options')}")
job = Process("job", command, {"SPARK_LOCAL_IP": "127.0.0.1"})
committed: list[str] = []


def feed() -> None:
    values = [f"kept-{number}" for number in range(len(committed), len(committed) + 100)]
    broker.write(TOPIC, [Record(0, None, b"aborted")] * 20, commit=False)
    broker.write(TOPIC, [Record(0, None, value.encode()) for value in values])
    committed.extend(values)


def verify() -> str:
    """Spark repeats the batch that a kill has interrupted, so an offset may be printed twice."""

    def printed() -> list[str]:
        job.check_alive()
        lines = re.findall(r"^Offset:(\d+)\t(.*)\n", job.log.read_text(), re.MULTILINE)
        return list(dict(lines).values())

    until("the job prints the last record", lambda: committed[-1] in printed())
    each_once("the records", committed, printed())
    return f"{len(committed)} records"


def begin(name: str) -> Producer:
    settings = {"transactional.id": name, "transaction.timeout.ms": 900_000}
    producer = Producer({"bootstrap.servers": broker.address, **settings})
    producer.init_transactions(WAIT_S)
    producer.begin_transaction()
    producer.produce(TOPIC, name, partition=0)
    same("records that were not sent", 0, producer.flush(WAIT_S))
    return producer


def hidden_end() -> str:
    """The first batch ends with an aborted record, whose marker lies after an open transaction."""
    broker.start()
    broker.create(TOPIC, 1, {"isolation.level": "read_committed"})
    feed()
    aborted, still_open = begin("aborted"), begin("open")
    aborted.abort_transaction(WAIT_S)
    job.start()
    verify()
    still_open.abort_transaction(WAIT_S)
    feed()
    return verify()


def kill_all() -> str:
    feed()
    for process in (job, broker):
        process.kill()
    broker.start()
    feed()
    job.start()
    return verify()


def read_during(fault: Callable[[], Change]) -> str:
    """The job has records to read when the leader changes."""
    job.pause()
    feed()
    change = fault()
    change.await_vacancy()
    job.resume()
    return outlast(change, verify)


play(
    f"spark {jar_version('spark-sql_2.13')}",
    {"hidden-end": hidden_end, **broker.faults(read_during), "kill-all": kill_all},
)
