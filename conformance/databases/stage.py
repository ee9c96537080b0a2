"""The servers and the page's programs, and the means to catch a program at a chosen place."""

import os
import random
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from typing import Any

import psycopg
from checks import until
from database import Database
from frameworks.broker import Client, servers
from frameworks.process import Process
from frameworks.scenarios import WORK
from manual.programs import block, save

PAGE = "guide/databases.md"
RELAY, SINK = "From a table to a topic", "From a topic to a table"
TIMEOUT_S = 90
WAITING = "SELECT pid FROM pg_stat_activity WHERE application_name = %s AND wait_event = 'advisory'"


class QuietClient(Client):
    """The suite's own clients do not log the kills."""

    def __init__(self) -> None:
        quiet = {"log_level": 0}
        super().__init__(servers(more_settings=["faults.enabled=true"]), quiet)

    def faults_met(self) -> float:
        lines = self.leader.ask("GET", "/metrics").splitlines()
        return sum(float(line.split()[-1]) for line in lines if line.startswith("oncelog_faults_total"))


class Stage:
    """`current` has the instance of "relay" and of "sink" that should work now."""

    def __init__(self, database: Database, texts: dict[str, str], seed: int) -> None:
        self.database, self.broker, self.chance = database, QuietClient(), random.Random(seed)
        self.current: dict[str, Process] = {}
        self._numbers = count(1)
        self.db = self.connect()
        self.broker.start()
        for script in (block(PAGE, RELAY, "sql"), block(PAGE, SINK, "sql")):
            self.db.execute(script)
        self.db.execute(Path(__file__).with_name("gates.sql").read_text())
        commands = f'oncelog() {{ "$BROKER_BIN" "$@"; }}\n{block(PAGE, RELAY, "sh")}'
        environment = os.environ | {"ONCELOG_CLIENT_BOOTSTRAP": self.broker.address}
        subprocess.run(["bash", "-euc", commands], env=environment, check=True, stdout=subprocess.DEVNULL)
        for name, text in texts.items():
            save(f"{name}.py", text, self.broker.leader.port, log_in=False)

    def start_database(self) -> None:
        self.database.start()
        self.db = self.connect()

    def connect(self) -> psycopg.Connection:
        return psycopg.connect(self.database.url, autocommit=True, options=f"-c statement_timeout={TIMEOUT_S}s")

    def value(self, query: str, *arguments: object) -> Any:
        row = self.db.execute(query, arguments).fetchone()
        return row and row[0]

    def launch(self, kind: str) -> None:
        """Starts an instance in place of the current one, which it leaves as it is."""
        name = f"{kind}-{next(self._numbers)}"
        address = {"PGHOST": "127.0.0.1", "PGPORT": str(self.database.port), "PGDATABASE": "postgres"}
        environment = {**address, "PGUSER": "oncelog", "PGAPPNAME": name}
        self.current[kind] = Process(name, [sys.executable, WORK / f"{kind}.py"], environment)
        self.current[kind].start()

    def wait(self, what: str, holds: Callable[[], object], restarts: bool = False) -> None:
        """With `restarts` it is the supervisor that the page asks for. Otherwise a program's exit fails the run."""

        def is_done() -> bool:
            self.broker.check_alive()
            for kind, program in list(self.current.items()):
                if not restarts:
                    program.check_alive()
                elif has_ended(program):
                    self.launch(kind)
            return bool(holds())

        until(what, is_done, TIMEOUT_S, 0.05)

    def await_flow(self, restarts: bool = False) -> None:
        """Waits until a row that is written from now on has passed both programs."""
        newest = self.value("SELECT coalesce(max(id), 0) FROM written")
        query = "SELECT true FROM written JOIN received USING (key, value) WHERE id > %s LIMIT 1"
        self.wait("a new row has reached the sink's table", lambda: self.value(query, newest), restarts)

    @contextmanager
    def held(self, kind: str, place: str) -> Iterator[int]:
        """Holds the current instance at a gate of gates.sql, and yields the id of its process in PostgreSQL."""
        name = self.current[kind].name
        # The gate opens when this connection closes, which also works after a crash of PostgreSQL.
        with self.connect() as keeper:
            keeper.execute("SELECT pg_advisory_lock(hashtext(%s), hashtext(%s))", [name, place])
            self.wait(f"{name} is at the gate '{place}'", lambda: self.value(WAITING, name))
            yield self.value(WAITING, name)

    def meet(self, fault: str) -> None:
        """Injects a fault into the broker, and waits until the relay has met it."""
        before = self.broker.faults_met()
        self.broker.leader.ask("POST", f"/v1/faults/{fault}&transactional_id=relay")
        self.wait(f"the relay has met {fault}", lambda: self.broker.faults_met() > before)

    def refuse_commits(self) -> None:
        """Keeps the relay in an open transaction whose records are all written."""
        self.meet("error?api=EndTxn&error=COORDINATOR_LOAD_IN_PROGRESS&count=10000")

    def lift(self) -> None:
        self.broker.leader.ask("POST", "/v1/faults/lift")


def has_ended(program: Process) -> bool:
    return program.child is not None and program.child.poll() is not None
