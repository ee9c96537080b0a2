"""Creates and drops topics, groups of each kind, transactional ids, producers and connections under fresh names.

It counts the allocated bytes of the test broker `faulty`, because resident memory also holds the free blocks that the
allocator keeps for each thread. Half of the clients leave properly. The others disconnect, and their sessions and
transactions time out. The first half of the rounds fills the broker's bounded caches, and the second half is judged.

--rounds N        the default is 24,000
--set KEY=VALUE   changes a setting of the broker
"""

import re
from contextlib import closing
from pathlib import Path

from checks import until
from growth.client import Client
from growth.rounds import EXPIRATION_MS, LASTING_TOPIC, Round, create_topic
from harness.toolchains import shell
from kio.schema.list_groups.v4 import ListGroupsRequest
from kio.schema.list_transactions.v0 import ListTransactionsRequest
from launch import ENVIRONMENT, Broker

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


def test_the_heap_has_a_plateau(tmp_path, pytestconfig):
    stage_rounds = pytestconfig.option.rounds // STAGES
    assert stage_rounds > 0, f"--rounds must be at least {STAGES}"
    switch = tmp_path / "switch"
    program = [*shell('find_tool faulty; echo "$tool"'), switch]
    settings = SETTINGS + pytestconfig.option.set
    readings_kib = []
    with Broker(program, tmp_path / "data", tmp_path / "broker.log", settings, NO_THREAD_CACHES) as broker:
        with closing(Client(broker.port, "growth")) as client:
            create_topic(client, LASTING_TOPIC)
        for stage in range(STAGES):
            play_stage(broker, range(stage * stage_rounds, (stage + 1) * stage_rounds))
            readings_kib.append(heap_kib(broker, switch))
    half = STAGES // 2
    assert min(readings_kib[-WINDOW:]) - min(readings_kib[half - WINDOW : half]) <= MAX_GROWTH_KIB, readings_kib
