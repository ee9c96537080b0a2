"""Runs the project's checks, side by side where they mostly wait, and prints the time of each.

usage: .ci/run quick      format, lints, and unit and integration tests but for the longest
       .ci/run            what a change must pass before it lands
       .ci/run full       that and the long suites, before a release
       .ci/run STEP...    only these steps, and what they need
       .ci/run --list     every step with its tier and command

With --resume, it leaves out the steps that have passed on this commit, in this target folder and without local changes.
Steps install what they need. The output of each is printed when it ends, and is kept in target/ci.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import resource
import signal
import subprocess
import sys
import time
from dataclasses import asdict, dataclass
from enum import IntEnum
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
LOGS = TARGET / "ci"
PASSED = LOGS / "passed.json"
CORES = len(os.sched_getaffinity(0))
# Steps start while their loads add up to no more than this. It is above the number of cores, because every step waits.
ALONE = CORES + 0.75
# A step that hangs must end early enough for the others to report. The long suites get more time, and so do the steps
# that wait for idle cores.
LIMIT_MINUTES, FULL_LIMIT_MINUTES, BACKGROUND_LIMIT_MINUTES = 35, 90, 240
# Linux shares the cores between sessions first, so a session's own priority must be lowered too.
LOWEST_PRIORITY = "{ echo 19 > /proc/self/autogroup; } 2> /dev/null || true; renice -n 19 -p $$ > /dev/null; "
# How long a step may take to stop its brokers and unmount its volumes.
GRACE_SECONDS = 30
PASSED_LINES = 12
FAILED_LINES = 20


class Tier(IntEnum):
    QUICK = 0
    LANDING = 1
    FULL = 2


@dataclass(frozen=True)
class Step:
    name: str
    tier: Tier
    # Roughly how many cores it keeps busy.
    load: float
    command: str
    # The steps that must have passed first.
    needs: tuple[str, ...] = ("build",)
    # The step that does the same and more, and runs instead if both are chosen.
    part_of: str | None = None
    # Whether it mostly computes, with no short timeout to keep. It then takes the time that the others leave idle.
    background: bool = False

    def limit_minutes(self) -> int:
        if self.background:
            return BACKGROUND_LIMIT_MINUTES
        return FULL_LIMIT_MINUTES if self.tier == FULL else LIMIT_MINUTES


def readme_test() -> str:
    """Returns the command that the README gives for the tests."""
    found = re.search(r"(?m)^```sh\n(cargo test[^#\n]*)", (ROOT / "README.md").read_text())
    if found is None:
        sys.exit("README.md has no code block that begins with `cargo test`")
    return found[1].strip()


QUICK, LANDING, FULL = Tier
# With --workspace, every command selects the same features, so no source is compiled twice for the same purpose.
ALL = "--locked --workspace"
# A suite that is given the broker takes the test programs beside it too, and does not wait for Cargo's lock.
BUILT = f'ONCELOG_BINARY="{TARGET}/debug/oncelog"'
RELEASE = f'"{TARGET}/release/oncelog"'
RELEASED = f"ONCELOG_BINARY={RELEASE}"
BENCH = f'"{TARGET}/debug/bench"'
SUITE = f"{BUILT} conformance/run"
DENY = "cargo deny --log-level error check bans licenses sources"
FLIPS = f'FLIP_TRIES=1000 FLIP_PROGRAM="{TARGET}/release/oncelog"'
# On other systems than Debian, their counterparts must be installed already.
PACKAGES = ". conformance/lib/install.sh && packages build-essential pkg-config kcat openssl"
VALGRIND = ". conformance/lib/install.sh && packages valgrind"
TOOLS = ("tools",)
TESTS = ("build", "test-build")
# Most tests wait for a broker, so one more runs than there are cores.
THREADS = f"RUST_TEST_THREADS={CORES + 1}"
DOCS = f'RUSTDOCFLAGS="-D warnings" cargo doc {ALL} --no-deps --document-private-items --keep-going'
CONSOLE = ("build", "console-units")
# These tests repeat kills, damage or transactions many times, and take as long as all others together.
NOT_LONG = "--skip process:: --skip flip --skip hostile:: --skip back_to_back:: --skip exhausted::"
SHORT = f"--lib --bins --test it -- {NOT_LONG}"
# Only the brokers within a test's own process can be put into cluster mode.
IN_PROCESS = f"{NOT_LONG} --skip cluster::"
TESTS_IN_CLUSTER = f"{THREADS} ONCELOG_TEST_CLUSTER=1 cargo test {ALL} --test it -- {IN_PROCESS}"
# These take long, and what they check hardly depends on where the data is stored.
MOSTLY_STATELESS = "--skip security:: --skip cases:: --skip limits:: --skip console:: --skip import::"
OF_COMMANDS = "--skip security:: commands:: demo doctor:: produce_consume:: operators:: import:: dead_letters::"
IN_CLUSTER = f"{SUITE} replay --debug --cluster && {SUITE} in-cluster --debug clients"
SERVERS = ("build", "servers")
OF_CONTRACTS = "memory folder standby database s3 s3-restart mocks slow-s3"
OF_POSTGRES = "standby database strings renewal findings"
OPTIMIZED = ("build", "release")
SIMULATOR = f'"{TARGET}/debug/oncelog-sim"'
DIST_FILES = f'"{TARGET}/packages"'
DIST = f"rm -rf {DIST_FILES} && .ci/tool cargo-auditable packaging/build --pgo --out {DIST_FILES} --without image"
EVERY_POINT = f"SIM_POINTS_EVERY=1 cargo test {ALL} --test sim write_points"
SCHEDULES = f"SIM_SCHEDULES=10000 cargo test {ALL} --test sim scheduler"

# Earlier steps start first: the cheapest checks, the programs, and then the long steps before the short ones. Tests
# and lints are compiled while the first suites run.
STEPS = [
    Step("tools", QUICK, 0, f"if command -v dpkg; then {PACKAGES}; fi", ()),
    Step("servers", LANDING, 0, "conformance/back-ends/install", TOOLS),
    Step("tidy", QUICK, 1, "cargo test --locked -p oncelog-tidy", TOOLS),
    Step("format", QUICK, 0.5, "cargo fmt --all --check", ()),
    Step("script-lints", QUICK, 0.25, ".ci/lint-scripts", TOOLS),
    Step("build", QUICK, CORES, f"cargo build {ALL} --bins --examples", TOOLS),
    Step("console-units", LANDING, 0.5, "tests/console/run types lint unit", TOOLS),
    Step("dockerfile", LANDING, 0.5, "conformance/run docker check", TOOLS),
    Step("workflows", LANDING, 0.25, ".ci/tool actionlint actionlint", ()),
    Step("gate", LANDING, 0.25, "python3 tests/gate/test_gate.py", ()),
    Step("dependencies", LANDING, 0.5, f".ci/tool cargo-deny {DENY}", ()),
    Step("test-build", QUICK, CORES, f"cargo build {ALL} --tests"),
    Step("lints", QUICK, CORES, f"cargo clippy {ALL} --all-targets --keep-going -- -D warnings", TOOLS),
    Step("docs", LANDING, CORES, DOCS, TOOLS),
    Step("release", FULL, CORES, "cargo run --locked --release -- config", TOOLS),
    Step("fuzz", FULL, CORES, "tests/fuzz/run"),
    Step("budget", FULL, ALONE, f"{VALGRIND} && {BENCH} budget {RELEASE}", OPTIMIZED),
    Step("console", FULL, ALONE, "tests/console/run browser", CONSOLE),
    Step("capacity", FULL, ALONE, f"{RELEASED} conformance/run capacity", (*OPTIMIZED, "servers")),
    Step("cluster-failures", FULL, ALONE, f"{RELEASED} conformance/run cluster failures", (*OPTIMIZED, "servers")),
    Step("short-tests", QUICK, CORES, f"{THREADS} cargo test {ALL} --no-fail-fast {SHORT}", TESTS, part_of="tests"),
    Step("tests", LANDING, 1.5, f"{THREADS} {readme_test()}", TESTS),
    Step("upgrade", FULL, 1, f"{SUITE} upgrade", SERVERS),
    Step("cluster-rounds", FULL, 1.5, f"{RELEASED} conformance/run cluster rounds", (*OPTIMIZED, "servers")),
    Step("limits", FULL, 1, f"{RELEASED} conformance/run limits", OPTIMIZED),
    Step("import", FULL, 1, f"{RELEASED} conformance/run import", OPTIMIZED),
    Step("all-cluster-tests", FULL, 1.25, TESTS_IN_CLUSTER, TESTS),
    Step("streams-groups", FULL, 1, f"{SUITE} streams-groups --debug", SERVERS),
    Step("cluster-tests", LANDING, 1.25, f"{TESTS_IN_CLUSTER} {MOSTLY_STATELESS}", TESTS, "all-cluster-tests"),
    Step("runbooks", LANDING, 0.75, f"{SUITE} runbooks --short", SERVERS),
    Step("clients", LANDING, 0.5, f"{SUITE} clients --debug librdkafka franz-go java streams"),
    Step("secure-clients", LANDING, 0.5, f"{SUITE} clients --debug --secure --short security snippets franz-go"),
    Step("version-2-clients", LANDING, 0.5, f"ONCELOG_TRANSACTIONS__VERSION=2 {SUITE} clients --debug franz-go"),
    Step("kill9", LANDING, 1, f"{SUITE} kill9 --debug --rounds 20 --seconds-a-round 1.5"),
    Step("stops", LANDING, 1, f"{SUITE} stops --rounds 20 --megabytes 100"),
    Step("memory", LANDING, 1.25, f"{SUITE} memory --debug --without-docker --sizes 64,128 --seconds 20"),
    Step("backup", LANDING, 1, f"{SUITE} backup --debug --rounds 3"),
    Step("back-ends", LANDING, 1, f"{SUITE} back-ends {OF_CONTRACTS}", SERVERS),
    Step("services", LANDING, 1.5, f"{SUITE} back-ends strings renewal findings policies", SERVERS),
    Step("in-cluster", LANDING, 0.75, f"{IN_CLUSTER} franz-go", SERVERS, part_of="cluster-clients"),
    Step("replay", LANDING, 1, f"{SUITE} replay --debug && {SUITE} replay --debug --leaks"),
    Step("dashboards", LANDING, 1, f"{SUITE} observe check --debug", SERVERS),
    Step("packages", LANDING, 1, f'packaging/check "{TARGET}/debug/oncelog"'),
    Step("chart", LANDING, 1, f"{SUITE} chart"),
    Step("fuzz-seeds", LANDING, 1, "tests/fuzz/run --seeds"),
    Step("short-console", LANDING, 1, "tests/console/run groups send topics", CONSOLE, part_of="console"),
    Step("spread-commands", FULL, 1, f"ONCELOG_TEST_CLUSTER=spread cargo test {ALL} --test it -- {OF_COMMANDS}", TESTS),
    Step("three-brokers", FULL, 0.75, f"{SUITE} clients --debug --cluster librdkafka franz-go java streams", SERVERS),
    Step("cluster-clients", FULL, 0.75, f"{IN_CLUSTER} librdkafka franz-go java streams", SERVERS),
    Step("postgres-14", FULL, 0.75, f"{SUITE} back-ends --postgres 14 {OF_POSTGRES}", SERVERS),
    Step("postgres-18", FULL, 0.75, f"{SUITE} back-ends --postgres 18 {OF_POSTGRES} cloudnativepg", SERVERS),
    Step("manual", FULL, 1, f"{SUITE} manual"),
    Step("databases", FULL, 0.75, f"{SUITE} databases", SERVERS),
    Step("flink", FULL, 1, f"{SUITE} flink", SERVERS),
    Step("isolation", FULL, 1, f"{SUITE} isolation --debug", SERVERS),
    Step("restores", FULL, 1, f"{SUITE} restores", SERVERS),
    Step("queues", FULL, 1, f"{RELEASED} conformance/run queues", OPTIMIZED),
    Step("flips", FULL, 1, f"{FLIPS} cargo test {ALL} --test it flips -- --nocapture", (*TESTS, "release")),
    Step("kill9-consumer", FULL, 1, f"{SUITE} kill9 --debug --group-protocol consumer"),
    Step("full-disk", FULL, 0.5, "conformance/run full-disk"),
    Step("swap-kills", FULL, 0.5, f"{SUITE} swap-kills"),
    Step("cluster", LANDING, ALONE, f"{SUITE} cluster --debug --short", SERVERS),
    Step("dist", FULL, 1, DIST, TOOLS, background=True),
    Step("static", FULL, 0.5, f"conformance/run install --here {DIST_FILES}", ("dist",)),
    Step("oldest-rust", FULL, 1, ".ci/tool oldest-rust cargo check --locked", TOOLS, background=True),
    Step("cluster-turns", FULL, 1, f"{SIMULATOR} --cluster --turns 10000000", background=True),
    Step("turns", FULL, 1, f"{SIMULATOR} --turns 10000000", background=True),
    Step("write-points", FULL, 1, EVERY_POINT, TESTS, background=True),
    Step("sweep", FULL, 1, f"{SIMULATOR} --sweep", background=True),
    Step("schedules", FULL, 1, SCHEDULES, TESTS, background=True),
]
BY_NAME = {step.name: step for step in STEPS}
# Released names that stand for several steps.
ALIASES = {"long-cluster": ("cluster-failures", "cluster-rounds")}


def choose(words: list[str]) -> list[Step]:
    """Returns the steps that the arguments name, with those that they need."""
    tiers = {"quick": QUICK, "landing": LANDING, "full": FULL}
    names: set[str] = set()
    for word in words or ["landing"]:
        if word in tiers:
            names |= {step.name for step in STEPS if step.tier <= tiers[word]}
        elif word in BY_NAME:
            names.add(word)
        elif word in ALIASES:
            names.update(ALIASES[word])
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

    def __init__(self, step: Step) -> None:
        self.step, self.began, self.log = step, time.monotonic(), LOGS / f"{step.name}.log"
        with self.log.open("w") as log:
            command = ["bash", "-euc", (LOWEST_PRIORITY if step.background else "") + step.command]
            self.process = subprocess.Popen(
                command, cwd=ROOT, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True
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

    def outcome(self) -> str | None:
        """Returns how the step has ended, or None while it runs."""
        code = self.process.poll()
        if code is None and self.seconds() < self.step.limit_minutes() * 60:
            return None
        self.stop()
        return "passed" if code == 0 else "TIMED OUT" if code is None else "FAILED"


@dataclass(frozen=True)
class Result:
    outcome: str
    seconds: float = 0
    cpu_seconds: float = 0


def clean_commit() -> str | None:
    """Returns the commit that is checked out, unless a file differs from it or git cannot tell."""
    command = ["sh", "-c", 'changes=$(git status --porcelain) && [ -z "$changes" ] && git rev-parse HEAD']
    return subprocess.run(command, cwd=ROOT, check=False, capture_output=True, text=True).stdout.strip() or None


class Record:
    """The steps whose last run on this commit has passed."""

    def __init__(self) -> None:
        self.commit = clean_commit()
        self.is_clean = True
        stored = json.loads(PASSED.read_text()) if PASSED.exists() else {}
        self.passed = {name: Result(**result) for name, result in stored.get(self.commit, {}).items()}

    def forget(self, name: str) -> None:
        """Call this when a step starts, so that an earlier pass cannot hide its failure."""
        if self.passed.pop(name, None) is not None:
            self.store()

    def add(self, name: str, result: Result) -> None:
        # After an edit, the programs may be of another source, even if the edit is undone later.
        if self.is_clean and (self.commit is None or clean_commit() != self.commit):
            self.is_clean = False
            print("\n== files are changed or untracked, so --resume will repeat the steps from here on", flush=True)
        if self.is_clean and result.outcome == "passed":
            self.passed[name] = result
            self.store()

    def store(self) -> None:
        new = PASSED.with_suffix(".new")
        new.write_text(json.dumps({self.commit: {step: asdict(passed) for step, passed in self.passed.items()}}))
        new.replace(PASSED)


def cpu_seconds_of_ended_steps() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def report(run: Run, outcome: str, cpu_seconds: float) -> Result:
    lines = run.log.read_text(errors="replace").splitlines()
    if outcome == "passed":
        lines = [line for line in lines[:-PASSED_LINES] if line.startswith("test result:")] + lines[-PASSED_LINES:]
    heading = f"\n== {run.step.name}: {outcome} in {run.seconds():.0f} s, with {cpu_seconds:.0f} s of CPU"
    print(heading, f"$ {run.step.command}", *lines, sep="\n", flush=True)
    return Result(outcome, run.seconds(), cpu_seconds)


def may_start(step: Step, running: list[Run], first_waiting: Step) -> bool:
    """Steps in the background count only against each other."""
    # Smaller steps would otherwise keep one that runs alone waiting until the very end.
    if first_waiting.load == ALONE and step != first_waiting and not step.background:
        return False
    return step.load + sum(run.step.load for run in running if run.step.background == step.background) <= ALONE


def run_all(waiting: list[Step], record: Record) -> dict[str, Result]:
    """Runs the steps. A failure stops only those that need the failed one."""
    running: list[Run] = []
    results: dict[str, Result] = {}
    try:
        while waiting or running:
            for step in [step for step in waiting if all(name in results for name in step.needs)]:
                if any(results[name].outcome != "passed" for name in step.needs):
                    results[step.name] = Result("NOT RUN")
                elif may_start(step, running, waiting[0]):
                    record.forget(step.name)
                    running.append(Run(step))
                else:
                    continue
                waiting.remove(step)
            time.sleep(0.2)
            for run in list(running):
                cpu_before = cpu_seconds_of_ended_steps()
                if (outcome := run.outcome()) is not None:
                    running.remove(run)
                    results[run.step.name] = report(run, outcome, cpu_seconds_of_ended_steps() - cpu_before)
                    record.add(run.step.name, results[run.step.name])
    finally:
        for run in running:
            run.stop()
    return results


def main(words: list[str]) -> int:
    if words in (["-h"], ["--help"]):
        print(__doc__, end="")
        return 0
    if words == ["--list"]:
        for step in STEPS:
            print(f"{step.name:18} {step.tier.name.lower():8} {step.command}")
        return 0
    began = time.monotonic()
    steps = choose([word for word in words if word != "--resume"])
    LOGS.mkdir(parents=True, exist_ok=True)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    record = Record()
    earlier = dict(record.passed) if "--resume" in words else {}
    # What a step needs runs again, because it builds or installs files that may be gone.
    ran = run_all(with_needs({step.name for step in steps} - earlier.keys()), record)
    results = earlier | ran
    print("\n== results")
    for step in steps:
        result = results[step.name]
        when = "" if step.name in ran else ", in an earlier run"
        print(f"{result.outcome:10} {step.name:18} {result.seconds:5.0f} s {result.cpu_seconds:6.0f} s of CPU{when}")
    print(f"{'':10} {'side by side':18} {time.monotonic() - began:5.0f} s {cpu_seconds_of_ended_steps():6.0f} s of CPU")
    # Whoever sees only the end of the output must still learn what went wrong.
    for name, result in results.items():
        if result.outcome not in ("passed", "NOT RUN"):
            lines = (LOGS / f"{name}.log").read_text(errors="replace").splitlines()
            telling = [line for line in lines if re.search(r"FAIL|panicked at|^error|^not ok|✖", line)]
            print(f"\n== {name}: {result.outcome}", *(telling or lines)[-FAILED_LINES:], sep="\n")
    return 0 if all(result.outcome == "passed" for result in results.values()) else 1


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit(130)
