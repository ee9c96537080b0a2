"""A Quix Streams application that repartitions payments by account and emits each account's running total."""

import sys

from quixstreams import Application, State


def add(payment: dict[str, int], state: State[str, int]) -> dict[str, int]:
    total = state.get("total", 0) + payment["amount"]
    state.set("total", total)
    return {"payment": payment["id"], "total": total}


application = Application(
    broker_address=sys.argv[1],
    state_dir=sys.argv[2],
    consumer_group="totals",
    processing_guarantee="exactly-once",
    auto_offset_reset="earliest",
    commit_interval=1,
    consumer_extra_config={"session.timeout.ms": 10_000, "heartbeat.interval.ms": 1000},
    # Every start takes a new transactional id, so only this timeout ends the transaction of a killed process.
    producer_extra_config={"transaction.timeout.ms": 20_000},
)
payments = application.dataframe(application.topic("payments"))
payments.group_by("account").apply(add, stateful=True).to_topic(application.topic("totals"))
application.run()
