"""Each framework must restore its table from a quiet changelog whose last record is an expired tombstone."""

import json
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from importlib.metadata import version
from pathlib import Path

from checks import WAIT_S, until
from frameworks.broker import Client, Record, outlast, servers
from frameworks.process import Process
from frameworks.scenarios import CACHE, WORK, play, same
from members import Change

HERE = Path(__file__).parent
SHORTEST = {
    "delete.retention.ms": "0",
    "max.compaction.lag.ms": "1",
    "segment.ms": "1",
    "min.cleanable.dirty.ratio": "0",
}

broker = Client(servers())


def changelog(name: str) -> str:
    (topic,) = (one for one in broker.admin.list_topics(timeout=WAIT_S).topics if name in one and "changelog" in one)
    return topic


applications = {
    name: Process(name, [sys.executable, HERE / f"{name}_table.py", broker.address, WORK / name])
    for name in ("quix", "faust")
}


def tell(name: str, do: str, key: str, value: int = 0) -> int:
    """Returns the number of answers that there will be with this one."""
    answered = len(broker.read(f"{name}-values"))
    command = json.dumps({"do": do, "key": key, "value": value}).encode()
    broker.write(f"{name}-commands", [Record(0, key.encode(), command)])
    return answered + 1


def answer(name: str, count: int) -> object:
    return json.loads(broker.read_at_least(f"{name}-values", count, [applications[name]])[-1].value)["value"]


def restores(name: str) -> str:
    state, application = WORK / name, applications[name]

    def ask(do: str, key: str, value: int = 0) -> object:
        return answer(name, tell(name, do, key, value))

    broker.create(f"{name}-commands", 1)
    broker.create(f"{name}-values", 1)
    application.start()
    commands = [("set", "a", 1), ("set", "b", 2), ("set", "c", 3), ("delete", "c"), ("set", "a", 4), ("delete", "b")]
    for command in commands:
        ask(*command)
    topic = changelog(name)
    broker.read_at_least(topic, len(commands))
    application.stop()
    shutil.rmtree(state, ignore_errors=True)
    broker.configure(topic, SHORTEST)
    # Both tombstones expire in the same pass, and only the last one stays.
    until(f"{topic} is compacted", lambda: len(broker.read(topic)) <= 2)
    same("the changelog", [(4, True), (5, False)], [(one.offset, bool(one.value)) for one in broker.read(topic)])
    application.start()
    same("the restored table", [4, None, None], [ask("get", key) for key in "abc"])
    return "6 records compacted to 2"


def quix() -> str:
    broker.start()
    return restores("quix")


def faust() -> str:
    broker.create("faust-table-changelog", 1)
    broker.configure("faust-table-changelog", {"cleanup.policy": "compact"})
    return restores("faust")


def kafka_go() -> str:
    command = [CACHE / "reader", broker.address, changelog("quix")]
    offsets = subprocess.check_output(command, text=True).split()
    same("the delivered offsets", ["4", "5"], offsets)
    return "2 records, each once"


def answer_during(fault: Callable[[], Change]) -> str:
    """Both applications have a command to work on when the leader changes."""
    for application in applications.values():
        application.pause()
    counts = {name: tell(name, "get", "a") for name in applications}
    change = fault()
    change.await_vacancy()
    for application in applications.values():
        application.resume()

    def verify() -> str:
        for name, count in counts.items():
            same(f"the answer of {name}", 4, answer(name, count))
        return f"{len(counts)} answers"

    return outlast(change, verify)


KAFKA_GO = re.search(r"kafka-go v(\S+)", (HERE / "reader" / "go.mod").read_text())[1]
play(
    f"quixstreams {version('quixstreams')} faust-streaming {version('faust-streaming')} kafka-go {KAFKA_GO}",
    {"quix": quix, "kafka-go": kafka_go, "faust": faust, **broker.faults(answer_during)},
)
