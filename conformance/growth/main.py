"""Plays the rounds in stages, and compares the broker's heap after them."""

import argparse
import re
import sys
from contextlib import closing
from pathlib import Path

from checks import CheckFailed, until
from client import Client
from kio.schema.list_groups.v4 import ListGroupsRequest
from kio.schema.list_transactions.v0 import ListTransactionsRequest
from launch import ENVIRONMENT, Broker
from rounds import EXPIRATION_MS, LASTING_TOPIC, Round, create_topic

STAGES = 12
# Buffers come and go, so the lowest reading of this many stages counts.
WINDOW = 3
# Long names make a leak of nothing but names stand out from those buffers.
NAME_LENGTH = 240
# With the default rounds, one leaked name in each round adds about 3 MiB. SQLite's cache may add half as much.
MAX_GROWTH_KIB = 2 << 10
# Freed blocks in a thread's cache would count as used.
NO_THREAD_CACHES = {**ENVIRONMENT, "GLIBC_TUNABLES": "glibc.malloc.tcache_count=0"}
SETTINGS = [
    # With this limit, the caches are full sooner.
    f"memory.limit_bytes={256 << 20}",
    f"transactions.id_expiration_ms={EXPIRATION_MS}",
    f"producers.id_expiration_ms={EXPIRATION_MS}",
    f"groups.min_session_timeout_ms={EXPIRATION_MS}",
    f"groups.consumer_session_timeout_ms={EXPIRATION_MS}",
    # The broker remembers a timed-out transaction as long as its records exist.
    f"topics.retention_ms={EXPIRATION_MS}",
    f"topics.segment_ms={EXPIRATION_MS}",
    "topics.retention_check_interval_ms=500",
    "groups.offsets_retention_check_interval_ms=500",
    "producers.id_check_interval_ms=500",
    "log.level=error",
]


def heap_kib(broker: Broker, switch: Path) -> int:
    """Returns what is allocated. It does not ask the broker, because a scrape makes that clean up and hide a leak."""

    def totals() -> list[str]:
        return re.findall(r"in use bytes += +(\d+)\nmax mmap regions", broker.output())

    earlier = len(totals())
    switch.write_text("heap")
    until("the allocator has printed its statistics", lambda: len(totals()) > earlier)
    switch.unlink()
    return int(totals()[-1]) >> 10


def play_stage(broker: Broker, numbers: range) -> None:
    for number in numbers:
        with closing(Client(broker.port, f"{number:0{NAME_LENGTH}}")) as client:
            Round(client, number).play()
    with closing(Client(broker.port, "growth")) as client:
        until("all groups have expired", lambda: not client.call(ListGroupsRequest()).groups)
        until("all ids have expired", lambda: not client.call(ListTransactionsRequest()).transaction_states)


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--faulty", required=True)
    parser.add_argument("--work", type=Path, required=True)
    parser.add_argument("--rounds", type=int, default=24_000)
    parser.add_argument("--set", action="append", default=[])
    args = parser.parse_args()
    if args.rounds < STAGES:
        parser.error(f"--rounds must be at least {STAGES}")

    stage_rounds = args.rounds // STAGES
    readings = []
    switch = args.work / "switch"
    program = [args.faulty, switch]
    with Broker(program, args.work / "data", args.work / "broker.log", SETTINGS + args.set, NO_THREAD_CACHES) as broker:
        with closing(Client(broker.port, "growth")) as client:
            create_topic(client, LASTING_TOPIC)
        for stage in range(STAGES):
            numbers = range(stage * stage_rounds, (stage + 1) * stage_rounds)
            play_stage(broker, numbers)
            readings.append(heap_kib(broker, switch))
            print(f"{numbers.stop:>7} rounds: {readings[-1]} KiB", flush=True)

    half = STAGES // 2
    growth = min(readings[-WINDOW:]) - min(readings[half - WINDOW : half])
    print(f"in the second half, the heap grew by {growth} KiB; the limit is {MAX_GROWTH_KIB} KiB")
    if growth > MAX_GROWTH_KIB:
        raise CheckFailed("the broker's heap has no plateau")


if __name__ == "__main__":
    try:
        main()
    except CheckFailed as failure:
        sys.exit(f"FAILED: {failure}")
