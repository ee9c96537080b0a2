"""Gives every system test the fixtures of `harness`, and has the options of all suites."""

import os
import signal

import pytest

pytest_plugins = ["harness.toolchains", "harness.servers", "harness.frameworks", "pauses.plugin", "late.plugin"]


def pytest_addoption(parser):
    group = parser.getgroup("suites")
    group.addoption("--only", action="append", default=[], help="runs the tests that have this in their name")
    group.addoption("--seed", type=int, help="the seed of random tests; the default is TEST_SEED, or tests/seed")
    group.addoption("--faster", type=int, default=6, help="alarms: divides the durations of the rules")
    group.addoption("--minutes", type=int, default=30, help="unasked: how long the right services run")
    group.addoption("--passes", type=int, default=1, help="databases: how often each fault is played")
    group.addoption("--faults", help="databases: the faults to play, with commas between them")
    group.addoption("--naive", help="databases: takes a safeguard out of a program, so that the test must fail")
    group.addoption("--before", type=os.path.abspath, help="erasure: the program from which it upgrades")
    group.addoption("--rounds", type=int, default=24_000, help="growth: the number of rounds")
    group.addoption("--set", action="append", default=[], help="growth: a setting of the broker")
    group.addoption("--cluster", action="store_true", help="queues: three brokers, whose leader is killed")
    group.addoption("--kills", type=int, default=50, help="queues: how often the broker is killed")


def pytest_collection_modifyitems(config, items):
    """Unlike `-k`, `--only` fails if one of several words chooses nothing."""
    chosen = set()
    for word in config.option.only:
        matching = [item for item in items if word.replace("-", "_") in item.name.replace("-", "_")]
        if not matching:
            raise pytest.UsageError(f"no test has {word} in its name; --collect-only lists them")
        chosen.update(matching)
    if chosen:
        items[:] = [item for item in items if item in chosen]


def pytest_collection_finish():
    """The gate ends a step with a signal. Python would then exit without stopping the servers and the clients."""
    for stop in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(stop, signal.default_int_handler)


# The process that directs parallel tests collects none. In the others, importing `frameworks` replaces a handler.
pytest_collection_finish()
