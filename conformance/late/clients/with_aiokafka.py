"""The driver for aiokafka. ../README.md describes its orders."""

import asyncio
import os
import sys

from aiokafka import AIOKafkaProducer, TopicPartition

PRODUCERS: dict[str, AIOKafkaProducer] = {}
# A producer that has failed may never finish stopping.
STOP_S = 5


async def obey(name: str, order: list[str]) -> None:
    match order:
        case ["init", _]:
            PRODUCERS[name] = AIOKafkaProducer(bootstrap_servers=sys.argv[1], client_id=name, transactional_id=name)
            await PRODUCERS[name].start()
        case ["begin"]:
            await PRODUCERS[name].begin_transaction()
        case ["send", partition, value, "hastily"]:
            await PRODUCERS[name].send("out", value.encode(), partition=int(partition))
        case ["send", partition, value]:
            await PRODUCERS[name].send_and_wait("out", value.encode(), partition=int(partition))
        case ["offsets", partition, offset]:
            offsets = {TopicPartition("in", index): int(offset) for index in (0, int(partition))}
            await PRODUCERS[name].send_offsets_to_transaction(offsets, name)
        case ["commit"]:
            await PRODUCERS[name].commit_transaction()
        case ["abort"]:
            await PRODUCERS[name].abort_transaction()
        case ["close"]:
            await asyncio.wait_for(PRODUCERS.pop(name).stop(), STOP_S)


async def answer(name: str, *order: str) -> None:
    try:
        await obey(name, list(order))
    except Exception as failure:
        print(name, "error", repr(failure), flush=True)
    else:
        print(name, "ok", flush=True)


async def main() -> None:
    async with asyncio.TaskGroup() as tasks:
        while line := await asyncio.to_thread(sys.stdin.readline):
            tasks.create_task(answer(*line.split()))
        os._exit(0)


asyncio.run(main())
