"""Transaction and producer alerts, caused by misbehaving clients."""

import contextlib
import os
import shutil
import threading

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition

import load
from checks import until
from damage import log
from service import Service
from stage import Stage, Work

TOPIC = "payments"
WRITER = "payments-writer-1"
LONGEST_MS = 900_000
# The examples in the runbooks about Flink.
ORDERS = "orders"
SINK = "flink-orders-"
REPLAY = ("The application does not repeat the work", "In every case")
DISMISS = ("The application repeats the work", "In every case")


def hang(service: Service, timeout_ms: int, transactional_id: str = WRITER) -> Producer:
    """Returns a producer that has written in a transaction and left it open."""
    load.make_topic(service.address, TOPIC, 1)
    hanging = load.producer(service.address, transactional_id, timeout_ms)
    hanging.begin_transaction()
    load.write(hanging, TOPIC, 1)
    return hanging


def plain(service: Service) -> Producer:
    """A producer without transactions."""
    return Producer({"bootstrap.servers": service.address, "linger.ms": 0, **load.QUIET})


def committed(service: Service, topic: str, partitions: int = 1) -> list[str]:
    """Returns the values that a read_committed consumer gets, sorted."""
    settings = {"group.id": "check", "isolation.level": "read_committed", "enable.partition.eof": True}
    reader = Consumer({"bootstrap.servers": service.address, "enable.auto.commit": False, **settings, **load.QUIET})
    values: list[str] = []
    ended: set[int | None] = set()

    def read() -> bool:
        for message in reader.consume(10_000, 0.2):
            error = message.error()
            if error is None:
                values.append((message.value() or b"").decode())
            elif error.code() == KafkaError._PARTITION_EOF:
                ended.add(message.partition())
        return len(ended) == partitions

    with contextlib.closing(reader):
        reader.assign([TopicPartition(topic, partition, 0) for partition in range(partitions)])
        until(f"the end of {topic}", read, 120)
    return sorted(values)


def open_too_long(stage: Stage) -> None:
    """A producer hangs in a transaction with the longest timeout there is."""
    # The broker must be killed within the last fifth of the timeout, also on a busy machine.
    most_ms = int(stage.faster(LONGEST_MS, 175_000))
    stage.timeout_s += 100
    service = stage.broker([f"transactions.max_timeout_ms={most_ms}"])
    hanging = hang(service, most_ms)
    stage.fires(survives=True)
    stage.follow()
    stage.clears()
    del hanging


def late(stage: Stage) -> None:
    """The broker restarts with a lower maximum timeout while a transaction is open."""
    # The grace period is in the broker and not in the rules, so it is not scaled.
    stage.timeout_s += 300
    service = stage.broker()
    hanging = hang(service, LONGEST_MS)
    service.settings.append("transactions.max_timeout_ms=1000")
    service.restart()
    stage.begins()
    # The cause does not survive a restart, which begins the grace period again.
    stage.fires()
    stage.follow(cases=["The state is Ongoing"])
    stage.follow(alert="OncelogTransactionOpenTooLong")
    stage.clears()
    del hanging


def stalled(stage: Stage) -> None:
    """Others go on writing after an open transaction."""
    service = stage.broker()
    hanging = hang(service, LONGEST_MS)
    other = plain(service)
    stage.work(lambda: load.write(other, TOPIC, 1))
    stage.fires(survives=True)
    stage.follow()
    stage.follow(alert="OncelogTransactionOpenTooLong")
    stage.clears()
    del hanging


def markers_fail(stage: Stage) -> None:
    """Writes to one partition's log start failing with a full disk just as its transaction commits."""
    switch = stage.folder / "fail"
    service = stage.broker(
        ["storage.reserve_bytes=0"], program=stage.run.faulty, first=[str(switch)], tools=stage.run.program
    )
    writer = hang(service, LONGEST_MS)
    new = switch.with_suffix(".new")
    new.write_text(f"{TOPIC}-0/")
    new.rename(switch)
    probe = Producer({"bootstrap.servers": service.address, "message.timeout.ms": 1000, "retries": 0, **load.QUIET})

    def refused() -> bool:
        failed: list[object] = []
        probe.produce(TOPIC, "probe", partition=0, on_delivery=lambda error, _: failed.append(error))
        probe.flush(5)
        return any(failed)

    until("the log fails", refused, 20)
    committing = threading.Thread(target=commit, args=(writer,), daemon=True)
    committing.start()
    stage.begins()
    stage.fires()
    stage.follow({"Free disk space": switch.unlink})
    stage.clears()


