"""A worker of Kafka Connect in distributed mode, with exactly-once sources."""

from collections.abc import Mapping

from checks import until
from launch import reserve_port

from frameworks.broker import Client
from frameworks.process import Process, java, properties
from frameworks.rest import call
from frameworks.scenarios import check

INTERNAL_TOPICS = {kind: f"connect-{kind}" for kind in ("config", "offset", "status")}

# MirrorMaker's workers take these too. The timeouts let a killed worker's tasks move within seconds.
WORKER_SETTINGS = {
    "exactly.once.source.support": "enabled",
    "config.storage.replication.factor": 1,
    "offset.storage.replication.factor": 1,
    "status.storage.replication.factor": 1,
    "offset.storage.partitions": 2,
    "status.storage.partitions": 2,
    "session.timeout.ms": 10_000,
    "heartbeat.interval.ms": 1000,
    "scheduled.rebalance.max.delay.ms": 0,
    "plugin.discovery": "service_load",
}

# Transactions that last a second are easy to interrupt.
SOURCE_SETTINGS = {"transaction.boundary": "interval", "transaction.boundary.interval.ms": "1000"}


class Worker(Process):
    def __init__(self, name: str, broker: Client) -> None:
        self.id = f"127.0.0.1:{reserve_port()}"
        settings = {
            **WORKER_SETTINGS,
            **{f"{kind}.storage.topic": topic for kind, topic in INTERNAL_TOPICS.items()},
            "bootstrap.servers": broker.address,
            "group.id": "connect",
            "listeners": f"http://{self.id}",
            "key.converter": "org.apache.kafka.connect.storage.StringConverter",
            "value.converter": "org.apache.kafka.connect.storage.StringConverter",
        }
        super().__init__(name, java("org.apache.kafka.connect.cli.ConnectDistributed", properties(name, settings)))

    def await_ready(self) -> None:
        def is_ready() -> bool:
            self.check_alive()
            return call("GET", f"http://{self.id}/health").status == 200

        until(f"{self.name} is ready", is_ready)

    def configure(self, connector: str, settings: Mapping[str, str]) -> None:
        """Creates or changes a source connector. Connect refuses that while it rebalances."""
        complete = {"exactly.once.support": "required", **SOURCE_SETTINGS, **settings}

        def is_accepted() -> bool:
            response = call("PUT", f"http://{self.id}/connectors/{connector}/config", complete)
            check(response.status in (200, 201, 409, 500), f"{connector} is refused: {response}")
            return response.status < 300

        until(f"{connector} is accepted", is_accepted)

    def settings(self, connector: str) -> dict[str, str]:
        response = call("GET", f"http://{self.id}/connectors/{connector}/config")
        check(response.status == 200, f"{connector} is unknown: {response}")
        return dict(response.body)

    def owner(self, connector: str) -> str | None:
        """The id of the worker that runs the connector's only task."""
        response = call("GET", f"http://{self.id}/connectors/{connector}/status")
        tasks = response.body["tasks"] if response.status == 200 else []
        return next((task["worker_id"] for task in tasks if task["state"] == "RUNNING"), None)
