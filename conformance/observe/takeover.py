"""Follows panels and alerts in a real Prometheus while the lead of three brokers moves."""

import contextlib
import pathlib
import subprocess
import time
from collections.abc import Iterator
from typing import Any

import boards
import load
import scale
from broker import ObservedBroker, Prometheus
from checks import CheckFailed, until
from database import Database
from launch import ENVIRONMENT, Process

FACTOR = 6
RATE = "10s"
TIMEOUT_S = 120
STALLED = "OncelogReadCommittedStalled"
# `oncelog demo` aborts, fences and loses an order on purpose. A killed broker is down, and others use the disk.
ALSO = {"OncelogDown", "OncelogTimeoutAborts", "OncelogAbortRatioHigh", "OncelogFencingStorm"}
ALSO |= {"OncelogFencingPersistent", "OncelogDiskNearlyFull", "OncelogSyncSlow", "OncelogClusterConfirmsSlow"}
ALSO |= {"OncelogAuditFinding"}


@contextlib.contextmanager
def three_brokers(program: str, folder: pathlib.Path) -> Iterator[list[ObservedBroker]]:
    """The first one leads."""
    with contextlib.ExitStack() as stack:
        database = stack.enter_context(Database(folder / "postgres.log"))
        # A busy machine must not cause take-overs of its own.
        settings = [*database.settings(folder / "bucket"), "cluster.lease_ms=5000"]
        settings += ["cluster.checkpoint_interval_ms=5000", "cluster.cache_bytes=536870912"]
        own = {f"node-{node}": [*settings, f"cluster.node_id={node}"] for node in (1, 2, 3)}
        yield [stack.enter_context(ObservedBroker([program], folder / name, own[name])) for name in own]


class Screen:
    """What the dashboards show, with all brokers selected. Titles are those of the broker dashboard."""

    def __init__(self, prometheus: Prometheus) -> None:
        self.prometheus = prometheus
        self.queries = {
            panel["title"]: boards.filled(panel["targets"][0]["expr"], rate_interval=RATE)
            for name, board in boards.dashboards()
            for panel, _ in boards.queries(board)
            if name == "broker"
        }

    def ask(self, query: str) -> list[dict[str, Any]]:
        return list(self.prometheus.ask("query", query=query)["result"])

    def value(self, title: str) -> float | None:
        return next((float(each["value"][1]) for each in self.ask(self.queries[title])), None)

    def history(self, query: str, since: float) -> list[float]:
        found = self.prometheus.ask("query_range", query=query, start=since, end=time.time(), step=0.1)["result"]
        return [float(value) for series in found for _, value in series["values"]]

    def roles(self) -> dict[str, str]:
        rows = [row["metric"] for row in self.ask(self.queries["Members and roles"])]
        return {row["instance"]: row["role"] for row in rows}

    def settles(self, members: list[ObservedBroker], topics: int, former: ObservedBroker | None) -> ObservedBroker:
        """Waits until the panels show these members with a new leader at work, and returns it."""
        seen: dict[str, object] = {}
        wanted = {
            "Ready": 1,
            "Has a leader": 1,
            "Members": len(members),
            "Warm followers": len(members) - 1,
            "Topics and partitions": topics,
            "roles": [*["follower, warm"] * (len(members) - 1), "leader"],
            "commits": True,
        }

        def leader() -> ObservedBroker | None:
            roles = self.roles()
            found = next((each for each in members if roles.get(each.admin_address) == "leader"), None)
            own = f'instance="{found and found.admin_address}",outcome="commit"'
            commits = self.ask(f"rate(oncelog_transactions_completed_total{{{own}}}[{RATE}]) > 0")
            seen.update({title: self.value(title) for title in wanted if title in self.queries})
            seen.update(roles=sorted(roles.values()), commits=bool(commits))
            return found if seen == wanted and found is not former else None

        try:
            found = until("the panels settle", leader, TIMEOUT_S)
        except CheckFailed:
            raise CheckFailed(f"the panels show {seen}, and not {wanted}") from None
        assert found
        return found

    def empty(self) -> list[str]:
        """The panels with a query that has no result at this moment."""
        return [
            panel["title"]
            for _, board in boards.dashboards()
            for panel, target in boards.queries(board)
            if panel["title"] not in (boards.OLDEST, boards.FENCED)
            and not self.ask(boards.filled(boards.in_young_cluster(target["expr"]), rate_interval=RATE))
        ]


