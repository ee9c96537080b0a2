"""Servers that run for one test, on loopback. Their logs are in the test's `tmp_path`."""

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
from database import Database
from launch import ENVIRONMENT, Broker, reserve_port
from members import Cluster

from harness.toolchains import shell


@pytest.fixture
def broker(program: str, tmp_path: Path) -> Iterator[Broker]:
    """A single node with default settings."""
    node = Broker([program], tmp_path / "broker", tmp_path / "broker.log")
    node.start()
    yield node
    node.end()
    shutil.rmtree(node.data)


@pytest.fixture
def database(tmp_path: Path) -> Iterator[Database]:
    """A PostgreSQL server without a standby."""
    shell("compgen -G '/usr/lib/postgresql/*/bin/initdb' || program_from initdb postgresql")
    with Database(tmp_path / "postgres.log") as server:
        yield server


@pytest.fixture
def bucket(tmp_path: Path) -> Path:
    """The folder that a cluster uses as its bucket."""
    return tmp_path / "bucket"


@pytest.fixture
def cluster(program: str, database: Database, bucket: Path, tmp_path: Path) -> Iterator[Cluster]:
    """Three brokers. Node 1 leads, and the others are warm."""
    brokers = Cluster(program, tmp_path / "broker", database.settings(bucket), ENVIRONMENT)
    for member in brokers.members:
        member.settings.append(f"cluster.bind=127.0.0.1:{reserve_port()}")
    brokers.start()
    yield brokers
    for member in brokers.members:
        member.end()
        shutil.rmtree(member.data)
