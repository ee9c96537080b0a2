"""Makes the copies and checks them. See `copies` for usage."""

from __future__ import annotations

import argparse
import contextlib
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import launch
from checks import CheckFailed, until
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

WRITERS = 4
PARTITIONS = 4
TOPICS = ("left", "right")
VOLUME_BYTES = 600 << 20
OPENS = 60.0


def run(*words: str | Path) -> None:
    subprocess.run([str(word) for word in words], check=True, stdout=subprocess.DEVNULL)


def copy_slowly(image: Path, copy: Path) -> None:
    """Stretches the copy over a few seconds, to imitate a large volume."""
    piece = 4 << 20
    with image.open("rb") as source, copy.open("wb") as target:
        target.truncate(VOLUME_BYTES)
        for at in range(0, VOLUME_BYTES, piece):
            data = source.read(piece)
            if data.strip(b"\0"):
                target.seek(at)
                target.write(data)
            time.sleep(0.02)


class CopiedBroker(launch.Broker):
    def __init__(self, program: Path, data: Path, log: Path) -> None:
        super().__init__([program], data, log, ["storage.reserve_bytes=0", "storage.low_free_bytes=0"])

    def refusal(self) -> str | None:
        """Starts the broker, and returns its message if it refuses to start. A damaged partition is no refusal."""
        child = self.spawn()
        until("a start or a refusal", lambda: child.poll() is not None or "ready admin=" in self.output(), OPENS)
        return None if child.returncode is None else self.output()

    def client(self, **more: str | float | bool) -> dict[str, str | int | float | bool]:
        own: dict[str, str | int | float | bool] = {key.replace("_", "."): value for key, value in more.items()}
        return {"bootstrap.servers": self.address, "log_level": 0, **own}


class Load:
    """Producers that write one transaction after the other: a record to each topic. Every fifth is aborted."""

    def __init__(self, broker: CopiedBroker) -> None:
        self.broker, self.over = broker, threading.Event()
        self.committed: list[list[int]] = [[] for _ in range(WRITERS)]
        self.aborted: list[set[int]] = [set() for _ in range(WRITERS)]
        self.threads = [threading.Thread(target=self.write, args=(writer,), daemon=True) for writer in range(WRITERS)]
        for thread in self.threads:
            thread.start()

    def write(self, writer: int) -> None:
        number = 0
        while not self.over.is_set():
            # The next producer with this id aborts a transaction that an error left open.
            with contextlib.suppress(KafkaException):
                producer = Producer(self.broker.client(transactional_id=f"writer-{writer}", linger_ms=0))
                producer.init_transactions(20)
                while not self.over.is_set():
                    number += 1
                    self.transaction(producer, writer, number)

    def transaction(self, producer: Producer, writer: int, number: int) -> None:
        producer.begin_transaction()
        for topic in TOPICS:
            producer.produce(topic, f"{writer}:{number}", partition=writer % PARTITIONS)
        if number % 5 == 0:
            self.aborted[writer].add(number)
            producer.flush(20)
            producer.abort_transaction(20)
        else:
            producer.commit_transaction(20)
            self.committed[writer].append(number)

    def acknowledged(self) -> list[int]:
        """How many transactions each producer knows to be committed."""
        return [len(numbers) for numbers in self.committed]

    def end(self) -> None:
        self.over.set()
        for thread in self.threads:
            thread.join(60)


def read(broker: CopiedBroker, topic: str) -> list[str]:
    """Returns all committed records."""
    settings = {"isolation_level": "read_committed", "enable_partition_eof": True, "enable_auto_commit": False}
    consumer = Consumer(broker.client(group_id="reader", **settings))
    consumer.assign([TopicPartition(topic, part, 0) for part in range(PARTITIONS)])
    values, ended, deadline = [], 0, time.monotonic() + OPENS
    while ended < PARTITIONS:
        if time.monotonic() > deadline:
            raise TimeoutError(f"{topic} has no end")
        message = consumer.poll(1)
        if message is None:
            continue
        if (error := message.error()) is None:
            values.append((message.value() or b"").decode())
        elif error.code() == KafkaError._PARTITION_EOF:
            ended += 1
        else:
            raise KafkaException(error)
    consumer.close()
    return values


def wrong(broker: CopiedBroker, load: Load, acknowledged: list[int]) -> list[str]:
    """Returns the differences from the commits acknowledged before the copy began."""
    for writer in range(WRITERS):
        Producer(broker.client(transactional_id=f"writer-{writer}")).init_transactions(30)
    left, right = (read(broker, topic) for topic in TOPICS)
    found = []
    if len(set(left)) < len(left) or len(set(right)) < len(right):
        found.append("a record is there twice")
    if torn := set(left) ^ set(right):
        found.append(f"{len(torn)} transactions are torn")
    if shown := {f"{writer}:{number}" for writer in range(WRITERS) for number in load.aborted[writer]} & set(left):
        found.append(f"{len(shown)} aborted transactions are shown")
    known = set()
    for writer, count in enumerate(acknowledged):
        known.update(f"{writer}:{number}" for number in load.committed[writer][:count])
    if lost := known - set(left):
        found.append(f"{len(lost)} of {len(known)} committed transactions are lost")
    return found


