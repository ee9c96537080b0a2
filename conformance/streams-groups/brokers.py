"""The brokers that the application runs on: oncelog alone or in a cluster, and Apache Kafka."""

import os
import subprocess
from contextlib import contextmanager

import launch
from checks import WAIT_S
from frameworks.broker import Client
from frameworks.kafka import Kafka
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
    variables = {} if is_measured else {"JAVA_TOOL_OPTIONS": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"}
    node = Kafka(f"{name}-kafka", variables)
    return _running(node, [node])
