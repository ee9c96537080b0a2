"""Builds the programs that the benchmarks need, and runs the brokers of bench/compare."""

import contextlib
import functools
import os
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

BENCH = Path(__file__).resolve().parent
CONFORMANCE = BENCH.parent / "conformance"
if TYPE_CHECKING:
    from conformance.lib.checks import CheckFailed as CheckFailed
    from conformance.lib.checks import until
    from conformance.lib.database import Database
    from conformance.lib.launch import Broker, Process, reserve_port
else:
    sys.path.append(str(CONFORMANCE / "lib"))
    from checks import CheckFailed as CheckFailed
    from checks import until
    from database import Database
    from launch import Broker, Process, reserve_port

SHORT_BACKOFF = "add.partitions.to.txn.retry.backoff.ms=1"
FLUSH_EACH = "log.flush.interval.messages=1"
TLS = ("listeners.external.protocol=SSL", "tls.dev_certs=true")
# Otherwise Kafka would remove the files of one load a minute later, in the measured time of another.
PROMPT_DELETION = ("log.segment.delete.delay.ms=500", "log.initial.task.delay.ms=500")


@dataclass(frozen=True)
class Server:
    port: int
    # It is 0 for several brokers, because the CPU and memory of one would mislead.
    pid: int
    data: Path
    # The certificate that its clients must trust, if it has TLS.
    authority: Path | None = None

    def reset_peak(self) -> None:
        if self.pid:
            Path(f"/proc/{self.pid}/clear_refs").write_text("5")

    def peak_mib(self) -> float:
        _, found, rest = Path(f"/proc/{self.pid}/status").read_text().partition("VmHWM:")
        if not found:
            raise CheckFailed("the broker has ended")
        return int(rest.split()[0]) / 1024

    def compiling_s(self) -> float:
        """Returns the CPU time of the compilers in all nodes of a Kafka."""
        pids = [int(path.read_text()) for path in self.data.parents[1].glob("*/pid")]
        threads = [path.read_text() for pid in pids for path in Path(f"/proc/{pid}/task").glob("*/stat")]
        ticks = sum(int(stat.rpartition(")")[2].split()[11]) for stat in threads if "CompilerThre" in stat)
        return ticks / os.sysconf("SC_CLK_TCK")

    def await_removal(self, topic: str) -> None:
        until("Kafka has removed the files of a load", lambda: not any(self.data.glob(f"{topic}-*")))


def _shell(library: str, script: str) -> str:
    command = ["bash", "-c", f'set -e; . "$0"; {script}', str(CONFORMANCE / "lib" / library)]
    return subprocess.check_output(command, text=True).strip()


def find_oncelog() -> Path:
    """Returns $ONCELOG_BINARY, or else makes a release build."""
    return Path(_shell("launch.sh", 'find_broker release; echo "$broker"'))


def install_kafka() -> str:
    """Returns its version."""
    jars = Path(_shell("jvm/build.sh", 'kafka_jars >&2; echo "$kafka"'))
    return next(jars.glob("kafka-clients-*.jar")).stem.removeprefix("kafka-clients-")


def install_postgres() -> None:
    _shell("install.sh", "install_postgres")


def build_txbench(folder: Path) -> Path:
    subprocess.run(["go", "build", "-C", BENCH / "txbench", "-buildvcs=false", "-o", folder / "txbench"], check=True)
    return folder / "txbench"


@functools.cache
def aborting_client(library: str) -> list[str]:
    """Installs a library other than txbench's, and returns the command of its load."""
    cache = 'CACHE=${ONCELOG_CONFORMANCE_CACHE:-$HOME/.cache/oncelog-conformance}'
    if library == "java":
        script = f'{cache}/java/lib; jars "$CACHE" "$jvm/../../clients/java/pom.xml"; echo "$CACHE"'
        quiet = "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"
        return ["java", quiet, "-cp", f"{_shell('jvm/build.sh', script)}/*", str(BENCH / "aborts/WithJava.java")]
    script = f'{cache}/pytest; python_environment "$(dirname "$0")/../requirements.txt"; echo "$python"'
    return [_shell("install.sh", script), "-B", str(BENCH / "aborts/with_python.py"), library]


