"""Apache Kafka, as a process of a suite."""

import os
import socket
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from checks import until

from frameworks.process import Process
from frameworks.scenarios import WORK

PORT = int(os.environ["KAFKA_PORT"])
ADDRESS = f"127.0.0.1:{PORT}"


class Kafka(Process):
    """A fresh node with Kafka's own defaults for transactions. `variables` are for the script lib/kafka."""

    address = ADDRESS

    def __init__(self, name: str, variables: Mapping[str, str]) -> None:
        command = [str(Path(__file__).parents[1] / "kafka"), str(PORT), str(WORK / name)]
        super().__init__(name, command, {"UNPROXIED": "1", "TRANSACTION_VERSION": "2", **variables})

    def start(self) -> None:
        def listens() -> bool:
            self.check_alive()
            with suppress(OSError), socket.create_connection(("127.0.0.1", PORT)):
                return True
            return False

        self.spawn()
        until("Kafka listens", listens)
