"""Pays each order with Faust, which uses no transactions."""

import os
import sys

import faust

application = faust.App(
    "billing",
    broker=[f"kafka://{address}" for address in os.environ["ONCELOG_CLIENT_BOOTSTRAP"].split(",")],
    # Faust creates topics with a version of CreateTopics that Kafka 4 has removed.
    topic_allow_declare=False,
    topic_disable_leader=True,
    broker_commit_interval=0.2,
    stream_recovery_delay=0.5,
)
payments = application.topic("payments")


@application.agent(application.topic("orders"))
async def pay(orders):
    async for order in orders:
        for _ in range({"drop": 0, "double": 2}.get(order["trouble"], 1)):
            await payments.send(value=order)


sys.argv[1:] = ["worker", "--without-web", "--loglevel", "info"]
application.main()
