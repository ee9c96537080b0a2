"""Times each feature through each of its interfaces, at two sizes. Nothing else should be running.

It prints each sample to stderr, and then tables of the medians. The brokers' data is in TMPDIR, which needs about 3 GB
for each build. The exit code is 1 if a row has failed.
"""

import argparse
import contextlib
import resource
import signal
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

import groups
import partitions
import records
import schemas
import tables
import transactions
from stage import Family, Row, Stage

from bench import servers
from conformance.lib.launch import Broker

FAMILIES = [*records.FAMILIES, *schemas.FAMILIES, *partitions.FAMILIES, *groups.FAMILIES, *transactions.FAMILIES]
KAFKA_SETTINGS = [
    servers.SHORT_BACKOFF,
    "share.coordinator.state.topic.replication.factor=1",
    "share.coordinator.state.topic.min.isr=1",
    *groups.KAFKA_SETTINGS,
]


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="bench/features", description=__doc__)
    add = parser.add_argument
    add("--oncelog", action="append", metavar="NAME=PATH", help="a build; may be repeated (default: a release build)")
    add("--kafka", action="store_true", help="also run the rows that need only Kafka's protocol on Apache Kafka")
    add("--rounds", type=int, default=1, metavar="N", help="the samples of each row (default: 1)")
    add("--sizes", default=[1, 10], type=lambda text: sorted({*map(int, text.split(","))}), help="default: 1,10")
    add("--scale", type=float, default=1, metavar="F", help="multiply all sizes by F, such as 0.01 for a trial")
    add("--only", default="", metavar="WORD,WORD", help="run only the rows whose name or family contains one of these")
    options = parser.parse_args()
    if min(options.rounds, options.scale, *options.sizes) <= 0:
        parser.error("--rounds, --sizes and --scale must be above 0")
    words = options.only.lower().split(",")
    options.rows = [
        (family, row)
        for family in FAMILIES
        for row in family.rows
        if any(word in family.name or word in row.name.lower() for word in words)
    ]
    if not options.rows:
        parser.error(f"--only selects no row; the families are {', '.join(family.name for family in FAMILIES)}")
    builds = [build.partition("=") for build in options.oncelog or [f"oncelog={servers.find_oncelog()}"]]
    options.builds = {name: Path(path).resolve() for name, _, path in builds if Path(path).is_file()}
    if len(options.builds) < len(builds) or tables.KAFKA in options.builds:
        parser.error("each --oncelog needs a name of its own and a program, such as old=/usr/bin/oncelog")
    return options


def has(program: Path, feature: str) -> bool:
    """Returns whether the help knows a command and its flags, such as `consume --search`."""
    command, *flags = feature.split(" --")
    shown = subprocess.run([program, *command.split(), "--help"], capture_output=True, text=True).stdout
    return f" {command} " in shown and all(f"--{flag}" in shown for flag in flags)


class Run:
    def __init__(self, options: argparse.Namespace, inputs: Path) -> None:
        self.options, self.inputs = options, inputs
        self.samples: tables.Samples = {}

    def chosen(self, only_of_kafka: bool = False) -> Iterator[tuple[Family, list[Row]]]:
        for family in FAMILIES:
            if rows := [row for of, row in self.options.rows if of is family and (row.kafka or not only_of_kafka)]:
                yield family, rows

    @contextlib.contextmanager
    def oncelog(self, program: Path, family: Family, size: int) -> Iterator[Stage]:
        with servers.scratch() as folder:
            settings = [*family.settings, *(servers.TLS if family.has_tls else [])]
            broker = Broker([program, "serve"], folder / "data", folder / "oncelog.log", settings)
            broker.cwd = folder
            try:
                broker.start()
                authority = broker.data / "certs/ca.crt" if family.has_tls else None
                server = servers.Server(broker.port, broker.pid, broker.data, authority)
                with Stage(server, broker, self.inputs, size, self.options.scale) as stage:
                    yield stage
            finally:
                broker.end()

    def sample(self, name: str, stage: Stage, row: Row, is_warm_up: bool = False) -> None:
        found: tables.Sample = tables.ABSENT
        try:
            if not row.needs or has(self.options.builds[name], row.needs):
                found = stage.measure(row)
        except Exception as problem:
            print(f"{type(problem).__name__}: {problem}", file=sys.stderr)
            found = tables.FAILED
        if not is_warm_up:
            self.samples.setdefault((row.name, name, stage.size), []).append(found)
        said = f"{name} x{stage.size}{' (warm-up)' if is_warm_up else ''}, {row.name}: {tables.cell(found)}"
        print(time.strftime("%H:%M:%S"), said, file=sys.stderr, flush=True)

    def take_turns(self, names: Sequence[str], size: int) -> None:
        """Each family has a new broker of each build, and the builds take turns at each row."""
        for family, rows in self.chosen():
            with contextlib.ExitStack() as stack:
                stages = [stack.enter_context(self.oncelog(self.options.builds[name], family, size)) for name in names]
                for row in rows:
                    for name, stage in zip(names, stages, strict=True):
                        self.sample(name, stage, row)

    def measure_kafka(self) -> None:
        """One process takes all samples, after a pass at the largest size in which the JVM compiles its code."""
        servers.install_kafka()
        with servers.kafka(KAFKA_SETTINGS, self.inputs / "kafka.log") as server:
            for turn, size in enumerate([self.options.sizes[-1], *self.options.sizes * self.options.rounds]):
                for _, rows in self.chosen(only_of_kafka=True):
                    with Stage(server, None, self.inputs, size, self.options.scale) as stage:
                        for row in rows:
                            self.sample(tables.KAFKA, stage, row, is_warm_up=turn == 0)


def main() -> int:
    options = parse_options()
    # The servers must be stopped on these signals too.
    for stop in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(stop, lambda number, _: sys.exit(128 + number))
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    with servers.scratch() as inputs:
        run, names = Run(options, inputs), list(options.builds)
        try:
            for _ in range(options.rounds):
                for size in options.sizes:
                    run.take_turns(names, size)
                names.append(names.pop(0))
            if options.kafka and any(run.chosen(only_of_kafka=True)):
                run.measure_kafka()
        finally:
            print(tables.markdown(run.samples, [row for _, row in options.rows], options.sizes), flush=True)
    return int(any(tables.FAILED in samples for samples in run.samples.values()))


if __name__ == "__main__":
    sys.exit(main())
