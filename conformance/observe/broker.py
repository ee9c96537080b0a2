"""Brokers for the checks, each with a data directory and ports of its own, and Prometheus beside them."""

import contextlib
import json
import os
import pathlib
import socket
import subprocess
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterable, Sequence
from typing import Any, Self, TypeVar

# The caller's environment must not configure the broker.
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith(("ONCELOG_", "KAFKA_"))}


T = TypeVar("T")


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


def get(url: str, patience: float = 10) -> str:
    with urllib.request.urlopen(url, timeout=patience) as answer:
        return str(answer.read().decode())


def until(what: str, found: Callable[[], T], limit_s: float) -> T:
    """Polls until `found` returns a true value. `what` names the condition in the timeout error."""
    end = time.monotonic() + limit_s
    while True:
        answer = found()
        if answer:
            return answer
        if time.monotonic() > end:
            raise TimeoutError(f"not in {limit_s} s: {what}")
        time.sleep(0.25)


def answers(url: str) -> bool:
    with contextlib.suppress(OSError, urllib.error.HTTPError):
        get(url, 2)
        return True
    return False


class Process:
    """A program that is ended when the block is left."""

    def __init__(self, command: Sequence[str], log: str | pathlib.Path) -> None:
        self.command, self.log = list(command), pathlib.Path(log)
        self.child: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        with self.log.open("a") as out:
            self.child = subprocess.Popen(self.command, stdout=out, stderr=subprocess.STDOUT, env=ENVIRONMENT)

    def stop(self) -> int | None:
        if self.child is None:
            return None
        if self.child.poll() is None:
            self.child.terminate()
            try:
                self.child.wait(30)
            except subprocess.TimeoutExpired:
                self.child.kill()
                self.child.wait()
        return self.child.returncode

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def tail(self) -> str:
        return "\n".join(self.log.read_text().splitlines()[-15:])


class Broker(Process):
    """A broker. `before` holds arguments that precede the broker's flags."""

    def __init__(
        self, program: str | pathlib.Path, folder: str | pathlib.Path, before: Iterable[str] = (), settings: Iterable[str] = ()
    ) -> None:
        self.port, self.admin = free_port(), free_port()
        folder = pathlib.Path(folder)
        folder.mkdir(parents=True, exist_ok=True)
        own = [
            f"listeners.external.bind=127.0.0.1:{self.port}",
            f"listeners.external.advertised=127.0.0.1:{self.port}",
            f"admin.bind=127.0.0.1:{self.admin}",
            *settings,
        ]
        words = [word for setting in own for word in ("--set", setting)]
        command = [str(program), *before, "--data-dir", str(folder / "data"), *words]
        super().__init__(command, folder / "broker.log")

    @property
    def bootstrap(self) -> str:
        return f"127.0.0.1:{self.port}"

    def start(self) -> None:
        super().start()
        try:
            until("a broker that is ready", self.ready, 30)
        except Exception:
            self.stop()
            raise

    def ready(self) -> bool:
        if self.child is None or self.child.poll() is not None:
            raise RuntimeError(f"the broker has ended:\n{self.tail()}")
        return answers(f"http://127.0.0.1:{self.admin}/readyz")

    def metrics(self) -> str:
        return get(f"http://127.0.0.1:{self.admin}/metrics")


class Prometheus(Process):
    """A Prometheus server. By default it scrapes every second, to keep tests short.

    Targets added later go in a file that it reloads on change.
    """

    def __init__(
        self,
        folder: str | pathlib.Path,
        targets: list[str] | pathlib.Path,
        rules: pathlib.Path | None = None,
        every_s: int = 1,
    ) -> None:
        self.port = free_port()
        folder = pathlib.Path(folder)
        folder.mkdir(parents=True, exist_ok=True)
        every = f"{every_s}s"
        named = {"file_sd_configs": [{"files": [str(targets)]}]}
        if isinstance(targets, list):
            named = {"static_configs": [{"targets": targets}]}
        config = {
            "global": {"scrape_interval": every, "scrape_timeout": every, "evaluation_interval": every},
            "rule_files": [str(rules)] if rules else [],
            "scrape_configs": [{"job_name": "oncelog", **named}],
        }
        # JSON is YAML.
        (folder / "prometheus.yml").write_text(json.dumps(config))
        super().__init__(
            [
                "prometheus",
                f"--config.file={folder / 'prometheus.yml'}",
                f"--storage.tsdb.path={folder / 'tsdb'}",
                f"--web.listen-address=127.0.0.1:{self.port}",
                "--log.level=warn",
            ],
            folder / "prometheus.log",
        )

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    def start(self) -> None:
        super().start()
        until("a Prometheus that is ready", lambda: answers(f"{self.url}/-/ready"), 30)

    def ask(self, path: str, **words: Any) -> Any:
        """Calls the HTTP API and returns its data, or raises its error message."""
        try:
            answer = json.loads(get(f"{self.url}/api/v1/{path}?{urllib.parse.urlencode(words, doseq=True)}"))
        except urllib.error.HTTPError as refusal:
            raise ValueError(refusal.read().decode()) from refusal
        return answer["data"]