def passed(what: str, wrong: object = None) -> None:
    if wrong:
        raise CheckFailed(f"{what}: {wrong}")
    print(f"passed  {what}", flush=True)


def follow(program: str, members: list[ObservedBroker], screen: Screen) -> None:
    commits = 'oncelog_transactions_completed_total{outcome="commit"} > 0'
    until("the demo commits", lambda: screen.ask(commits), TIMEOUT_S)
    load.make_topic(members[1].address, "forgotten")
    hanging = load.producer(members[1].address, "forgetful", 900_000)
    hanging.begin_transaction()
    load.write(hanging, "forgotten", 1)
    stalled = f'ALERTS{{alertname="{STALLED}",alertstate="firing",topic="forgotten"}}'
    until(f"{STALLED} fires", lambda: screen.ask(stalled), TIMEOUT_S)
    # The single node has no topics.
    topics, since = len(hanging.list_topics(timeout=30).topics), time.time()

    def shows(what: str, running: list[ObservedBroker], former: ObservedBroker | None) -> ObservedBroker:
        leader = screen.settles(running, topics, former)
        # A second look could fall between the old leader's last rates and the first commits of the groups that rejoin.
        try:
            until("every panel has data", lambda: not screen.empty(), TIMEOUT_S / 2)
        except CheckFailed:
            raise CheckFailed(f"{what}: these panels stay empty: {screen.empty()}") from None
        passed(f"{what}: the panels show the members, their roles and the load, and none is empty")
        return leader

    first = shows("three brokers", members, None)
    first.kill()
    second = shows("the leader was killed", [each for each in members if each is not first], first)
    first.start()
    shows("it has come back", members, None)
    command = [program, "cluster", "handover", "--admin", first.admin_address]
    subprocess.run(command, env=ENVIRONMENT, check=True, timeout=TIMEOUT_S, stdout=subprocess.DEVNULL)
    shows("the leader has handed over", members, second)

    counts = set(screen.history(screen.queries["Topics and partitions"], since))
    passed("no topic was ever counted twice", counts - {0, topics})
    firing = screen.history(f"count({stalled}) or vector(0)", since)
    passed(f"{STALLED} fired without a break, and once", set(firing) - {1})
    passed("it kept its labels", screen.ask(f"count(count_over_time({stalled}[1h])) != 1"))
    hanging.commit_transaction(TIMEOUT_S)
    until(f"{STALLED} clears", lambda: not screen.ask(stalled), TIMEOUT_S)
    passed("it cleared when the transaction committed")
    fired = {each["metric"]["alertname"] for each in screen.ask('count_over_time(ALERTS{alertstate="firing"}[1h])')}
    passed("no alert fired without a cause", fired - ALSO - {STALLED})


def play(program: str, folder: pathlib.Path) -> int:
    """Returns the number of failures. A single node with the cluster's labels shares the Prometheus."""
    folder.mkdir()
    rules = folder / "rules.yml"
    rules.write_text(scale.scaled((boards.ROOT / "alerts" / "oncelog.rules.yml").read_text(), FACTOR, thresholds=True))
    with (
        ObservedBroker([program], folder / "single") as single,
        three_brokers(program, folder) as members,
        Prometheus(folder / "prometheus", [each.admin_address for each in (single, *members)], rules) as prometheus,
        Process([program, "demo", "--seconds", "800", "--bootstrap", members[1].address], folder / "demo.log"),
    ):
        try:
            follow(program, members, Screen(prometheus))
        except (CheckFailed, TimeoutError) as error:
            print(f"FAILED  {error}", flush=True)
            return 1
    return 0
