"""Apache Kafka as the source of an import, and the command that copies it."""

import os
import socket
import subprocess
from contextlib import contextmanager, suppress
from pathlib import Path
from types import SimpleNamespace

import launch
from checks import WAIT_S, until
from frameworks.broker import Client
from frameworks.process import Process
from frameworks.scenarios import WORK
from members import Cluster

PORT = int(os.environ["KAFKA_PORT"])
ADDRESS = f"127.0.0.1:{PORT}"
PROGRAM = os.environ["BROKER_BIN"]
# A broker or a command would take the variables of this suite for settings.
ENVIRONMENT = launch.ENVIRONMENT


@contextmanager
def kafka(name, setup="plain", **client):
    """Yields a fresh Kafka with its own defaults for transactions."""
    script = Path(__file__).parents[1] / "lib/kafka"
    variables = {"SETUP": setup, "UNPROXIED": "1", "TRANSACTION_VERSION": "2"}
    process = Process(f"{name}-kafka", [script, str(PORT), WORK / f"{name}-kafka"], variables)

    def listens():
        process.check_alive()
        with suppress(OSError), socket.create_connection(("127.0.0.1", PORT)):
            return True

    node = SimpleNamespace(
        address=ADDRESS, start=lambda: until("Kafka listens", listens), check_alive=process.check_alive
    )
    source = Client(node, {"log_level": 0, **client})
    try:
        process.start()
        source.start()
        yield source
    finally:
        process.end()


def serving(directory):
    """A broker on the directory that an import has filled, or three that have adopted it."""
    if os.environ["BROKERS"] == "1":
        servers = launch.Broker([PROGRAM], directory, WORK / f"{directory.name}.log")
    else:
        servers = Cluster(PROGRAM, directory)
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
