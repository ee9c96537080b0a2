"""The processes of a stack, and their Java commands."""

import os
import signal
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

import launch

from frameworks.scenarios import CACHE, WORK

# Python would otherwise end without its exit handlers when the suite's time limit stops it.
signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))


class Process(launch.Process):
    """A process that runs and logs in the stack's folder."""

    def __init__(self, name: str, command: Sequence[str | Path], environment: Mapping[str, str] | None = None) -> None:
        super().__init__(command, WORK / f"{name}.log", {**os.environ, **(environment or {})}, WORK)


def java(main: str, *arguments: str | Path) -> list[str | Path]:
    """The command that runs a class of the stack. It logs warnings, with their times."""
    logging = [f"-Dorg.slf4j.simpleLogger.{setting}" for setting in ("defaultLogLevel=warn", "showDateTime=true")]
    # A killed JVM leaves the native libraries that it has unpacked.
    scratch = f"-Djava.io.tmpdir={WORK}"
    return [*os.environ["JVM"].split(), *logging, scratch, "-cp", f"{CACHE}/classes:{CACHE}/lib/*", main, *arguments]


def properties(name: str, settings: Mapping[str, object]) -> Path:
    """Writes a Java properties file."""
    path = WORK / f"{name}.properties"
    path.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    return path
