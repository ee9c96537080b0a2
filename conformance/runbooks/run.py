"""Causes each alert, follows its runbook, and checks that it clears.

usage: run.py --broker PROGRAM --faulty PROGRAM [--faster N] [--short | ALERT...]
"""

import argparse
import pathlib
import shutil
import sys
import tempfile
import threading
import time

import yaml

import audits
import cluster
import consumers
import disks
import page
import processes
import scale
import transactions
from broker import Prometheus
from stage import Run, Stage
from volume import Unsupported

RULES = page.ROOT / "alerts" / "oncelog.rules.yml"
SCENES = {**consumers.SCENES, **transactions.SCENES, **disks.SCENES, **processes.SCENES, **cluster.SCENES}
SCENES |= audits.SCENES
# The runbooks for mistakes that no alert notices.
WITHOUT_ALERT = ("TopicDeleted",)
# The alerts for `--short`. They need no root and few resources, and fire and clear within two minutes.
SHORT = (
    "OncelogTransactionOpenTooLong",
    "OncelogReadCommittedStalled",
    "OncelogMarkerWritesRetrying",
    "OncelogMarkersStuck",
    "OncelogFencingStorm",
    "OncelogTimeoutAborts",
    "OncelogLongTransactionExpiring",
    "OncelogCommitLost",
    "OncelogGroupStuck",
    "OncelogNotReady",
    "OncelogDown",
    "OncelogPartitionOffline",
    "OncelogOpenFilesHigh",
    "OncelogCertificateExpiring",
    "OncelogClusterNoLeader",
    "OncelogClusterObjectLost",
    "TopicDeleted",
)
SHORT_FACTOR = 30
# The delay between the starts of two scenarios.
START_S = 0.5
# The scrape interval before scaling.
SCRAPE_S = 15


def alerts(rules: str) -> dict[str, float]:
    """Maps each alert to its `for` in seconds."""
    groups = yaml.safe_load(rules)["groups"]
    found = [rule for group in groups for rule in group["rules"] if "alert" in rule]
    return {rule["alert"]: scale.seconds(rule.get("for", "0s")) for rule in found}


def play(alert: str, run: Run, results: dict[str, tuple[str, str, str]]) -> None:
    """Plays one alert, and notes how long it took to fire and to clear, or what went wrong."""
    try:
        with Stage(alert, run) as stage:
            SCENES[alert](stage)
            results[alert] = (f"{stage.fired_s:.0f}", f"{stage.cleared_s:.0f}", "")
    except Unsupported as why:
        results[alert] = ("-", "-", f"skipped: {why}")
    except Exception as error:
        results[alert] = ("-", "-", f"FAILED: {type(error).__name__}")
        print(f"{time.strftime('%H:%M:%S')}  {alert} FAILED: {type(error).__name__}: {error}", flush=True)


def main() -> int:
    words = argparse.ArgumentParser()
    words.add_argument("--broker", required=True)
    words.add_argument("--faulty", required=True)
    words.add_argument("--faster", type=int, default=1)
    words.add_argument("--short", action="store_true")
    words.add_argument("alerts", nargs="*")
    given = words.parse_args()
    factor = SHORT_FACTOR if given.short else given.faster
    rules = RULES.read_text()
    if factor > 1:
        rules = scale.scaled(rules, factor, thresholds=True)
    known = alerts(rules)
    pages = [*known, *WITHOUT_ALERT]
    wanted = given.alerts or list(SHORT if given.short else pages)
    if strangers := sorted(set(wanted) - set(pages) | set(wanted) - set(SCENES)):
        print(f"no such alert, or nothing here causes it: {' '.join(strangers)}", file=sys.stderr)
        return 2
    folder = pathlib.Path(tempfile.mkdtemp(prefix="oncelog-runbooks."))
    (folder / "rules.yml").write_text(rules)
    (folder / "targets.json").write_text("[]")
    results: dict[str, tuple[str, str, str]] = {}
    every_s = max(1, SCRAPE_S // factor)
    with Prometheus(folder / "prometheus", folder / "targets.json", folder / "rules.yml", every_s) as prometheus:
        run = Run(folder, given.broker, given.faulty, factor, prometheus, every_s, known)
        threads = [threading.Thread(target=play, args=(alert, run, results)) for alert in wanted]
        for thread in threads:
            thread.start()
            # Startups are staggered to avoid overloading the machine.
            time.sleep(START_S)
        for thread in threads:
            thread.join()
    print("\n| alert | fires after | clears after | |\n|---|---:|---:|---|")
    for alert in wanted:
        fired, cleared, remark = results[alert]
        print(f"| {alert} | {fired} s | {cleared} s | {remark} |")
    failed = sum("FAILED" in remark for _, _, remark in results.values())
    print(f"\nalerts {len(wanted)} failed {failed}")
    if failed:
        print(f"kept: {folder}", file=sys.stderr)
    else:
        shutil.rmtree(folder)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
