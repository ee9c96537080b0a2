"""The driver for librdkafka. ../README.md describes its orders."""

import sys

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from threaded import serve

PRODUCERS: dict[str, Producer] = {}
HASTY_S = 3


def obey(name: str, order: list[str]) -> None:
    match order:
        case ["init", _]:
            PRODUCERS[name] = Producer({"bootstrap.servers": sys.argv[1], "client.id": name, "transactional.id": name})
            PRODUCERS[name].init_transactions()
        case ["begin"]:
            PRODUCERS[name].begin_transaction()
        case ["send", partition, value, "hastily"]:
            PRODUCERS[name].produce("out", value, partition=int(partition))
        case ["send", partition, value]:
            errors: list[KafkaError | None] = []
            PRODUCERS[name].produce("out", value, partition=int(partition), on_delivery=lambda e, _: errors.append(e))
            PRODUCERS[name].flush()
            if errors[0] is not None:
                raise KafkaException(errors[0])
        case ["offsets", partition, offset, *haste]:
            # Only a consumer can make a group's metadata. This one knows no broker.
            consumer = Consumer({"group.id": name, "log_level": 3})
            group = consumer.consumer_group_metadata()
            consumer.close()
            offsets = [TopicPartition("in", index, int(offset)) for index in (0, int(partition))]
            PRODUCERS[name].send_offsets_to_transaction(offsets, group, HASTY_S if haste else -1)
        case ["commit"]:
            PRODUCERS[name].commit_transaction()
        case ["abort"]:
            PRODUCERS[name].abort_transaction()
        case ["close"]:
            PRODUCERS.pop(name, None)


serve(obey)
