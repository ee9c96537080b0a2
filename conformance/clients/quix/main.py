"""Feeds `totals.py` and kills it. Each payment must raise its account's total exactly once."""

import json
import shutil
import sys
from collections import Counter
from importlib.metadata import version
from pathlib import Path

from checks import WAIT_S
from frameworks.broker import Client, Killable, Record, servers
from frameworks.process import Process
from frameworks.scenarios import WORK, check, each_once, play, same

STATE = WORK / "state"

broker = Client(servers())
application = Process("totals", [sys.executable, Path(__file__).with_name("totals.py"), broker.address, STATE])
payments: list[tuple[str, int]] = []


def feed() -> None:
    records = []
    for n in range(len(payments), len(payments) + 300):
        account, amount = f"account-{n % 23}", 1 + n * 7 % 100
        payments.append((account, amount))
        records.append(Record(n % 2, b"%d" % n, json.dumps({"id": n, "account": account, "amount": amount}).encode()))
    broker.write("payments", records)


def verify() -> str:
    """Repartitioning leaves the order within an account open, so the totals are computed in the order of the output."""
    feed()
    output = [
        json.loads(record.value or b"") for record in broker.read_at_least("totals", len(payments), [application])
    ]
    each_once("payments", range(len(payments)), sorted(result["payment"] for result in output))
    totals: Counter[str] = Counter()
    for result in output:
        account, amount = payments[result["payment"]]
        totals[account] += amount
        same(f"total of {account} after payment {result['payment']}", totals[account], result["total"])
    return f"{len(payments)} payments"


def totals() -> str:
    broker.start()
    broker.create("payments", 2)
    broker.create("totals", 2)
    application.start()
    return verify()


def interrupt(*processes: Killable, wipe: bool) -> str:
    aborted_before = broker.aborted("totals")
    broker.pause_in_transaction("totals", [application], feed)
    for process in processes:
        process.kill()
    if wipe:
        shutil.rmtree(STATE)
    for process in processes:
        process.start()
    figures = verify()
    aborted = broker.aborted("totals") - aborted_before
    check(aborted > 0, "no transaction was interrupted")
    return f"{figures}, {aborted} aborted"


def compacted() -> str:
    (changelog,) = (topic for topic in broker.admin.list_topics(timeout=WAIT_S).topics if topic.startswith("changelog"))
    return f"{broker.compact([changelog])}, {interrupt(application, wipe=True)}"


play(
    f"quixstreams {version('quixstreams')}",
    {
        "totals": totals,
        **broker.faults_in_transaction("totals", [application], feed, verify),
        "kill-restart": lambda: interrupt(application, wipe=False),
        "kill-all": lambda: interrupt(broker, application, wipe=True),
        "compacted": compacted,
    },
)
