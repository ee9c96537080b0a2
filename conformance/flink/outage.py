"""Takes a Flink job through outages, beside a Prometheus with the unchanged rules. README.md describes the scenes."""

import argparse
import dataclasses
import json
import pathlib
import re
import shutil
import sys
import tempfile
import traceback
from collections.abc import Callable

import load
import page
from broker import Prometheus, get
from checks import CheckFailed, until
from cluster import Cluster, metric
from launch import Process
from service import Service
from stage import Run, Stage
from transactions import ORDERS, REPLAY, SINK, committed, plain

ALERT = "OncelogCommitLost"
RULES = page.ROOT / "alerts" / "oncelog.rules.yml"
SCRAPE_S = 2
PARTITIONS = 2
# No checkpoint may take this long, even on a busy machine.
TIMEOUT_MS = 30_000
PATIENCE_S = 300
JAVA = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx512m"]
JAVA += ["--add-opens=java.base/java.util=ALL-UNNAMED"]


@dataclasses.dataclass
class Given:
    broker: str
    class_path: str
    settings: list[str]


def check(holds: object, what: str) -> None:
    if not holds:
        raise CheckFailed(what)


class Pipeline:
    """The job, its two topics, and a producer that feeds it numbers."""

    def __init__(self, stage: Stage, service: Service, given: Given, naming: str, timeout_ms: int | None) -> None:
        self.stage, self.service, self.class_path = stage, service, given.class_path
        self.checkpoints = stage.folder / "checkpoints"
        self.properties = {
            "bootstrap": service.address,
            "checkpoints": self.checkpoints.as_uri(),
            "naming": naming,
            "java.io.tmpdir": str(stage.folder),
            "org.slf4j.simpleLogger.defaultLogLevel": "warn",
        }
        if timeout_ms:
            self.properties["timeout"] = str(timeout_ms)
        for topic in ("input", ORDERS):
            load.make_topic(service.address, topic, PARTITIONS)
        self.inputs: list[str] = []
        self.feeder = plain(service)

    def feed(self) -> None:
        for number in range(len(self.inputs), len(self.inputs) + 10):
            self.feeder.produce("input", str(number), partition=number % PARTITIONS)
            self.inputs.append(str(number))
        check(self.feeder.flush(PATIENCE_S) == 0, "the input is not written")

    def start(self, name: str, **more: str) -> Process:
        properties = [f"-D{key}={value}" for key, value in (self.properties | more).items()]
        command = [*JAVA, *properties, "-cp", self.class_path, "conformance.StallingJob"]
        job = Process(command, self.stage.folder / f"{name}.log")
        job.start()
        self.stage.callback(job.end)
        return job

    def open_ids(self) -> list[str]:
        found = get(f"http://{self.service.admin_address}/v1/transactions?state=Ongoing&prefix={SINK}")
        return [each["transactional_id"] for each in json.loads(found)["items"]]

    def output(self) -> list[str]:
        return committed(self.service, ORDERS, PARTITIONS)

    def kill_before_commit(self) -> pathlib.Path:
        """Runs the job until a checkpoint is complete that it has not committed. Returns that checkpoint."""
        feeding = self.stage.work(self.feed, 0.05)
        job = self.start("killed")

        def complete() -> list[pathlib.Path]:
            job.check_alive()
            stalled = re.search(r"stalled after checkpoint (\d+)\n", job.output())
            return list(self.checkpoints.glob(f"*/chk-{stalled[1]}/_metadata")) if stalled else []

        checkpoint = until("the job stalls after a checkpoint", complete, PATIENCE_S)[0].parent
        job.kill()
        feeding.stop()
        left = self.open_ids()
        check(left, "the job has left no transaction open")
        print(f"killed after {checkpoint.name}, with {', '.join(left)} open", flush=True)
        return checkpoint

    def restore(self, checkpoint: pathlib.Path) -> Process:
        """Starts the job again, and waits until it has committed the end of its input."""
        self.feed()
        job = self.start("restored", restore=checkpoint.as_uri())

        def caught_up() -> bool:
            job.check_alive()
            return set(self.inputs[-10:]) <= set(self.output()) and not self.open_ids()

        until("the restored job commits its last input", caught_up, PATIENCE_S)
        return job

    def has_each_once(self) -> None:
        output = self.output()
        missing, doubled = len(set(self.inputs) - set(output)), len(output) - len(set(output))
        check(output == sorted(self.inputs), f"{missing} inputs are missing, and {doubled} are doubled")
        print(f"each of {len(output)} inputs is in the output once", flush=True)


def lose(pipeline: Pipeline) -> Process:
    """Restores the job after its timeout, and returns it when the alert fires."""
    checkpoint = pipeline.kill_before_commit()
    until("the timeout aborts the transactions", lambda: not pipeline.open_ids(), PATIENCE_S)
    check(metric(pipeline.service, "late_commits_total") == 0, "a commit is lost before any has arrived")
    pipeline.stage.begins()
    job = pipeline.restore(checkpoint)
    missing = set(pipeline.inputs) - set(pipeline.output())
    check(missing, "the outage has lost nothing")
    check("Unable to commit transaction" in job.output(), "Flink's log does not say what the runbook quotes")
    print(f"restored too late: {len(missing)} of {len(pipeline.inputs)} inputs are missing", flush=True)
    pipeline.stage.fires()
    return job