def commit(writer: Producer) -> None:
    with contextlib.suppress(KafkaException):
        writer.commit_transaction(10)


def markers_stuck(stage: Stage) -> None:
    """A partition is damaged while it has an open transaction, which then cannot end there."""
    service = stage.broker()
    writer = load.producer(service.address, WRITER, 30_000)
    load.make_topic(service.address, TOPIC, 1)
    writer.begin_transaction()
    load.write(writer, TOPIC, 50)
    writer.commit_transaction(20)
    # A clean shutdown records how much of the log is valid.
    service.restart()
    sound = log(service.data, TOPIC).stat().st_size
    writer.begin_transaction()
    load.write(writer, TOPIC, 1)
    service.kill()
    # The file system has lost the end of a file.
    os.truncate(log(service.data, TOPIC), sound // 2)
    service.spawn()
    stage.begins()
    stage.fires(survives=True)
    stage.follow()
    stage.follow(cases=["The topic's records do not matter", "In every case"], alert="OncelogPartitionOffline")
    stage.clears()


def fight(stage: Stage, pause_s: float) -> Work:
    """Two deployments use one id; each starts over when it is fenced. Gives the second one."""
    service = stage.broker()
    load.make_topic(service.address, TOPIC, 1)

    def deployment() -> Work:
        own: list[Producer] = []

        def transaction() -> None:
            if not own:
                own.append(load.producer(service.address, WRITER))
            try:
                own[0].begin_transaction()
                load.write(own[0], TOPIC, 1)
                own[0].commit_transaction(10)
            except KafkaException:
                own.clear()

        return stage.work(transaction, pause_s)

    deployment()
    return deployment()


def storm(stage: Stage) -> None:
    second = fight(stage, 0.5)
    stage.fires()
    stage.follow({"Stop one of the two deployments": second.stop})
    stage.clears()


def persistent(stage: Stage) -> None:
    second = fight(stage, stage.faster(30, 2))
    stage.fires()
    stage.follow()
    stage.follow({"Stop one of the two deployments": second.stop}, alert="OncelogFencingStorm")
    stage.clears()


def aborts(stage: Stage) -> None:
    """An application aborts every other transaction."""
    service = stage.broker()
    load.make_topic(service.address, TOPIC, 1)
    poisoned = threading.Event()
    poisoned.set()
    turns = 0

    def application() -> None:
        nonlocal turns
        turns += 1
        writer.begin_transaction()
        load.write(writer, TOPIC, 1)
        if poisoned.is_set() and turns % 2:
            writer.abort_transaction(10)
        else:
            writer.commit_transaction(10)

    writer = load.producer(service.address, WRITER, 60_000)
    # More than one a second, on any machine.
    stage.work(application, 0.05)
    stage.fires()
    stage.follow({"Fix the application": poisoned.clear})
    stage.clears()


def timeouts(stage: Stage) -> None:
    """An application takes longer for its work than its transactions may."""
    service = stage.broker()
    load.make_topic(service.address, TOPIC, 1)
    begun: list[Producer] = []

    def application() -> None:
        slow = load.producer(service.address, WRITER, 1000)
        slow.begin_transaction()
        load.write(slow, TOPIC, 1)
        begun[:] = [slow]

    slow = stage.work(application, 3)
    stage.fires()
    stage.follow({"Or give the transactions more time": slow.stop})
    stage.clears()


def long_expiring(stage: Stage) -> None:
    """A sink that may take an hour does not get to its commit."""
    long_ms = int(stage.faster(3_600_000, 120_000))
    service = stage.broker(
        [f"transactions.max_timeout_ms={long_ms // 4}", f"transactions.max_timeout_ms_by_prefix=flink-:{long_ms}"]
    )
    load.make_topic(service.address, ORDERS, 1)
    sink = load.producer(service.address, f"{SINK}0-12", long_ms)
    sink.begin_transaction()
    load.write(sink, ORDERS)
    # The cause does not survive a restart, which begins the timeout again.
    stage.fires()

    def come_back() -> None:
        sink.commit_transaction(60)

    stage.follow({"start it again from its latest checkpoint": come_back})
    stage.clears()


def commit_lost(stage: Stage) -> None:
    """Two subtasks of a sink commit too late, and are replayed. Then an application does that repeats its work."""
    service = stage.broker()
    records = [f"record {number}" for number in range(10)]

    def holds(topic: str, wanted: list[str]) -> None:
        if (found := committed(service, topic)) != sorted(wanted):
            raise AssertionError(f"{topic} has {found}, and not {wanted}")

    load.make_topic(service.address, ORDERS, 1)
    for subtask in range(2):
        load.lose_commit(service, ORDERS, f"{SINK}{subtask}-12")
    stage.begins()
    stage.fires(survives=True)
    holds(ORDERS, [])
    stage.follow(cases=REPLAY)
    stage.clears()
    holds(ORDERS, 2 * records)

    load.make_topic(service.address, TOPIC, 1)
    load.lose_commit(service, TOPIC, WRITER)
    stage.begins()
    again = load.producer(service.address, WRITER, 60_000)
    again.begin_transaction()
    load.write(again, TOPIC)
    again.commit_transaction(60)
    stage.fires()
    # The page's list of lost commits shows a sink.
    stage.follow(cases=DISMISS, finds={"PREFIX": WRITER}, without="orders-…")
    stage.clears()
    holds(TOPIC, records)


def invariant(stage: Stage) -> None:
    """`meta.db` is overwritten with a copy that is older than a producer with an open transaction."""
    # With a journal the start would restore the missing rows, or refuse the older copy.
    service = stage.broker(["storage.journal_bytes=0"])
    load.make_topic(service.address, TOPIC, 1)
    known = load.producer(service.address, WRITER)
    known.begin_transaction()
    load.write(known, TOPIC, 1)
    known.commit_transaction(20)
    copy = stage.folder / "copy"
    copy.mkdir()
    for file in service.data.glob("meta.db*"):
        shutil.copy(file, copy)
    hanging = hang(service, LONGEST_MS, "payments-writer-2")
    # Prometheus must scrape a zero first. A later failure then counts for an hour.
    own = f'oncelog_invariant_violations_total{{instance="{service.admin_address}"}}'
    until("a first look", lambda: stage.run.prometheus.ask("query", query=own)["result"], 60)
    stage.timeout_s = stage.faster(3900) + 60
    service.kill()
    # As after a reboot. After a mere kill the start would notice the missing commits.
    (service.data / "this-boot").unlink()
    # Overwrites in place, because the broker refuses a directory whose files were replaced.
    for file in copy.iterdir():
        shutil.copyfile(file, service.data / file.name)
    service.spawn()
    stage.begins()
    stage.fires()
    stage.follow(finds={"COPY": str(stage.folder / "evidence")})
    stage.clears()
    del hanging


def producer_ids(stage: Stage) -> None:
    """An application makes a new producer for each message."""
    service = stage.broker()
    load.make_topic(service.address, TOPIC, 1)
    until("an hour before", lambda: stage.age_s() > stage.faster(3600), stage.faster(3600) + 10)

    def application() -> None:
        own = {"bootstrap.servers": service.address, "enable.idempotence": True, "linger.ms": 0, **load.QUIET}
        many = [Producer(own) for _ in range(40)]
        for one in many:
            one.produce(TOPIC, "one message")
        for one in many:
            one.flush(10)

    careless = stage.work(application, stage.faster(6))
    stage.begins()
    stage.fires()
    stage.follow({"Fix the application": careless.stop})
    stage.clears()


SCENES = {
    "OncelogTransactionOpenTooLong": open_too_long,
    "OncelogLateTransactions": late,
    "OncelogReadCommittedStalled": stalled,
    "OncelogMarkerWritesRetrying": markers_fail,
    "OncelogMarkersStuck": markers_stuck,
    "OncelogFencingStorm": storm,
    "OncelogFencingPersistent": persistent,
    "OncelogAbortRatioHigh": aborts,
    "OncelogTimeoutAborts": timeouts,
    "OncelogLongTransactionExpiring": long_expiring,
    "OncelogCommitLost": commit_lost,
    "OncelogInvariantViolated": invariant,
    "OncelogProducerIdsExploding": producer_ids,
}
