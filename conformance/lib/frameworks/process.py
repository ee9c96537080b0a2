"""Child processes that can be paused, killed and started again."""

import atexit
import os
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from frameworks.scenarios import CACHE, WAIT_S, WORK, check

# Python would otherwise end without its exit handlers when the suite's time limit stops it.
signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))


class Process:
    """Its output goes to `log`, across restarts. It does not outlive this program."""

    def __init__(self, name: str, command: Sequence[str | Path], environment: Mapping[str, str] | None = None) -> None:
        self.name = name
        self.log = WORK / f"{name}.log"
        self._command = command
        self._environment = {**os.environ, **(environment or {})}
        self._child: subprocess.Popen[bytes] | None = None
        atexit.register(self.end)

    def start(self) -> None:
        check(self._child is None, f"{self.name} is started twice")
        with self.log.open("ab") as log:
            self._child = subprocess.Popen(self._command, env=self._environment, cwd=WORK, stdout=log, stderr=log)

    @property
    def pid(self) -> int:
        assert self._child, f"{self.name} does not run"
        return self._child.pid

    def check_alive(self) -> None:
        """Fails if the process was started and has ended without being killed."""
        check(self._child is None or self._child.poll() is None, f"{self.name} ended by itself; see {self.log}")

    def pause(self) -> None:
        self._signal(signal.SIGSTOP)

    def resume(self) -> None:
        self._signal(signal.SIGCONT)

    def kill(self) -> None:
        """Sends SIGKILL, so the process neither commits nor leaves its group."""
        self._signal(signal.SIGKILL)
        self.end()

    def stop(self) -> None:
        """Sends SIGTERM and waits for the process to end."""
        self._signal(signal.SIGTERM)
        assert self._child
        self._child.wait(WAIT_S)
        self.end()

    def _signal(self, number: signal.Signals) -> None:
        assert self._child, f"{self.name} does not run"
        self.check_alive()
        self._child.send_signal(number)

    def end(self) -> None:
        """Like `kill`, but the process may have ended already."""
        if self._child:
            self._child.kill()
            self._child.wait()
            self._child = None


def java(main: str, *arguments: str | Path) -> list[str | Path]:
    """The command that runs a class of the stack. It logs warnings, with their times."""
    logging = [f"-Dorg.slf4j.simpleLogger.{setting}" for setting in ("defaultLogLevel=warn", "showDateTime=true")]
    # A killed JVM leaves the native libraries that it has unpacked behind.
    scratch = f"-Djava.io.tmpdir={WORK}"
    return [*os.environ["JVM"].split(), *logging, scratch, "-cp", f"{CACHE}/classes:{CACHE}/lib/*", main, *arguments]


def properties(name: str, settings: Mapping[str, object]) -> Path:
    """Writes a Java properties file."""
    path = WORK / f"{name}.properties"
    path.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    return path
