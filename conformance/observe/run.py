"""Runs a broker under load beside a real Prometheus: every query of every dashboard has data, alerts fire and clear,
and the dashboards are drawn.

usage: run.py --broker PROGRAM --faulty PROGRAM --page FOLDER [--pictures FOLDER] [dashboards] [alerts] [takeover]
              [watching]
"""

import argparse
import contextlib
import json
import math
import pathlib
import subprocess
import sys
import tempfile
import threading
import time

import alarms
import boards
import load
import scale
import takeover
import watching
import yaml
from broker import ObservedBroker, Prometheus
from checks import CheckFailed, until
from confluent_kafka import Producer
from launch import Process

HERE = pathlib.Path(__file__).resolve().parent
NAMES = ["transactions", "broker", "consumers"]
FACTOR = 30
# The rate window for a 5 s scrape interval. The real interval of 1 s would make graphs noisy.
RATE, STEP = "20s", 2
# The time range of the pictures, which is also the minimum duration of the load.
SHOWN_S = 150
# Deadlines, from the start of the load, for panels to show a non-zero value and for queries to have data.
MOVED_S = 60
LONG_MS = 3_600_000


def numbers(prometheus, target, span):
    """Runs the query as Grafana would."""
    expr = boards.filled(boards.in_young_cluster(target["expr"]), rate_interval=RATE, span=f"{span}s")
    now = time.time()
    if target["instant"]:
        found = prometheus.ask("query", query=expr, time=now)
        values = [series["value"][1] for series in found["result"]]
    else:
        found = prometheus.ask("query_range", query=expr, start=now - span, end=now, step=STEP)
        values = [value for series in found["result"] for _, value in series["values"]]
    return [float(value) for value in values if not math.isnan(float(value))]


def without_data(prometheus, span):
    """Finds the queries that return no data."""
    return [
        f"{name}: {panel['title']}: {target['expr']}"
        for name, board in boards.dashboards()
        for panel, target in boards.queries(board)
        if not numbers(prometheus, target, span)
    ]


def at_rest(prometheus, span):
    """Finds the panels that showed only 0 during `span`."""
    for name, board in boards.dashboards():
        for panel in boards.panels(board):
            asked = panel.get("targets", [])
            if asked and not any(number for target in asked for number in numbers(prometheus, target, span)):
                yield name, panel["title"]


def not_moved(prometheus, began):
    """Compares the panels that stayed at 0 with the list in exceptions.yml."""
    excused = {
        (each["dashboard"], each["panel"]) for each in yaml.safe_load((HERE / "exceptions.yml").read_text())["at_rest"]
    }
    panels = {(name, panel["title"]) for name, board in boards.dashboards() for panel in boards.panels(board)}
    still = set()

    def all_moved():
        nonlocal still
        still = set(at_rest(prometheus, round(time.monotonic() - began) + 1)) - excused
        return not still

    with contextlib.suppress(CheckFailed):
        until("every panel moves", all_moved, max(1, began + MOVED_S - time.monotonic()))
    yield from (f"FAILED  the load does not move: {name}: {title}" for name, title in sorted(still))
    yield from (f"FAILED  exceptions.yml: no panel {name}: {title}" for name, title in sorted(excused - panels))


def empty_variables(prometheus):
    for name, board in boards.dashboards():
        for variable in boards.variables(board):
            if variable["type"] == "query":
                selector, label = boards.label_query(variable)
                values = prometheus.ask(f"label/{label}/values", **{"match[]": boards.filled(selector)})
                if not values:
                    yield f"{name}: variable {variable['name']}"


def refused_annotations(prometheus):
    for name, board in boards.dashboards():
        for each in board["annotations"]["list"]:
            try:
                prometheus.ask("query", query=boards.filled(each["expr"], rate_interval=RATE))
            except ValueError as error:
                yield f"{name}: annotation {each['name']}: {error}"


def outlast_timeouts(broker: ObservedBroker) -> Producer:
    """Does what the demo does not: loses a commit, and returns a producer that is in a long transaction."""
    load.make_topic(broker.address, "slow")
    load.lose_commit(broker, "slow", "late")
    patient = load.producer(broker.address, "patient", LONG_MS)
    patient.begin_transaction()
    load.write(patient, "slow")
    return patient


@contextlib.contextmanager
def streams_groups(program: str, broker: ObservedBroker, folder: pathlib.Path):
    """Runs a streams group whose standbys lag, and one whose source topic is missing."""
    load.make_topic(broker.address, "clicks")
    standbys = ["group", "set", "counter", "streams.num.standby.replicas=1", "--bootstrap", broker.address]
    subprocess.run([program, *standbys], check=True, stdout=subprocess.DEVNULL, timeout=60)
    threads = [sys.executable, str(HERE / "stream_threads.py"), broker.address]
    with (
        Process([*threads, "counter", "clicks", "counter-1", "counter-2"], folder / "counter.log"),
        Process([*threads, "early", "missing", "early-1"], folder / "early.log"),
    ):
        yield


