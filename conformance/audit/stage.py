"""A broker or a cluster, the programs that run against it, and the comparison of an audit with their output."""

import json
import socket
import subprocess
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import Any

from checks import CheckFailed, until
from confluent_kafka import Consumer, TopicPartition
from harness.toolchains import CONFORMANCE
from launch import ENVIRONMENT, Broker, Process, reserve_port
from members import Cluster

Json = dict[str, Any]
Place = tuple[int, int]


class Kafka(Process):
    """A fresh node of Apache Kafka, which has no history."""

    admin_address = ""

    def __init__(self, folder: Path) -> None:
        self.port = reserve_port()
        self.address = f"127.0.0.1:{self.port}"
        ports = {"CONTROLLER_PORT": str(reserve_port()), "OWN_PORT": str(reserve_port()), "UNPROXIED": "1"}
        command = [CONFORMANCE / "lib/kafka", str(self.port), folder / "kafka"]
        super().__init__(command, folder / "kafka.log", ENVIRONMENT | ports)

    def start(self) -> None:
        def listens() -> bool:
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", self.port)) == 0

        self.spawn()
        until("Kafka listens", listens, 600)


class Stage:
    def __init__(self, program: str, servers: Broker | Cluster | Kafka, folder: Path) -> None:
        self.program, self.servers, self.folder = program, servers, folder
        members = servers.members if isinstance(servers, Cluster) else [servers]
        self.address = ",".join(member.address for member in members)
        self.admin = members[0].admin_address
        self.environment = ENVIRONMENT | {"ONCELOG_CLIENT_BOOTSTRAP": self.address, "RECORDS": "90"}
        self.running: list[Process] = []
        # Retention deletes records, and the test must still know where they were.
        self.seen: dict[str, dict[Place, Json]] = {}

    def run(self, *words: str, text: str = "") -> "subprocess.CompletedProcess[str]":
        command = [self.program, *words]
        return subprocess.run(command, input=text, env=self.environment, capture_output=True, text=True, check=False)

    def output(self, *words: str, text: str = "") -> str:
        ended = self.run(*words, text=text)
        if ended.returncode != 0:
            raise CheckFailed(f"{words}: {ended.stderr}")
        return ended.stdout

    def feed(self, topic: str, records: Iterable[Json]) -> None:
        lines = "\n".join(map(json.dumps, records))
        self.output("produce", topic, "--json", "--transactional-id", "input", "--timeout", "60s", text=lines)

    def read(self, topic: str) -> dict[Place, Json]:
        records = map(json.loads, self.output("consume", topic, "--json", "--timeout", "60s").splitlines())
        return {(it["partition"], it["offset"]): it for it in records}

    def records(self, topic: str) -> dict[Place, Json]:
        self.seen.setdefault(topic, {}).update(self.read(topic))
        return self.seen[topic]

    def committed(self, group: str, topic: str) -> dict[int, int]:
        consumer = Consumer({"bootstrap.servers": self.address, "group.id": group, "log_level": 0})
        found = consumer.committed([TopicPartition(topic, index) for index in range(3)], 60)
        consumer.close()
        return {part.partition: part.offset for part in found}

    def start(self, name: str, command: Sequence[str | Path]) -> Process:
        process = Process(command, self.folder / f"{name}.log", self.environment, self.folder)
        process.start()
        self.running.append(process)
        return process

    def kill_programs(self) -> None:
        while self.running:
            self.running.pop().end()

    def kill_broker(self) -> None:
        if isinstance(self.servers, Cluster):
            change = self.servers.kill_leader()
            change.finish()
            change.revive()
            self.servers.await_whole()
        else:
            self.servers.kill()
            self.servers.start()

    def await_end(self, group: str, topic: str) -> None:
        """Waits until the group has passed all records of the topic, and starts its programs again if they end."""
        last = dict(sorted(self.records(topic)))

        def has_passed() -> bool:
            for process in self.running:
                if process.child and process.child.poll() is not None:
                    process.start()
            committed = self.committed(group, topic)
            return all(committed[partition] > offset for partition, offset in last.items())

        until(f"{group} has read {topic}", has_passed, poll_s=1)

    def strike(self, mishap: str, group: str, topic: str) -> None:
        """Takes a group whose programs are killed, and that has input left."""
        self.records(topic)
        if mishap in ("back", "forward"):
            shift = ["--shift-by", "-3" if mishap == "back" else "3", "--topic", f"{topic}:0"]
            until("the reset", lambda: self.run("group", "reset", group, *shift, "--execute").returncode == 0, poll_s=2)
        elif mishap in ("retention", "harmless-retention"):
            before = self.committed(group, topic)[0] + (3 if mishap == "retention" else 0)
            self.output("topic", "delete-records", topic, "--partition", "0", "--before", str(before))

    def audit(self, group: str, *flags: str) -> Json:
        ended = self.run("group", "audit", group, "--json", *flags)
        if not ended.stdout:
            raise CheckFailed(ended.stderr)
        report: Json = json.loads(ended.stdout)
        if report["exit_code"] != ended.returncode:
            raise CheckFailed(f"the exit code is {ended.returncode}: {report}")
        return report

    def hit(self, group: str, source: str, sinks: Iterable[str], name: Callable[[Json], object]) -> set[Place]:
        """Returns the inputs that have several results, or that the group has passed without one."""
        counts = Counter(name(result) for sink in sinks for result in self.records(sink).values())
        committed = self.committed(group, source)
        inputs = self.records(source).items()
        return {at for at, record in inputs if not (at[1] < committed[at[0]]) <= counts[name(record)] <= 1}

    def findings(self, report: Json) -> set[Place]:
        """Returns the inputs of the ids that do not balance."""
        places = (place.split(":") for finding in report["findings"] if finding["id"] for place in finding["inputs"])
        return {(int(partition), int(offset)) for _, partition, offset in places}
