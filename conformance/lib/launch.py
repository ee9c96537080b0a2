"""Launches brokers and other servers on loopback. launch.sh does the same for shell scripts."""

import atexit
import contextlib
import fcntl
import os
import random
import signal
import socket
import subprocess
import urllib.request
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Self

from checks import FAST_POLL_S, CheckFailed, until

TIMEOUT_S = 180.0
# The caller's environment must not configure the broker.
ENVIRONMENT = {name: text for name, text in os.environ.items() if not name.startswith(("ONCELOG_", "KAFKA_", "OTEL_"))}

# These ports are below the kernel's ephemeral range, so no client takes one while its broker is down, and below those
# of the Rust tests. launch.sh uses the same ports and locks.
_PORTS = range(10_000, 20_000)
_LOCKS = Path(f"/tmp/oncelog-locks-{os.getuid()}")
_WITHOUT_PROXY = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def reserve_port() -> int:
    """Returns a free port that no other suite gets until this process ends."""
    _LOCKS.mkdir(exist_ok=True)
    for port in random.SystemRandom().sample(_PORTS, 100):
        lock = os.open(_LOCKS / f"port-{port}", os.O_CREAT | os.O_WRONLY, 0o644)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            with socket.socket() as probe:
                probe.bind(("127.0.0.1", port))
        except OSError:
            os.close(lock)
        else:
            return port
    raise CheckFailed("no port is free")


def answers(request: str | urllib.request.Request) -> bool:
    """Returns whether an HTTP server answers with success."""
    with contextlib.suppress(OSError), _WITHOUT_PROXY.open(request, timeout=5):
        return True
    return False


class Process:
    """A child process that can be started again. It appends its output to `log`, and does not outlive this program."""

    def __init__(
        self,
        command: Sequence[str | Path],
        log: Path,
        environment: Mapping[str, str] = ENVIRONMENT,
        cwd: Path | None = None,
    ) -> None:
        self.command, self.log, self.environment, self.cwd = list(command), log, environment, cwd
        self.name = log.stem
        self.child: subprocess.Popen[bytes] | None = None
        self._should_run = False
        self._log_start = 0
        PROCESSES.append(self)

    def spawn(self) -> subprocess.Popen[bytes]:
        """Starts the process without waiting for it."""
        if self.child and self.child.poll() is None:
            raise CheckFailed(f"{self.name} is started twice")
        with self.log.open("ab") as log:
            self._log_start = log.tell()
            self.child = subprocess.Popen(self.command, env=self.environment, cwd=self.cwd, stdout=log, stderr=log)
        self._should_run = True
        return self.child

    def start(self) -> None:
        """Starts the process. A server also waits until it is ready."""
        self.spawn()

    @property
    def pid(self) -> int:
        return self._running().pid

    def output(self) -> str:
        """Returns what the process has written since it was last started."""
        with self.log.open("rb") as log:
            log.seek(self._log_start)
            return log.read().decode(errors="replace")

    def tail(self) -> str:
        return "\n".join(self.output().splitlines()[-15:])

    def check_alive(self) -> None:
        """Fails if the process has ended without being told to."""
        if self.child and self._should_run and self.child.poll() is not None:
            raise CheckFailed(f"{self.name} ended by itself with {self.child.returncode}:\n{self.tail()}")

    def _running(self) -> subprocess.Popen[bytes]:
        self.check_alive()
        if not (self.child and self._should_run):
            raise CheckFailed(f"{self.name} does not run")
        return self.child

    def pause(self) -> None:
        self._running().send_signal(signal.SIGSTOP)

    def resume(self) -> None:
        self._running().send_signal(signal.SIGCONT)

    def kill(self) -> None:
        """Sends SIGKILL to a process that must still run."""
        self._running()
        self.end()

    def stop(self) -> int | None:
        """Sends SIGTERM to a process that must still run, and returns its exit code."""
        self._running()
        return self.end(signal.SIGTERM)

    def end(self, how: signal.Signals = signal.SIGKILL) -> int | None:
        """Signals the process if it still runs, and returns its exit code, or None if it was never started."""
        if not self.child:
            return None
        self._should_run = False
        self.child.send_signal(how)
        try:
            return self.child.wait(TIMEOUT_S)
        except subprocess.TimeoutExpired:
            self.child.kill()
            raise CheckFailed(f"{self.name} still ran {TIMEOUT_S:.0f} s after {how.name}") from None

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.end(signal.SIGTERM)


# All that this program has created, oldest first.
PROCESSES: list[Process] = []


@atexit.register
def end_processes(kept: int = 0) -> None:
    """Kills all but the oldest `kept`, the newest first."""
    with contextlib.ExitStack() as stack:
        for process in PROCESSES[kept:]:
            stack.callback(process.end)
        del PROCESSES[kept:]


class Broker(Process):
    """A broker that keeps its ports and its data across restarts.

    `program` is the command up to the broker's flags, and `settings` holds `KEY=VALUE` pairs. Either may be changed
    between two starts.
    """

    def __init__(
        self,
        program: Sequence[str | Path],
        data: Path,
        log: Path,
        settings: Iterable[str] = (),
        environment: Mapping[str, str] = ENVIRONMENT,
    ) -> None:
        super().__init__([], log, environment)
        self.program, self.data = program, data
        self.port = reserve_port()
        self.address, self.admin_address = f"127.0.0.1:{self.port}", f"127.0.0.1:{reserve_port()}"
        self.settings = [
            f"listeners.external.bind={self.address}",
            f"listeners.external.advertised={self.address}",
            f"admin.bind={self.admin_address}",
            f"console.bind=127.0.0.1:{reserve_port()}",
            *settings,
        ]

    def spawn(self) -> subprocess.Popen[bytes]:
        flags = [word for setting in self.settings for word in ("--set", setting)]
        self.command = [*self.program, "--data-dir", self.data, *flags]
        return super().spawn()

    def is_ready(self) -> bool:
        return answers(f"http://{self.admin_address}/readyz")

    def credentials(self) -> dict[str, str]:
        """The header for the admin port of a secured broker."""
        token = self.data / "admin.token"
        return {"Authorization": f"Bearer {token.read_text()}"} if token.exists() else {}

    def ask(self, method: str, path: str) -> str:
        """Calls the admin port, which must answer with success."""
        headers = {"X-Oncelog-Operator": "conformance", **self.credentials()}
        request = urllib.request.Request(f"http://{self.admin_address}{path}", method=method, headers=headers)
        with _WITHOUT_PROXY.open(request, timeout=TIMEOUT_S) as response:
            return str(response.read().decode())

    def try_start(self) -> int | None:
        """Returns None when the broker is ready, or its exit code if it ends instead."""
        child = self.spawn()
        what = f"{self.name} is ready or has ended"
        until(what, lambda: child.poll() is not None or self.is_ready(), TIMEOUT_S, FAST_POLL_S)
        return child.returncode

    def start(self) -> None:
        self.try_start()
        self.check_alive()
