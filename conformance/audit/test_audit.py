"""Compares `oncelog group audit` with the truth, which the programs' own output gives.

The programs of the suite `applications`, a Streams aggregation and a pipeline go through aborts, kills, rebalances,
resets and retention, on a node and in a cluster. Each audit prints a line with `audited`, which `-rP` shows.
"""

import json
import subprocess
import sys
from collections import Counter

import pytest
from applications.test_applications import PROGRAMS, command_of, programs  # noqa: F401 - command_of is a fixture
from audit.stage import Stage
from harness.toolchains import CONFORMANCE
from launch import ENVIRONMENT, Broker, reserve_port
from members import Cluster

HERE = CONFORMANCE / "audit"
# A killed member with the classic protocol has its own session timeout, for which most tests wait once.
SETTINGS = [
    "faults.enabled=true",
    "groups.consumer_session_timeout_ms=6000",
    "groups.consumer_heartbeat_interval_ms=500",
]
MISHAPS = ("none", "back", "forward", "retention", "harmless-retention")
LOSSY = ("back", "forward", "retention")


@pytest.fixture
def stage(request, program, tmp_path):
    if request.param == "node":
        servers = Broker([program], tmp_path / "broker", tmp_path / "broker.log", SETTINGS)
    else:
        settings = [*request.getfixturevalue("database").settings(tmp_path / "bucket"), *SETTINGS]
        servers = Cluster(program, tmp_path / "broker", settings, ENVIRONMENT)
        for member in servers.members:
            member.settings.append(f"cluster.bind=127.0.0.1:{reserve_port()}")
    servers.start()
    return Stage(program, servers, tmp_path)


def check(stage, group, is_right, must_verify=True):
    report = stage.audit(group)
    doubts = {row["why"] for row in report["ranges"] if row["verdict"] in ("unverified", "not_on_record")}
    print("audited", "right" if is_right else "wrong", report["exit_code"], group, *doubts)
    allowed = (1, 3) if not is_right else (0,) if must_verify else (0, 3)
    assert report["exit_code"] in allowed, json.dumps(report, indent=1)


def check_matched(stage, group, source, match, hit):
    report = stage.audit(group, "--match", match)
    assert stage.findings(report, source) == hit, json.dumps(report, indent=1)


# The history does not show the group protocol, so each program runs with one. These go on after their first input.
LASTING = (
    *("python-consumer-right", "python-consumer-merges", "java-consumer-right", "spring-consumer-3", "go-right"),
    *("streams-classic-3", "streams-streams-1", "sarama-right", "js-right", "aiokafka-right"),
    *("manual-loop", "manual-poison", "manual-balances", "manual-java"),
)
ENDING = (
    *(f"python-consumer-{kind}" for kind in ("wrong-then-right", "exits-then-right", "latest", "no-plus-one")),
    *("python-consumer-one-exits", "java-consumer-wrong", "go-wrong", "sarama-wrong", "js-wrong", "aiokafka-wrong"),
)
APPLICATIONS = [
    *(("node", name, MISHAPS[index % len(MISHAPS)]) for index, name in enumerate(LASTING)),
    *(("node", name, None) for name in ENDING),
    ("cluster", "python-consumer-right", "back"),
    ("cluster", "python-consumer-wrong-then-right", None),
]


@pytest.mark.parametrize(("stage", "name", "mishap"), APPLICATIONS, indirect=["stage"])
def test_application(stage, command_of, name, mishap):  # noqa: F811
    toolchain, *arguments = programs()[name]
    command = [*command_of(toolchain), *arguments]
    group, source, sink = (
        ("balances", "deposits", "balances") if "balances" in name else ("receipts", "orders", "receipts")
    )
    sinks = [sink, "orders.dead"] if "poison" in name else [sink]
    stage.output("fault", "probe", "--admin", stage.admin)
    environment = {
        "BROKER_BIN": stage.program,
        "ONCELOG_ADMIN__BIND": stage.admin,
        "PYTHONPATH": str(CONFORMANCE / "lib"),
    }
    drive = [sys.executable, "-B", PROGRAMS / "drive.py", name, *command]
    subprocess.run(drive, cwd=stage.folder, env=stage.environment | environment, check=True)

    # Streams deletes the records of its repartition topic, and the others can end without an offset where they aborted.
    must_verify = not name.startswith("streams") and not name.endswith(("one-exits", "wrong"))

    def compare():
        hit = stage.hit(group, source, sinks, lambda record: record["value"])
        # A program that commits the wrong offset repeats input without an abort or a reset, which only matching shows.
        if "no-plus-one" not in name:
            check(stage, group, not hit, must_verify)
        if name.startswith("streams"):
            # Whether its results are still there to be matched depends on when Streams purges them.
            report = stage.audit(group, "--match", "key")
            assert stage.findings(report, source) <= hit and (report["exit_code"] or not hit), report
        # The poison record shares its key with another.
        elif "poison" not in name:
            check_matched(stage, group, source, "key", hit)
        return hit

    if max(stage.committed(group, source).values()) < 0:
        # Each transaction was aborted before it had named its group, so nothing is known of that.
        assert stage.run("group", "audit", group).returncode == 2
        assert mishap is None
        return
    compare()
    if mishap is None:
        return
    stage.feed(source, ({"key": str(number), "value": str(number)} for number in range(100, 130)))
    stage.strike(mishap, group, source)
    stage.start("program", command)
    stage.await_end(group, source)
    stage.feed(source, ({"key": str(number), "value": str(number)} for number in range(200, 260)))
    stage.kill_broker()
    stage.await_end(group, source)
    if name.startswith("streams"):
        stage.await_end(group, next(it for it in stage.output("topic", "list").split() if it.endswith("-repartition")))
    assert bool(compare()) == (mishap in LOSSY)