def build_floor(folder: Path) -> Path:
    subprocess.run(["cc", "-O2", "-march=native", "-pthread", BENCH / "floor.c", "-o", folder / "floor"], check=True)
    return folder / "floor"


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def is_free(port: int) -> bool:
    with contextlib.suppress(OSError), socket.socket() as probe:
        probe.bind(("127.0.0.1", port))
        return True
    return False


def _await_port(process: Process, port: int) -> None:
    def is_up() -> bool:
        process.check_alive()
        return is_listening(port)

    until(f"{process.name} listens", is_up)


@contextlib.contextmanager
def scratch(parent: str | None = None) -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="oncelog-bench.", dir=parent) as folder:
        yield Path(folder)


@contextlib.contextmanager
def oncelog(
    program: Path, settings: Sequence[str], log: Path, has_tls: bool, parent: str | None = None
) -> Iterator[Server]:
    with scratch(parent) as folder:
        broker = Broker([program, "serve"], folder / "data", log, [*settings, *(TLS if has_tls else [])])
        # The broker would load an oncelog.toml of the caller's folder.
        broker.cwd = folder
        try:
            broker.start()
            yield Server(broker.port, broker.pid, broker.data, broker.data / "certs/ca.crt" if has_tls else None)
        finally:
            broker.end()


@contextlib.contextmanager
def cluster(program: Path, settings: Sequence[str], log: Path, has_tls: bool) -> Iterator[Server]:
    """Runs one broker. Its cache and bucket are in memory, so that PostgreSQL has the disk to itself."""
    with (
        scratch("/dev/shm") as bucket,
        Database(log.with_name("postgres.log")) as database,
        oncelog(program, [*database.settings(bucket), *settings], log, has_tls, "/dev/shm") as server,
    ):
        yield server


@dataclass(frozen=True)
class ThreeBrokers:
    primary: Database
    standby: Database
    # The first to start is the leader.
    brokers: list[Server]


def await_standby(primary: Database, name: str) -> None:
    query = f"SELECT sync_state FROM pg_stat_replication WHERE application_name = '{name}'"
    until("the standby confirms", lambda: primary.sql(query) == "sync")


@contextlib.contextmanager
def cluster_of_three(program: Path, settings: Sequence[str], log: Path) -> Iterator[ThreeBrokers]:
    """Runs a cluster as for production, with a synchronous standby. All its files are on the disk."""
    with (
        scratch() as bucket,
        Database(log.with_name("postgres.log")) as primary,
        Database(log.with_name("standby.log"), primary) as standby,
        contextlib.ExitStack() as running,
    ):
        primary.sql("ALTER SYSTEM SET synchronous_standby_names = '*'")
        primary.sql("SELECT pg_reload_conf()")
        await_standby(primary, "walreceiver")
        shared = [f"cluster.database={primary.url}", f"cluster.bucket=file://{bucket}", *settings]
        brokers = [oncelog(program, [*shared, f"cluster.node_id={node}"], log, False) for node in (1, 2, 3)]
        yield ThreeBrokers(primary, standby, [running.enter_context(broker) for broker in brokers])


@contextlib.contextmanager
def three_brokers(program: Path, settings: Sequence[str], log: Path, _has_tls: bool) -> Iterator[Server]:
    with cluster_of_three(program, settings, log) as running:
        yield replace(running.brokers[0], pid=0)


@contextlib.contextmanager
def floor(program: Path, log: Path) -> Iterator[Server]:
    port = reserve_port()
    with scratch() as data, Process([program, str(port), data], log) as process:
        _await_port(process, port)
        yield Server(port, process.pid, data)


@contextlib.contextmanager
def kafka(settings: Sequence[str], log: Path, nodes: int = 1) -> Iterator[Server]:
    offsets = [10 * node + step for node in range(nodes) for step in (0, 1)]
    port = reserve_port()
    while not all(is_free(port + offset) for offset in offsets[1:]):
        port = reserve_port()
    arguments = [str(nodes), str(port)]
    with (
        scratch() as data,
        Process([BENCH / "kafka", *arguments, data, *PROMPT_DELETION, *settings], log, os.environ) as process,
    ):
        for offset in offsets:
            _await_port(process, port + offset)
        yield Server(port, int((data / "0/pid").read_text()) if nodes == 1 else 0, data / "0/log")
