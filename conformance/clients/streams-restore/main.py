"""Feeds two instances of `Sales`, takes their state away, and compares their output with a computed result."""

import random
import re
import shutil
import time
from collections import Counter, defaultdict
from itertools import accumulate, pairwise

from checks import until
from frameworks.broker import Client, Killable, Record, servers
from frameworks.process import Process, java
from frameworks.scenarios import WORK, check, each_once, jar_version, play, same

CUSTOMERS = [f"customer-{number}" for number in range(40)]
CHANGELOGS = [f"sales-{store}-changelog" for store in ("regions", "totals", "windows")]
WINDOW_MS = 60_000
WINDOWS = 5
# All orders fall into the same few windows, so every later one needs the restored sums.
FIRST_WINDOW_MS = (int(time.time() * 1000) // WINDOW_MS - WINDOWS) * WINDOW_MS

broker = Client(servers())
instances = [
    Process(name, java("conformance.Sales", WORK / name), {"BOOTSTRAP": broker.address}) for name in ("first", "second")
]
dice = random.Random(1)
regions: dict[str, str] = {}
# The amounts of the orders that have a region, by customer and by region and window.
by_customer: dict[str, list[int]] = defaultdict(list)
by_window: dict[str, list[int]] = defaultdict(list)


def record_of(customer: str, value: object, timestamp_ms: int) -> Record:
    partition = CUSTOMERS.index(customer) % 2
    return Record(partition, customer.encode(), None if value is None else str(value).encode(), timestamp_ms)


def settle_customers() -> None:
    """Customers move often, and some are deleted. A lost tombstone would let their orders be joined."""
    moves: list[tuple[str, str | None]] = [(name, f"region-{dice.randrange(4)}") for name in CUSTOMERS * 20]
    moves += [(name, None) for name in CUSTOMERS[:5]]
    broker.write("customers", [record_of(name, region, FIRST_WINDOW_MS) for name, region in moves])
    regions.update({name: region for name, region in dict(moves).items() if region})
    broker.read_at_least(CHANGELOGS[0], len(moves), instances)


def feed() -> None:
    records = []
    for _ in range(500):
        customer, amount = dice.choice(CUSTOMERS), dice.randrange(1, 100)
        at_ms = FIRST_WINDOW_MS + dice.randrange(WINDOWS * WINDOW_MS)
        records.append(record_of(customer, amount, at_ms))
        if customer in regions:
            by_customer[customer].append(amount)
            by_window[f"{regions[customer]} {at_ms - at_ms % WINDOW_MS}"].append(amount)
    broker.write("orders", records)


def updates(topic: str, count: int) -> dict[str, list[str]]:
    values = defaultdict(list)
    for record in broker.read_at_least(topic, count, instances):
        values[(record.key or b"").decode()].append((record.value or b"").decode())
    return values


def verify() -> str:
    feed()
    count = sum(map(len, by_customer.values()))
    totals, windows = updates("customer-totals", count), updates("region-windows", count)
    each_once("customers", sorted(by_customer), sorted(totals))
    for customer, amounts in by_customer.items():
        each_once(customer, (f"{regions[customer]} {total}" for total in accumulate(amounts)), totals[customer])
    each_once("windows", sorted(by_window), sorted(windows))
    for window, amounts in by_window.items():
        # Repartitioning leaves the order of a window's amounts open.
        steps = [after - before for before, after in pairwise([0, *map(int, windows[window])])]
        each_once(window, sorted(amounts), sorted(steps))
    return f"{count} joined orders in {len(windows)} windows"


def start_instances() -> None:
    def all_run() -> bool:
        for instance in instances:
            instance.check_alive()
        states = [re.findall(r"^state (\w+)", instance.log.read_text(), re.MULTILINE) for instance in instances]
        return all(seen[-1:] == ["RUNNING"] for seen in states)

    for instance in instances:
        instance.start()
    until("both instances run", all_run)


def windows_and_joins() -> str:
    broker.start()
    for topic in ("customers", "orders", "customer-totals", "region-windows"):
        broker.create(topic, 2)
    start_instances()
    settle_customers()
    for _ in range(5):
        feed()
    return verify()


def wipe(*others: Killable) -> str:
    """Kills both instances in a transaction, and starts them with empty state folders."""
    aborted_before = broker.aborted("customer-totals")
    broker.pause_in_transaction("customer-totals", instances, feed)
    for process in (*others, *instances):
        process.kill()
    for instance in instances:
        shutil.rmtree(WORK / instance.name)
        instance.log.rename(instance.log.with_suffix(f".{time.time_ns()}.log"))
    for process in others:
        process.start()
    start_instances()
    figures = verify()
    aborted = broker.aborted("customer-totals") - aborted_before
    check(aborted > 0, "no transaction was interrupted")
    return f"{figures}, {aborted} aborted, {restored()} records restored"


def restored() -> int:
    """The records that the instances restored. A task that moved between them counts once."""
    counts: Counter[str] = Counter()
    for instance in instances:
        for store, records in re.findall(r"^restored (\w+ \d+) (\d+)", instance.log.read_text(), re.MULTILINE):
            counts[store] = max(counts[store], int(records))
    same("partitions of stores that were restored", 2 * len(CHANGELOGS), len(+counts))
    return counts.total()


def compacted() -> str:
    """Compaction goes on while the instances work and restore. The broker is killed with them."""
    compaction = broker.compact(CHANGELOGS)
    orders_before = len(broker.read("orders"))
    figures = wipe(broker)
    # Each order since then has added a record to at most two changelogs.
    at_most = compaction.after + 2 * (len(broker.read("orders")) - orders_before)
    check(restored() <= at_most, f"{restored()} records were restored, but the changelogs had at most {at_most}")
    return f"{compaction}, {figures}"


play(
    f"kafka-streams {jar_version('kafka-streams')}",
    {
        "windows-and-joins": windows_and_joins,
        **broker.faults_in_transaction("customer-totals", instances, feed, verify),
        "wipe": wipe,
        "compacted": compacted,
    },
)
