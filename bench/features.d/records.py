"""Rows that write, read, search, compact and copy many records."""

import json
from collections.abc import Callable
from functools import partial
from pathlib import Path

from orders import RARE, Orders, fill, filled, kcat_writes, orders, time_writing
from stage import KCAT_READS, Family, Row, Stage, expect, fixture

from conformance.lib.checks import until

# The console pauses between the pages of a search or an export, so those rows have fewer records.
BROWSED = 20_000


def kcat_produces(codec: str, stage: Stage) -> None:
    topic, given = stage.topic(), orders(stage)
    time_writing(stage, kcat_writes(topic, given.path, codec), topic, given.path, given.count)


def produce(stage: Stage) -> None:
    topic, given = stage.topic(), orders(stage)
    time_writing(stage, f"oncelog produce {topic} -K '\\t' <{given.path}", topic, given.path, given.count)


def produce_json(stage: Stage) -> None:
    topic, given = stage.topic(), orders(stage)
    dump = given.path.with_suffix(".json")
    if not dump.exists():
        stage.shell(f"oncelog consume {filled(stage)} --json >{dump}.new; mv {dump}.new {dump}")
    time_writing(stage, f"oncelog produce {topic} --json <{dump}", topic, dump, given.count)


def reads(line: str, wanted: Callable[[Orders], int] = lambda given: given.count) -> Callable[[Stage], None]:
    return lambda stage: stage.time_lines(line.format(filled(stage)), wanted(orders(stage)))


def read_zstd(stage: Stage) -> None:
    stage.time_lines(f"{KCAT_READS} -t {fill(stage, orders(stage), 'zstd')}", orders(stage).count)


@fixture
def browsed(stage: Stage) -> str:
    return fill(stage, orders(stage, BROWSED))


def newest_page(stage: Stage) -> None:
    stage.time_page(f"/v1/topics/{filled(stage)}/records", '"kind":"record"', min(200, orders(stage).count))


def search_pages(stage: Stage) -> None:
    path, found = f"/v1/topics/{browsed(stage)}/records?search={RARE}", 0
    with stage.timed():
        cursor = "newest"
        while cursor:
            with stage.get(f"{path}&from={cursor}") as response:
                page = json.load(response)
            found += len(page["items"])
            cursor = page["next"]
    expect("records", found, orders(stage, BROWSED).rare)


def export(stage: Stage) -> None:
    path = f"/v1/topics/{browsed(stage)}/export?format=jsonl"
    with stage.timed(), stage.get(path) as response:
        found = sum(piece.count(b"\n") for piece in iter(lambda: response.read(1 << 20), b""))
    expect("lines", found, orders(stage, BROWSED).count)


@fixture
def backup(stage: Stage) -> Path:
    filled(stage)
    copy = stage.server.data.with_name("backup")
    stage.shell(f"oncelog backup {copy}")
    return copy


def segments(folder: Path, topic: str) -> list[Path]:
    return list(folder.rglob(f"{topic}-*/*.log"))


def copies(line: str, stage: Stage) -> None:
    topic, target = filled(stage), stage.folder() / "copy"
    source = backup(stage) if "restore" in line else stage.server.data
    with stage.timed(segments(source, topic), writes_bytes=orders(stage).path.stat().st_size):
        stage.shell(line.format(source=source, target=target))
    copied = sum(path.stat().st_size for path in segments(target, topic))
    expect("the copy is as large as the records", copied >= orders(stage).path.stat().st_size, True)


def verify(stage: Stage) -> None:
    with stage.timed(segments(backup(stage), filled(stage))):
        said = stage.shell(f"oncelog verify {backup(stage)}")
    expect(f"all records in `{said}`", f" {orders(stage).count} records" in said.replace(",", ""), True)


def compact(stage: Stage) -> None:
    def is_done() -> bool:
        with stage.get("/metrics", "admin") as response:
            page = response.read()
        return b"\noncelog_compaction_passes_total 0\n" not in page and b"\noncelog_compaction_dirty_bytes 0\n" in page

    given = orders(stage)
    topic = fill(stage, given, partitions=1)
    with stage.timed(writes_bytes=given.path.stat().st_size // 4):
        stage.configure("topic", topic, {"cleanup.policy": "compact", "max.compaction.lag.ms": "1"})
        until("the topic is compacted", is_done, poll_s=0.02)
    expect("records", int(stage.shell(f"oncelog consume {topic} | wc -l")), given.keys)


RECORDS = [
    Row("kcat -P", partial(kcat_produces, "none"), kafka=True),
    Row("produce", produce),
    Row("produce --json", produce_json, "produce --json"),
    *(Row(f"kcat -P, {name}", partial(kcat_produces, name), kafka=True) for name in ("gzip", "snappy", "lz4", "zstd")),
    Row("kcat -C, zstd", read_zstd, kafka=True),
    Row("kcat -C", reads(KCAT_READS + " -t {}"), kafka=True),
    Row("consume", reads("oncelog consume {}")),
    Row("consume --group", reads("oncelog consume {} --group readers"), "consume --group"),
    Row("kcat -J", reads(KCAT_READS + " -J -t {}")),
    Row("consume --json", reads("oncelog consume {} --json")),
    Row("kcat, piped into grep", reads(f"{KCAT_READS} -t {{}} | grep -i {RARE}", lambda given: given.rare)),
    Row("consume --search", reads(f"oncelog consume {{}} --search {RARE}", lambda of: of.rare), "consume --search"),
    Row("consume --where", reads("oncelog consume {} --where status=paid"), "consume --where"),
    Row("consume --tail 10", reads("oncelog consume {} --tail 10", lambda _: 10), "consume --tail", is_fixed=True),
    Row("console: the newest records", newest_page, is_fixed=True),
    Row("cp -r and sync", partial(copies, "cp -r {source} {target}; sync -f {target}")),
    Row("backup", partial(copies, "oncelog backup {target}")),
    Row("verify", verify),
    Row("restore", partial(copies, "oncelog restore {source} --data-dir {target}")),
]
TLS = [Row("kcat -C, TLS", reads(KCAT_READS + " -t {}")), Row("consume, TLS", reads("oncelog consume {}"))]
FAMILIES = [
    Family("records", RECORDS),
    Family("browsing", [Row("console: all pages of a search", search_pages), Row("console: export", export)]),
    Family("tls", TLS, has_tls=True),
    Family("compaction", [Row("compaction to a quarter", compact)], ["topics.compaction_check_interval_ms=20"]),
]