def recover(pipeline: Pipeline) -> None:
    pipeline.stage.follow(cases=REPLAY)
    pipeline.stage.clears()
    pipeline.has_each_once()


def outage(stage: Stage, given: Given, naming: str) -> None:
    """The job goes on running during the replay."""
    pipeline = Pipeline(stage, stage.broker(given.settings), given, naming, TIMEOUT_MS)
    job = lose(pipeline)
    recover(pipeline)
    job.check_alive()


def in_cluster(stage: Stage, given: Given) -> None:
    """The leader is killed while the alert fires, and the runbook is followed at the next one."""
    stage.job = ALERT
    cluster = Cluster(stage, [*given.settings, "cluster.lease_ms=10000"], brokers=2)
    pipeline = Pipeline(stage, cluster.service, given, "INCREMENTING", TIMEOUT_MS)
    lose(pipeline).kill()

    def firing_since() -> list[str]:
        alerts = stage.run.prometheus.ask("alerts")["alerts"]
        return [each["activeAt"] for each in alerts if each["labels"]["alertname"] == ALERT]

    before = firing_since()
    cluster.service.kill()
    stage.service = pipeline.service = cluster.followers[0]
    lost = f'oncelog_lost_commits{{instance="{pipeline.service.admin_address}"}} > 0'
    until("the next leader has them", lambda: stage.run.prometheus.ask("query", query=lost)["result"], PATIENCE_S)
    check(firing_since() == before, "the take-over has interrupted the alert")
    stage.say("has fired through a take-over")
    recover(pipeline)


def one_hour(stage: Stage, given: Given) -> None:
    """Flink's default timeout needs the setting. With it, a job that is restored in time loses nothing."""
    service = stage.broker(given.settings)
    pipeline = Pipeline(stage, service, given, "INCREMENTING", None)
    job = pipeline.start("refused")
    said = "The transaction timeout is larger than the maximum value allowed by the broker"
    until("Flink is refused", lambda: said in job.output(), PATIENCE_S)
    job.end()
    setting = "transactions.max_timeout_ms_by_prefix"
    lines = [line for line in service.output().splitlines() if setting in line and SINK in line]
    check(lines and "timeout_ms=3600000" in lines[0], "the broker's log does not name the setting, the id and the hour")
    print(f"refused by default: {lines[0]}", flush=True)

    service.settings.append(f"{setting}=flink-:3600000")
    service.restart()
    until("the broker is ready", service.is_ready, PATIENCE_S)
    checkpoint = pipeline.kill_before_commit()
    until("a long timeout is used", lambda: metric(service, "transaction_long_timeout_used_ratio"), PATIENCE_S)
    pipeline.restore(checkpoint)
    check(metric(service, "late_commits_total") == 0, "a commit is lost")
    pipeline.has_each_once()


SCENES: dict[str, Callable[[Stage, Given], None]] = {
    "incrementing": lambda stage, given: outage(stage, given, "INCREMENTING"),
    "pooling": lambda stage, given: outage(stage, given, "POOLING"),
    "cluster": in_cluster,
    "one-hour": one_hour,
}


def play(name: str, folder: pathlib.Path, given: Given) -> bool:
    folder.mkdir()
    (folder / "targets.json").write_text("[]")
    print(f"== {name}", flush=True)
    try:
        with Prometheus(folder / "prometheus", folder / "targets.json", RULES, SCRAPE_S) as prometheus:
            run = Run(folder, given.broker, faulty="", factor=1, prometheus=prometheus, every_s=SCRAPE_S, waits_s={})
            with Stage(ALERT, run) as stage:
                stage.timeout_s = PATIENCE_S
                SCENES[name](stage, given)
    except Exception:
        print(f"FAILED  {name}\n{traceback.format_exc()}", flush=True)
        return False
    print(f"passed  {name}", flush=True)
    return True


def main() -> int:
    words = argparse.ArgumentParser()
    words.add_argument("--broker", required=True)
    words.add_argument("--class-path", required=True)
    words.add_argument("--set", action="append", default=[])
    words.add_argument("--keep", action="store_true")
    words.add_argument("scenes", nargs="*")
    parsed = words.parse_args()
    if unknown := set(parsed.scenes) - set(SCENES):
        words.error(f"no such scene: {' '.join(sorted(unknown))}")
    given = Given(parsed.broker, parsed.class_path, parsed.set)
    folder = pathlib.Path(tempfile.mkdtemp(prefix="oncelog-flink."))
    passed = [play(name, folder / name, given) for name in dict.fromkeys(parsed.scenes or SCENES)]
    print(f"scenes {len(passed)} failed {passed.count(False)}")
    if parsed.keep or not all(passed):
        print(f"kept: {folder}", file=sys.stderr)
    else:
        shutil.rmtree(folder)
    return 0 if all(passed) else 1


if __name__ == "__main__":
    sys.exit(main())
