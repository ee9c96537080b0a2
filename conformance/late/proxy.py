"""A proxy for Kafka's protocol that holds back one request of a client, and delivers it later."""

import asyncio
import contextlib
import struct
from collections.abc import AsyncIterator, Mapping
from enum import IntEnum
from typing import Protocol, Self

from checks import WAIT_S

HOST = "127.0.0.1"
# Version 0 with a correlation id that no client uses, and without a client id.
API_VERSIONS = struct.pack(">ihhih", 10, 18, 0, -1, -1)


class Kind(IntEnum):
    """The requests of a transaction, by their API keys."""

    Produce = 0
    InitProducerId = 22
    AddPartitionsToTxn = 24
    AddOffsetsToTxn = 25
    EndTxn = 26
    TxnOffsetCommit = 28


KINDS = {kind.value: kind for kind in Kind}


async def read_frame(reader: asyncio.StreamReader) -> bytes:
    """Returns nothing once the connection has ended."""
    try:
        size = await reader.readexactly(4)
        return size + await reader.readexactly(int.from_bytes(size))
    except (EOFError, OSError):
        return b""


def client_id(request: bytes) -> str:
    length = int.from_bytes(request[12:14], signed=True)
    return request[14 : 14 + length].decode()


class Upstream:
    """A connection to a broker."""

    def __init__(self, port: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.port, self.reader, self.writer = port, reader, writer

    @classmethod
    async def open(cls, port: int) -> Self:
        return cls(port, *await asyncio.open_connection(HOST, port))

    async def exchange(self, request: bytes) -> bool:
        """Waits until the broker has answered this request or closed the connection. Returns whether it answered."""
        self.writer.write(request)
        async with asyncio.timeout(WAIT_S):
            while response := await read_frame(self.reader):
                if response[4:8] == request[8:12]:
                    return True
        return False


class Held:
    """A request, and the open connection on which it is still under way."""

    def __init__(self, request: bytes, upstream: Upstream) -> None:
        self.request, self.upstream = request, upstream

    async def deliver(self, opens_connection: bool) -> bool:
        """A proxy that reaches the broker only now makes the request the first of a new connection."""
        if opens_connection:
            self.upstream.writer.close()
            self.upstream = await Upstream.open(self.upstream.port)
        return await self.upstream.exchange(self.request)


class Fault(Protocol):
    """Decides about the requests of one client id."""

    # The port of another broker, to which the held request goes instead.
    detour: int | None

    async def passes(self, kind: Kind) -> bool:
        """Is asked before each request of a transaction. If it does not pass, its client loses the connection."""

    def keeps(self, kind: Kind, held: Held) -> bool:
        """Is offered a request that did not pass. If it is not kept, it is lost."""


class Proxy:
    """`routes` has the port of a broker for each port of the proxy, which that broker must advertise."""

    def __init__(self, routes: Mapping[int, int]) -> None:
        self.routes = routes
        self.faults: dict[str, Fault] = {}

    @contextlib.asynccontextmanager
    async def listening(self) -> AsyncIterator[None]:
        with contextlib.ExitStack() as servers:
            for port in self.routes:
                servers.callback((await asyncio.start_server(self._serve, HOST, port, backlog=1024)).close)
            yield

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        upstreams: list[Upstream] = []
        try:
            # The loop cancels the connections that are left at its end.
            with contextlib.suppress(OSError, asyncio.CancelledError):
                upstreams.append(await Upstream.open(self.routes[writer.get_extra_info("sockname")[1]]))
                await self._pass_requests(reader, writer, upstreams)
        finally:
            writer.close()
            for upstream in upstreams:
                upstream.writer.close()

    async def _pass_requests(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, upstreams: list[Upstream]
    ) -> None:
        """Leaves in `upstreams` the connections that must be closed."""
        responses = asyncio.create_task(self._pass_responses(upstreams[0], writer))
        try:
            request = await read_frame(reader)
            fault = self.faults.get(client_id(request))
            if fault and fault.detour:
                # The other broker's connection is as old as the client's own.
                upstreams.append(await Upstream.open(fault.detour))
                await upstreams[-1].exchange(API_VERSIONS)
            while request and not writer.is_closing():
                kind = KINDS.get(int.from_bytes(request[4:6]))
                if fault and kind is not None and not await fault.passes(kind):
                    if fault.keeps(kind, Held(request, upstreams[-1])):
                        upstreams.pop()
                    return
                upstreams[0].writer.write(request)
                request = await read_frame(reader)
        finally:
            responses.cancel()

    async def _pass_responses(self, upstream: Upstream, writer: asyncio.StreamWriter) -> None:
        while (response := await read_frame(upstream.reader)) and not writer.is_closing():
            writer.write(response)
        writer.close()
