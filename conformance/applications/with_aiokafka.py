"""Copies orders to receipts with aiokafka, whose offsets carry no generation. The argument is `right` or `wrong`."""

import asyncio
import os
import sys

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.errors import KafkaError


async def main() -> None:
    rewinds = sys.argv[1] == "right"
    broker = {"bootstrap_servers": os.environ["ONCELOG_CLIENT_BOOTSTRAP"]}
    reading = {"enable_auto_commit": False, "auto_offset_reset": "earliest", "isolation_level": "read_committed"}
    consumer = AIOKafkaConsumer("orders", group_id="receipts", **broker, **reading)
    unread = int(os.environ["RECORDS"])
    async with consumer, AIOKafkaProducer(transactional_id="receipts-1", **broker) as producer:
        while rewinds or unread > 0:
            order = await consumer.getone()
            source = TopicPartition(order.topic, order.partition)
            unread -= 1
            await producer.begin_transaction()
            try:
                await producer.send_and_wait("receipts", key=order.key, value=order.value)
                await producer.send_offsets_to_transaction({source: order.offset + 1}, "receipts")
                await producer.commit_transaction()
            except KafkaError:
                await producer.abort_transaction()
                if rewinds:
                    consumer.seek(source, order.offset)


asyncio.run(main())
