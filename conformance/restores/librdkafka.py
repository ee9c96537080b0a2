"""librdkafka's side of the commands in drivers.py."""

import contextlib
import os
import sys
import threading

from confluent_kafka import Consumer, KafkaException, Producer

TIMEOUT_S = 60
SETTINGS = {"bootstrap.servers": os.environ["BOOTSTRAP"]}

producers: dict[str, Producer] = {}
seen: dict[str, list[str]] = {}


def send(producer: Producer, topic: str, value: str) -> None:
    errors = []
    producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error))
    if producer.flush(TIMEOUT_S):
        raise TimeoutError(value)
    if errors[0]:
        raise KafkaException(errors[0])


def consume(name: str, protocol: str, topic: str) -> None:
    consumer = Consumer(SETTINGS | {"group.id": name, "group.protocol": protocol, "enable.auto.commit": False})
    consumer.subscribe([topic])
    while True:
        record = consumer.poll(0.1)
        if record and not record.error():
            # A member that was removed cannot commit, and joins again at its next poll.
            with contextlib.suppress(KafkaException):
                consumer.commit(record, asynchronous=False)
            seen[name].append(record.value().decode())


def run(verb: str, name: str, *rest: str) -> list[str]:
    match verb:
        case "producer":
            own = {"transactional.id": name, "transaction.timeout.ms": 600_000}
            producers[name] = Producer(SETTINGS | own)
            producers[name].init_transactions(TIMEOUT_S)
        case "idempotent":
            producers[name] = Producer(SETTINGS | {"enable.idempotence": True})
        case "begin":
            producers[name].begin_transaction()
        case "send":
            send(producers[name], *rest)
        case "commit":
            producers[name].commit_transaction(TIMEOUT_S)
        case "abort":
            producers[name].abort_transaction(TIMEOUT_S)
        case "consumer":
            seen[name] = []
            threading.Thread(target=consume, args=(name, *rest), daemon=True).start()
        case "seen":
            return seen[name]
    return []


for line in sys.stdin:
    try:
        print("ok", *run(*line.split()), flush=True)
    except KafkaException as failure:
        print("error", failure.args[0].name(), failure.args[0].str(), flush=True)
    except SystemError as failure:
        # This is how a fatal error leaves flush().
        print("error", failure.__cause__.args[0].name(), failure.__cause__.args[0].str(), flush=True)
