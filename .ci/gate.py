"""Runs the project's checks, side by side where they mostly wait, and prints the time of each.

usage: .ci/run quick        format, lints, and unit and integration tests but for the longest
       .ci/run              what a change must pass before it lands
       .ci/run full         that and the long suites, before a release
       .ci/run containers   the suites that need Docker or Kubernetes
       .ci/run soak         the longest runs, with a fresh seed
       .ci/run STEP...      only these steps, and what they need
       .ci/run --list       every step with its tier and command

The steps run in a copy of the clone, in ~/.cache/oncelog-gate or $GATE_FOLDER, and install what they need. A check
that has passed there is not repeated until its inputs change, so a run that was stopped goes on where it was. --again
repeats everything. The output of each step is printed when it ends, and is kept in that folder's `logs`.
"""

from __future__ import annotations

import contextlib
import os
import re
import resource
import signal
import subprocess
import sys
import time
from dataclasses import dataclass, field
from enum import Enum

import folder
import record
import soak
from steps import ALONE, BY_NAME, STEPS, Step, Tier

# Linux shares the cores between sessions first, so a session's own priority must be lowered too.
LOWEST_PRIORITY = "{ echo 19 > /proc/self/autogroup; } 2> /dev/null || true; renice -n 19 -p $$ > /dev/null; "
# The minutes of CPU that a tier aims at when all of our crates have changed. Missing them fails nothing.
AIMS = {"landing": 58, "full": 240}
# How long a step may take to stop its brokers and unmount its volumes.
GRACE_SECONDS = 30
PASSED_LINES = 12
FAILED_LINES = 20


class Outcome(Enum):
    PASSED = "passed"
    REMEMBERED = "remembered"
    FAILED = "FAILED"
    TIMED_OUT = "TIMED OUT"
    NOT_RUN = "NOT RUN"


@dataclass(frozen=True)
class Result:
    outcome: Outcome
    seconds: float = 0
    cpu_seconds: float = 0
    # The lines in which the step says what it has left out.
    skips: list[str] = field(default_factory=list)

    def is_good(self) -> bool:
        return self.outcome in (Outcome.PASSED, Outcome.REMEMBERED)


def choose(words: list[str]) -> list[Step]:
    """Returns the steps that the arguments name, with those that they need."""
    tiers = {tier.name.lower(): tier for tier in Tier}
    names: set[str] = set()
    for word in words:
        if word in tiers:
            names |= {step.name for step in STEPS if tiers[word].includes(step.tier)}
        elif word in BY_NAME:
            names.add(word)
        else:
            print(f"{word} is neither a tier nor a step; .ci/run --list names them", file=sys.stderr)
            sys.exit(2)
    return with_needs(names)


def with_needs(wanted: set[str]) -> list[Step]:
    names = set(wanted)
    # A step stands after those that it needs.
    for step in reversed(STEPS):
        if step.name in names:
            names.update(step.needs)
    return [step for step in STEPS if step.name in names and step.part_of not in names]


class Run:
    """A step's processes, in a group of their own so that all of them can be ended."""

    def __init__(self, step: Step, inputs: str) -> None:
        self.step, self.inputs = step, inputs
        self.began, self.log = time.monotonic(), folder.LOGS / f"{step.name}.log"
        with self.log.open("w") as log:
            command = ["bash", "-euc", (LOWEST_PRIORITY if step.background else "") + step.command]
            self.process = subprocess.Popen(
                command, cwd=folder.TREE, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True
            )

    def seconds(self) -> float:
        return time.monotonic() - self.began

    def stop(self) -> None:
        with contextlib.suppress(ProcessLookupError, subprocess.TimeoutExpired):
            os.killpg(self.process.pid, signal.SIGTERM)
            self.process.wait(GRACE_SECONDS)
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()

    def outcome(self) -> Outcome | None:
        """Returns how the step has ended, or None while it runs."""
        code = self.process.poll()
        if code is None and self.seconds() < self.step.limit_minutes() * 60:
            return None
        self.stop()
        if code is None:
            return Outcome.TIMED_OUT
        return Outcome.PASSED if code == 0 else Outcome.FAILED


def cpu_seconds_of_ended_steps() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def report(run: Run, outcome: Outcome, cpu_seconds: float) -> Result:
    lines = run.log.read_text(errors="replace").splitlines()
    skips = [line for line in lines if re.search(r"^skip(ped)? |\bskipped: ", line)]
    if outcome == Outcome.PASSED:
        lines = [line for line in lines[:-PASSED_LINES] if line.startswith("test result:")] + lines[-PASSED_LINES:]
    heading = f"\n== {run.step.name}: {outcome.value} in {run.seconds():.0f} s, with {cpu_seconds:.0f} s of CPU"
    print(heading, f"$ {run.step.command}", *lines, sep="\n", flush=True)
    return Result(outcome, run.seconds(), cpu_seconds, skips)


