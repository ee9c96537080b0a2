"""Every step of the gate, with its tier, its command and its inputs."""

from __future__ import annotations

import os
import re
import sys
from dataclasses import dataclass, replace
from enum import IntEnum

from folder import CLONE

CORES = len(os.sched_getaffinity(0))
# Steps start while their loads add up to no more than this. It is above the number of cores, because every step waits.
ALONE = CORES + 0.75
# A step that hangs must end early enough for the others to report. The long suites get more time, and so do the steps
# that wait for idle cores.
LIMIT_MINUTES, LONG_LIMIT_MINUTES, BACKGROUND_LIMIT_MINUTES = 35, 120, 240


class Tier(IntEnum):
    QUICK = 0
    LANDING = 1
    FULL = 2
    CONTAINERS = 3
    SOAK = 4

    def includes(self, other: Tier) -> bool:
        return other == self or other < self <= Tier.FULL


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
    # Whether it runs even if it has passed with the same inputs. What a step builds or installs may be gone.
    always: bool = False
    # The programs that it builds. They are inputs of the steps that need it.
    makes: tuple[str, ...] = ()
    # The beginnings of the paths that it is known not to read. All other files are its inputs.
    ignores: tuple[str, ...] = ()
    # Whether the soak gives it a fresh seed.
    is_random: bool = False

    def reads(self, path: str) -> bool:
        # The seeds of steps are in their commands. A soak must be able to go on after it has kept a seed.
        if path == ".ci/seeds.txt" or (path == "tests/sim/seeds.txt" and self.tier == Tier.SOAK):
            return False
        return not path.startswith(self.ignores)

    def limit_minutes(self) -> int:
        if self.background:
            return BACKGROUND_LIMIT_MINUTES
        return LONG_LIMIT_MINUTES if self.tier > Tier.LANDING else LIMIT_MINUTES


def readme_command(beginning: str) -> str:
    found = re.search(rf"(?m)^```sh\n({beginning}[^#\n]*)", (CLONE / "README.md").read_text())
    if found is None:
        sys.exit(f"README.md has no code block that begins with `{beginning}`")
    return found[1].strip()


QUICK, LANDING, FULL, CONTAINERS, SOAK = Tier

TOP_PAGES = ("README.md", "ARCHITECTURE.md", "CONTRIBUTING.md", "CHANGELOG.md", "SECURITY.md")
PAGES = ("docs/", *TOP_PAGES, "tests/kafka-behavior.md", "conformance/clients/SCOREBOARD.md", ".github/")
# A suite meets these only as the programs that are built from them.
SOURCES = ("src/", "tests/it/", "tests/sim/", "tests/tidy/", "tests/gate/", "bench/")
DEPLOYMENT = ("helm/", "compose/", "docker", "Dockerfile", "packaging/")
NOT_OF_SUITES = PAGES + SOURCES + DEPLOYMENT
NOT_OF_SIMULATOR = (*PAGES, *DEPLOYMENT, "conformance/", "console/", "tests/it/", "tests/console/")

