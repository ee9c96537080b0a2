"""See conformance/stops/run."""

from __future__ import annotations

import argparse
import collections
import contextlib
import os
import pathlib
import random
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator

# How long an end may take, and anything else that has to happen.
SOON_S = 10.0
PATIENCE_S = 180.0
MESSAGE_BYTES = 900_000
PARTITIONS = 100
# What the two programs say first.
FIRST_LINES = ("limit of open files", "fails as this file says")
# Nothing of what is set here may reach a broker.
SURROUNDINGS = {name: value for name, value in os.environ.items() if not name.startswith(("ONCELOG_", "KAFKA_"))}


class Wrong(Exception):
    """What must hold did not."""


def free_port() -> int:
    """Below those that outgoing connections are given: a client that tries again must not take the port of a broker that is away."""
    for port in random.SystemRandom().sample(range(21_000, 31_000), 100):
        with socket.socket() as probe, contextlib.suppress(OSError):
            probe.bind(("127.0.0.1", port))
            return port
    raise Wrong("no port is free")


def until(what: str, holds: Callable[[], bool]) -> None:
    end = time.monotonic() + PATIENCE_S
    while not holds():
        if time.monotonic() > end:
            raise Wrong(f"not within {PATIENCE_S:.0f} s: {what}")
        time.sleep(0.01)


class Broker:
    """One data directory, and the process that has it now."""

    def __init__(self, folder: pathlib.Path, program: pathlib.Path, faulty: pathlib.Path) -> None:
        self.folder, self.program, self.faulty = folder, program, faulty
        self.data, self.away, self.switch = folder / "data", folder / "away", folder / "switch"
        self.log = folder / "broker.log"
        self.port, self.admin = free_port(), free_port()
        # How long the log was when the process was started.
        self.before = 0
        self.child: subprocess.Popen[bytes] | None = None

    def spawn(self, *, fails: bool = False) -> subprocess.Popen[bytes]:
        """Starts a process, with a disk that can be made to fail if need be, and does not wait for it."""
        settings = [
            f"listeners.external.bind=127.0.0.1:{self.port}",
            f"listeners.external.advertised=127.0.0.1:{self.port}",
            f"admin.bind=127.0.0.1:{self.admin}",
            "faults.enabled=true",
        ]
        command = [str(self.faulty), str(self.switch)] if fails else [str(self.program)]
        command += ["--data-dir", str(self.data), *(word for setting in settings for word in ("--set", setting))]
        self.log.touch()
        self.before = self.log.stat().st_size
        with self.log.open("ab") as out:
            self.child = subprocess.Popen(command, stdout=out, stderr=out, env=SURROUNDINGS)
        return self.child

    def ask(self, path: str, method: str = "GET") -> bool:
        request = urllib.request.Request(f"http://127.0.0.1:{self.admin}{path}", method=method)
        request.add_header("X-Oncelog-Operator", "stops")
        with contextlib.suppress(OSError), urllib.request.urlopen(request, timeout=5):
            return True
        return False

    def serves(self) -> None:
        def ready() -> bool:
            if self.child is not None and self.child.poll() is not None:
                raise Wrong(f"the broker ended by itself with {self.child.returncode}")
            return self.ask("/readyz")

        until("a broker that is ready", ready)

    def kill(self) -> None:
        if self.child is not None:
            self.child.kill()
            self.child.wait()

    def has_begun(self) -> bool:
        """Whether the process that was started last, by us or by itself, has written a line since."""
        said = "\n".join(self.new_lines())
        return any(line in said.rpartition("starting over error=")[2] for line in FIRST_LINES)

    def has_said(self, words: str) -> bool:
        return any(words in line for line in self.new_lines())

    def new_lines(self) -> list[str]:
        with self.log.open("rb") as log:
            log.seek(self.before)
            return log.read().decode(errors="replace").splitlines()

    def says(self, words: str) -> None:
        until(f"a line in the log: {words}", lambda: self.has_said(words))


