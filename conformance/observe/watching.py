"""Follows the guide's page Watching transactions, and looks at the dashboards of an idle broker and of a dead one."""

import itertools
import math
import os
import re
import signal
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

import boards
import scale
from broker import ObservedBroker, Prometheus
from checks import WAIT_S, CheckFailed, until
from launch import ENVIRONMENT, Process
from takeover import passed

PAGE = boards.ROOT / "docs/guide/watching-transactions.md"
FACTOR = 15
SIGNALS = ["Records held (last stable offset lag)", "Oldest open transaction", "Fencing", "Marker retries"]
# The distance in RGB below which two thin lines look alike.
MIN_COLOR_DISTANCE = 60
Draw = Callable[[Prometheus, str], dict[str, Any]]
Tiles = dict[str, dict[str, str]]


class Reader:
    """Does what a reader of the page does."""

    def __init__(self, program: str, broker: ObservedBroker, prometheus: Prometheus, draw: Draw) -> None:
        self.broker, self.prometheus, self.draw = broker, prometheus, draw
        self.tables: dict[str, dict[str, list[str]]] = {}
        self.legends: dict[str, dict[str, str]] = {}
        self.environment = {
            **ENVIRONMENT,
            "PATH": f"{Path(program).resolve().parent}:{os.environ['PATH']}",
            "ONCELOG_CLIENT_BOOTSTRAP": broker.address,
            "ONCELOG_ADMIN__BIND": broker.admin_address,
        }

    def start(self, words: str) -> subprocess.Popen[str]:
        """Starts a whole command, or the page's command that has these words."""
        is_whole = words.startswith("oncelog ")
        line = words if is_whole else re.findall(rf"(?m)^(?:\$ |(?=\())(.*{words}.*)$", PAGE.read_text())[0]
        line = line.replace("docker compose logs oncelog", f"cat {self.broker.log}")
        return subprocess.Popen(
            ["bash", "-c", f"exec 2>&1; {line}"],
            env=self.environment,
            stdout=subprocess.PIPE,
            text=True,
            start_new_session=True,
        )

    def reads(self, words: str, pattern: str) -> None:
        what = f"`{words}` prints {pattern}"
        until(what, lambda: re.search(pattern, self.start(words).communicate(timeout=WAIT_S)[0]))
        passed(what)

    def awaits(self, query: str) -> None:
        until(query, lambda: self.prometheus.ask("query", query=query)["result"])

    def is_alerted(self, name: str, matcher: str = "") -> None:
        self.awaits(f'ALERTS{{alertname="{name}",alertstate="firing",{matcher}}}')
        passed(f"{name} fires, and the page names it", name not in PAGE.read_text())

    def is_told(self, name: str, transactional_id: str) -> None:
        def texts() -> str:
            alerts = self.prometheus.ask("alerts")["alerts"]
            return " ".join(one["annotations"]["description"] for one in alerts if one["labels"]["alertname"] == name)

        what = f"{name} names {transactional_id}"
        until(what, lambda: f'"{transactional_id}"' in texts())
        passed(what)

    def looks(self, scene: str) -> Tiles:
        """Returns the tiles of all dashboards. Those of the other two have their dashboard's name in front."""
        tiles = {}
        for name, drawn in self.draw(self.prometheus, scene).items():
            if drawn["wrong"]:
                raise CheckFailed(f"{scene}: {name}: {drawn['wrong']}")
            if name == "transactions":
                self.tables, self.legends = drawn["tables"], drawn["legends"]
                passed(f"{scene}: no two lines of a graph look alike", alike(self.legends))
            prefix = "" if name == "transactions" else f"{name}: "
            tiles |= {prefix + title: tile for title, tile in drawn["tiles"].items()}
        return tiles


def alike(legends: dict[str, dict[str, str]]) -> list[str]:
    return [
        f"{title}: {one} and {other}"
        for title, colors in legends.items()
        for one, other in itertools.combinations(colors, 2)
        if math.dist(bytes.fromhex(colors[one][1:]), bytes.fromhex(colors[other][1:])) < MIN_COLOR_DISTANCE
    ]


def same(what: str, found: object, wanted: object) -> None:
    passed(what, found != wanted and f"{found}, and not {wanted}")


