"""Apache Kafka as the source of an import, and the command that copies it."""

import os
import subprocess
from contextlib import contextmanager

import launch
from checks import WAIT_S
from frameworks.broker import Client
from frameworks.kafka import ADDRESS, Kafka
from frameworks.scenarios import WORK
from members import Cluster

PROGRAM = os.environ["BROKER_BIN"]
# A broker or a command would take the variables of this suite for settings.
ENVIRONMENT = launch.ENVIRONMENT


@contextmanager
def kafka(name, setup="plain", **client):
    """Yields a fresh Kafka with its own defaults for transactions."""
    process = Kafka(f"{name}-kafka", {"SETUP": setup})
    source = Client(process, {"log_level": 0, **client})
    try:
        source.start()
        yield source
    finally:
        process.end()


def serving(directory):
    """A broker on the directory that an import has filled, or three that have adopted it."""
    if os.environ["BROKERS"] == "1":
        servers = launch.Broker([PROGRAM], directory, WORK / f"{directory.name}.log", ["acl.enabled=false"])
    else:
        servers = Cluster(PROGRAM, directory, ["acl.enabled=false"])
        adopt = [PROGRAM, "cluster", "adopt", directory, "--data-dir", f"{directory}-adopting"]
        subprocess.run(adopt, env=servers.members[0].environment, check=True, timeout=WAIT_S)
    broker = Client(servers, {"log_level": 0})
    broker.start()
    return broker


def import_command(directory, *flags, address=ADDRESS):
    return [PROGRAM, "import", directory, "--from", address, *flags]


def run_import(directory, *flags, address=ADDRESS, password=None):
    environment = {**ENVIRONMENT, **({"ONCELOG_CLIENT_PASSWORD": password} if password else {})}
    command = import_command(directory, *flags, address=address)
    return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=WAIT_S, check=False)
