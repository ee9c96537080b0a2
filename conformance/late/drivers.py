"""The clients of the suite, and the processes that obey its orders."""

import asyncio
import contextlib
import functools
import sys
from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from checks import WAIT_S, CheckFailed
from harness.toolchains import Toolchains

SOURCES = Path(__file__).parent / "clients"
TITLES = {
    "java": "Java",
    "sarama": "Sarama",
    "kafkajs": "KafkaJS",
    "platformatic": "`@platformatic/kafka` 1.35",
    "old-franz-go": "franz-go 1.20",
    "old-sarama": "Sarama 1.45",
    "kafka-python": "kafka-python 2",
}
# These reconnect without ApiVersions, so a proxy can open their connections late.
WITHOUT_API_VERSIONS = ("kafkajs", "platformatic", "old-franz-go", "old-sarama", "kafka-python")
# These never look their coordinator up again, so after a handover the proxy must take them to the new leader.
KEEP_THEIR_COORDINATOR = ("platformatic",)


@dataclass(frozen=True)
class Client:
    library: str
    # The transaction protocol that the broker offers it.
    version: int = 1

    def __str__(self) -> str:
        return self.library if self.version == 1 else f"{self.library}-v{self.version}"

    @property
    def title(self) -> str:
        name = TITLES.get(self.library, self.library)
        return name if self.version == 1 else f"{name}, version {self.version}"


CLIENTS = [
    Client("librdkafka"),
    Client("java"),
    Client("java", 2),
    Client("franz-go"),
    Client("franz-go", 2),
    Client("sarama"),
    Client("kafkajs"),
    Client("aiokafka"),
    Client("platformatic"),
    Client("old-franz-go"),
    Client("old-sarama"),
    Client("kafka-python"),
]


@functools.cache
def build(library: str, toolchains: Toolchains) -> Sequence[str | Path]:
    """Returns the command of the library's driver, which lacks the bootstrap servers."""
    match library:
        case "franz-go" | "sarama":
            return [*toolchains.go("late/go", SOURCES / "go"), library]
        case "old-franz-go" | "old-sarama":
            return [*toolchains.go("late/old-go", SOURCES / "go", "old.mod"), library]
        case "java":
            return [*toolchains.java("late/classes", SOURCES / "java", "java"), "conformance.Driver"]
        case "kafkajs":
            return toolchains.node(SOURCES / "with_kafkajs.js", "kafkajs")
        case "platformatic":
            return toolchains.node(SOURCES / "platformatic/main.js", "late/platformatic", SOURCES / "platformatic")
    return [sys.executable, SOURCES / f"with_{library.replace('-', '_')}.py"]


class Driver:
    """One process with many producers, each of which has one order at a time."""

    def __init__(self, process: asyncio.subprocess.Process) -> None:
        self._process = process
        self._waiting: dict[str, asyncio.Future[str]] = {}

    async def order(self, name: str, order: str) -> str | None:
        """Returns the error that the library has handed to the program, if any."""
        assert self._process.stdin
        answer = self._waiting[name] = asyncio.get_running_loop().create_future()
        self._process.stdin.write(f"{name} {order}\n".encode())
        if not (await asyncio.wait([answer], timeout=WAIT_S))[0]:
            raise CheckFailed(f"{name} has not answered `{order}` within {WAIT_S} s")
        return None if answer.result() == "ok" else answer.result().removeprefix("error ")

    async def pass_answers(self) -> None:
        assert self._process.stdout
        async for line in self._process.stdout:
            name, _, answer = line.decode().strip().partition(" ")
            self._waiting.pop(name).set_result(answer)
        raise CheckFailed("the driver has ended by itself")


@contextlib.asynccontextmanager
async def running(command: Sequence[str | Path], log: Path) -> AsyncIterator[Driver]:
    with log.open("ab") as errors:
        pipe = asyncio.subprocess.PIPE
        process = await asyncio.create_subprocess_exec(*command, stdin=pipe, stdout=pipe, stderr=errors)
    driver = Driver(process)
    try:
        async with asyncio.TaskGroup() as tasks:
            answers = tasks.create_task(driver.pass_answers())
            yield driver
            answers.cancel()
    finally:
        with contextlib.suppress(ProcessLookupError):
            process.kill()
        await process.wait()
