"""A single node or a cluster, and a search of all that it stores."""

import contextlib
import os
import re
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

from checks import CheckFailed, until
from database import Database
from launch import ENVIRONMENT, TIMEOUT_S
from members import Member

HISTORY_S = 60
CHECKPOINT_S = 4
CHECKS = ["topics.retention_check_interval_ms=1000", "topics.compaction_check_interval_ms=1000"]

# The name and the content of each file or table.
Contents = Iterator[tuple[str, bytes]]


def _files(folder: Path) -> Contents:
    for parent, _, names in os.walk(folder):
        for name in names:
            path = Path(parent, name)
            # The brokers go on deleting files.
            with contextlib.suppress(FileNotFoundError):
                yield str(path.relative_to(folder.parent)), path.read_bytes()


class Deployment:
    """With no `members`, it is a single node."""

    def __init__(self, program: str, folder: Path, members: int, new_database: Callable[[], Database]) -> None:
        self.folder = folder
        self.is_cluster = members > 0
        self.bucket = folder / "bucket"
        self.bucket.mkdir(parents=True)
        # The brokers share this dictionary, so a change applies to their next start.
        self.environment = ENVIRONMENT | (self._cluster_settings() if self.is_cluster else {})
        if self.is_cluster:
            self.use(new_database())
        nodes = range(1, max(members, 1) + 1)
        self.brokers = [Member(node, program, folder / "broker", CHECKS, self.environment) for node in nodes]
        self.address = ",".join(broker.address for broker in self.brokers)

    def use(self, database: Database) -> None:
        self.database = database
        self.environment["ONCELOG_CLUSTER__DATABASE"] = database.url

    def _cluster_settings(self) -> dict[str, str]:
        return {
            "ONCELOG_CLUSTER__DATABASE_REPLICATION": "none",
            "ONCELOG_CLUSTER__BUCKET": self.bucket.as_uri(),
            "ONCELOG_CLUSTER__HISTORY_MS": str(HISTORY_S * 1000),
            "ONCELOG_CLUSTER__CHECKPOINT_INTERVAL_MS": str(CHECKPOINT_S * 1000),
            # A busy machine must not cause take-overs of its own.
            "ONCELOG_CLUSTER__LEASE_MS": "8000",
        }

    def start(self) -> None:
        for broker in self.brokers:
            broker.start()

    def end(self) -> None:
        for broker in self.brokers:
            broker.end()

    def leader(self) -> Member:
        if not self.is_cluster:
            return self.brokers[0]
        return until("a broker leads", lambda: [one for one in self.brokers if one.metrics().leads])[0]

    def metric(self, name: str) -> int:
        for broker in self.brokers:
            broker.check_alive()
        return self.leader().metrics().sum(name)

    def run(self, *words: str | Path, text: str = "") -> str:
        """Runs a command of the brokers' program, with `text` as its input."""
        own = {"ONCELOG_DATA_DIR": str(self.folder / "scratch"), "ONCELOG_CLIENT_BOOTSTRAP": self.address}
        command = [*self.brokers[0].program, *words]
        done = subprocess.run(
            command, env=self.environment | own, input=text, capture_output=True, text=True, timeout=TIMEOUT_S
        )
        if done.returncode:
            raise CheckFailed(f"oncelog {' '.join(map(str, words))}: {done.stdout}{done.stderr}")
        return done.stdout

    def client(self, *words: str, text: str = "") -> str:
        return self.run(*words, "--timeout-s", "120", text=text)

    def files(self) -> Contents:
        for broker in self.brokers:
            yield from _files(broker.data)

    def journal_files(self) -> Contents:
        return ((name, content) for name, content in self.files() if "/journal-" in name)

    def objects(self) -> Contents:
        return _files(self.bucket)

    def rows(self) -> Contents:
        if not self.is_cluster:
            return
        for table in self.database.sql("SELECT tablename FROM pg_tables WHERE schemaname = 'oncelog'").split():
            text = self.database.sql(f"TABLE oncelog.{table}")
            binary = [bytes.fromhex(digits) for digits in re.findall(r"\\x([0-9a-f]*)", text)]
            yield f"table {table}", b"".join([text.encode(), *binary])
