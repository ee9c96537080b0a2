"""Lets tests use `lib/frameworks`, which reads its folder and its programs from the environment, partly on import."""

import os
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.toolchains import CACHE, shell

# A link to the `tmp_path` of the running test.
_WORK = Path(tempfile.gettempdir(), f"oncelog-test.{os.getpid()}")
os.environ.update(CACHE=str(CACHE), WORK=str(_WORK), JVM=shell('echo "${java[*]}"')[0])


@pytest.fixture
def frameworks(program: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Makes its brokers and processes run in `tmp_path`."""
    # A broker refuses the suites' own variables, and a developer's PGHOST must not lead to another database.
    for name in list(os.environ):
        if name.startswith(("PG", "ONCELOG_BINARY", "ONCELOG_CONFORMANCE_", "ONCELOG_OBSERVE_")):
            monkeypatch.delenv(name)
    monkeypatch.setenv("BROKER_BIN", program)
    _WORK.unlink(missing_ok=True)
    _WORK.symlink_to(tmp_path)
    yield
    _WORK.unlink()
