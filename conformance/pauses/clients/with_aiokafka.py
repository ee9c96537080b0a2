"""The pipeline with aiokafka. A role that fails starts again with new clients."""

import asyncio
import functools
import logging

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, ConsumerRebalanceListener
from reporting import BOOTSTRAP, HAS_LOGS, INPUT, NAME, OUTPUT, PARTITIONS, RESTART_S, ROUND_S, ROUNDS, report

# A feeder that starts again must not repeat a number.
FIRST_NUMBERS = iter(range(0, ROUNDS * PARTITIONS, PARTITIONS))
# A client that has failed may never finish stopping.
STOP_S = 2


class Listener(ConsumerRebalanceListener):
    def __init__(self, role):
        self.role = role

    def on_partitions_assigned(self, _partitions):
        report("assigned", self.role)

    def on_partitions_revoked(self, _partitions):
        """The library demands this method."""


async def start(clients, client):
    clients.append(client)
    await client.start()
    return client


async def subscribe(clients, role, topic):
    consumer = AIOKafkaConsumer(
        bootstrap_servers=BOOTSTRAP,
        group_id=f"{NAME}-{role}",
        auto_offset_reset="earliest",
        isolation_level="read_committed",
        enable_auto_commit=role == "reader",
    )
    consumer.subscribe([topic], listener=Listener(role))
    return await start(clients, consumer)


def on_delivery(number, delivery):
    if delivery.exception():
        report("error feeder", repr(delivery.exception()))
    else:
        report("acknowledged", number)


async def feed(clients):
    producer = await start(clients, AIOKafkaProducer(bootstrap_servers=BOOTSTRAP, enable_idempotence=True))
    for first in FIRST_NUMBERS:
        for partition in range(PARTITIONS):
            number = first + partition
            delivery = await producer.send(INPUT, str(number).encode(), partition=partition)
            delivery.add_done_callback(functools.partial(on_delivery, number))
        await asyncio.sleep(ROUND_S)


async def loop(clients):
    producer = await start(clients, AIOKafkaProducer(bootstrap_servers=BOOTSTRAP, transactional_id=NAME))
    consumer = await subscribe(clients, "loop", INPUT)
    while True:
        batch = await consumer.getmany(timeout_ms=200)
        if not batch:
            continue
        async with producer.transaction():
            for records in batch.values():
                for record in records:
                    await producer.send(OUTPUT, record.value, partition=record.partition)
            offsets = {partition: records[-1].offset + 1 for partition, records in batch.items()}
            await producer.send_offsets_to_transaction(offsets, f"{NAME}-loop")


async def read(clients):
    async for record in await subscribe(clients, "reader", OUTPUT):
        report("result", record.value.decode(), record.offset)


async def supervise(role, work):
    while True:
        clients = []
        try:
            return await work(clients)
        except Exception as failure:
            report("error", role, "fatal:", repr(failure))
        await asyncio.gather(*(asyncio.wait_for(client.stop(), STOP_S) for client in clients), return_exceptions=True)
        await asyncio.sleep(RESTART_S)


async def main():
    roles = {"feeder": feed, "loop": loop, "reader": read}
    tasks = [asyncio.create_task(supervise(role, work)) for role, work in roles.items()]
    await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)


logging.basicConfig(level="DEBUG" if HAS_LOGS else "WARNING", format="%(created).3f %(name)s %(message).300s")
asyncio.run(main())
