"""Alerts about consumer groups."""

from confluent_kafka import AcknowledgeType, Producer, ShareConsumer, TopicPartition

import load
from stage import Stage

TOPIC = "payments"
GROUP = "billing"


def falling_behind(stage: Stage) -> None:
    """A consumer processes records more slowly than they arrive."""
    service = stage.broker()
    load.make_topic(service.address, TOPIC, 1)
    writer = Producer({"bootstrap.servers": service.address, "linger.ms": 0, **load.QUIET})
    reader = load.consumer(service.address, GROUP)
    reader.subscribe([TOPIC])
    at_once = 1

    def application() -> None:
        if any(not message.error() for message in reader.consume(at_once, 1)):
            reader.commit(asynchronous=False)

    def more() -> None:
        nonlocal at_once
        at_once = 1000

    stage.work(lambda: load.write(writer, TOPIC, 5), 1)
    reading = stage.work(application, 1)
    stage.fires(survives=True)
    stage.follow({"start more of them": more})
    stage.clears()
    reading.stop()
    reader.close()


def stuck(stage: Stage) -> None:
    """A consumer fails on a record before it has sent anything, and goes back to it."""
    service = stage.broker()
    load.make_topic(service.address, TOPIC, 1)
    load.write(Producer({"bootstrap.servers": service.address, **load.QUIET}), TOPIC, 40)
    reader = load.consumer(service.address, GROUP)
    reader.subscribe([TOPIC])
    poison = b"record 5"

    def application() -> None:
        for message in reader.consume(1, 1):
            if message.value() == poison:
                reader.seek(TopicPartition(TOPIC, 0, 5))
            elif not message.error():
                reader.commit(message=message, asynchronous=False)

    def mend() -> None:
        nonlocal poison
        poison = b""

    reading = stage.work(application, 0.2)
    stage.fires()
    own = [alert for alert in stage.run.alerts() if stage.is_own(alert["labels"], service)]
    texts = [alert["annotations"]["description"] for alert in own]
    if not any('"retrying"' in text for text in texts):
        raise AssertionError(f"no alert has the diagnosis: {texts}")
    stage.follow({"If the application fails on a record": mend})
    stage.clears()
    reading.stop()
    reader.close()


def records_dropped(stage: Stage) -> None:
    """A worker rejects every job, and its group has no dead-letter topic."""
    service = stage.broker()
    load.make_topic(service.address, "jobs", 1)
    client = {"bootstrap.servers": service.address, **load.QUIET}
    writer = Producer({**client, "linger.ms": 0})
    worker = ShareConsumer({**client, "group.id": "workers", "share.acknowledgement.mode": "explicit"})
    worker.subscribe(["jobs"])

    def application() -> None:
        load.write(writer, "jobs", 1)
        for job in worker.poll(0.5):
            worker.acknowledge(job, AcknowledgeType.REJECT)
        worker.commit_sync()

    working = stage.work(application, 0.5)
    stage.fires()
    stage.follow()
    stage.clears()
    working.stop()
    worker.close()


def transaction_overtaken(stage: Stage) -> None:
    """A consumer commits its position while the transaction with the results is open."""
    service = stage.broker()
    load.make_topic(service.address, TOPIC, 1)
    writer = Producer({"bootstrap.servers": service.address, "linger.ms": 0, **load.QUIET})
    results = load.producer(service.address, "billing-1", 60_000)
    reader = load.consumer(service.address, GROUP)
    reader.subscribe([TOPIC])
    commits_plainly = True

    def application() -> None:
        load.write(writer, TOPIC, 1)
        if any(not message.error() for message in reader.consume(100, 0.5)):
            results.begin_transaction()
            results.send_offsets_to_transaction(reader.position(reader.assignment()), reader.consumer_group_metadata())
            if commits_plainly:
                reader.commit(asynchronous=False)
            results.commit_transaction()

    def mend() -> None:
        nonlocal commits_plainly
        commits_plainly = False

    working = stage.work(application, 0.5)
    stage.fires()
    stage.follow({"remove its own calls that commit offsets": mend})
    stage.clears()
    working.stop()
    reader.close()


SCENES = {
    "OncelogGroupFallingBehind": falling_behind,
    "OncelogGroupStuck": stuck,
    "OncelogShareRecordsDropped": records_dropped,
    "OncelogTransactionOvertaken": transaction_overtaken,
}
