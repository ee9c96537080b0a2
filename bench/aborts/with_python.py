"""The load `tx` of txbench with librdkafka or aiokafka. It prints the transactions that have ended in a second."""

import argparse
import asyncio
import json
import os
import time
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor

from aiokafka import AIOKafkaProducer  # type: ignore[import-not-found]
from confluent_kafka import Producer  # type: ignore[import-not-found]

RECORDS, SPAN, PARTITIONS = 10, 2, 6
VALUE = os.urandom(1024)

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("library", choices=["librdkafka", "aiokafka"])
parser.add_argument("-b")
parser.add_argument("-topic")
for flag in ("-producers", "-aborts", "-warm", "-seconds"):
    parser.add_argument(flag, type=int)
options = parser.parse_args()

# Writes to these partitions, waits for the acknowledgements, and aborts if the second argument says so.
Transaction = Callable[[list[int], bool], Awaitable[None]]


async def with_librdkafka(name: str) -> Transaction:
    producer = Producer({"bootstrap.servers": options.b, "transactional.id": name, "linger.ms": 0})
    thread = ThreadPoolExecutor(1)

    def transact(partitions: list[int], aborts: bool) -> None:
        producer.begin_transaction()
        for partition in partitions:
            producer.produce(options.topic, VALUE, partition=partition)
        producer.flush()
        (producer.abort_transaction if aborts else producer.commit_transaction)()

    await asyncio.wrap_future(thread.submit(producer.init_transactions))
    return lambda partitions, aborts: asyncio.wrap_future(thread.submit(transact, partitions, aborts))


async def with_aiokafka(name: str) -> Transaction:
    producer = AIOKafkaProducer(bootstrap_servers=options.b, transactional_id=name)

    async def transact(partitions: list[int], aborts: bool) -> None:
        await producer.begin_transaction()
        await asyncio.gather(*[await producer.send(options.topic, VALUE, partition=one) for one in partitions])
        await (producer.abort_transaction if aborts else producer.commit_transaction)()

    await producer.start()
    return transact


async def saturate(transact: Transaction, begin: float) -> int:
    number = ended = 0
    while time.monotonic() < begin + options.seconds:
        number += 1
        partitions = [(number + index % SPAN) % PARTITIONS for index in range(RECORDS)]
        await transact(partitions, number * options.aborts % 100 < options.aborts)
        ended += begin < time.monotonic() < begin + options.seconds
    return ended


async def main() -> None:
    start = with_librdkafka if options.library == "librdkafka" else with_aiokafka
    producers = await asyncio.gather(*(start(f"{options.topic}-{number}") for number in range(options.producers)))
    begin = time.monotonic() + options.warm
    ended = await asyncio.gather(*(saturate(producer, begin) for producer in producers))
    print(json.dumps({"tx_per_s": sum(ended) / options.seconds}), flush=True)
    os._exit(0)


asyncio.run(main())
