"""Runs services with stored audit rules beside a real Prometheus, which has the shipped rules at their real speed.

Each incident must raise its alert in time, and the alert must end after the repair. Right services must raise no
alert of an audit, through aborts, kills, rebalances, a backlog and retention. `-rP` shows the times.

--minutes N   how long the right services run
"""

import itertools
import json
import sys
import time
import urllib.parse

import pytest
from audit.stage import Stage
from audit.test_audit import billing
from checks import until
from confluent_kafka import Producer
from harness.toolchains import CONFORMANCE
from launch import ENVIRONMENT, Broker
from members import Cluster
from observe.broker import Prometheus, get

RULES = CONFORMANCE.parent / "helm/oncelog/files/alerts/oncelog.rules.yml"
SETTINGS = ["topics.retention_check_interval_ms=5000"]
OF_GROUPS = ("OncelogAudit", "OncelogGroup")
FLAGS = {"transactional": [], "filter": ["--where", "kind=card"], "plain": ["--expect", "some"]}


class Shop(Stage):
    def __init__(self, program, servers, folder):
        super().__init__(program, servers, folder)
        members = servers.members if isinstance(servers, Cluster) else [servers]
        self.prometheus = Prometheus(folder / "prometheus", [it.admin_address for it in members], RULES, every_s=15)
        self.console = next(it for it in members[0].settings if it.startswith("console.bind=")).split("=")[1]
        self.writer = Producer({"bootstrap.servers": self.address, "enable.idempotence": True, "log_level": 0})
        self.numbers = itertools.count()

    def open(self, group, kind, *configs):
        for topic in ("orders", "payments", "mails"):
            self.output("topic", "create", f"{group}.{topic}", "--partitions", "3", *configs)
        sides = ["--inputs", f"{group}.orders", "--results", f"{group}.payments"]
        self.output("group", "audit", group, "--match", "id", *sides, *FLAGS[kind], "--save")

    def launch(self, group, kind, name=""):
        return self.start(name or group, [sys.executable, "-B", CONFORMANCE / "unasked/service.py", group, kind])

    def order(self, topic, kind="card", **more):
        number = next(self.numbers)
        self.writer.produce(topic, json.dumps({"id": number, "kind": kind, **more}), f"o-{number}")
        self.writer.poll(0)

    def revive(self):
        for process in self.running:
            if process.child and process.child.poll() is not None:
                process.start()

    def firing(self):
        alerts = [it for it in self.prometheus.ask("alerts")["alerts"] if it["state"] == "firing"]
        return [it for it in alerts if it["labels"]["alertname"].startswith(OF_GROUPS)]

    def status(self, group):
        return json.loads(self.output("group", "show", group, "--json"))["audits"]["default"]

    def follow(self, alert):
        """Returns what the console's page behind the alert's link asks for."""
        page = urllib.parse.urlparse(alert["annotations"]["console"]).fragment
        return get(f"http://{self.console}/v1{page.replace('/audit', '/settings')}")


@pytest.fixture
def shop(request, program, tmp_path):
    if request.param == "node":
        servers = Broker([program], tmp_path / "broker", tmp_path / "broker.log", SETTINGS)
    else:
        settings = [*request.getfixturevalue("database").settings(tmp_path / "bucket"), *SETTINGS]
        servers = Cluster(program, tmp_path / "broker", settings, ENVIRONMENT)
    servers.start()
    made = Shop(program, servers, tmp_path)
    with made.prometheus:
        yield made
    made.kill_programs()
    servers.kill()


# Each group with its alert, the seconds that this may take, and what the page behind its link must show.
INCIDENTS = {
    "drops": ("OncelogAuditFinding", 180, "drops.orders:"),
    "omits": ("OncelogAuditFinding", 180, "omits.orders:"),
    "doubles": ("OncelogAuditFinding", 180, "doubles.payments:"),
    "billing": ("OncelogAuditFinding", 180, r"\"orders:"),
    "crashes": ("OncelogGroupStuck", 900, "restarting"),
    "hangs": ("OncelogGroupStopped", 900, "stopped"),
}