# With --workspace, every command selects the same features, so no source is compiled twice for the same purpose.
ALL = "--locked --workspace"
WITH_LIBRDKAFKA = f"{ALL} --features oncelog-conformance/librdkafka"
DEBUG_PROGRAMS = ("oncelog", "back-ends", "backups", "bench", "cluster", "faulty", "kill9", "limits", "memory")
DEBUG = tuple(f"target/debug/{name}" for name in (*DEBUG_PROGRAMS, "rdkafka-client", "replay"))
SIMULATOR = "target/sim/oncelog-sim"
DIST = "target/packages/oncelog"
RELEASE = "target/release/oncelog"
# A suite that is given the broker takes the test programs beside it too, and does not wait for Cargo's lock.
SUITE = "ONCELOG_BINARY=target/debug/oncelog conformance/run"
ON_DIST = f"ONCELOG_BINARY={DIST} conformance/run"
KUBE = "conformance/run kube --image oncelog:check"
ON_RELEASE = f"ONCELOG_BINARY={RELEASE} conformance/run"
PACKAGE = (
    "rm -rf target/packages && .ci/tool cargo-auditable packaging/build --pgo --trial --out target/packages "
    "--without image && "
    "tar -C target/packages --strip-components=1 --wildcards -xf target/packages/*-linux-*.tgz '*/oncelog'"
)
BOTH_PROCESSORS = (
    "rm -rf target/processors && packaging/build --profile dev --trial --arch x86_64 --arch aarch64 "
    f"--out target/processors --without image && {SUITE} processors target/processors"
)
# On other systems than Debian, their counterparts must be installed already.
PACKAGES = ". conformance/lib/install.sh && packages build-essential pkg-config kcat openssl"
BUDGET = f'. conformance/lib/install.sh && packages valgrind && target/debug/bench budget "$PWD/{DIST}"'
DENY = ".ci/tool cargo-deny cargo deny --log-level error check bans licenses sources"
CLIPPY = f"cargo clippy {WITH_LIBRDKAFKA} --keep-going"
LINTS = f"{CLIPPY} --all-targets -- -D warnings && {CLIPPY} --test long -- -D warnings"
DOCS = f'RUSTDOCFLAGS="-D warnings" cargo doc {WITH_LIBRDKAFKA} --no-deps --document-private-items --keep-going'
# Most tests wait for a broker, so one more runs than there are cores.
THREADS = f"RUST_TEST_THREADS={CORES + 1}"
README_TEST = readme_command("cargo test")
# In the usual folder, its program would replace the one that the suites are running.
README_RUN = f"CARGO_TARGET_DIR=target/first-run {readme_command('cargo run')} -- config"
LIBRDKAFKA_TESTS = f"cargo test {WITH_LIBRDKAFKA} --test librdkafka"
# These tests repeat kills or damage many times.
NOT_LONG = "--skip process:: --skip flip --skip hostile::"
SHORT_TESTS = f"{THREADS} cargo test {ALL} --no-fail-fast --lib --bins --test it -- {NOT_LONG}"
# Only the brokers within a test's own process can be put into cluster mode.
TESTS_IN_CLUSTER = f"{THREADS} ONCELOG_TEST_CLUSTER=1 cargo test {ALL} --test it -- {NOT_LONG} --skip cluster::"
# These take long, and what they check hardly depends on where the data is stored.
MOSTLY_STATELESS = "--skip security:: --skip reported_failures:: --skip limits:: --skip console:: --skip import::"
OF_COMMANDS = "--skip security:: topic_and_group:: demo doctor:: produce_consume:: operators:: import:: dead_letters::"
OFFLOADED = "ONCELOG_NET__OFFLOAD=always"
SHORT_CLUSTER = f"{SUITE} cluster --debug --short --jobs 2"
IN_CLUSTER = f"{SUITE} replay --debug --cluster && {SUITE} in-cluster --debug clients"
OF_CONTRACTS = "memory folder standby database s3 s3-restart mocks slow-s3"
OF_POSTGRES = "standby database strings renewal findings"
MAIN_CLIENTS = "librdkafka franz-go java streams"

TOOLS = ("tools",)
TESTS = ("build", "test-build")
SERVERS = ("build", "servers")
CONSOLE = ("build", "console-units")
SIMULATED = ("sim-build",)
SHIPPED = ("build", "servers", "dist")
RELEASED = ("build", "servers", "release")


def suite(name: str, tier: Tier, load: float, command: str, needs: tuple[str, ...] = ("build",)) -> Step:
    """Returns a step that reads no page of the manual, no source of the program and no file for deploying it."""
    return Step(name, tier, load, command, needs, ignores=NOT_OF_SUITES)


def selecting(command: str) -> str:
    """Makes a `cargo test` that chooses tests by name fail if it has run none. Cargo would pass."""
    has_run = r"/^test result: ok\. [1-9]/ { ran = 1 }"
    verdict = 'END { if (!ran) print "no test has passed"; exit !ran }'
    return f"set -o pipefail; {command} | awk '{{ print; fflush() }} {has_run} {verdict}'"


def simulation(name: str, tier: Tier, command: str) -> Step:
    is_long = tier > LANDING
    if "cargo sim-test" in command:
        command = selecting(command)
    return Step(name, tier, 1, command, SIMULATED, background=is_long, ignores=NOT_OF_SIMULATOR, is_random=tier == SOAK)


def fresh(name: str, load: float, command: str, needs: tuple[str, ...] = RELEASED) -> Step:
    return Step(name, SOAK, load, command, needs, is_random=True)


def flips(tries: int, program: str) -> str:
    variables = f'FLIP_TRIES={tries} FLIP_PROGRAM="$PWD/{program}"'
    return selecting(f"{variables} cargo test {ALL} --test it flips -- --nocapture")