def idle(reader: Reader) -> None:
    reader.awaits("rate(oncelog_fencing_events_total[20s] offset 2s)")
    tiles = reader.looks("idle")
    # These depend on the machine.
    del tiles["broker: Disk free"], tiles["Last startup duration"]
    passed("idle: no tile warns", {title: tile for title, tile in tiles.items() if tile["color"] in ("red", "yellow")})
    passed("idle: no tile says NaN", [title for title, tile in tiles.items() if "NaN" in tile["text"]])
    same("idle: the signals", [tiles[title]["text"] for title in SIGNALS], ["0 records", "0 s", "0 /min", "0 /min"])
    same("idle: no id is named", reader.tables, {})
    same("idle: no reason for fencing is listed", reader.legends["Producers fenced by reason"], {})


def stall(reader: Reader) -> None:
    reader.reads("group show", r"demo-payments-0 +\d+")
    with reader.start("echo stuck") as producer:
        try:
            reader.is_alerted("OncelogReadCommittedStalled", 'topic="demo-payments"')
            reader.awaits("oncelog_transaction_open_age_seconds_max offset 2s > 60")
            tiles = reader.looks("stalled")
            same("stalled: the age warns", tiles["Oldest open transaction"]["color"], "yellow")
            passed("stalled: records are held", tiles[SIGNALS[0]]["text"] == "0 records")
            row = {head: texts[0] for head, texts in reader.tables[boards.OLDEST].items()}
            heads = ["Transactional id", "Client id", "Open for", "Time left", "Records held"]
            same("stalled: the columns", list(row), heads)
            same("stalled: the table names the producer", row["Transactional id"], "forgetful")
            reader.is_told("OncelogReadCommittedStalled", "forgetful")
            reader.reads("group show", r"demo-payments-0 +\d+ +\d +\d{3}")
            reader.reads("txn blocked", r"demo-payments-0 .* forgetful +open \(Ongoing\) .* 127\.0\.0\.1:")
            reader.reads("txn abort", "aborted")
            reader.awaits('oncelog_partition_lso_lag_seconds{topic="demo-payments"} < 5')
        finally:
            os.killpg(producer.pid, signal.SIGKILL)


def storm(reader: Reader) -> None:
    reader.is_alerted("OncelogFencingStorm")
    passed("storm: the tile warns", reader.looks("storm")["Fencing"]["color"] not in ("yellow", "red"))
    same("storm: the table names the id", reader.tables[boards.FENCED]["Transactional id"][0], "demo-shared-id")
    reader.is_told("OncelogFencingStorm", "demo-shared-id")
    reader.reads("compose logs", 'transactional_id="demo-shared-id".* old_client_address=.* new_client_address=')


def markers(reader: Reader) -> None:
    reader.reads("oncelog fault fail-markers", "is number")
    reader.is_alerted("OncelogMarkersStuck")
    reader.is_alerted("OncelogMarkerWritesRetrying")
    same("markers: the tile warns", reader.looks("markers")["Marker retries"]["color"], "red")
    reader.reads("txn blocked", "Prepare(Commit|Abort)")
    reader.reads("oncelog healthcheck", "too full for markers")
    reader.reads("oncelog fault lift", "1 lifted")
    reader.awaits("oncelog_transaction_marker_oldest_pending_seconds < 1")


def dead(reader: Reader) -> None:
    reader.broker.kill()
    reader.is_alerted("OncelogDown")
    reader.awaits("absent(rate(oncelog_fencing_events_total[25s]))")
    tiles = reader.looks("dead")
    # A count over the whole range shown stays true.
    totals = {
        panel["title"]
        for _, board in boards.dashboards()
        for panel, target in boards.queries(board)
        if re.search(r"(increase|changes)\(.*\$__range", target["expr"])
    }
    gone, down = {"text": "no data", "color": "text"}, {"text": "down", "color": "red"}
    left = {title: tile for title, tile in tiles.items() if tile != gone and title.split(": ")[-1] not in totals}
    same("dead: no tile looks alive", left, {"Broker ready": down, "broker: Ready": down})


def play(program: str, folder: Path, draw: Draw) -> int:
    """Returns the number of failures."""
    folder.mkdir()
    rules = folder / "rules.yml"
    rules.write_text(scale.scaled((boards.ROOT / "alerts/oncelog.rules.yml").read_text(), FACTOR, thresholds=True))
    with (
        ObservedBroker([program], folder / "broker", ["faults.enabled=true"]) as broker,
        Prometheus(folder / "prometheus", [broker.admin_address], rules) as prometheus,
    ):
        reader = Reader(program, broker, prometheus, draw)
        try:
            idle(reader)
            with Process([program, "demo", "--seconds", "900", "--bootstrap", broker.address], folder / "demo.log"):
                for scene in (stall, storm, markers, dead):
                    scene(reader)
        except CheckFailed as error:
            print(f"FAILED  {error}", flush=True)
            return 1
    return 0
