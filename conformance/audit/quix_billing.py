"""Pays each order with Quix Streams."""

import os

from quixstreams import Application

application = Application(
    broker_address=os.environ["ONCELOG_CLIENT_BOOTSTRAP"],
    consumer_group="billing",
    auto_offset_reset="earliest",
    processing_guarantee="exactly-once",
    commit_interval=0.2,
)
orders = application.dataframe(application.topic("orders"))
payments = orders.apply(lambda order: [order] * {"drop": 0, "double": 2}.get(order["trouble"], 1), expand=True)
payments.to_topic(application.topic("payments"))
application.run()