def dashboards(given, folder):
    """Data for every query under the demonstration's load, and pictures of it."""
    wrong = 0
    with (
        ObservedBroker([given.broker], folder / "broker", [f"transactions.max_timeout_ms_by_prefix=patient:{LONG_MS}"]) as broker,
        takeover.three_brokers(given.broker, folder) as members,
    ):
        targets = [each.admin_address for each in (broker, *members)]
        with Prometheus(folder / "prometheus", targets) as prometheus:
            until("build information", lambda: prometheus.ask("query", query="oncelog_build_info")["result"], 20)
            _patient = outlast_timeouts(broker)
            command = [given.broker, "demo", "--seconds", str(SHOWN_S + MOVED_S), "--bootstrap"]
            began = time.monotonic()
            with (
                Process([*command, broker.address], folder / "demo.log") as demo,
                Process([*command, members[1].address], folder / "cluster-demo.log"),
                streams_groups(given.broker, broker, folder),
            ):
                left = ["asked nothing yet"]
                while left and time.monotonic() - began < MOVED_S:
                    if demo.child.poll() is not None:
                        raise RuntimeError(f"the load has ended:\n{demo.tail()}")
                    time.sleep(1)
                    left = without_data(prometheus, 60)
                queries = sum(len(boards.queries(board)) for _, board in boards.dashboards())
                took = time.monotonic() - began
                left += list(empty_variables(prometheus)) + list(refused_annotations(prometheus))
                for each in left:
                    print(f"FAILED  no data: {each}")
                if not left:
                    print(f"passed  all {queries} queries have data, {took:.0f} s after the load began", flush=True)
                wrong += len(left)
                still = list(not_moved(prometheus, began))
                for each in still:
                    print(each)
                if not still:
                    took = time.monotonic() - began
                    print(f"passed  every panel moves, {took:.0f} s after the load began", flush=True)
                wrong += len(still)
                if given.pictures:
                    # A picture shows some minutes of load.
                    time.sleep(max(0, SHOWN_S - (time.monotonic() - began)))
                    wrong += pictures(given, prometheus)
    return wrong


def draw(given, prometheus, out):
    """Saves pictures of the dashboards in `out`, and returns what shoot.mjs has found."""
    out.mkdir(parents=True, exist_ok=True)
    shown = [str(each) for each in (SHOWN_S, STEP, RATE)]
    command = ["node", f"{given.page}/shoot.mjs", prometheus.url, str(boards.FOLDER), str(out), *shown, *NAMES]
    return json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True, timeout=180).stdout)


def pictures(given, prometheus):
    out = pathlib.Path(given.pictures)
    wrong = 0
    for name, drawn in draw(given, prometheus, out).items():
        found = drawn["wrong"] + drawn["empty"]
        size = sum(smaller(path) for path in out.glob(f"{name}*.png"))
        for each in found:
            print(f"FAILED  {name}.png: {each}")
        if not found:
            print(f"passed  {name}.png, {size // 1024} KiB", flush=True)
        wrong += len(found)
    return wrong


def smaller(path):
    """Reduces the picture's palette and returns the file size."""
    from PIL import Image

    image = Image.open(path).convert("RGB").quantize(96, dither=Image.Dither.NONE)
    image.save(path, optimize=True)
    return path.stat().st_size


def alerts(given, folder):
    """The same rules, faster, on a broker whose disk can be made to fail."""
    rules = folder / "rules.yml"
    rules.write_text(scale.scaled((boards.ROOT / "alerts" / "oncelog.rules.yml").read_text(), FACTOR))
    switch = folder / "fail"
    settings = [f"transactions.max_timeout_ms={alarms.TIMEOUT_MS}", "storage.reserve_bytes=0"]
    with ObservedBroker([given.faulty, str(switch)], folder / "faulty", settings=settings) as broker:
        with Prometheus(folder / "prometheus-alerts", [broker.admin_address], rules) as prometheus:
            watch = alarms.Watch(prometheus)
            until("build information", lambda: prometheus.ask("query", query="oncelog_build_info")["result"], 20)
            scenes = [
                ("an open transaction", lambda: alarms.open_too_long(broker, watch)),
                ("failing markers", lambda: alarms.markers_fail(broker, watch, switch)),
                ("a fencing storm", lambda: alarms.storm(broker, watch)),
            ]
            wrong = together(scenes) + together([("a stopped broker", lambda: alarms.down(broker, watch))])
            others = watch.ever - set(watch.took) - alarms.ALSO
            for name in sorted(others):
                print(f"FAILED  {name} fired, and nothing was done that it is for")
            return wrong + len(others)


def watch(given, folder):
    def draw_scene(prometheus, scene):
        return draw(given, prometheus, pathlib.Path(given.page).parent / "pictures" / scene)

    return watching.play(given.broker, folder / "watching", draw_scene)


def together(scenes):
    """Runs scenarios concurrently and returns the number of failures. They share no topics or ids."""
    failed = []

    def play(what, scene):
        try:
            scene()
        except Exception as error:
            failed.append(what)
            print(f"FAILED  {what}: {error}", flush=True)

    threads = [threading.Thread(target=play, args=each) for each in scenes]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    return len(failed)


def main():
    words = argparse.ArgumentParser()
    words.add_argument("--broker", required=True)
    words.add_argument("--faulty", required=True)
    words.add_argument("--page", required=True)
    words.add_argument("--pictures")
    words.add_argument("stages", nargs="*", default=[])
    given = words.parse_args()
    stages = {
        "dashboards": dashboards,
        "alerts": alerts,
        "takeover": lambda given, folder: takeover.play(given.broker, folder / "takeover"),
        "watching": watch,
    }
    wanted = given.stages or list(stages)
    folder = pathlib.Path(tempfile.mkdtemp(prefix="oncelog-observe."))
    wrong = sum(stages[name](given, folder) for name in wanted)
    print(f"stages {len(wanted)} failed {wrong}")
    if wrong:
        print(f"kept: {folder}", file=sys.stderr)
    else:
        subprocess.run(["rm", "-r", str(folder)], check=True)
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
