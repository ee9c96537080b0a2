"""Remembers the last pass of each check with its inputs, so that it is not repeated until one of them changes."""

from __future__ import annotations

import functools
import hashlib
import json
import os
import platform
import subprocess
from dataclasses import asdict, dataclass
from pathlib import Path

from folder import FOLDER, TREE, digest
from steps import Step

PASSES = FOLDER / "passes"
CACHE = Path(os.environ.get("ONCELOG_CONFORMANCE_CACHE") or Path.home() / ".cache/oncelog-conformance")
# Variables with these beginnings change what a step builds or checks.
VARIABLES = (
    *("ONCELOG_", "KAFKA_", "OTEL_", "TEST_", "PROPTEST_", "SIM_", "FLIP_", "META_", "REPAIR_", "UPDATE_"),
    *("CONSOLE_", "RELEASED_", "KUBE_", "DOCKER", "BACK_ENDS", "CHROMIUM", "TMPDIR"),
    *("CARGO", "RUST", "CC", "CFLAGS", "GO", "JAVA", "JDK", "NODE", "PYTHON"),
)
# These programs are often proxies, which stay the same when the version that they run changes.
PROXIES = ("rustc --version", "python3 --version", "go version", "node --version", "java --version")


@dataclass(frozen=True)
class Pass:
    inputs: str
    tools: dict[str, str]
    seconds: float
    cpu_seconds: float
    skips: list[str]


def output_of(command: str) -> str:
    return subprocess.run(command, shell=True, cwd=TREE, check=False, capture_output=True, text=True).stdout


def tools() -> dict[str, str]:
    """Returns a version for each program on the path, and for each package of Debian and of conda-forge."""
    found = {command: output_of(command) for command in PROXIES}
    for folder in os.get_exec_path():
        for program in Path(folder).glob("*"):
            if program.is_file():
                found.setdefault(program.name, f"{program.stat().st_size} {program.stat().st_mtime_ns}")
    # A line holds its version, so an upgrade makes it disappear.
    packages = output_of("dpkg-query --show").splitlines() + [str(path) for path in CACHE.glob("*/conda-meta/*.json")]
    return found | dict.fromkeys(packages, "installed")


@functools.cache
def digest_of_version(program: Path, _modified_ns: int) -> str | None:
    return digest(program)


def inputs(step: Step, files: dict[str, str], programs: list[str]) -> str:
    """Returns a hash of the step's command, of the files that it reads, and of the programs that it is given."""
    paths = [TREE / program for program in programs]
    everything = [
        step.command,
        {name: value for name, value in files.items() if step.reads(name)},
        [digest_of_version(path, path.stat().st_mtime_ns) if path.exists() else None for path in paths],
        {name: value for name, value in os.environ.items() if name.startswith(VARIABLES)},
        # Suites leave out what only root may do.
        [os.getuid(), platform.release()],
    ]
    return hashlib.sha256(json.dumps(everything, sort_keys=True).encode()).hexdigest()


def earlier_pass(step: Step, with_inputs: str) -> Pass | None:
    try:
        earlier = Pass(**json.loads((PASSES / step.name).read_text()))
    except (FileNotFoundError, TypeError, json.JSONDecodeError):
        return None
    # Later steps install more tools. Only one that was changed or removed can have had a part in this pass.
    return earlier if earlier.inputs == with_inputs and earlier.tools.items() <= tools().items() else None


def forget(step: Step) -> None:
    """Call this before a step starts, so that an earlier pass cannot hide a failure or an interruption."""
    (PASSES / step.name).unlink(missing_ok=True)


def remember(step: Step, passed: Pass) -> None:
    PASSES.mkdir(exist_ok=True)
    (PASSES / step.name).write_text(json.dumps(asdict(passed)))
