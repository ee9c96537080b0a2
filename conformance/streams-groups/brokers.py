"""The brokers that the application runs on: oncelog alone or in a cluster, and Apache Kafka."""

import os
import socket
import subprocess
from contextlib import contextmanager, suppress
from pathlib import Path

import launch
from checks import WAIT_S, until
from frameworks.broker import Client
from frameworks.process import Process
from frameworks.scenarios import WORK, check
from members import Cluster

PROGRAM = os.environ["BROKER_BIN"]


def oncelog(*arguments):
    """Runs a command that must succeed, and returns its output."""
    done = attempt(*arguments)
    check(done.returncode == 0, f"oncelog {arguments} has failed: {done.stderr}")
    return done.stdout


def attempt(*arguments):
    command = [PROGRAM, *arguments]
    return subprocess.run(command, env=launch.ENVIRONMENT, capture_output=True, text=True, timeout=WAIT_S, check=False)


class StreamsClient(Client):
    def first_undecided(self, topic):
        """The first record of each partition that an open transaction holds back."""
        held = self._open_transactions(topic)
        records = self.read(topic, "read_uncommitted") if held else []
        return {record for record in records if (record.partition, record.offset) in held}


class Kafka(Process):
    def __init__(self, name, is_measured):
        self.port = int(os.environ["KAFKA_PORT"])
        self.address = f"127.0.0.1:{self.port}"
        command = [Path(__file__).parents[1] / "lib/kafka", str(self.port), WORK / name]
        # The script changes no setting of streams groups, and this level of transactions is Kafka's default.
        variables = {"UNPROXIED": "1", "TRANSACTION_VERSION": "2"}
        if not is_measured:
            variables["JAVA_TOOL_OPTIONS"] = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"
        super().__init__(name, command, variables)

    def start(self):
        def listens():
            self.check_alive()
            with suppress(OSError), socket.create_connection(("127.0.0.1", self.port)):
                return True

        self.spawn()
        until("Kafka listens", listens)


@contextmanager
def _running(servers, processes):
    broker = StreamsClient(servers, {"log_level": 0})
    try:
        broker.start()
        yield broker
        broker.check_alive()
    finally:
        for process in processes:
            process.end()


def single_node(name):
    node = launch.Broker([PROGRAM], WORK / name, WORK / f"{name}.log")
    return _running(node, [node])


def three_brokers(name):
    cluster = Cluster(PROGRAM, WORK / name)
    return _running(cluster, cluster.members)


def kafka(name, is_measured=False):
    node = Kafka(f"{name}-kafka", is_measured)
    return _running(node, [node])
