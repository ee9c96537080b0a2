"""What is expected of each client. As a program, it checks the names that it is given and prints them, or all."""

import sys
from dataclasses import dataclass
from enum import Enum


class Commits(Enum):
    """The offset that a client commits when it has read everything."""

    POSITION = "its lag goes to zero"
    LAST_RECORD = "it commits after its last record, and its lag goes to zero"
    NOTHING = "the lag of its share group goes to zero"
    CHECKPOINT = "it has no group"


@dataclass(frozen=True)
class Client:
    name: str
    commits: Commits
    # A pattern for its default client id, if it is sent aborted records of an ordinary topic.
    uncommitted_as: str = ""
    can_name_rack: bool = True
    shows_markers: bool = False
    # The widest gap of a restore that it is given. No index can reach across the default.
    widest_gap: int = 10**12


CLIENTS = [
    Client("java-3", Commits.POSITION, "consumer-.*-java-3-1"),
    Client("java-4", Commits.POSITION, "consumer-.*-java-4-1"),
    Client("spring", Commits.LAST_RECORD, "consumer-.*-spring-1"),
    Client("console", Commits.POSITION, "console-consumer"),
    Client("console-share", Commits.NOTHING, "console-share-consumer", can_name_rack=False),
    Client("librdkafka", Commits.POSITION),
    # It departs from its defaults, with which librdkafka would hide aborted records by itself.
    Client("librdkafka-uncommitted", Commits.POSITION, "rdkafka"),
    Client("kcat", Commits.POSITION),
    Client("quix", Commits.LAST_RECORD),
    Client("aiokafka", Commits.POSITION, "aiokafka-.*"),
    # It lists every offset of a gap in memory when it commits.
    Client("faust", Commits.LAST_RECORD, "faust-.*", can_name_rack=False, widest_gap=10**6),
    Client("kafkajs", Commits.LAST_RECORD),
    Client("confluent-js", Commits.LAST_RECORD),
    Client("franz-go", Commits.LAST_RECORD, "kgo"),
    Client("sarama", Commits.LAST_RECORD, "sarama"),
    Client("kafka-go", Commits.POSITION, ".*kafka-go.*", can_name_rack=False, shows_markers=True),
    # It departs from its defaults too, with read_committed.
    Client("spark", Commits.CHECKPOINT),
    Client("streams", Commits.POSITION, ".*-streams-.*-StreamThread-1-consumer"),
    Client("flink", Commits.LAST_RECORD, ".*-flink-0"),
    Client("connect", Commits.LAST_RECORD, "connector-consumer-.*-connect-0"),
    Client("mirror-maker", Commits.CHECKPOINT, ".*-mirror-maker.*"),
]

if __name__ == "__main__":
    names = [client.name for client in CLIENTS]
    if unknown := set(sys.argv[1:]) - set(names):
        sys.exit(f"neither a scenario nor a client: {', '.join(sorted(unknown))}")
    print(*(name for name in names if name in sys.argv[1:] or not sys.argv[1:]))
