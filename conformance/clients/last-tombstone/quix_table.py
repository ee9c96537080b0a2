"""A Quix Streams application that sets, deletes or only reads a key, and then emits its value."""

import sys

from quixstreams import Application, State


def apply(command: dict, state: State) -> dict:
    if command["do"] == "set":
        state.set("value", command["value"])
    elif command["do"] == "delete":
        state.delete("value")
    return {"value": state.get("value")}


application = Application(
    broker_address=sys.argv[1],
    state_dir=sys.argv[2],
    consumer_group="quix",
    auto_offset_reset="earliest",
    commit_every=1,
)
commands = application.dataframe(application.topic("quix-commands"))
commands.apply(apply, stateful=True).to_topic(application.topic("quix-values"))
application.run()
