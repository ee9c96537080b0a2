"""Servers that run for one test, on loopback. Their logs are in the test's `tmp_path`."""

import contextlib
import itertools
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from database import Database
from launch import ENVIRONMENT, PROCESSES, Broker, end_processes, reserve_port
from members import Cluster

from harness.toolchains import shell


@pytest.fixture(autouse=True)
def _no_process_outlives_its_test(request: pytest.FixtureRequest) -> Iterator[None]:
    """The logs stay. So does the brokers' data, which can be large, if the test has failed."""
    earlier = len(PROCESSES)
    failures = request.session.testsfailed
    yield
    data = [process.data for process in PROCESSES[earlier:] if isinstance(process, Broker)]
    end_processes(earlier)
    if request.session.testsfailed == failures:
        for folder in filter(Path.exists, data):
            shutil.rmtree(folder)


@pytest.fixture
def broker(program: str, tmp_path: Path) -> Broker:
    """A single node with default settings."""
    node = Broker([program], tmp_path / "broker", tmp_path / "broker.log")
    node.start()
    return node


@pytest.fixture
def new_database(tmp_path: Path) -> Iterator[Callable[[], Database]]:
    """Each call starts a PostgreSQL server without a standby."""
    numbers = itertools.count(1)

    def start() -> Database:
        shell("install_postgres")
        return servers.enter_context(Database(tmp_path / f"postgres-{next(numbers)}.log"))

    with contextlib.ExitStack() as servers:
        yield start


@pytest.fixture
def database(new_database: Callable[[], Database]) -> Database:
    return new_database()


@pytest.fixture
def bucket(tmp_path: Path) -> Path:
    """The folder that a cluster uses as its bucket."""
    return tmp_path / "bucket"


@pytest.fixture
def cluster(program: str, database: Database, bucket: Path, tmp_path: Path) -> Cluster:
    """Three brokers. Node 1 leads, and the others are warm."""
    brokers = Cluster(program, tmp_path / "broker", database.settings(bucket), ENVIRONMENT)
    for member in brokers.members:
        member.settings.append(f"cluster.bind=127.0.0.1:{reserve_port()}")
    brokers.start()
    return brokers
