"""What a row is, and the stage on which it runs: one broker at one size, with its clients and clocks."""

# mypy: disable-error-code="import-not-found"

import contextlib
import mmap
import os
import shlex
import subprocess
import time
import urllib.request
import uuid
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple, Self, TypeVar

from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic

from bench.servers import CheckFailed, Server, scratch
from conformance.lib.checks import until
from conformance.lib.launch import ENVIRONMENT, Broker

T = TypeVar("T")
TIMEOUT_S = 180
# With its defaults, kcat pauses when its queue is full, and waits half a second at the end of the log.
KCAT_READS = "kcat -Ce -X queued.min.messages=10000000 -X queued.max.messages.kbytes=2000000 -X fetch.wait.max.ms=10"
WITHOUT_PROXY = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Times(NamedTuple):
    wall_s: float
    cpu_s: float


@dataclass(frozen=True)
class Row:
    name: str
    # Prepares the work, does it within `Stage.timed`, and checks the result.
    work: Callable[["Stage"], object]
    # The command and flags without which a build lacks this row.
    needs: str = ""
    kafka: bool = False
    # Whether it asks for the same at every size, so that its time should not grow.
    is_fixed: bool = False


@dataclass(frozen=True)
class Family:
    """Rows that share a broker and its fixtures. They run in this order, and each must also work alone."""

    name: str
    rows: Sequence[Row]
    settings: Sequence[str] = ()
    has_tls: bool = False


def expect(what: str, found: object, wanted: object) -> None:
    if found != wanted:
        raise CheckFailed(f"{what}: found {found}, expected {wanted}")


def fixture(make: Callable[..., T]) -> Callable[..., T]:
    """Makes a set-up run once for a stage and its other arguments, when a row first asks for it."""

    def get(stage: "Stage", *arguments: object) -> T:
        if (make, arguments) not in stage.fixtures:
            of_row, stage.cleanup = stage.cleanup, stage.final_cleanup
            try:
                stage.fixtures[make, arguments] = make(stage, *arguments)
            finally:
                stage.cleanup = of_row
        made: T = stage.fixtures[make, arguments]
        return made

    return get