class Run:
    def __init__(self, broker: Broker, dice: random.Random, megabytes: int) -> None:
        self.broker, self.dice, self.megabytes = broker, dice, megabytes
        # How long a start takes that has this much to recover.
        self.recovery_s = 0.0
        self.slowest: dict[str, float] = collections.defaultdict(float)
        self.counts: collections.Counter[str] = collections.Counter()
        self.has_bulk = False
        # Whether the next start has as much to recover as the last one that was interrupted.
        self.owes = False
        # Stops that came before the program could hear them.
        self.early = 0

    def tool(self, *words: str) -> None:
        command = [str(self.broker.program), *words, "--bootstrap", f"127.0.0.1:{self.broker.port}"]
        subprocess.run(command, check=True, env=SURROUNDINGS, stdout=subprocess.DEVNULL, timeout=PATIENCE_S)

    def owe(self) -> None:
        """Leaves a directory behind whose start has much to verify, and markers to write."""
        broker = self.broker
        broker.spawn()
        broker.serves()
        if self.has_bulk:
            self.tool("topic", "delete", "bulk")
        self.tool("topic", "create", "bulk", "--partitions", str(PARTITIONS))
        self.has_bulk = True
        message = broker.folder / "message"
        message.write_bytes(self.dice.randbytes(MESSAGE_BYTES))
        for _ in range(self.megabytes // 20):
            self.write(message, 20_000_000 // MESSAGE_BYTES)
        for _ in range(4):
            broker.ask("/v1/faults/hold-markers", "POST")
        # Until commits have met the faults; transactions go on all the time.
        time.sleep(0.3)
        broker.kill()
        if self.recovery_s == 0.0:
            began = time.monotonic()
            broker.spawn()
            broker.serves()
            self.recovery_s = time.monotonic() - began
            broker.kill()

    def write(self, message: pathlib.Path, count: int) -> None:
        """One transaction over most partitions: a start opens all that ever had one, and no others."""
        settings = ["-X", "transactional.id=bulk", "-X", "sticky.partitioning.linger.ms=0", "-X", "batch.num.messages=1"]
        command = ["kcat", "-q", "-b", f"127.0.0.1:{self.broker.port}", "-t", "bulk", "-P", *settings, *[str(message)] * count]
        # It waits for a few seconds only, which may be too short on a busy machine.
        for _ in range(10):
            said = subprocess.run(command, stderr=subprocess.PIPE, timeout=PATIENCE_S, stdin=subprocess.DEVNULL, text=True, check=False)
            if said.returncode == 0:
                return
        raise Wrong(f"kcat ended with {said.returncode}: {said.stderr}")

    def starting(self) -> None:
        self.broker.spawn()
        time.sleep(self.dice.uniform(0, 0.5))

    def recovering(self) -> None:
        if not self.owes:
            self.owe()
            self.owes = True
        self.broker.spawn()
        time.sleep(self.dice.uniform(0, self.recovery_s))

    def serving(self) -> None:
        self.broker.spawn()
        self.broker.serves()
        time.sleep(self.dice.uniform(0, 0.5))

    def starting_over(self) -> None:
        broker = self.broker
        broker.spawn(fails=True)
        broker.serves()
        unfinished = broker.folder / "unfinished"
        unfinished.write_text(self.dice.choice(["sync journal-", "sync demo-verify-1/", "sync meta.db-wal"]))
        unfinished.rename(broker.switch)
        broker.says("starting over")
        broker.switch.unlink()
        time.sleep(self.dice.choice([self.dice.uniform(0, 0.1), self.dice.uniform(0, 3)]))

    def without_data(self) -> None:
        broker = self.broker
        broker.spawn()
        broker.serves()
        broker.data.rename(broker.away)
        time.sleep(self.dice.uniform(0, 4))
        if self.dice.random() < 0.3:
            broker.away.rename(broker.data)
            time.sleep(self.dice.uniform(0, 2))

    def stop(self, state: str) -> None:
        child = self.broker.child
        if child is None:
            raise Wrong("there is no process")
        signals = [self.dice.choice([signal.SIGTERM, signal.SIGINT])]
        if self.dice.random() < 0.25:
            signals.append(self.dice.choice([signal.SIGTERM, signal.SIGINT]))
        began = time.monotonic()
        for one in signals:
            child.send_signal(one)
            time.sleep(self.dice.choice([0, self.dice.uniform(0, 0.05)]))
        told = f"{state}, {' and '.join(one.name for one in signals)}"
        try:
            code = child.wait(SOON_S)
        except subprocess.TimeoutExpired:
            raise Wrong(f"{told}: still there after {SOON_S:.0f} s") from None
        took = time.monotonic() - began
        self.slowest[state] = max(self.slowest[state], took)
        if code in (-signal.SIGTERM, -signal.SIGINT) and not self.broker.has_begun():
            # The system ends a program that has not come to its first line yet.
            self.early += 1
        elif code != 0:
            raise Wrong(f"{told}: ended with {code} after {took:.2f} s")
        self.owes = self.owes and not self.broker.has_said("ready admin=")
        if self.broker.away.exists():
            if self.broker.data.exists():
                raise Wrong(f"{told}: something was begun where the data were")
            self.broker.away.rename(self.broker.data)

    def round(self, number: int) -> None:
        states = [self.starting, self.recovering, self.serving, self.starting_over, self.without_data]
        # Each of them in a short run too; recoveries are what a stop has to interrupt most often.
        state = states[number % 5] if number < 5 else self.dice.choice([*states, self.recovering])
        name = state.__name__.replace("_", " ")
        state()
        self.stop(name)
        self.counts[name] += 1


@contextlib.contextmanager
def transactions(broker: Broker, folder: pathlib.Path) -> Iterator[subprocess.Popen[str]]:
    """Transactions whose answers are remembered, and compared in the end with what is there."""
    command = [str(broker.program), "demo", "--verify", "--state", str(folder / "answered.json")]
    command += ["--bootstrap", f"127.0.0.1:{broker.port}"]
    with (folder / "verify.log").open("w") as out:
        load = subprocess.Popen(command, stdout=out, stderr=out, env=SURROUNDINGS, text=True)
    try:
        yield load
    finally:
        if load.poll() is None:
            load.kill()
            load.wait()


def play(run: Run, rounds: int, folder: pathlib.Path) -> None:
    broker = run.broker
    with transactions(broker, folder) as load:
        for number in range(rounds):
            run.round(number)
            print(f"\r{number + 1} of {rounds}", end="", file=sys.stderr, flush=True)
        print(file=sys.stderr)
        broker.spawn()
        broker.serves()
        load.terminate()
        code = load.wait(2 * PATIENCE_S)
    last = (folder / "verify.log").read_text().splitlines()[-1]
    print(last)
    if code != 0:
        raise Wrong("answered transactions are not all there")
    run.stop("serving")


def main() -> int:
    words = argparse.ArgumentParser(prog="conformance/stops/run")
    words.add_argument("--broker", type=pathlib.Path, required=True, help=argparse.SUPPRESS)
    words.add_argument("--faulty", type=pathlib.Path, required=True, help=argparse.SUPPRESS)
    words.add_argument("--rounds", type=int, default=20)
    words.add_argument("--seed", type=int, default=random.randrange(1 << 32))
    words.add_argument("--megabytes", type=int, default=200, help="what a recovery has to verify")
    given = words.parse_args()
    print(f"seed {given.seed}, {given.rounds} rounds", flush=True)
    folder = pathlib.Path(tempfile.mkdtemp(prefix="stops."))
    broker = Broker(folder, given.broker.resolve(), given.faulty.resolve())
    run = Run(broker, random.Random(given.seed), given.megabytes)
    failed = None
    try:
        play(run, given.rounds, folder)
    except (Wrong, subprocess.SubprocessError) as error:
        failed = error
    finally:
        broker.kill()
    for state, slowest in sorted(run.slowest.items()):
        print(f"{state}: {run.counts[state]} stops, the slowest {slowest:.2f} s")
    print(f"before the program's first line, and ended by the system: {run.early}")
    print(f"a recovery took {run.recovery_s:.1f} s")
    if failed is None:
        shutil.rmtree(folder)
        print(f"stops passed: {run.counts.total()} of {given.rounds}")
        return 0
    print(f"stops FAILED, seed {given.seed}: {failed}; kept: {folder}")
    return 1


if __name__ == "__main__":
    sys.exit(main())
