"""The shutdown test. See `run` for usage."""

from __future__ import annotations

import argparse
import collections
import contextlib
import os
import pathlib
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator

import launch
from checks import FAST_POLL_S, CheckFailed, until
from launch import ENVIRONMENT

# The time limit for a shutdown, and the timeout for everything else.
SOON_S = 10.0
TIMEOUT_S = 180.0
MESSAGE_BYTES = 900_000
PARTITIONS = 100
# The first log lines of oncelog and of the `faulty` example.
FIRST_LINES = ("limit of open files", "fails as this file says")


class FaultyBroker(launch.Broker):
    """A broker whose disk can be made to fail."""

    def __init__(self, folder: pathlib.Path, binary: pathlib.Path, faulty: pathlib.Path) -> None:
        super().__init__([binary], folder / "data", folder / "broker.log", ["faults.enabled=true"])
        self.folder, self.binary, self.faulty = folder, binary, faulty
        self.away, self.switch = folder / "away", folder / "switch"

    def start_faulty(self) -> None:
        self.program = [self.faulty, self.switch]
        self.start()
        self.program = [self.binary]

    def inject(self, fault: str) -> None:
        url = f"http://{self.admin_address}/v1/faults/{fault}"
        launch.answers(urllib.request.Request(url, headers={"X-Oncelog-Operator": "stops"}, method="POST"))

    def has_begun(self) -> bool:
        """Returns whether the broker has logged a line since it last started or restarted itself."""
        return any(line in self.output().rpartition("starting over error=")[2] for line in FIRST_LINES)

    def has_logged(self, words: str) -> bool:
        return words in self.output()

    def says(self, words: str) -> None:
        until(f"a line in the log: {words}", lambda: self.has_logged(words), TIMEOUT_S, FAST_POLL_S)


