"""Prints a topic's records. The arguments are the client, the broker, the topic, the group and the rack, or "".

Each client has a virtual environment of its own, and so is imported only when it runs.
"""

import asyncio
import sys
from importlib.metadata import version
from typing import Any

client, broker, topic, group, rack = sys.argv[1:]


def show(offset: int, value: bytes) -> None:
    # Faust replaces sys.stdout with its log.
    print(f"Offset:{offset}\t{value.decode()}", file=sys.__stdout__, flush=True)


def show_versions(*packages: str, more: str = "") -> None:
    print("version", *(f"{package} {version(package)}" for package in packages), more, flush=True)


def with_librdkafka(more: dict[str, str]) -> None:
    from confluent_kafka import Consumer, libversion

    show_versions("confluent-kafka", more=f"librdkafka {libversion()[0]}")
    settings = {"bootstrap.servers": broker, "group.id": group, "client.rack": rack, "auto.offset.reset": "earliest"}
    consumer = Consumer(settings | more)
    consumer.subscribe([topic])
    while True:
        if (message := consumer.poll(1)) is None:
            continue
        if message.error():
            sys.exit(str(message.error()))
        show(message.offset(), message.value())


def with_quix() -> None:
    from confluent_kafka import libversion
    from quixstreams import Application, message_context

    show_versions("quixstreams", more=f"librdkafka {libversion()[0]}")
    application = Application(
        broker, consumer_group=group, auto_offset_reset="earliest", consumer_extra_config={"client.rack": rack}
    )
    records = application.dataframe(application.topic(topic, value_deserializer="bytes"))
    records.update(lambda value: show(message_context().offset, value))
    application.run()


async def with_aiokafka() -> None:
    from aiokafka import AIOKafkaConsumer

    show_versions("aiokafka")
    settings = {"group_id": group, "auto_offset_reset": "earliest", "client_rack": rack or None}
    async with AIOKafkaConsumer(topic, bootstrap_servers=broker, **settings) as consumer:
        async for record in consumer:
            show(record.offset, record.value)


def with_faust() -> None:
    import faust

    show_versions("faust-streaming", "aiokafka")
    # Faust creates topics with a version of CreateTopics that Kafka 4 has removed, and its web server has a fixed port.
    without = {"topic_allow_declare": False, "topic_disable_leader": True}
    application = faust.App(group, broker=f"kafka://{broker}", **without)

    @application.agent(application.topic(topic, key_serializer="raw", value_serializer="raw"))
    async def read(stream: Any) -> None:
        async for event in stream.events():
            show(event.message.offset, event.value)

    sys.argv[1:] = ["worker", "--without-web"]
    application.main()


{
    "librdkafka": lambda: with_librdkafka({}),
    "librdkafka-uncommitted": lambda: with_librdkafka({"isolation.level": "read_uncommitted"}),
    "quix": with_quix,
    "aiokafka": lambda: asyncio.run(with_aiokafka()),
    "faust": with_faust,
}[client]()