class Gate:
    """One run of some steps. A failure stops only those that need the failed one."""

    def __init__(self, steps: list[Step], files: dict[str, str]) -> None:
        self.waiting = list(steps)
        self.files = files
        self.running: list[Run] = []
        self.results: dict[str, Result] = {}
        # The steps that have been looked up in the record.
        self.ready: list[Step] = []

    def run(self) -> None:
        # The steps have sessions of their own, and must not outlive the lock. An exception from the handler could
        # come between the start of a step and its entry in `running`.
        received: list[int] = []
        for ending in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            signal.signal(ending, lambda number, _: received.append(number))
        try:
            while self.waiting or self.running:
                self.find_ready()
                self.start_ready()
                time.sleep(0.2)
                if received:
                    sys.exit(130 if received[0] == signal.SIGINT else 1)
                self.collect_ended()
        finally:
            for run in self.running:
                run.stop()

    def inputs(self, step: Step) -> str:
        programs = [program for needed in with_needs(set(step.needs)) for program in needed.makes]
        return record.inputs(step, self.files, programs)

    def find_ready(self) -> None:
        for step in list(self.waiting):
            if step in self.ready or not all(name in self.results for name in step.needs):
                continue
            if not all(self.results[name].is_good() for name in step.needs):
                self.results[step.name] = Result(Outcome.NOT_RUN)
            elif earlier := record.earlier_pass(step, self.inputs(step)):
                result = Result(Outcome.REMEMBERED, earlier.seconds, earlier.cpu_seconds, earlier.skips)
                self.results[step.name] = result
                print(f"\n== {step.name}: not repeated, because it has passed with the same inputs", flush=True)
            else:
                self.ready.append(step)
                continue
            self.waiting.remove(step)

    def start_ready(self) -> None:
        # Smaller steps would keep one that runs alone waiting until the very end, if they could pass it.
        is_blocked = False
        for step in [step for step in self.waiting if step in self.ready]:
            # Steps in the background count only against each other.
            load = sum(run.step.load for run in self.running if run.step.background == step.background)
            if load + step.load <= ALONE and (step.background or not is_blocked):
                record.forget(step)
                self.running.append(Run(step, self.inputs(step)))
                self.waiting.remove(step)
            elif step.load == ALONE and step == self.waiting[0]:
                is_blocked = True

    def collect_ended(self) -> None:
        for run in list(self.running):
            step, cpu_before = run.step, cpu_seconds_of_ended_steps()
            if (outcome := run.outcome()) is None:
                continue
            self.running.remove(run)
            result = self.results[step.name] = report(run, outcome, cpu_seconds_of_ended_steps() - cpu_before)
            if outcome != Outcome.PASSED and step.is_random:
                soak.keep_finding(step, run.log.read_text(errors="replace"))
            # If a program was replaced meanwhile, nobody knows which of the two has passed.
            if outcome == Outcome.PASSED and not step.always and self.inputs(step) == run.inputs:
                passed = record.Pass(run.inputs, record.tools(), result.seconds, result.cpu_seconds, result.skips)
                record.remember(step, passed)


def print_results(results: dict[str, Result], seconds: float, aim_minutes: int | None) -> None:
    print("\n== results")
    for name, result in results.items():
        print(f"{result.outcome.value:10} {name:20} {result.seconds:5.0f} s {result.cpu_seconds:6.0f} s of CPU")
        for line in result.skips:
            print(f"{'':12} {line}")
    aim = f", where the aim is at most {aim_minutes * 60}" if aim_minutes else ""
    print(f"{'':10} {'this run':20} {seconds:5.0f} s {cpu_seconds_of_ended_steps():6.0f} s of CPU{aim}")
    if any(result.outcome == Outcome.REMEMBERED for result in results.values()):
        print("A remembered step has passed before with the same inputs, in the time shown. --again repeats it.")
    # Whoever sees only the end of the output must still learn what went wrong.
    for name, result in results.items():
        if result.outcome in (Outcome.FAILED, Outcome.TIMED_OUT):
            log = folder.LOGS / f"{name}.log"
            lines = log.read_text(errors="replace").splitlines()
            telling = [line for line in lines if re.search(r"FAIL|panicked at|^error|^not ok|✖", line)]
            print(f"\n== {name}: {result.outcome.value}, see {log}", *(telling or lines)[-FAILED_LINES:], sep="\n")


def main(arguments: list[str]) -> int:
    if "-h" in arguments or "--help" in arguments:
        print(__doc__, end="")
        return 0
    if arguments == ["--list"]:
        for step in STEPS:
            print(f"{step.name:20} {step.tier.name.lower():10} {step.command}")
        return 0
    # Every run resumes, so --resume changes nothing.
    words = [word for word in arguments if word not in ("--again", "--resume")] or ["landing"]
    chosen = choose(words)
    # Cargo tells sources apart only by their times, so two trees must not share a target folder.
    os.environ.pop("CARGO_TARGET_DIR", None)
    # With its commit in it, the same program would get another hash.
    os.environ["ONCELOG_REVISION"] = "gate"
    with folder.locked():
        began = time.monotonic()
        # A single step must leave a stopped soak its seed.
        owns_seed = "soak" in words or not soak.FRESH_SEED.exists()
        steps = [seeded for step in chosen for seeded in soak.with_seeds(step)]
        if "--again" in arguments:
            for step in steps:
                record.forget(step)
        gate = Gate(steps, folder.copy_clone())
        gate.run()
        if owns_seed:
            soak.FRESH_SEED.unlink(missing_ok=True)
        results = {step.name: gate.results[step.name] for step in steps}
        print_results(results, time.monotonic() - began, AIMS.get(" ".join(words)))
    return 0 if all(result.is_good() for result in results.values()) else 1


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit(130)
