"""What the checks write to topics, and find in them."""

from collections.abc import Iterable

from checks import CheckFailed
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from launch import TIMEOUT_S


def expect(what: str, found: object, expected: object) -> None:
    if found != expected:
        raise CheckFailed(f"{what}: found {found}, expected {expected}")


class Topics:
    """Writes and reads with clients that are new each time, and so know nothing from before a restore."""

    def __init__(self, address: str) -> None:
        self.settings = {"bootstrap.servers": address, "log_level": 0}

    def create(self, *topics: str) -> None:
        admin = AdminClient(self.settings)
        for created in admin.create_topics([NewTopic(topic, 1) for topic in topics]).values():
            created.result(TIMEOUT_S)

    def write(self, topic: str, values: Iterable[str], key: str = "all") -> None:
        producer = Producer(self.settings | {"enable.idempotence": True})
        for value in values:
            producer.produce(topic, value, key)
        expect(f"records of {topic} without an answer", producer.flush(TIMEOUT_S), 0)

    def committed(self, group: str, topic: str) -> int:
        consumer = Consumer(self.settings | {"group.id": group})
        (found,) = consumer.committed([TopicPartition(topic, 0)], TIMEOUT_S)
        consumer.close()
        return found.offset

    def read(self, topic: str) -> list[str]:
        return [record.value().decode() for record in self.records(topic)]

    def records(self, topic: str, isolation: str = "read_committed") -> list[Message]:
        own = {"group.id": "reader", "enable.auto.commit": False, "enable.partition.eof": True, "fetch.wait.max.ms": 10}
        consumer = Consumer(self.settings | own | {"isolation.level": isolation})
        consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
        records = []
        while (record := consumer.poll(TIMEOUT_S)) is not None and not record.error():
            records.append(record)
        consumer.close()
        expect(f"the end of {topic}", record and record.error(), KafkaError._PARTITION_EOF)
        return records
