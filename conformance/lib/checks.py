"""Polling and port selection for the suites that restart brokers. Their `run` puts this folder on PYTHONPATH."""

import contextlib
import random
import socket
import time
from collections.abc import Callable


class CheckFailed(Exception):
    """A check failed."""


def until(what: str, holds: Callable[[], bool], timeout_s: float) -> None:
    """Polls until the condition holds. `what` names it in the timeout error."""
    end = time.monotonic() + timeout_s
    while not holds():
        if time.monotonic() > end:
            raise CheckFailed(f"not within {timeout_s:.0f} s: {what}")
        time.sleep(0.01)


def free_port(first: int = 21_000, count: int = 10_000) -> int:
    """Returns a port below the ephemeral range, so that no client takes it while the broker is down."""
    for port in random.SystemRandom().sample(range(first, first + count), 100):
        with socket.socket() as probe, contextlib.suppress(OSError):
            probe.bind(("127.0.0.1", port))
            return port
    raise CheckFailed("no port is free")
