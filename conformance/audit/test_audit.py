"""Compares `oncelog group audit` with the truth, which the programs' own output gives.

The programs of the suite `applications`, a Streams aggregation and a pipeline go through aborts, kills, rebalances,
resets and retention, on a node and in a cluster. Services of five frameworks lose one order and pay another twice, also
against Apache Kafka. Each audit prints a line with `audited`, which `-rP` shows.
"""

import json
import subprocess
import sys
from collections import Counter

import pytest
from applications.test_applications import PROGRAMS, command_of, programs  # noqa: F401 - command_of is a fixture
from audit.stage import Kafka, Stage
from harness.toolchains import CACHE, CONFORMANCE, shell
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
    elif request.param == "kafka":
        servers = Kafka(tmp_path)
    else:
        settings = [*request.getfixturevalue("database").settings(tmp_path / "bucket"), *SETTINGS]
        servers = Cluster(program, tmp_path / "broker", settings, ENVIRONMENT)
        for member in servers.members:
            member.settings.append(f"cluster.bind=127.0.0.1:{reserve_port()}")
    servers.start()
    return Stage(program, servers, tmp_path)


def check(stage, group, source, hit, *rule):
    """The findings must be exactly the inputs that were hit. Only deletion may leave a doubt."""
    report = stage.audit(group, *rule)
    print("audited", "wrong" if hit else "right", report["exit_code"], group, *rule, *report["doubts"])
    kept = stage.read(source).keys()
    is_whole = kept == stage.records(source).keys()
    allowed = (1, 3) if hit else (0,) if is_whole else (0, 3)
    assert report["exit_code"] in allowed and stage.findings(report) == hit & kept, json.dumps(report, indent=1)
    return report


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

    def compare():
        hit = stage.hit(group, source, sinks, lambda record: record["value"])
        # The poison record shares its key with another, and the counts of that key still balance.
        check(stage, group, source, hit, "--match", "key", "--results", ",".join(sinks), "--within", "0")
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
        assert stage.audit("totals", "--offsets-only")["exit_code"] in ((0,) if is_right else (1, 3))
        if is_right:
            check(stage, "totals", "orders", set(), "--match", "key", "--results", "totals", "--expect", "some")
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
        for match in ("trace", "id"):
            check(stage, group, source, hits[group], "--match", match)
    assert bool(hits["payments"] | hits["ledger"]) == (mishap not in ("none", "harmless-retention"))


def billing(framework, toolchains):
    """Returns the command of the service, which writes as many payments as an order's field `trouble` asks for."""
    if framework == "spring":
        return [*toolchains.java("audit/spring", HERE / "spring", "spring"), "conformance.SpringBilling"]
    if framework == "streams":
        return [*toolchains.java("audit/streams", HERE / "java", "streams"), "conformance.StreamsBilling", "state"]
    if framework == "parallel":
        script = 'jars "$1/lib" "$2/pom.xml"; compile "$1/classes" "$1/lib" "$2"; printf "%s\\n" "${java[@]}"'
        place = CACHE / "audit/parallel"
        java = shell(script, place, HERE / "parallel")
        return [*java, "-cp", f"{place}/classes:{place}/lib/*", "conformance.ParallelBilling"]
    requirements = CONFORMANCE / "clients/last-tombstone/requirements.txt"
    [python] = shell('CACHE=$1; python_environment "$2"; echo "$python"', CACHE / "last-tombstone", requirements)
    return [python, "-B", HERE / f"{framework}_billing.py"]


FRAMEWORKS = ("spring", "parallel", "streams", "quix", "faust")


@pytest.mark.parametrize(
    ("stage", "framework"),
    [*((place, framework) for place in ("node", "cluster") for framework in FRAMEWORKS), ("kafka", "spring")],
    indirect=["stage"],
)
def test_framework(stage, toolchains, framework):
    for topic in ("orders", "payments", "mails"):
        stage.output("topic", "create", topic, "--partitions", "3", "--timeout", "60s")
    rule = ["--match", "id", "--results", "payments"]
    rule += {"spring": ["--where", "kind=card"], "faust": ["--within", "5s"]}.get(framework, [])
    numbers = iter(range(1_000))

    def work(*troubles):
        orders = [{"id": next(numbers), "kind": kind, "trouble": ""} for kind in ("card", "card", "gift") * 20]
        for order, trouble in zip(orders[30:], troubles, strict=False):
            order["trouble"] = trouble
        stage.feed("orders", ({"key": f"o-{order['id']}", "value": order} for order in orders))
        # An audit beside the running service must find nothing that is not planted.
        early = stage.run("group", "audit", "billing", "--inputs", "orders", *rule)
        assert troubles or early.returncode in (0, 3), early
        stage.await_end("billing", "orders")
        values = {place: json.loads(record["value"]) for place, record in stage.records("orders").items()}
        hit = {place for place, order in values.items() if order["trouble"]}
        return check(stage, "billing", "orders", hit, *rule)["totals"]

    stage.start(framework, billing(framework, toolchains))
    assert work() == work() == {}
    assert work("drop", "double") == {"missing": 1, "extra": 1}
    if framework == "spring":
        check(stage, "billing", "orders", set(), "--match", "key", "--results", "mails")
