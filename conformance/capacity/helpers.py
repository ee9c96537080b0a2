"""The programs that run beside a scenario, each in a process of its own: `helpers.py NAME ARGUMENTS...`."""

import asyncio
import os
import sys
import time

from confluent_kafka import Consumer, Producer, TopicPartition

VALUE = os.urandom(100_000)


def read(brokers, topic, rack):
    """Prints the committed values of three partitions."""
    settings = {"group.id": "none", "enable.auto.commit": False, "auto.offset.reset": "error", "client.rack": rack}
    consumer = Consumer({"bootstrap.servers": brokers, **settings})
    consumer.assign([TopicPartition(topic, index, 0) for index in range(3)])
    while True:
        for message in consumer.consume(500, 0.05):
            print(f"failed {message.error()}" if message.error() else f"read {message.value().decode()}", flush=True)


def write(brokers, topic, bytes_per_s, seconds):
    """Sends large batches, and prints the time and the total after each tenth of a second."""
    batches = {"batch.size": 1_000_000, "linger.ms": 20, "queue.buffering.max.kbytes": 16_000}
    producer, acknowledged = Producer({"bootstrap.servers": brokers, "enable.idempotence": True, **batches}), [0]
    partitions = len(producer.list_topics(topic, 60).topics[topic].partitions)

    def count(error, _):
        if error:
            sys.exit(f"a record is refused: {error}")
        acknowledged[0] += len(VALUE)

    began, sent, told = time.monotonic(), 0, 0.0
    while (now := time.monotonic()) < began + float(seconds):
        if sent * len(VALUE) < float(bytes_per_s) * (now - began) and len(producer) < 140:
            for _ in range(9):
                producer.produce(topic, VALUE, partition=sent // 9 % partitions, on_delivery=count)
                sent += 1
        else:
            producer.poll(0.005)
        if now > told + 0.1:
            told = now
            print("total", now, acknowledged[0], flush=True)
    sys.exit(producer.flush(60))


async def relay(host, port, server_port, delay_s):
    """Leads to a server on loopback, whose answers arrive after a delay."""

    async def carry(reader, writer, is_answer):
        loop = asyncio.get_running_loop()
        while data := await reader.read(1 << 20):
            if is_answer:
                loop.call_later(delay_s, writer.write, data)
                continue
            writer.write(data)
            await writer.drain()

    async def serve(reader, writer):
        answers, requests = await asyncio.open_connection("127.0.0.1", server_port, limit=1 << 20)
        ways = [asyncio.create_task(carry(*way)) for way in ((reader, requests, False), (answers, writer, True))]
        await asyncio.wait(ways, return_when=asyncio.FIRST_COMPLETED)
        await asyncio.sleep(delay_s)
        writer.close()
        requests.close()

    server = await asyncio.start_server(serve, host, port, limit=1 << 20)
    print("listening", flush=True)
    await server.serve_forever()


if __name__ == "__main__":
    name, *words = sys.argv[1:]
    if name == "relay":
        asyncio.run(relay(words[0], int(words[1]), int(words[2]), float(words[3])))
    else:
        {"read": read, "write": write}[name](*words)
