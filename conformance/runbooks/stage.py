"""The fixture for one alert: its broker, the shared Prometheus and the measured times."""

import contextlib
import dataclasses
import json
import pathlib
import threading
import time
from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Any

from confluent_kafka import KafkaException

from broker import Prometheus
from checks import until
from reader import Hand, Reader, RunbookMismatch
from service import Service
from volume import Volume

# The longest that an unscaled alert takes to fire or clear.
LONGEST_S = 2400
# Extra time for starting and scraping a broker on a busy machine.
BUSY_S = 20


@dataclasses.dataclass
class Run:
    """What all alerts share."""

    folder: pathlib.Path
    program: str
    faulty: str
    factor: int
    prometheus: Prometheus
    every_s: int
    """The scrape interval."""
    waits_s: dict[str, float]
    """The `for` of each alert."""
    lock: threading.Lock = dataclasses.field(default_factory=threading.Lock)
    targets: list[dict[str, object]] = dataclasses.field(default_factory=list)
    fire: list[dict[str, Any]] = dataclasses.field(default_factory=list)
    """The firing and pending alerts from the last poll."""
    asked: float = 0.0

    def scrape(self, instance: str, job: str) -> None:
        with self.lock:
            self.targets.append({"targets": [instance], "labels": {"job": job}})
            new = self.folder / "targets.new"
            new.write_text(json.dumps(self.targets))
            new.rename(self.folder / "targets.json")

    def alerts(self) -> list[dict[str, Any]]:
        """Returns the active alerts. All scenarios share a cache that is refreshed a few times per scrape."""
        with self.lock:
            if time.monotonic() - self.asked > self.every_s / 5:
                # A machine that is busy answers later.
                with contextlib.suppress(OSError):
                    self.fire = self.prometheus.ask("alerts")["alerts"]
                self.asked = time.monotonic()
            return self.fire


class Work:
    """Something that a client does again and again, until it is stopped."""

    def __init__(self, action: Callable[[], object], pause_s: float) -> None:
        self.over = threading.Event()
        self.thread = threading.Thread(target=self.go, args=(action, pause_s), daemon=True)
        self.thread.start()

    def go(self, action: Callable[[], object], pause_s: float) -> None:
        while not self.over.is_set():
            with contextlib.suppress(KafkaException):
                action()
            self.over.wait(pause_s)

    def stop(self) -> None:
        self.over.set()
        self.thread.join(60)