@pytest.mark.parametrize(
    ("stage", "mishap"), [("node", "none"), ("node", "back"), ("cluster", "retention")], indirect=["stage"]
)
def test_aggregation(stage, toolchains, mishap):
    command = [*toolchains.java("audit/streams", HERE / "java", "streams"), "conformance.Totals"]
    for topic in ("orders", "totals"):
        stage.output("topic", "create", topic, "--partitions", "3")
    stage.output("fault", "probe", "--admin", stage.admin)

    def feed():
        stage.feed(
            "orders", ({"key": f"c-{number % 9}", "partition": number % 3, "value": "1"} for number in range(45))
        )

    def compare():
        stage.await_end("totals", "orders")
        totals = {it["key"]: int(it["value"]) for _, it in sorted(stage.records("totals").items())}
        is_right = totals == Counter(it["key"] for it in stage.records("orders").values())
        check(stage, "totals", is_right, must_verify=False)
        return is_right

    feed()
    stage.start("first", [*command, "first"])
    assert compare()
    stage.kill_programs()
    feed()
    stage.strike(mishap, "totals", "orders")
    for name in ("first", "second") if mishap == "none" else ("first",):
        stage.start(name, [*command, name])
    stage.await_end("totals", "orders")
    feed()
    stage.kill_broker()
    assert compare() == (mishap == "none")


@pytest.mark.parametrize(
    ("stage", "mishap"),
    [
        *(("node", mishap) for mishap in (*MISHAPS, "forget", "drop", "double")),
        *(("cluster", mishap) for mishap in ("none", "forget", "forward")),
    ],
    indirect=["stage"],
)
def test_pipeline(stage, mishap):
    for topic in ("orders", "payments", "ledger"):
        stage.output("topic", "create", topic, "--partitions", "3")
    numbers = iter(range(1, 10_000))

    def feed(*troubles):
        def order(trouble):
            number = next(numbers)
            headers = {"traceparent": f"00-{number:032x}-{number:016x}-01"}
            return {"key": f"o-{number}", "value": {"id": number, "trouble": trouble}, "headers": headers}

        stage.feed("orders", [order(it) for trouble in ("", *troubles) for it in (trouble, *[""] * 19)])

    def start(*names):
        for name in names:
            stage.start(name, [sys.executable, "-B", HERE / "pipeline.py", name.split("-")[0], name])

    def finish():
        stage.await_end("payments", "orders")
        stage.await_end("ledger", "payments")

    feed("payments abort", "ledger abort")
    start("payments-1", "ledger-1")
    finish()
    start("payments-2", "ledger-2")
    feed("payments crash", "ledger crash", "ledger abort")
    stage.kill_broker()
    finish()
    stage.kill_programs()
    feed()
    stage.strike(mishap, "payments", "orders")
    start("payments-1", "ledger-1")
    if mishap in ("forget", "drop", "double"):
        finish()
        feed(f"ledger {mishap}")
    feed()
    finish()

    hits = {}
    for group, source in (("payments", "orders"), ("ledger", "payments")):
        results = Counter(json.loads(it["value"])["id"] for it in stage.records(group).values())
        inputs = Counter(json.loads(it["value"])["id"] for it in stage.records(source).values())
        places = stage.records(source).items()
        hits[group] = {at for at, it in places if results[number := json.loads(it["value"])["id"]] != inputs[number]}
        # Without an abort, input that is dropped or doubled looks like the work of a filter or a fan-out.
        if group == "payments" or mishap not in ("drop", "double"):
            # Deleted records cannot settle an abort that had no results, as after a kill.
            check(stage, group, not hits[group], must_verify=group == "ledger" or mishap != "harmless-retention")
        for match in ("trace", "id"):
            check_matched(stage, group, source, match, hits[group])
    assert bool(hits["payments"] | hits["ledger"]) == (mishap not in ("none", "harmless-retention"))