class Volume:
    """The storage that holds the data directory, and the method of copying it."""

    def __init__(self, kind: str, home: Path) -> None:
        self.way, _, self.system = kind.partition("-")
        self.home, self.mounted = home, list[Path]()
        self.root, self.copied = home / "volume", home / "copied"
        self.root.mkdir()
        self.copied.mkdir()
        self.image = home / "volume.img"
        if self.way == "snapshot" and self.system != "btrfs":
            # XFS can copy a file atomically, which imitates a volume snapshot.
            pool = home / "pool"
            pool.mkdir()
            self.make(home / "pool.img", "xfs", pool, 4 * VOLUME_BYTES)
            self.image = pool / "volume.img"
        if self.system:
            self.make(self.image, self.system, self.root, VOLUME_BYTES)
        if self.system == "btrfs":
            run("btrfs", "subvolume", "create", self.root / "data")

    def make(self, image: Path, system: str, at: Path, size: int) -> None:
        with image.open("wb") as file:
            file.truncate(size)
        run(f"mkfs.{system}", "-q", image)
        self.mount(image, at)

    def mount(self, image: Path, at: Path) -> None:
        run("mount", "-o", "loop,nouuid" if at == self.copied and self.system == "xfs" else "loop", image, at)
        self.mounted.append(at)

    def unmount(self, at: Path) -> None:
        for _ in range(50):
            if subprocess.run(["umount", at], capture_output=True, check=False).returncode == 0:
                break
            time.sleep(0.1)
        self.mounted.remove(at)

    @contextlib.contextmanager
    def copy(self) -> Iterator[Path]:
        """A copy of the data as they are now."""
        data, image = self.root / "data", self.image.with_suffix(".copy")
        if not self.system:
            # cp may fail on files that the broker deletes meanwhile.
            subprocess.run(["cp", "-r", data, self.copied / "data"], capture_output=True, check=False)
            yield self.copied / "data"
            shutil.rmtree(self.copied / "data")
        elif self.system == "btrfs":
            run("btrfs", "subvolume", "snapshot", data, self.root / "copy")
            yield self.root / "copy"
            run("btrfs", "subvolume", "delete", self.root / "copy")
        else:
            if self.way == "frozen":
                run("fsfreeze", "--freeze", self.root)
            try:
                if self.way == "blocks":
                    copy_slowly(self.image, image)
                else:
                    run("cp", "--reflink=always" if self.way == "snapshot" else "--sparse=always", self.image, image)
            finally:
                if self.way == "frozen":
                    run("fsfreeze", "--unfreeze", self.root)
            self.mount(image, self.copied)
            try:
                yield self.copied / "data"
            finally:
                self.unmount(self.copied)
                image.unlink()

    def end(self) -> None:
        for at in reversed(self.mounted.copy()):
            self.unmount(at)


def one(program: Path, volume: Volume, broker: CopiedBroker, load: Load) -> str:
    """Makes one copy, starts a broker on it and reports any problem."""
    acknowledged = load.acknowledged()
    if volume.way == "stopped":
        broker.stop()
    try:
        with volume.copy() as data:
            if volume.way == "stopped" and (refused := broker.refusal()):
                return f"the broker itself does not start again: {refused}"
            second = CopiedBroker(program, data, volume.home / "second.log")
            try:
                refused = second.refusal()
                if volume.way == "files":
                    says = refused is not None and "were copied one by one while a broker used them" in refused
                    return "" if says else f"not refused in these words: {refused}"
                return f"refused: {refused}" if refused else ", ".join(wrong(second, load, acknowledged))
            finally:
                second.end()
    except (subprocess.CalledProcessError, KafkaException, TimeoutError, CheckFailed) as error:
        return f"{type(error).__name__}: {error}"


def rounds(program: Path, kind: str, count: int) -> int:
    """Returns the number of failed rounds."""
    home = Path(tempfile.mkdtemp(prefix="oncelog-copies."))
    volume = Volume(kind, home)
    broker = CopiedBroker(program, volume.root / "data", home / "log")
    bad = 0
    try:
        if refused := broker.refusal():
            raise SystemExit(refused)
        admin = AdminClient(broker.client())
        for made in admin.create_topics([NewTopic(name, PARTITIONS) for name in TOPICS]).values():
            made.result()
        load = Load(broker)
        until("every producer commits", lambda: min(load.acknowledged()) >= 5)
        for number in range(count):
            time.sleep(0.2)
            if found := one(program, volume, broker, load):
                bad += 1
                print(f"{kind}: round {number + 1}: {found.strip()}", flush=True)
        load.end()
        committed = sum(load.acknowledged())
        print(f"{kind}: {count - bad} of {count} as expected; {committed} transactions committed", flush=True)
    finally:
        broker.end()
        volume.end()
        shutil.rmtree(home)
    return bad


def main() -> int:
    parser = argparse.ArgumentParser(prog="conformance/run backup copies")
    parser.add_argument("--broker", type=Path, required=True, metavar="PROGRAM")
    parser.add_argument("--rounds", type=int, default=10, metavar="N")
    parser.add_argument("kinds", nargs="+", metavar="KIND")
    wanted = parser.parse_args()
    # Stops processes and unmounts volumes on any exit.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    return int(sum(rounds(wanted.broker.resolve(), kind, wanted.rounds) for kind in wanted.kinds) > 0)


if __name__ == "__main__":
    sys.exit(main())