class Stage(contextlib.ExitStack):
    """The fixture for one alert. Closing it releases everything that it created."""

    def __init__(self, alert: str, run: Run) -> None:
        super().__init__()
        self.alert, self.run, self.folder = alert, run, run.folder / alert
        self.folder.mkdir()
        self.service: Service | None = None
        # The rules would take all brokers of one job for one cluster.
        self.job = alert if alert.startswith("OncelogCluster") else "oncelog"
        self.made = self.began = time.monotonic()
        self.timeout_s = self.faster(LONGEST_S) + 60
        self.fired_s = self.cleared_s = 0.0

    def broker(self, settings: Iterable[str] = (), **how: Any) -> Service:
        """Starts the broker under test and adds it to Prometheus."""
        how.setdefault("program", self.run.program)
        service = Service(folder=self.folder, settings=settings, **how)
        self.service = self.enter_context(service)
        self.run.scrape(service.admin_address, self.job)
        self.begins()
        return service

    def member(self, name: str, settings: Iterable[str], ready: bool = True) -> Service:
        """Starts another broker of the cluster. Runbooks are followed at `service`, which a scenario may set to it."""
        service = Service(self.run.program, self.folder / name, settings=settings)
        self.callback(service.stop)
        (service.start if ready else service.restart)()
        self.run.scrape(service.admin_address, self.job)
        return service

    def volume(self, mib: int) -> Volume:
        made = Volume(self.folder, mib)
        self.callback(made.close)
        return made

    def work(self, action: Callable[[], object], pause_s: float = 1) -> Work:
        made = Work(action, pause_s)
        self.callback(made.stop)
        return made

    def faster(self, seconds: float, least: float = 0) -> float:
        """Scales a real duration by the run's speed factor."""
        return max(least, seconds / self.run.factor)

    def begins(self) -> None:
        """Records the time at which the cause began."""
        self.began = time.monotonic()

    def age_s(self) -> float:
        """Returns the seconds since the fixture was created."""
        return time.monotonic() - self.made

    def state(self) -> str:
        """`firing`, `pending`, or nothing."""
        if self.service is None:
            raise RuntimeError("no broker yet")
        own = [
            str(each["state"])
            for each in self.run.alerts()
            if each["labels"]["alertname"] == self.alert
            and self.is_own(each["labels"], self.service)
        ]
        return min(own, default="")

    def is_own(self, labels: Mapping[str, str], service: Service) -> bool:
        """An alert about a whole cluster names no instance."""
        if "instance" in labels:
            return labels["instance"] == service.admin_address
        return labels.get("job") == self.alert

    def becomes(self, what: str, state: Callable[[str], bool]) -> float:
        """Waits for the alert state and returns the elapsed time."""
        began = time.monotonic()
        until(f"{self.alert} {what}", lambda: state(self.state()), self.timeout_s)
        return time.monotonic() - began

    def fires(self, survives: bool = False) -> None:
        """Waits until the alert fires.

        `survives` means that the cause outlives the broker's process. The broker is then killed while the alert
        is pending, and restarted once it fires.
        """
        if survives:
            self.becomes("is pending", lambda state: state != "")
            self.restart(kill=True)
        self.becomes("fires", lambda state: state == "firing")
        self.fired_s = time.monotonic() - self.began
        self.say(f"fires after {self.fired_s:.0f} s")
        if survives:
            self.restart(kill=False)

    def restart(self, kill: bool) -> None:
        """Restarts the broker. The alert must be back as soon as Prometheus can know, or `for` after that."""
        if self.service is None:
            raise RuntimeError("no broker yet")
        before = self.state()
        self.service.restart(kill)
        waits_s = self.run.waits_s[self.alert] + 4 * self.run.every_s + BUSY_S
        # After two scrapes Prometheus has data from the new process.
        time.sleep(2 * self.run.every_s)
        took_s = self.becomes(f"is {before} again", lambda state: state in (before, "firing"))
        how = "killed" if kill else "restarted"
        if took_s > waits_s:
            raise AssertionError(f"{before} only {took_s:.0f} s after the broker was {how}, {waits_s:.0f} s at most")
        self.say(f"is {before} again {took_s:.0f} s after the broker was {how}")

    def follow(
        self,
        hands: Mapping[str, Hand] | None = None,
        cases: Collection[str] = (),
        finds: Mapping[str, str] | None = None,
        alert: str = "",
        without: str | None = None,
    ) -> None:
        """Follows the runbook, or that of another alert to which it leads."""
        if self.service is None:
            raise RuntimeError("no broker yet")
        import os

        if os.environ.get("DRILL_CAUSES"):
            for hand in (hands or {}).values():
                hand()
            return
        Reader(alert or self.alert, self.service, self.run.prometheus).follow(hands, cases, finds, without)
        self.say(f"runbook {alert or self.alert} was followed")

    def follow_in_vain(
        self,
        hands: Mapping[str, Hand] | None = None,
        cases: Collection[str] = (),
        finds: Mapping[str, str] | None = None,
        alert: str = "",
    ) -> str:
        """Follows the runbook with a cure that does not work. Its last check must fail, and the text says how."""
        if self.service is None:
            raise RuntimeError("no broker yet")
        service = self.service
        service.must_get_ready = False
        failure = Reader(alert or self.alert, service, self.run.prometheus).follow_in_vain(hands, cases, finds)
        service.must_get_ready = True
        self.say(f"the last check of runbook {alert or self.alert} fails without the cure")
        return failure

    def fails_at(self, check: str, follow: Callable[[], None]) -> None:
        """Follows a runbook without its cure, and demands that it fails at the check that has this text."""
        try:
            follow()
        except RunbookMismatch as mismatch:
            if check not in str(mismatch):
                raise
            self.say("fails its last check without the cure")
        else:
            raise AssertionError("the runbook's last check passes without the cure")

    def clears(self) -> None:
        self.cleared_s = self.becomes("clears", lambda state: state != "firing")
        self.say(f"is clear after {self.cleared_s:.0f} s")

    def say(self, words: str) -> None:
        print(f"{time.strftime('%H:%M:%S')}  {self.alert} {words}", flush=True)