@dataclass
class Stage:
    server: Server
    # None for Kafka.
    broker: Broker | None
    # The folder of the files that all stages share.
    inputs: Path
    size: int
    scale: float
    fixtures: dict[object, Any] = field(default_factory=dict)
    # What is put here ends with the row, or with the stage if a fixture puts it here.
    cleanup: contextlib.ExitStack = field(default_factory=contextlib.ExitStack)
    final_cleanup: contextlib.ExitStack = field(default_factory=contextlib.ExitStack)

    def __enter__(self) -> Self:
        self.client: dict[str, object] = {"bootstrap.servers": f"127.0.0.1:{self.server.port}"}
        if self.server.authority:
            self.client |= {"security.protocol": "SSL", "ssl.ca.location": str(self.server.authority)}
        self.admin = AdminClient({**self.client, "log_level": 0})
        self.admin.list_topics(timeout=TIMEOUT_S)
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        # A broker of oncelog ends with its stage, and its data with it.
        if not self.broker and not failure:
            self.final_cleanup.close()
        self.final_cleanup.pop_all()
        self.fixtures.clear()
        del self.admin

    def measure(self, row: Row) -> Times:
        self.times: list[Times] = []
        with self.cleanup:
            row.work(self)
        [times] = self.times
        return times

    def count(self, at_size_one: int) -> int:
        return max(1, round(at_size_one * self.scale)) * self.size

    def cpu_s(self) -> float:
        """Reads the CPU clock of the broker's process. Linux's `clock_getcpuclockid` computes its id in this way."""
        return time.clock_gettime(~self.server.pid << 3 | 2)

    @contextlib.contextmanager
    def timed(self, reads: Sequence[Path] = (), writes_bytes: int = 0) -> Iterator[None]:
        """Starts every row alike: with no dirty pages, with its input in the page cache, and with an idle broker."""
        subprocess.run(["sync", "-f", self.server.data], check=True)
        with open(os.devnull, "wb") as nowhere:
            for path in [*reads, *self.server.data.rglob("*.log")]:
                with contextlib.suppress(FileNotFoundError), path.open("rb") as file:
                    while os.sendfile(nowhere.fileno(), file.fileno(), None, 1 << 30):
                        pass
        for _ in range(100):
            before_s = self.cpu_s()
            time.sleep(0.02)
            if self.cpu_s() - before_s < 0.002:
                break
        if writes_bytes:
            # In a virtual machine, memory that was just freed is much cheaper to fill than memory that lay unused.
            mmap.mmap(-1, writes_bytes, mmap.MAP_PRIVATE | mmap.MAP_POPULATE).close()
        cpu_s, began_s = self.cpu_s(), time.perf_counter()
        yield
        self.times.append(Times(time.perf_counter() - began_s, self.cpu_s() - cpu_s))

    def folder(self) -> Path:
        return self.cleanup.enter_context(scratch())

    def topics(self, count: int, partitions: int = 3, at_once: int = 200) -> list[str]:
        prefix = uuid.uuid4().hex[:10]
        names = [f"{prefix}-{number}" for number in range(count)]
        self.cleanup.callback(self._remove, prefix)
        for first in range(0, count, at_once):
            some = [NewTopic(name, partitions, 1) for name in names[first : first + at_once]]
            results(self.admin.create_topics(some, request_timeout=TIMEOUT_S))
        return names

    def topic(self, partitions: int = 3) -> str:
        return self.topics(1, partitions)[0]

    def _remove(self, prefix: str) -> None:
        if names := [name for name in self.admin.list_topics(timeout=TIMEOUT_S).topics if name.startswith(prefix)]:
            results(self.admin.delete_topics(names, request_timeout=TIMEOUT_S))
        until("the files are removed", lambda: not any(self.server.data.glob(f"{prefix}-*")), poll_s=0.02)

    def configure(self, kind: str, name: str, settings: dict[str, str]) -> None:
        entries = [ConfigEntry(*pair, incremental_operation=AlterConfigOpType.SET) for pair in settings.items()]
        results(self.admin.incremental_alter_configs([ConfigResource(kind, name, incremental_configs=entries)]))

    def shell(self, line: str) -> str:
        """Runs a line of bash, in which `oncelog` and `kcat` talk to this broker. It must succeed."""
        flags = shlex.join(f"-X{name}={value}" for name, value in self.client.items())
        script = f'kcat() {{ command kcat -q {flags} "$@"; }}; oncelog() {{ "$0" "$@"; }}; {line}'
        variables = {**ENVIRONMENT, "ONCELOG_CLIENT_BOOTSTRAP": str(self.client["bootstrap.servers"])}
        if self.server.authority:
            variables["ONCELOG_CLIENT_CA_FILE"] = str(self.server.authority)
        if self.broker:
            variables |= {"ONCELOG_ADMIN__BIND": self.broker.admin_address, "ONCELOG_DATA_DIR": str(self.server.data)}
        command = ["bash", "-eo", "pipefail", "-c", script, str(self.broker.program[0]) if self.broker else "bash"]
        # `timeout` ends the whole pipeline.
        done = subprocess.run(
            ["timeout", str(TIMEOUT_S), *command],
            env=variables,
            cwd=self.inputs,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
        )
        if done.returncode:
            raise CheckFailed(f"`{line}` ended with {done.returncode}: {done.stdout[-500:]}{done.stderr[-500:]}")
        return done.stdout

    def time_lines(self, line: str, wanted: int) -> None:
        with self.timed():
            found = self.shell(f"{line} | wc -l")
        expect("lines", int(found), wanted)

    def get(self, path: str, port: str = "console") -> Any:
        """Returns the response of the console's or the admin port."""
        assert self.broker
        address = dict(setting.split("=", 1) for setting in self.broker.settings)[f"{port}.bind"]
        return WITHOUT_PROXY.open(f"http://{address}{path}", timeout=TIMEOUT_S)

    def time_page(self, path: str, mark: str, wanted: int, port: str = "console") -> None:
        """Gets a page, which must have `mark` as often as wanted."""
        with self.timed(), self.get(path, port) as response:
            page = response.read()
        expect(f"{mark} in {path}", page.count(mark.encode()), wanted)


def results(futures: dict[Any, Any]) -> list[Any]:
    return [future.result() for future in futures.values()]
