"""A Faust application that sets, deletes or only reads a key, and then emits its value."""

import sys

import faust

application = faust.App(
    "faust",
    broker=[f"kafka://{address}" for address in sys.argv[1].split(",")],
    datadir=sys.argv[2],
    topic_partitions=1,
    # Faust creates topics with a version of CreateTopics that Kafka 4 has removed.
    topic_allow_declare=False,
    topic_disable_leader=True,
    broker_commit_interval=0.2,
    stream_recovery_delay=0.5,
)
table = application.Table("table", partitions=1)
values = application.topic("faust-values")


@application.agent(application.topic("faust-commands"))
async def apply(commands) -> None:
    async for command in commands:
        key = command["key"]
        if command["do"] == "set":
            table[key] = command["value"]
        elif command["do"] == "delete":
            del table[key]
        await values.send(value={"value": table.get(key)})


sys.argv[1:] = ["worker", "--without-web", "--loglevel", "info"]
application.main()
