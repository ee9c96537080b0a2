"""Threads of Kafka Streams, as far as their heartbeats go. No Python client speaks this protocol (KIP-1071).

usage: stream_threads.py ADDRESS GROUP TOPIC CLIENT_ID...

Each thread is alone in its process, and counts the records of TOPIC: subtopology 0 repartitions them, and subtopology 1
has the state. It takes the tasks that it is given, reads nothing, and reports that its standbys lack STANDBY_LAG
records. The console's tests use this program too.
"""

import io
import socket
import struct
import sys
import time

HEARTBEAT, VERSION = 88, 0
STANDBY_LAG, CHANGELOG_END = 1200, 5000
STATEFUL = "1"
NULL = EMPTY_TAGS = b"\0"

Tasks = dict[str, list[int]]


def length(number: int) -> bytes:
    """A compact length: one more than the number, in groups of seven bits."""
    rest, out = number + 1, b""
    while rest >= 0x80:
        out += bytes([rest & 0x7F | 0x80])
        rest >>= 7
    return out + bytes([rest])


def text(value: str) -> bytes:
    return length(len(value.encode())) + value.encode()


def array(*items: bytes) -> bytes:
    return length(len(items)) + b"".join(items)


def fields(*values: bytes) -> bytes:
    return b"".join(values) + EMPTY_TAGS


def int32(number: int) -> bytes:
    return struct.pack(">i", number)


def topology(group: str, topic: str) -> bytes:
    def internal(name: str) -> bytes:
        return array(fields(text(name), struct.pack(">ih", 0, -1), array()))

    none, repartition = array(), f"{group}-repartition"
    reads = fields(text("0"), array(text(topic)), none, none, array(text(repartition)), none, none)
    counts = fields(text(STATEFUL), none, none, internal(f"{group}-changelog"), none, internal(repartition), none)
    return b"\1" + fields(int32(0), array(reads, counts))


def task_ids(tasks: Tasks) -> bytes:
    return array(*(fields(text(name), array(*map(int32, partitions))) for name, partitions in tasks.items()))


def task_offsets(offsets: dict[int, int]) -> bytes:
    return array(*(fields(text(STATEFUL), struct.pack(">iq", *each)) for each in offsets.items()))


class Response(io.BytesIO):
    def number(self, layout: str) -> int:
        return struct.unpack(layout, self.read(struct.calcsize(layout)))[0]

    def length(self) -> int:
        """Returns -1 for null."""
        value, shift = 0, 0
        while (byte := self.number("B")) >= 0x80:
            value |= (byte & 0x7F) << shift
            shift += 7
        return (value | byte << shift) - 1

    def text(self) -> str:
        return self.read(max(0, self.length())).decode()

    def skip_tags(self) -> None:
        if self.read(1) != EMPTY_TAGS:
            raise ValueError("the response has tagged fields")

    def tasks(self, before: Tasks) -> Tasks:
        """A null means that they have not changed."""
        count = self.length()
        tasks = {}
        for _ in range(count):
            name = self.text()
            tasks[name] = [self.number(">i") for _ in range(self.length())]
            self.skip_tags()
        return before if count < 0 else tasks


class StreamThread:
    def __init__(self, address: str, group: str, topic: str, name: str) -> None:
        host, port = address.rsplit(":", 1)
        self.connection = socket.create_connection((host, int(port)), 60).makefile("rwb")
        self.group, self.topic, self.name = group, topic, name
        self.epoch = 0
        self.active: Tasks = {}
        self.standby: Tasks = {}

    def request(self) -> bytes:
        offsets = dict.fromkeys(self.active.get(STATEFUL, []), CHANGELOG_END)
        offsets |= dict.fromkeys(self.standby.get(STATEFUL, []), CHANGELOG_END - STANDBY_LAG)
        absent = b"\xff"
        return fields(
            text(self.group),
            text(self.name),  # member id
            int32(self.epoch),
            int32(0),  # endpoint epoch
            NULL,  # instance id
            NULL,  # rack
            int32(600_000),  # rebalance timeout
            absent if self.epoch else topology(self.group, self.topic),
            task_ids(self.active),
            task_ids(self.standby),
            task_ids({}),  # warm-up tasks
            text(self.name),  # process id
            absent,  # endpoint
            NULL,  # client tags
            task_offsets(offsets),
            task_offsets(dict.fromkeys(offsets, CHANGELOG_END)),
            b"\0",  # it does not shut the application down
        )

    def call(self, body: bytes) -> Response:
        client_id = self.name.encode()
        frame = fields(struct.pack(">hhih", HEARTBEAT, VERSION, 0, len(client_id)), client_id) + body
        self.connection.write(int32(len(frame)) + frame)
        self.connection.flush()
        (size,) = struct.unpack(">i", self.connection.read(4))
        response = Response(self.connection.read(size))
        response.number(">i")  # correlation id
        response.skip_tags()
        return response

    def beat(self) -> None:
        response = self.call(self.request())
        response.number(">i")  # throttle time
        error, message = response.number(">h"), response.text()
        if error:
            raise RuntimeError(f"the heartbeat of {self.name} was refused with error {error}: {message}")
        response.text()  # member id
        self.epoch = response.number(">i")
        response.read(12)  # heartbeat interval, recovery lag and task offset interval
        for _ in range(response.length()):  # statuses
            response.number("b")
            response.text()
            response.skip_tags()
        self.active = response.tasks(self.active)
        self.standby = response.tasks(self.standby)


def main(address: str, group: str, topic: str, *names: str) -> None:
    threads = [StreamThread(address, group, topic, name) for name in names]
    while True:
        for thread in threads:
            thread.beat()
        time.sleep(0.5)


if __name__ == "__main__":
    main(*sys.argv[1:])
