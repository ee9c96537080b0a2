"""Traces one compaction, and then repeats it with a SIGKILL at each of its changes to the partition's directory."""

import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from checks import WAIT_S, until
from frameworks.broker import Client, Record, servers
from frameworks.scenarios import WORK, check, same

TOPIC = "table"
COMPACT = {"cleanup.policy": "compact", "max.compaction.lag.ms": "1", "delete.retention.ms": "0"}
DATA, SAVED, TRACE = WORK / "broker", WORK / "saved", WORK / "trace"
CALL = re.compile(rf'(\w+)\(\d+, "({TOPIC}-0/[^"]+)"(.*)')

Table = dict[bytes | None, bytes]


def fill(broker: Client) -> Table:
    """Writes commits, aborts and tombstones into several segments. Returns the values that must survive."""
    broker.create(TOPIC, 1, {"internal.segment.bytes": "500", "retention.ms": "-1"})
    for number in range(12):
        commits = number % 3 != 1
        value = b"%d" % number if commits else b"aborted"
        changes = [(b"key-%d" % ((number * 3 + n) % 7), value if (number + n) % 5 else None) for n in range(3)]
        broker.write(TOPIC, [Record(0, *change) for change in changes], commits)
    return latest(broker)


def latest(broker: Client) -> Table:
    records = broker.read(TOPIC)
    check(all(record.value != b"aborted" for record in records), "an aborted record is shown")
    values = {record.key: record.value for record in records}
    return {key: value for key, value in values.items() if value is not None}


def await_compacted(broker: Client, table: Table) -> None:
    until("only the latest values are left", lambda: len(broker.read(TOPIC, "read_uncommitted")) == len(table))
    same("the table after compaction", table, latest(broker))


@contextmanager
def compacting(broker: Client, *options: str) -> Iterator["subprocess.Popen[bytes]"]:
    """Starts the broker on the saved directory, and has it compact the topic under strace."""
    shutil.rmtree(DATA)
    shutil.copytree(SAVED, DATA)
    subprocess.run([os.environ["BROKER_BIN"], "verify", "--accept-copy", "--final", DATA], check=True, capture_output=True)
    broker.start()
    broker.read(TOPIC)
    command = ["strace", "-f", "-o", str(TRACE), "-p", str(broker.leader.pid), *options]
    with subprocess.Popen(command, stderr=subprocess.PIPE) as tracer:
        try:
            assert tracer.stderr
            check(any(b"attached" in line for line in tracer.stderr), "strace cannot attach to the broker")
            broker.configure(TOPIC, COMPACT)
            yield tracer
        finally:
            broker.leader.end()


def changes() -> list[tuple[str, str]]:
    """The first call of each kind on each path, without the calls that only open a file."""
    calls = [call.groups() for call in map(CALL.search, TRACE.read_text().splitlines()) if call]
    return list(dict.fromkeys((name, path) for name, path, rest in calls if name != "openat" or "O_CREAT" in rest))


def main() -> None:
    broker = Client(servers())
    broker.start()
    table = fill(broker)
    broker.leader.stop()
    shutil.copytree(DATA, SAVED)
    with compacting(broker, "-e", "trace=openat,/^renameat,unlinkat"):
        await_compacted(broker, table)
    steps = changes()
    check(any(path.endswith(".swap") for _, path in steps), "the trace has no swap")
    for name, path in steps:
        with compacting(broker, "-P", path, "-e", f"inject={name}:signal=KILL") as tracer:
            tracer.wait(WAIT_S)
            check("killed by SIGKILL" in TRACE.read_text(), f"the broker was not killed at {name} {path}")
        broker.start()
        same(f"the table after a kill at {name} {path}", table, latest(broker))
        await_compacted(broker, table)
        broker.kill()
        print("survived a kill at", name, path, flush=True)
    print(f"{len(steps)} kills, no difference")


main()
