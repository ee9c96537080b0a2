"""Polling for the Python suites. launch.sh puts this folder on PYTHONPATH."""

import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")

WAIT_S = 180
# Most conditions read a whole topic or ask Prometheus, while the programs under test need the processor.
SLOW_POLL_S = 0.3
# For a cheap condition whose moment matters.
FAST_POLL_S = 0.01


class CheckFailed(Exception):
    """A check failed."""


def until(what: str, look: Callable[[], T], timeout_s: float = WAIT_S, poll_s: float = SLOW_POLL_S) -> T:
    """Polls until `look` returns a true value, and returns that. `what` names the condition in the timeout error."""
    end = time.monotonic() + timeout_s
    while not (found := look()):
        if time.monotonic() > end:
            raise CheckFailed(f"not within {timeout_s:.0f} s: {what}")
        time.sleep(poll_s)
    return found
