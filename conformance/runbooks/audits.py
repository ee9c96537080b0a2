"""Alerts about stored audit rules, and about services that have stopped or are about to lose input."""

import subprocess

from confluent_kafka import Producer, TopicPartition

# isort: split
import load
from checks import until
from service import Service
from stage import Stage

GROUP = "billing"
RULE = "--match key --inputs orders --results payments"


def oncelog(stage: Stage, service: Service, *words: str) -> None:
    subprocess.run([stage.run.program, *words, "--bootstrap", service.address], check=True, capture_output=True)


def shop(stage: Stage, *settings: str) -> tuple[Service, Producer]:
    service = stage.broker([f"groups.audit_interval_ms={round(stage.faster(10_000, 300))}", *settings])
    for topic in ("orders", "payments"):
        load.make_topic(service.address, topic, 1)
    return service, Producer({"bootstrap.servers": service.address, "linger.ms": 0, **load.QUIET})


def finding(stage: Stage) -> None:
    """A release drops one order, which is sent again. The next drops another, which is accepted."""
    service, writer = shop(stage, f"group_configs={GROUP}:audit.rule.default={RULE}")
    results = load.producer(service.address, "billing-1", 60_000)
    reader = load.consumer(service.address, GROUP)
    reader.subscribe(["orders"])
    payments = {b"5": 0}

    def application() -> None:
        if orders := [message for message in reader.consume(100, 0.5) if not message.error()]:
            results.begin_transaction()
            for order in orders:
                for _ in range(payments.get(order.key() or b"", 1)):
                    results.produce("payments", b"paid", order.key())
            results.send_offsets_to_transaction(reader.position(reader.assignment()), reader.consumer_group_metadata())
            results.commit_transaction()

    working = stage.work(application, 0.1)
    stage.begins()
    load.write(writer, "orders", 10)
    stage.fires()
    mend = {"fix the service first": payments.clear}
    stage.follow(mend, cases=["Results are missing"], finds={"TOPIC": r"  (orders):"})
    stage.clears()
    payments[b"cancelled"] = 0
    writer.produce("orders", b"order", b"cancelled")
    writer.flush(20)
    stage.becomes("fires again", lambda state: state == "firing")
    stage.follow(mend, cases=["Nothing can be sent again"])
    stage.becomes("clears again", lambda state: state != "firing")
    working.stop()
    reader.close()


def not_checked(stage: Stage) -> None:
    """A tool has stored a rule with a value that does not exist."""
    service, _ = shop(stage)
    oncelog(stage, service, "group", "set", GROUP, f"audit.rule.default={RULE} --expect two")
    reader = load.consumer(service.address, GROUP)
    reader.commit(offsets=[TopicPartition("orders", 0, 0)], asynchronous=False)
    reader.close()
    stage.fires()
    save = ["group", "audit", GROUP, *RULE.split(), "--save"]
    stage.follow({"Store the rule again": lambda: oncelog(stage, service, *save)})
    stage.clears()


def stopped(stage: Stage) -> None:
    """A service that has run for a while dies, and input keeps coming."""
    service, writer = shop(stage)
    stage.work(lambda: load.write(writer, "orders", 1), 1)

    def run(seconds: float) -> None:
        reader = load.consumer(service.address, GROUP)
        reader.subscribe(["orders"])
        if seconds == 0:
            stage.callback(reader.close)
        working = stage.work(lambda: reader.consume(100, 0.5) and reader.commit(asynchronous=False), 0.1)
        if seconds > 0:
            query = f'oncelog_group_longest_run_seconds{{instance="{service.admin_address}"}} > {seconds}'
            ask = stage.run.prometheus.ask
            until("the service has run for long", lambda: ask("query", query=query)["result"], stage.timeout_s)
            working.stop()
            reader.close()

    run(stage.faster(240))
    stage.begins()
    stage.fires(survives=True)
    stage.follow({"start it again": lambda: run(0)})
    stage.clears()


def misses_input(stage: Stage) -> None:
    """A migration has copied an offset to a log that is shorter."""
    service, writer = shop(stage)
    load.write(writer, "orders", 4)
    reader = load.consumer(service.address, GROUP)
    reader.commit(offsets=[TopicPartition("orders", 0, 8000)], asynchronous=False)
    reader.close()
    stage.begins()
    stage.fires(survives=True)
    reset = ["group", "reset", GROUP, "--topic", "orders", "--to-earliest", "--execute"]
    stage.follow({"reset its offsets": lambda: oncelog(stage, service, *reset)})
    stage.clears()


def state_nearly_full(stage: Stage) -> None:
    """A program takes a new transactional id each time that it starts."""
    service = stage.broker(["transactions.max_ids=10"])
    for number in range(9):
        load.producer(service.address, f"job-{number}")
    stage.begins()
    stage.fires(survives=True)

    def raise_limit() -> None:
        service.settings[-1] = "transactions.max_ids=100"
        service.restart()

    stage.follow({"raise the limit": raise_limit})
    stage.clears()


SCENES = {
    "OncelogAuditFinding": finding,
    "OncelogAuditNotChecked": not_checked,
    "OncelogGroupMissesInput": misses_input,
    "OncelogGroupStopped": stopped,
    "OncelogStateNearlyFull": state_nearly_full,
}
