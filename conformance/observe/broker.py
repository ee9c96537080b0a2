"""Brokers for the checks, and Prometheus beside them."""

import json
import pathlib
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Iterable, Sequence
from typing import Any

import launch
from checks import until
from launch import Process, answers, reserve_port


def get(url: str, patience: float = 10) -> str:
    with urllib.request.urlopen(url, timeout=patience) as answer:
        return str(answer.read().decode())


class ObservedBroker(launch.Broker):
    """A broker with its data and its log in one folder."""

    def __init__(self, program: Sequence[str], folder: str | pathlib.Path, settings: Iterable[str] = ()) -> None:
        self.folder = pathlib.Path(folder)
        self.folder.mkdir(parents=True, exist_ok=True)
        super().__init__(program, self.folder / "data", self.folder / "broker.log", settings)

    def metrics(self) -> str:
        return get(f"http://{self.admin_address}/metrics")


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
        self.port = reserve_port()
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
