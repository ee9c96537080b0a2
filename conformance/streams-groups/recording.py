"""Records what Apache Kafka makes of topologies from Kafka Streams' own builder."""

import os
import subprocess
from pathlib import Path

from application import NEWEST
from brokers import kafka
from frameworks.kafka import ADDRESS
from frameworks.scenarios import CACHE

COUNT = 200
RECORDING = Path(__file__).parents[2] / "tests/it/groups/streams_groups/topologies.txt"


def record(place: str) -> str:
    classes = f"{CACHE}/topologies:{CACHE}/{NEWEST}/lib/*"
    command = [*os.environ["JVM"].split(), "-cp", classes, "conformance.Topologies", ADDRESS, str(COUNT)]
    with kafka(place):
        verdicts = subprocess.run(command, stdout=subprocess.PIPE, text=True, timeout=1800, check=True).stdout
    RECORDING.write_text(f"# From Apache Kafka {NEWEST}, by `conformance/run streams-groups record`.\n{verdicts}")
    return f"{COUNT} topologies are in {RECORDING}"
