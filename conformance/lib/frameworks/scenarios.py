"""Runs scenarios, compares results and reports in the form that `conformance/clients/run` reads."""

import os
import time
import traceback
from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Mapping
from pathlib import Path

from checks import CheckFailed

CACHE = Path(os.environ["CACHE"])
WORK = Path(os.environ["WORK"])


def play(version: str, scenarios: Mapping[str, Callable[[], str]]) -> None:
    """Each scenario builds on the state that the one before it left, so a failure skips the rest."""
    print("version", version, flush=True)
    failed = None
    for name, scenario in scenarios.items():
        if failed:
            print(f"skip {name} {failed} failed", flush=True)
            continue
        began = time.monotonic()
        try:
            figures = scenario()
            print(f"pass {name} {figures}, {(time.monotonic() - began) * 1000:.0f} ms", flush=True)
        except Exception as failure:
            traceback.print_exc()
            print("FAIL", name, " ".join(str(failure).split())[:400], flush=True)
            failed = name
    print("end", flush=True)


def check(holds: object, what: str) -> None:
    if not holds:
        raise CheckFailed(what)


def same(what: str, expected: object, seen: object) -> None:
    check(expected == seen, f"{what}: expected {str(expected)[:150]}, seen {str(seen)[:150]}")


def each_once(what: str, expected: Iterable[Hashable], seen: Iterable[Hashable]) -> None:
    """Both must hold the same items in the same order."""
    expected, seen = list(expected), list(seen)
    missing, extra = list(Counter(expected) - Counter(seen)), list(Counter(seen) - Counter(expected))
    check(not missing and not extra, f"{what}: {len(missing)} missing {missing[:2]}, {len(extra)} extra {extra[:2]}")
    check(expected == seen, f"{what}: the order differs")


def jar_version(name: str) -> str:
    """The version of a jar that the stack has downloaded."""
    (jar,) = (CACHE / "lib").glob(f"{name}-[0-9]*.jar")
    return jar.stem.removeprefix(f"{name}-")
