"""The clients of the suite, and how their programs in `clients` are built."""

import functools
import sys
from pathlib import Path

SOURCES = Path(__file__).parent / "clients"

# A client is a library with a group protocol.
MAIN_CLIENTS = [
    "librdkafka-classic",
    "librdkafka-consumer",
    "franz-go-classic",
    "franz-go-consumer",
    "java-classic",
    "java-consumer",
    "streams-classic",
    "streams-streams",
    "sarama-classic",
]
# These give up on errors that the others retry, so the suite demands only that they lose no record.
MEASURED_CLIENTS = ["kafkajs-classic", "aiokafka-classic"]
CLIENTS = MAIN_CLIENTS + MEASURED_CLIENTS
SHORT_CLIENTS = ["librdkafka-classic", "franz-go-classic", "java-consumer", "streams-classic", "sarama-classic"]


def library_of(client):
    return client.rpartition("-")[0]


@functools.cache
def build(library, toolchains):
    """Returns the command that runs the library's pipelines."""
    match library:
        case "librdkafka" | "aiokafka":
            return (sys.executable, SOURCES / f"with_{library}.py")
        case "franz-go" | "sarama":
            return tuple(toolchains.go("pauses/go", SOURCES / "go"))
        case "java" | "streams":
            return (*toolchains.java("pauses/classes", SOURCES / "java", "streams"), "conformance.Pipeline")
        case "kafkajs":
            return tuple(toolchains.node(SOURCES / "with_kafkajs.js", "kafkajs"))
