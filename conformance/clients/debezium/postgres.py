"""A PostgreSQL server from Debian's package, with logical replication."""

import atexit
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

from checks import WAIT_S, until
from frameworks.process import Process
from launch import reserve_port

PROGRAMS = max(Path("/usr/lib/postgresql").glob("*/bin/initdb"), key=lambda path: float(path.parts[-3])).parent
VERSION = PROGRAMS.parent.name
# PostgreSQL refuses to run as root.
AS_USER = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"] if os.geteuid() == 0 else []


class Postgres(Process):
    def __init__(self) -> None:
        self.port = str(reserve_port())
        # The user `postgres` cannot enter the stack's own folder.
        self._data = tempfile.mkdtemp(prefix="postgres.")
        atexit.register(shutil.rmtree, self._data)
        if AS_USER:
            shutil.chown(self._data, "postgres")
        settings = ["listen_addresses=127.0.0.1", "unix_socket_directories=", "wal_level=logical", "fsync=off"]
        options = [f"--{setting}" for setting in settings]
        super().__init__("postgres", [*AS_USER, PROGRAMS / "postgres", "-D", self._data, "-p", self.port, *options])
        self._connection = ["-h", "127.0.0.1", "-p", self.port, "-U", "postgres"]

    def start(self) -> None:
        def is_ready() -> bool:
            self.check_alive()
            return subprocess.run([PROGRAMS / "pg_isready", "--quiet", *self._connection]).returncode == 0

        self._control("initdb", "--no-sync", "--auth=trust", "--username=postgres")
        super().start()
        until("PostgreSQL is ready", is_ready)
        # SIGKILL would leave its shared memory.
        atexit.register(self._control, "pg_ctl", "stop", "--mode=immediate")

    def _control(self, program: str, *arguments: str) -> None:
        command = [*AS_USER, str(PROGRAMS / program), "-D", self._data, *arguments]
        subprocess.run(command, cwd="/", stdout=subprocess.DEVNULL, check=True, timeout=WAIT_S)

    def execute(self, script: str) -> None:
        command = [str(PROGRAMS / "psql"), "--quiet", "--no-psqlrc", "--set=ON_ERROR_STOP=1", *self._connection]
        subprocess.run(command, input=script.encode(), check=True, timeout=WAIT_S)
