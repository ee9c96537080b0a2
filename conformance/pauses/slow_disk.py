"""Delays the flushes of running processes. It uses strace, because the broker makes its system calls without libc."""

import contextlib
from pathlib import Path

from checks import until
from harness.toolchains import shell
from launch import Process

# The broker uses pwritev2 only for writes that are flushed at once.
FLUSHES = "fsync,fdatasync,syncfs,pwritev2"


@contextlib.contextmanager
def slow_flushes(server, delay_s):
    """Within the block, each flush of the server and of its child processes takes that much longer."""
    shell("program_from strace strace")
    children = Path(f"/proc/{server.pid}/task/{server.pid}/children").read_text().split()
    command = ["strace", "--follow-forks", f"--trace={FLUSHES}", f"--inject={FLUSHES}:delay_enter={delay_s}s"]
    command += [f"--attach={pid}" for pid in (server.pid, *children)]

    with Process(command, server.log.with_name("strace.log")) as tracer:

        def has_delayed_a_flush():
            tracer.check_alive()
            return "(DELAYED)" in tracer.output()

        until(f"a flush of {server.name} is delayed", has_delayed_a_flush)
        yield
        tracer.check_alive()
