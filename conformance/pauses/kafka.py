"""Apache Kafka with three replicas on three machines, as the peer of a cluster."""

from collections.abc import Sequence
from pathlib import Path

from checks import until
from launch import Process
from pauses.machines import Machine

_CLUSTER_ID = "MkU3OEVBNTcwNTJENDM2Qg"


def start_kafka(machines: Sequence[Machine], jars: str, folder: Path) -> None:
    """The timers that detect a failure have their defaults. Small internal topics let it start on two cores."""
    java = ["java", "-XX:TieredStopAtLevel=1", "-Xmx512m", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"]
    java += ["-cp", f"{jars}/*"]
    nodes = []
    for machine in machines:
        settings = {
            "process.roles": "broker,controller",
            "node.id": machine.node,
            "controller.quorum.voters": ",".join(f"{voter.node}@{voter.ip}:9093" for voter in machines),
            "listeners": f"PLAINTEXT://{machine.ip}:9092,CONTROLLER://{machine.ip}:9093",
            "controller.listener.names": "CONTROLLER",
            "log.dirs": folder / f"kafka-{machine.node}",
            "default.replication.factor": 3,
            "min.insync.replicas": 2,
            "offsets.topic.num.partitions": 6,
            "transaction.state.log.num.partitions": 6,
            "group.initial.rebalance.delay.ms": 0,
        }
        properties = folder / f"kafka-{machine.node}.properties"
        properties.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
        script = f'"$@" kafka.tools.StorageTool format -t {_CLUSTER_ID} -c "$0" && exec "$@" kafka.Kafka "$0"'
        nodes.append(Process([*machine.prefix, "sh", "-c", script, properties, *java], properties.with_suffix(".log")))
        nodes[-1].start()

    def all_listen() -> bool:
        for node in nodes:
            node.check_alive()
        return all(machine.listens() for machine in machines)

    until("Kafka listens", all_listen)