@pytest.mark.parametrize("shop", ["node"], indirect=True)
def test_incidents(shop, toolchains):
    """`billing` is a Spring service, which skips a record on which it keeps failing."""
    ours = [group for group in INCIDENTS if group != "billing"]
    topics = ["orders", *(f"{group}.orders" for group in ours)]
    for topic in ("orders", "payments", "mails"):
        shop.output("topic", "create", topic, "--partitions", "3")
    shop.output("group", "audit", "billing", "--match", "id", "--inputs", "orders", "--results", "payments", "--save")
    shop.start("spring", billing("spring", toolchains))
    (shop.folder / "crashes.fault").write_text("crashes")
    for group in ours:
        shop.open(group, "transactional")
        shop.launch(group, "transactional")
    began, turns, fired = dict.fromkeys(INCIDENTS, time.monotonic()), itertools.count(), {}

    def work():
        for topic in topics:
            shop.order(topic)
        # Kubernetes waits longer and longer before it starts a program again.
        if next(turns) % 30 == 0:
            shop.revive()

    def watch():
        work()
        for alert in shop.firing():
            if (group := alert["labels"]["group"]) not in fired:
                fired[group] = (alert["labels"]["alertname"], time.monotonic() - began[group], shop.follow(alert))
        return len(fired) == len(INCIDENTS)

    def have_paid():
        work()
        return all(shop.records(topic.replace("orders", "payments")) for topic in topics if topic != "crashes.orders")

    until("the services are at work", have_paid, 300, 2)
    for group in ours:
        (shop.folder / f"{group}.fault").write_text(group)
    began |= {group: time.monotonic() for group in INCIDENTS if group != "crashes"}
    for topic in topics:
        shop.order(topic, trouble="poison")
    until("each incident has its alert", watch, 1000, 2)
    for group, (name, most_s, shown) in INCIDENTS.items():
        print(f"{group}: {fired[group][0]} after {fired[group][1]:.0f} s")
        assert fired[group][0] == name and fired[group][1] <= most_s and shown in fired[group][2], fired[group]

    for group in ours:
        (shop.folder / f"{group}.fault").unlink()
    for group in ("drops", "omits"):
        shop.output("produce", f"{group}.orders", "--json", text=shop.output("group", "audit", group, "--missing"))
    for group in ("doubles", "billing"):
        shop.output("group", "audit", group, "--accept", "settled with the customer")
    until("all alerts end", lambda: work() or not shop.firing(), 600, 2)


@pytest.mark.parametrize("shop", ["node", "cluster"], indirect=True)
def test_right_services(shop, pytestconfig):
    for kind in FLAGS:
        # Without transactions, the command's window begins 15 minutes after the oldest record.
        minutes = 18 if kind == "plain" else 5
        shop.open(kind, kind, "--config", f"retention.ms={minutes * 60_000}", "--config", "segment.ms=20000")
    instances = [shop.launch(kind, kind, f"{kind}-{number}") for kind in FLAGS for number in range(2)]
    victims = itertools.cycle(instances)

    def work(seconds, revives=True):
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            for kind in FLAGS:
                shop.order(f"{kind}.orders", "gift" if next(shop.numbers) % 5 == 0 else "card")
            if revives:
                shop.revive()
            time.sleep(0.5)

    def backlog():
        for process in instances:
            process.kill()
        work(60, revives=False)
        for process in instances:
            process.start()

    def rebalance():
        victim = next(victims)
        victim.kill()
        work(15, revives=False)
        victim.start()

    end = time.monotonic() + 60 * pytestconfig.option.minutes
    for mishap in itertools.cycle((rebalance, shop.kill_broker, rebalance, backlog, shop.kill_broker)):
        work(45)
        if time.monotonic() > end:
            break
        mishap()
    past = 'max_over_time(ALERTS{alertname=~"OncelogAudit.*"}[1d]) or max_over_time(oncelog_audit_findings[1d]) > 0'
    assert shop.prometheus.ask("query", query=past)["result"] == []
    for kind in FLAGS:
        print(kind, status := shop.status(kind))
        assert status["state"] == "holds" and status["passed"] > 30 * pytestconfig.option.minutes

    since = str(round(time.time() * 1000))
    for kind in FLAGS:
        (shop.folder / f"{kind}.fault").write_text("omits")
        shop.order(f"{kind}.orders", trouble="yes")
    for kind in FLAGS:
        until("the broker has the finding", lambda kind=kind: shop.revive() or shop.status(kind)["findings"], 300, 2)
        stored = [(it["verdict"], [it["record"]]) for it in shop.status(kind)["findings"]]
        report = shop.audit(kind, "--since", since)
        print(kind, stored, report["totals"])
        assert [inputs for _, inputs in stored] == [it["inputs"] for it in report["findings"]]
