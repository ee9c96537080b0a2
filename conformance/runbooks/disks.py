"""Disk alerts, caused on a small volume that is full, slow or damaged."""

import shutil

from confluent_kafka import Producer

import load
from checks import until
from damage import FIRST_RECORD, damage, log
from stage import Stage
from volume import MIB

TOPIC = "payments"
CHUNK = b"x" * 500_000


def filler(bootstrap: str) -> Producer:
    return Producer({"bootstrap.servers": bootstrap, "linger.ms": 0, "message.timeout.ms": 3000, **load.QUIET})


def space_low(stage: Stage) -> None:
    """A producer fills the disk."""
    volume = stage.volume(160)
    service = stage.broker(data=volume.path / "data")
    load.make_topic(service.address, TOPIC, 1)
    writer = filler(service.address)

    def fill() -> None:
        for _ in range(10):
            writer.produce(TOPIC, CHUNK)
        writer.flush(10)

    filling = stage.work(fill, 0.2)
    until("the disk is full", lambda: "\noncelog_disk_space_low 1" in service.metrics(), 120)
    stage.begins()
    stage.fires()
    stage.follow({"stop the topic's producers first": filling.stop}, ["A topic can be deleted"])
    stage.clears()


def full_soon(stage: Stage) -> None:
    """A topic grows fast enough to fill the disk within hours."""
    volume = stage.volume(400)
    look_ms = int(stage.faster(300_000))
    service = stage.broker([f"topics.retention_check_interval_ms={look_ms}"], data=volume.path / "data")
    load.make_topic(service.address, TOPIC, 1, {"segment.bytes": str(MIB)})
    writer = filler(service.address)

    def fill() -> None:
        writer.produce(TOPIC, CHUNK)
        writer.flush(10)

    while volume.free() > 190 * MIB:
        fill()
    stage.begins()
    stage.work(fill, stage.faster(10, 0.5))
    stage.fires()
    stage.follow()
    stage.follow(cases=["Old records can be deleted"], finds={"BYTES": "50000000"}, alert="OncelogDiskSpaceLow")
    stage.clears()


def nearly_full(stage: Stage) -> None:
    """Free space is low but stable."""
    volume = stage.volume(200)
    service = stage.broker(data=volume.path / "data")
    load.make_topic(service.address, TOPIC, 1)
    writer = filler(service.address)
    while volume.free() > 24 * MIB:
        writer.produce(TOPIC, CHUNK)
        writer.flush(10)
    stage.begins()
    stage.fires()
    stage.follow()
    stage.follow(cases=["A topic can be deleted"], alert="OncelogDiskSpaceLow")
    stage.clears()


def sync_slow(stage: Stage) -> None:
    """The disk is limited to one operation per second."""
    volume = stage.volume(160)
    service = stage.broker(data=volume.path / "data", before=volume.slow_for())
    load.make_topic(service.address, TOPIC, 1)
    writer = filler(service.address)
    stage.work(lambda: load.write(writer, TOPIC, 1), 0.5)
    volume.limit("write_iops", 1)
    stage.begins()
    stage.fires()
    stage.follow({"Stop the other processes": lambda: volume.limit("write_iops", 0)})
    stage.clears()


def start_slow(stage: Stage) -> None:
    """The broker is killed under load, and has much to read again from a slow disk."""
    volume = stage.volume(200)
    service = stage.broker(data=volume.path / "data", before=volume.slow_for())
    load.make_topic(service.address, TOPIC, 1)
    writer = load.producer(service.address, "payments-writer-1", 600_000)
    writer.begin_transaction()
    for _ in range(100):
        writer.produce(TOPIC, CHUNK)
    writer.flush(60)
    service.kill()
    volume.limit("read_bps", int(50_000_000 / stage.faster(45, 3)))
    service.spawn()
    stage.begins()
    stage.fires()
    stage.follow()
    stage.clears()


def offline(stage: Stage) -> None:
    """A byte of committed data is corrupted: in a backup too, then with a sound backup, and then without any."""
    # A journal would still hold these records and repair them.
    service = stage.broker(["storage.journal_bytes=0"])
    load.make_topic(service.address, TOPIC, 1)
    sound, flawed = stage.folder / "backup", stage.folder / "flawed-backup"

    def commit() -> None:
        writer = load.producer(service.address, "payments-writer-1")
        writer.begin_transaction()
        load.write(writer, TOPIC, 50)
        writer.commit_transaction(20)

    # No startup reads this batch again, so only a consumer finds the damage.
    commit()
    commit()
    service.stop()
    shutil.copytree(service.data, sound)
    damage(log(service.data, TOPIC))
    shutil.copytree(service.data, flawed)
    service.start()
    reader = load.consumer(service.address, "readers")
    reader.subscribe([TOPIC])
    reading = stage.work(lambda: reader.consume(1, 0.5), 0)
    until("a read finds the damage", lambda: "\noncelog_partitions_offline 1" in service.metrics(), 60)
    reading.stop()
    reader.close()
    stage.begins()
    stage.fires()
    with_backup = ["You have a backup", "In every case"]
    failure = stage.follow_in_vain(cases=with_backup, finds={"BACKUP": str(flawed)})
    if f"not ready; {TOPIC}-0/" not in failure:
        raise AssertionError(f"the last check does not name the partition: {failure}")
    stage.follow(cases=with_backup, finds={"BACKUP": str(sound)})
    stage.clears()

    commit()
    service.kill()
    damage(log(service.data, TOPIC), log(sound, TOPIC).stat().st_size + FIRST_RECORD)
    # After a mere kill, the damage would be found only at the partition's first use.
    (service.data / "this-boot").unlink()
    service.spawn()
    stage.becomes("fires again", lambda state: state == "firing")
    stage.follow(cases=["You have no backup", "In every case"])
    stage.becomes("clears again", lambda state: state != "firing")


def compaction_behind(stage: Stage) -> None:
    """Compaction may read so slowly that its first pass takes hours."""
    limit = f"topics.compaction_bytes_per_second={8192 * stage.run.factor}"
    table = f"create_topics={TOPIC}:1:1:compact:segment.bytes=1048576:min.compaction.lag.ms=3000"
    service = stage.broker([limit, table])
    producer = filler(service.address)
    for _ in range(80):
        producer.produce(TOPIC, CHUNK, b"key")
        producer.flush()
    stage.fires()

    def mend() -> None:
        service.settings.remove(limit)
        service.restart()

    stage.follow({"Remove `topics.compaction_bytes_per_second` if it is set": mend})
    stage.clears()


SCENES = {
    "OncelogCompactionBehind": compaction_behind,
    "OncelogDiskSpaceLow": space_low,
    "OncelogDiskFullSoon": full_soon,
    "OncelogDiskNearlyFull": nearly_full,
    "OncelogSyncSlow": sync_slow,
    "OncelogStartSlow": start_slow,
    "OncelogPartitionOffline": offline,
}
