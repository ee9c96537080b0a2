"""The driver for kafka-python. ../README.md describes its orders."""

import sys
from typing import Any

from kafka import KafkaProducer, OffsetAndMetadata, TopicPartition
from kafka.conn import BrokerConnection
from kafka.errors import NotCoordinatorError, OutOfOrderSequenceNumberError
from kafka.producer.transaction_manager import TxnOffsetCommitHandler
from threaded import serve

PRODUCERS: dict[str, KafkaProducer] = {}
# The library keeps a sequence number that was refused, so only a new producer can go on after the abort.
OUT_OF_SEQUENCE: set[str] = set()
# The library reconnects to its coordinator only while that host's name has an address left to try, and otherwise
# hangs on any broker. The proxy has only one address.
BrokerConnection.connect_failed = lambda _: False
_handle_offsets = TxnOffsetCommitHandler.handle_response


def follow_group_coordinator(handler: TxnOffsetCommitHandler, response: Any) -> None:
    """The library means to do this, but raises an AttributeError first, and its call never returns."""
    if any(code == NotCoordinatorError.errno for _, partitions in response.topics for _, code in partitions):
        handler.transaction_manager._lookup_coordinator("group", handler.consumer_group_id)
        handler.reenqueue()
    else:
        _handle_offsets(handler, response)


TxnOffsetCommitHandler.handle_response = follow_group_coordinator


def obey(name: str, order: list[str]) -> None:
    match order:
        case ["init", patience]:
            waits = {"request_timeout_ms": 8000, "delivery_timeout_ms": 9000} if patience == "impatient" else {}
            servers = sys.argv[1].split(",")
            PRODUCERS[name] = KafkaProducer(bootstrap_servers=servers, client_id=name, transactional_id=name, **waits)
            # A batch that expires as it is sent would mute its partition for good. No send overtakes another here.
            PRODUCERS[name]._sender.config["guarantee_message_order"] = False
            PRODUCERS[name].init_transactions()
        case ["begin"]:
            PRODUCERS[name].begin_transaction()
        case ["send", partition, value, *_]:
            # It always waits. An abort that meets a batch in flight makes the library's sender spin, on any broker.
            try:
                PRODUCERS[name].send("out", value.encode(), partition=int(partition)).get()
            except OutOfOrderSequenceNumberError:
                OUT_OF_SEQUENCE.add(name)
                raise
        case ["offsets", partition, offset]:
            position = OffsetAndMetadata(int(offset), "", -1)
            offsets = {TopicPartition("in", index): position for index in (0, int(partition))}
            PRODUCERS[name].send_offsets_to_transaction(offsets, name)
        case ["commit"]:
            PRODUCERS[name].commit_transaction()
        case ["abort"]:
            PRODUCERS[name].abort_transaction()
            if name in OUT_OF_SEQUENCE:
                OUT_OF_SEQUENCE.remove(name)
                obey(name, ["close"])
                obey(name, ["init", "patient"])
        case ["close"]:
            PRODUCERS.pop(name).close(0)


serve(obey)
