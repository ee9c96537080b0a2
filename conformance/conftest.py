"""Gives every system test the fixtures of `harness`."""

import signal

pytest_plugins = ["harness.toolchains", "harness.servers"]

# The gate ends a step with a signal. Python would then exit without stopping the servers and the clients.
for stop in (signal.SIGTERM, signal.SIGHUP):
    signal.signal(stop, signal.default_int_handler)
