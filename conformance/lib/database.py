"""A PostgreSQL server on loopback, for brokers in cluster mode."""

import os
import pathlib
import shutil
import signal
import subprocess
import tempfile

from checks import CheckFailed, until
from launch import Process, reserve_port

TIMEOUT_S = 60
# PostgreSQL refuses to run as root.
AS_OWNER = ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups"] if os.getuid() == 0 else []


def programs() -> pathlib.Path:
    """Returns the folder of the server's programs, which Debian keeps off the path."""
    found = shutil.which("initdb") or max(pathlib.Path("/usr/lib/postgresql").glob("*/bin/initdb"), default=None)
    if not found:
        raise CheckFailed("PostgreSQL is missing: run conformance/back-ends/install")
    return pathlib.Path(found).resolve().parent


class Database(Process):
    """A new server, or a standby of `primary`. Its files are in a folder of its own, which its user can enter."""

    def __init__(self, log: pathlib.Path, primary: "Database | None" = None) -> None:
        self.folder, self.port = pathlib.Path(tempfile.mkdtemp(prefix="oncelog-postgres.")), reserve_port()
        if AS_OWNER:
            shutil.chown(self.folder, "nobody")
        self.url = f"postgres://oncelog@127.0.0.1:{self.port}/postgres"
        # Nothing is inherited, so that a developer's PGHOST cannot lead anywhere else.
        environment = {"PATH": f"{programs()}:{os.defpath}", "PGHOST": "127.0.0.1", "PGUSER": "oncelog"}
        command = [*AS_OWNER, "postgres", "-D", "data", "-h", "127.0.0.1", "-p", str(self.port), "-k", ""]
        super().__init__(command, log, environment, self.folder)
        if primary:
            self.back_up(primary, "data", "--write-recovery-conf")
        else:
            self.run("initdb", "-D", "data", "-U", "oncelog", "-A", "trust", "--no-locale", "--no-sync")

    def listen_also_on(self, ip: str) -> None:
        """Lets the machines of that address's network in, from the next start on. The URL then leads there."""
        self.command[self.command.index("-h") + 1] = f"127.0.0.1,{ip}"
        self.url = f"postgres://oncelog@{ip}:{self.port}/postgres?sslmode=disable"
        with (self.folder / "data/pg_hba.conf").open("a") as rules:
            rules.write("host all all samenet trust\n")

    def run(self, *command: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        words = [*AS_OWNER, *command]
        ended = subprocess.run(words, env=self.environment, cwd=self.folder, capture_output=True, text=True, timeout=60)
        if check and ended.returncode:
            raise CheckFailed(f"{command[0]} has failed: {ended.stderr}")
        return ended

    def sql(self, statement: str) -> str:
        return self.run("psql", "-XqAt", self.url, "-c", statement).stdout.strip()

    def back_up(self, source: "Database", name: str, *flags: str) -> None:
        self.run("pg_basebackup", "-p", str(source.port), "-D", name, "--checkpoint=fast", "--no-sync", *flags)

    def go_back_to(self, name: str) -> None:
        """Loses every commit since that backup, as a fail-over to a standby that lags does."""
        self.crash()
        shutil.rmtree(self.folder / "data")
        (self.folder / name).rename(self.folder / "data")
        self.start()

    def start(self) -> None:
        self.spawn()

        def serves() -> bool:
            self.check_alive()
            return self.run("pg_isready", "-p", str(self.port), "-d", "postgres", check=False).returncode == 0

        until("PostgreSQL serves", serves, TIMEOUT_S)

    def crash(self) -> None:
        """SIGTERM would wait for the brokers to disconnect, and SIGKILL would leave its other processes."""
        self.end(signal.SIGQUIT)

    def settings(self, bucket: pathlib.Path) -> list[str]:
        """Returns the settings of a broker that uses this server, and a folder as its bucket."""
        bucket.mkdir(parents=True, exist_ok=True)
        return [f"cluster.database={self.url}", f"cluster.bucket=file://{bucket}", "cluster.database_replication=none"]

    def __exit__(self, *_: object) -> None:
        self.crash()
        shutil.rmtree(self.folder)
