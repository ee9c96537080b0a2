"""Polling for the Python suites. launch.sh puts this folder on PYTHONPATH."""

import time
from collections.abc import Callable


class CheckFailed(Exception):
    """A check failed."""


def until(what: str, holds: Callable[[], bool], timeout_s: float, poll_s: float = 0.01) -> None:
    """Polls until the condition holds. `what` names it in the timeout error."""
    end = time.monotonic() + timeout_s
    while not holds():
        if time.monotonic() > end:
            raise CheckFailed(f"not within {timeout_s:.0f} s: {what}")
        time.sleep(poll_s)