class Run:
    def __init__(self, broker: FaultyBroker, rng: random.Random, megabytes: int) -> None:
        self.broker, self.rng, self.megabytes = broker, rng, megabytes
        # The measured duration of an uninterrupted recovery.
        self.recovery_s = 0.0
        self.slowest: dict[str, float] = collections.defaultdict(float)
        self.counts: collections.Counter[str] = collections.Counter()
        self.has_bulk = False
        # Whether an interrupted recovery has left its work to the next startup.
        self.needs_recovery = False
        # The number of signals that arrived before the handler was installed.
        self.early = 0

    def tool(self, *words: str) -> None:
        command = [str(self.broker.binary), *words, "--bootstrap", self.broker.address]
        subprocess.run(command, check=True, env=ENVIRONMENT, stdout=subprocess.DEVNULL, timeout=TIMEOUT_S)

    def prepare_recovery(self) -> None:
        """Leaves the data directory with many unverified bytes and with pending markers."""
        broker = self.broker
        broker.start()
        if self.has_bulk:
            self.tool("topic", "delete", "bulk")
        self.tool("topic", "create", "bulk", "--partitions", str(PARTITIONS))
        self.has_bulk = True
        message = broker.folder / "message"
        message.write_bytes(self.rng.randbytes(MESSAGE_BYTES))
        for _ in range(self.megabytes // 20):
            self.write(message, 20_000_000 // MESSAGE_BYTES)
        for _ in range(4):
            broker.inject("hold-markers")
        # Gives the background transactions time to hit the faults.
        time.sleep(0.3)
        self.lose_power()
        if self.recovery_s == 0.0:
            began = time.monotonic()
            broker.start()
            self.recovery_s = time.monotonic() - began
            self.lose_power()

    def lose_power(self) -> None:
        """Kills the broker, and has its next startup scan the logs as after a power cut."""
        self.broker.kill()
        (self.broker.data / "this-boot").unlink()

    def write(self, message: pathlib.Path, count: int) -> None:
        """Writes one transaction to most partitions, because startup scans only partitions that had one."""
        settings = ["-X", "transactional.id=bulk", "-X", "sticky.partitioning.linger.ms=0", "-X", "batch.num.messages=1"]
        command = ["kcat", "-q", "-b", self.broker.address, "-t", "bulk", "-P", *settings, *[str(message)] * count]
        # It waits for a few seconds only, which may be too short on a busy machine.
        for _ in range(10):
            said = subprocess.run(command, stderr=subprocess.PIPE, timeout=TIMEOUT_S, stdin=subprocess.DEVNULL, text=True, check=False)
            if said.returncode == 0:
                return
        raise CheckFailed(f"kcat ended with {said.returncode}: {said.stderr}")

    def starting(self) -> None:
        self.broker.spawn()
        time.sleep(self.rng.uniform(0, 0.5))

    def recovering(self) -> None:
        if not self.needs_recovery:
            self.prepare_recovery()
            self.needs_recovery = True
        self.broker.spawn()
        time.sleep(self.rng.uniform(0, self.recovery_s))

    def serving(self) -> None:
        self.broker.start()
        time.sleep(self.rng.uniform(0, 0.5))

    def starting_over(self) -> None:
        broker = self.broker
        broker.start_faulty()
        unfinished = broker.folder / "unfinished"
        unfinished.write_text(self.rng.choice(["sync journal-", "sync demo-verify-1/", "sync meta.db-wal"]))
        unfinished.rename(broker.switch)
        broker.says("starting over")
        broker.switch.unlink()
        time.sleep(self.rng.choice([self.rng.uniform(0, 0.1), self.rng.uniform(0, 3)]))

    def without_data(self) -> None:
        broker = self.broker
        broker.start()
        broker.data.rename(broker.away)
        time.sleep(self.rng.uniform(0, 4))
        if self.rng.random() < 0.3:
            broker.away.rename(broker.data)
            time.sleep(self.rng.uniform(0, 2))

    def stop(self, state: str) -> None:
        child = self.broker.child
        if child is None:
            raise CheckFailed("there is no process")
        signals = [self.rng.choice([signal.SIGTERM, signal.SIGINT])]
        if self.rng.random() < 0.25:
            signals.append(self.rng.choice([signal.SIGTERM, signal.SIGINT]))
        began = time.monotonic()
        for one in signals:
            child.send_signal(one)
            time.sleep(self.rng.choice([0, self.rng.uniform(0, 0.05)]))
        told = f"{state}, {' and '.join(one.name for one in signals)}"
        try:
            code = child.wait(SOON_S)
        except subprocess.TimeoutExpired:
            raise CheckFailed(f"{told}: still there after {SOON_S:.0f} s") from None
        took = time.monotonic() - began
        self.slowest[state] = max(self.slowest[state], took)
        if code in (-signal.SIGTERM, -signal.SIGINT) and not self.broker.has_begun():
            # The signal killed the process before it installed its handler.
            self.early += 1
        elif code != 0:
            raise CheckFailed(f"{told}: ended with {code} after {took:.2f} s")
        self.needs_recovery = self.needs_recovery and not self.broker.has_logged("ready admin=")
        if self.broker.away.exists():
            if self.broker.data.exists():
                raise CheckFailed(f"{told}: something was begun where the data were")
            self.broker.away.rename(self.broker.data)

    def round(self, number: int) -> None:
        states = [self.starting, self.recovering, self.serving, self.starting_over, self.without_data]
        # The first rounds cover each state once. Later rounds favor recovery.
        state = states[number % 5] if number < 5 else self.rng.choice([*states, self.recovering])
        name = state.__name__.replace("_", " ")
        state()
        self.stop(name)
        self.counts[name] += 1


@contextlib.contextmanager
def transactions(broker: FaultyBroker, folder: pathlib.Path) -> Iterator[subprocess.Popen[str]]:
    """Runs transactions in the background and verifies the acknowledged ones at the end."""
    command = [str(broker.binary), "demo", "--verify", "--state", str(folder / "answered.json")]
    command += ["--bootstrap", broker.address]
    with (folder / "verify.log").open("w") as out:
        load = subprocess.Popen(command, stdout=out, stderr=out, env=ENVIRONMENT, text=True)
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
        broker.start()
        load.terminate()
        code = load.wait(2 * TIMEOUT_S)
    last = (folder / "verify.log").read_text().splitlines()[-1]
    print(last)
    if code != 0:
        raise CheckFailed("answered transactions are not all there")
    run.stop("serving")


def main() -> int:
    words = argparse.ArgumentParser(prog="conformance/run stops")
    words.add_argument("--broker", type=pathlib.Path, required=True, help=argparse.SUPPRESS)
    words.add_argument("--faulty", type=pathlib.Path, required=True, help=argparse.SUPPRESS)
    words.add_argument("--rounds", type=int, default=20)
    words.add_argument("--seed", type=int, default=os.environ["TEST_SEED"])
    words.add_argument("--megabytes", type=int, default=200, help="what a recovery has to verify")
    given = words.parse_args()
    # A background job ignores SIGINT, and a broker would inherit that until it has its own handler.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    print(f"seed {given.seed}, {given.rounds} rounds", flush=True)
    folder = pathlib.Path(tempfile.mkdtemp(prefix="stops."))
    broker = FaultyBroker(folder, given.broker.resolve(), given.faulty.resolve())
    run = Run(broker, random.Random(given.seed), given.megabytes)
    failed = None
    try:
        play(run, given.rounds, folder)
    except (CheckFailed, subprocess.SubprocessError) as error:
        failed = error
    finally:
        broker.end()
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
