"""Alerts about consumer groups."""

from confluent_kafka import Producer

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


SCENES = {
    "OncelogGroupFallingBehind": falling_behind,
}