# Earlier steps start first: the cheapest checks, the programs, and then the long steps before the short ones. Tests
# and lints are compiled while the first suites run.
STEPS = [
    Step("tools", QUICK, 0, f"if command -v dpkg; then {PACKAGES}; fi", (), always=True),
    Step("servers", LANDING, 0, "conformance/back-ends/install", TOOLS, always=True),
    # One of its tests reads the git history.
    Step("tidy", QUICK, 1, "cargo test --locked -p oncelog-tidy", TOOLS, always=True),
    Step("format", QUICK, 0.5, "cargo fmt --all --check", (), ignores=PAGES),
    Step("script-lints", QUICK, 0.25, ".ci/lint-scripts", TOOLS, ignores=("src/",)),
    Step("build", QUICK, CORES, f"cargo build {WITH_LIBRDKAFKA} --bins --examples", TOOLS, always=True, makes=DEBUG),
    Step("console-units", LANDING, 0.5, "tests/console/run types lint unit", TOOLS, ignores=NOT_OF_SUITES),
    Step("dockerfile", LANDING, 0.5, "conformance/run docker check", TOOLS),
    Step("workflows", LANDING, 0.25, ".ci/tool actionlint actionlint .github/workflows/*", ()),
    Step("gate", LANDING, 0.25, "python3 -B tests/gate/test_gate.py", (), ignores=("src/", "docs/")),
    Step("dependencies", LANDING, 0.5, DENY, (), ignores=PAGES),
    Step("test-build", QUICK, CORES, f"{README_TEST} --no-run", always=True),
    Step("lints", QUICK, CORES, LINTS, TOOLS),
    Step("sim-build", LANDING, CORES, "cargo sim-test --list > /dev/null", TOOLS, always=True, makes=(SIMULATOR,)),
    Step("docs", FULL, CORES, DOCS, TOOLS),
    Step("fuzz", FULL, CORES, "tests/fuzz/run", ignores=PAGES),
    # It mostly links on one core, for long. With a higher load, no other build could start meanwhile.
    Step("dist", FULL, ALONE - CORES, PACKAGE, TOOLS, always=True, makes=(DIST,)),
    Step("release", SOAK, CORES, "cargo run --locked --release -- config", TOOLS, always=True, makes=(RELEASE,)),
    Step("short-tests", QUICK, CORES, SHORT_TESTS, TESTS, part_of="tests"),
    Step("tests", LANDING, 1.5, f"{THREADS} {README_TEST}", TESTS, always=True),
    # Its many brokers saturate two cores. With less, their connections to the database time out.
    replace(suite("cluster", LANDING, min(2, CORES), SHORT_CLUSTER, SERVERS), part_of="cluster-failures"),
    simulation("simulator", LANDING, "cargo sim-test --skip known_bug"),
    suite("upgrade", FULL, 1, f"{SUITE} upgrade", SERVERS),
    suite("history", FULL, 1, f"{SUITE} history", SERVERS),
    suite("erasure", FULL, 1, f"{SUITE} erasure", SERVERS),
    suite("cluster-rounds", FULL, 1.5, f"{ON_DIST} cluster --rounds 50 rounds", SHIPPED),
    suite("limits", FULL, 1, f"{ON_DIST} limits", SHIPPED),
    suite("import", FULL, 1, f"{ON_DIST} import --gigabytes 0.5", SHIPPED),
    Step("all-cluster-tests", FULL, 1.25, TESTS_IN_CLUSTER, TESTS),
    suite("streams-groups", FULL, 1, f"{SUITE} streams-groups --debug --streams newest", SERVERS),
    Step("cluster-tests", LANDING, 1.25, f"{TESTS_IN_CLUSTER} {MOSTLY_STATELESS}", TESTS, "all-cluster-tests"),
    Step("librdkafka-tests", LANDING, 1, f"{THREADS} {LIBRDKAFKA_TESTS}", ignores=NOT_OF_SUITES),
    Step("runbooks", LANDING, 0.75, f"{SUITE} runbooks --short", SERVERS, ignores=SOURCES),
    suite("clients", LANDING, 0.5, f"{SUITE} clients --debug {MAIN_CLIENTS}"),
    Step("secure-clients", LANDING, 0.5, f"{SUITE} clients --debug --secure --short security snippets franz-go"),
    suite("version-2-clients", LANDING, 0.5, f"ONCELOG_TRANSACTIONS__VERSION=2 {SUITE} clients --debug franz-go"),
    suite("kill9", LANDING, 1, f"{SUITE} kill9 --debug --rounds 20 --seconds-a-round 1.5"),
    replace(suite("short-pauses", LANDING, 1.5, f"{SUITE} pauses --short", SERVERS), part_of="pauses"),
    replace(suite("short-late", LANDING, 1.5, f"{SUITE} late --short"), part_of="late"),
    replace(suite("short-history", LANDING, 1, f"{SUITE} history -k 'not release'", SERVERS), part_of="history"),
    suite("stops", LANDING, 1, f"{SUITE} stops --rounds 20 --megabytes 100"),
    suite("memory", LANDING, 1.25, f"{SUITE} memory --debug --without-docker --sizes 64,128 --seconds 20"),
    suite("backup", LANDING, 1, f"{SUITE} backup --debug --rounds 3"),
    suite("back-ends", LANDING, 1, f"{SUITE} back-ends {OF_CONTRACTS}", SERVERS),
    suite("services", LANDING, 1.5, f"{SUITE} back-ends strings renewal findings policies", SERVERS),
    replace(suite("in-cluster", LANDING, 0.75, f"{IN_CLUSTER} franz-go", SERVERS), part_of="cluster-clients"),
    suite("replay", LANDING, 1, f"{SUITE} replay --debug && {SUITE} replay --debug --leaks"),
    Step("dashboards", LANDING, 1, f"{SUITE} observe check --debug", SERVERS),
    Step("packages", LANDING, 1, "packaging/check target/debug/oncelog", ignores=("docs/", *SOURCES)),
    Step("chart", LANDING, 1, f"{SUITE} chart", ignores=SOURCES),
    Step("fuzz-seeds", LANDING, 1, "tests/fuzz/run --seeds", ignores=PAGES),
    replace(suite("short-console", LANDING, 1, "tests/console/run groups send topics", CONSOLE), part_of="console"),
    Step("offloaded-tests", FULL, 1.25, f"{OFFLOADED} {THREADS} cargo test {ALL} --test it", TESTS),
    suite("offloaded-kill9", FULL, 1, f"{OFFLOADED} {SUITE} kill9 --debug --rounds 20 --seconds-a-round 1.5"),
    Step("spread-commands", FULL, 1, f"ONCELOG_TEST_CLUSTER=spread cargo test {ALL} --test it -- {OF_COMMANDS}", TESTS),
    suite("three-brokers", FULL, 0.75, f"{SUITE} clients --debug --cluster {MAIN_CLIENTS}", SERVERS),
    suite("cluster-clients", FULL, 0.75, f"{IN_CLUSTER} {MAIN_CLIENTS}", SERVERS),
    suite("postgres-14", FULL, 0.75, f"{SUITE} back-ends --postgres 14 {OF_POSTGRES}", SERVERS),
    suite("postgres-18", FULL, 0.75, f"{SUITE} back-ends --postgres 18 {OF_POSTGRES} cloudnativepg", SERVERS),
    Step("manual", FULL, 1, f"{SUITE} manual", SERVERS, ignores=SOURCES),
    suite("lags", FULL, 1, f"{SUITE} lags"),
    Step("applications", FULL, 1, f"{SUITE} applications", ignores=SOURCES),
    Step("audit", FULL, 2, f"{SUITE} audit", SERVERS, ignores=SOURCES),
    Step("databases", FULL, 0.75, f"{SUITE} databases", SERVERS, ignores=SOURCES),
    Step("unasked", FULL, 1, f"{SUITE} unasked", SERVERS, ignores=SOURCES),
    Step("alarms", FULL, 0.75, f"{SUITE} alarms", SERVERS, ignores=SOURCES),
    Step("flink", FULL, 1, f"{SUITE} flink", SERVERS, ignores=SOURCES),
    Step("observe", FULL, 1, f"{SUITE} observe --debug", SERVERS, ignores=SOURCES),
    suite("isolation", FULL, 1, f"{SUITE} isolation --debug", SERVERS),
    Step("restores", FULL, 1, f"{SUITE} restores", SERVERS, ignores=SOURCES),
    Step("regions", FULL, 1, f"{SUITE} regions", SERVERS, ignores=SOURCES),
    suite("queues", FULL, 1, f"{ON_DIST} queues", SHIPPED),
    Step("flips", FULL, 1, flips(250, DIST), (*TESTS, "dist"), ignores=PAGES),
    suite("kill9-consumer", FULL, 1, f"{SUITE} kill9 --debug --group-protocol consumer"),
    suite("recreate", FULL, 0.75, f"{SUITE} recreate --debug"),
    suite("kafka-tools", FULL, 1, f"{SUITE} tools --debug"),
    Step("dumplog", FULL, 1, f"{SUITE} dumplog && {SUITE} dumplog check", TESTS, ignores=PAGES),
    suite("backup-copies", FULL, 1, f"{SUITE} backup copies --rounds 3"),
    suite("examples", FULL, 0.75, 'ONCELOG_BINARY="$PWD/target/debug/oncelog" examples/testing/run'),
    Step("full-disk", FULL, 0.5, "conformance/run full-disk", TESTS, ignores=PAGES),
    suite("swap-kills", FULL, 0.5, f"{SUITE} swap-kills"),
    Step("static", FULL, 0.5, "conformance/run install --here target/packages", ("dist",), ignores=("docs/",)),
    Step("console", FULL, ALONE, "tests/console/run browser", CONSOLE, ignores=NOT_OF_SUITES),
    suite("budget", FULL, ALONE, BUDGET, SHIPPED),
    suite("pauses", FULL, ALONE, f"{SUITE} pauses", SERVERS),
    suite("late", FULL, ALONE, f"{SUITE} late", SERVERS),
    suite("capacity", FULL, ALONE, f"{ON_DIST} capacity", SHIPPED),
    suite("cluster-failures", FULL, ALONE, f"{ON_DIST} cluster failures", SHIPPED),
    Step("first-run", FULL, 1, README_RUN, TOOLS, background=True, always=True),
    Step("oldest-rust", FULL, 1, ".ci/tool oldest-rust cargo check --locked", TOOLS, background=True, ignores=PAGES),
    simulation("cluster-turns", FULL, f"{SIMULATOR} --cluster --turns 2000000"),
    simulation("setbacks", FULL, "SIM_SEEDS=1000 cargo sim-test copies_that_lag"),
    simulation("turns", FULL, f"{SIMULATOR} --turns 2000000"),
    simulation("known-bugs", FULL, "cargo sim-test known_bug"),
    simulation("write-points", FULL, "SIM_POINTS_EVERY=1 cargo sim-test write_points"),
    simulation("sweep", FULL, f"{SIMULATOR} --sweep"),
    simulation("schedules", FULL, "SIM_SEEDS=10000 cargo sim-test scheduler --skip known_bug"),
    Step("docker", CONTAINERS, ALONE, "conformance/run docker", TOOLS, always=True),
    Step("environments", CONTAINERS, ALONE, "conformance/run docker environments", TOOLS, always=True),
    Step("testcontainers", CONTAINERS, ALONE, "conformance/run testcontainers", TOOLS, always=True),
    Step("kube", CONTAINERS, ALONE, KUBE, ("docker",), always=True),
    Step("secured-kube", CONTAINERS, ALONE, f"{KUBE} --secured", ("docker",), always=True),
    simulation("soak-simulator", SOAK, "cargo sim-test --skip known_bug"),
    simulation("soak-cluster-turns", SOAK, f"{SIMULATOR} --cluster --turns 10000000"),
    simulation("soak-turns", SOAK, f"{SIMULATOR} --turns 10000000"),
    simulation("soak-schedules", SOAK, "SIM_SEEDS=10000 cargo sim-test scheduler --skip known_bug"),
    simulation("soak-objects", SOAK, "SIM_SEEDS=1000 cargo sim-test a_faulty_object"),
    fresh("soak-repairs", 1.5, f"REPAIR_SEEDS=300 cargo test {ALL} repair", TESTS),
    fresh("soak-tests", 1.5, f"TEST_SCALE=10 {THREADS} {README_TEST}", TESTS),
    fresh("soak-fuzz", CORES, "tests/fuzz/run --seconds 600", ("build",)),
    fresh("soak-cluster-rounds", 1.5, f"{ON_RELEASE} cluster --rounds 200 rounds"),
    fresh("soak-flips", 1, flips(1000, RELEASE), (*TESTS, "release")),
    fresh("soak-kill9", 1, f"{ON_RELEASE} kill9 --rounds 100"),
    fresh("soak-stops", 1, f"{ON_RELEASE} stops"),
    fresh("soak-queues", 1, f"{ON_RELEASE} queues"),
    fresh("soak-databases", 0.75, f"{ON_RELEASE} databases"),
    Step("processors", SOAK, CORES, BOTH_PROCESSORS),
    Step("soak-growth", SOAK, 1, f"{SUITE} growth"),
    Step("soak-import", SOAK, 1, f"{ON_RELEASE} import", RELEASED),
    Step("soak-streams-groups", SOAK, 1, f"{ON_RELEASE} streams-groups", RELEASED),
    Step("soak-clients", SOAK, 1, f"{ON_RELEASE} clients all", RELEASED),
]
BY_NAME = {step.name: step for step in STEPS}
