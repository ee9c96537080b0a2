"""Returns the latest committed value of each key in a state partition. docs/guide/exactly-once.md explains it."""

# mypy: disable-error-code="import-not-found"
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, TopicPartition


def restore(topic: str, partition: int, group: str, broker: dict[str, str] | None = None) -> dict[bytes, bytes]:
    config = {
        "bootstrap.servers": "127.0.0.1:9092",
        "group.id": group,  # the application's group, so that its ACL applies; these consumers do not join it
        "enable.auto.commit": False,
        **(broker or {}),
    }
    probe = Consumer({**config, "isolation.level": "read_uncommitted"})
    _, end = probe.get_watermark_offsets(TopicPartition(topic, partition), timeout=10)
    probe.close()

    consumer = Consumer({**config, "isolation.level": "read_committed", "enable.partition.eof": True})
    consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING)])
    state: dict[bytes, bytes] = {}
    position = 0
    while position < end:
        message = consumer.poll()
        if not message.error():
            state[message.key()] = message.value()
            position = message.offset() + 1
        elif message.error().code() == KafkaError._PARTITION_EOF:
            position = message.offset()  # includes markers and aborted records
        else:
            raise KafkaException(message.error())
    consumer.close()
    return state
