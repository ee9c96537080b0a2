"""The faults. Each first proves that its victim is at work, by catching it there, and ends when rows flow again."""

import json
import time
from collections.abc import Callable

from databases.stage import Stage, has_ended
from frameworks.scenarios import check


def replace(stage: Stage, kind: str) -> None:
    stage.current[kind].kill()
    stage.launch(kind)


def relay_before_commit(stage: Stage) -> None:
    stage.refuse_commits()
    stage.current["relay"].kill()
    stage.lift()
    stage.launch("relay")
    stage.await_flow()


def relay_in_commit(stage: Stage) -> None:
    """The commit is decided, but the relay never hears so, and its successor starts before the markers are written."""
    stage.meet("hold-markers?for_ms=600000")
    replace(stage, "relay")
    connected = "SELECT true FROM pg_stat_activity WHERE application_name = %s"
    stage.wait("the next relay has started", lambda: stage.value(connected, stage.current["relay"].name))
    time.sleep(stage.chance.uniform(0.2, 1))
    stage.lift()
    stage.await_flow()


def relay_after_commit(stage: Stage) -> None:
    with stage.held("relay", "delete") as backend:
        stage.current["relay"].kill()
        # PostgreSQL would otherwise finish the statement without its client.
        check(stage.value("SELECT pg_terminate_backend(%s, 60000)", backend), "the relay's DELETE has not ended")
    stage.launch("relay")
    stage.await_flow()


def relay_probed(stage: Stage) -> None:
    """The relay exits when the probe refuses its offset, and its successor repeats the work."""
    stage.broker.leader.ask("POST", "/v1/faults/probe")
    relay = stage.current["relay"]
    stage.wait("the relay has been restarted", lambda: stage.current["relay"] is not relay, restarts=True)
    stage.await_flow()
    findings = json.loads(stage.broker.leader.ask("GET", "/v1/faults/probe"))["findings"]
    kinds = [found["kind"] for found in findings if found["group_id"] == "relay"]
    check(kinds[0] == "retried" and "overtaken" not in kinds, f"the probe says {kinds}")


def relay_anywhere(stage: Stage) -> None:
    """It dies within milliseconds of going back to a backlog."""
    with stage.held("relay", "delete"):
        newest = stage.value("SELECT max(id) FROM outbox")
        stage.wait("a backlog", lambda: stage.value("SELECT count(*) >= 20 FROM outbox WHERE id > %s", newest))
    time.sleep(stage.chance.uniform(0, 0.02))
    replace(stage, "relay")
    stage.await_flow()


def lost_answer(stage: Stage) -> None:
    stage.meet("lose-answer?api=EndTxn")
    stage.await_flow(restarts=True)


def relay_zombie_before_commit(stage: Stage) -> None:
    zombie = stage.current["relay"]
    stage.refuse_commits()
    zombie.pause()
    stage.lift()
    stage.launch("relay")
    stage.await_flow()
    zombie.resume()
    stage.wait("the zombie relay has ended", lambda: has_ended(zombie))
    check("fenced" in zombie.output().lower(), f"the zombie relay was not fenced: {zombie.tail()}")
    stage.await_flow()


def relay_zombie_after_commit(stage: Stage) -> None:
    zombie = stage.current["relay"]
    with stage.held("relay", "delete"):
        zombie.pause()
        stage.launch("relay")
        stage.await_flow()
        zombie.resume()
    stage.wait("the zombie relay has ended", lambda: has_ended(zombie))
    check("fenced" in zombie.output().lower(), f"the zombie relay was not fenced: {zombie.tail()}")
    stage.await_flow()


def sink_before_commit(stage: Stage) -> None:
    with stage.held("sink", "midway"):
        replace(stage, "sink")
    stage.await_flow()


def sink_in_commit(stage: Stage) -> None:
    """PostgreSQL finishes the commit after the sink has died."""
    with stage.held("sink", "commit"):
        before = stage.value("SELECT count(*) FROM received")
        stage.current["sink"].kill()
    stage.wait("the dead sink's commit", lambda: stage.value("SELECT count(*) FROM received") > before)
    stage.launch("sink")
    stage.await_flow()


def sink_zombie_with_batch(stage: Stage) -> None:
    """It wakes with records that its successor has stored, and goes on beside it."""
    zombie = stage.current["sink"]
    with stage.held("sink", "first write") as backend:
        activity = "SELECT xact_start FROM pg_stat_activity WHERE pid = %s"
        began = stage.value(activity, backend)
        zombie.pause()
        stage.launch("sink")
        stage.await_flow()
        zombie.resume()
    # The two can deadlock, which ends one of them.
    stage.wait("the zombie's transaction has ended", lambda: stage.value(activity, backend) != began, restarts=True)
    stage.await_flow(restarts=True)
    zombie.end()
    stage.await_flow(restarts=True)


def sink_zombie_with_lock(stage: Stage) -> None:
    """Its successor must get on although it has locked a position."""
    zombie = stage.current["sink"]
    with stage.held("sink", "midway"):
        zombie.pause()
    stage.launch("sink")
    stage.await_flow()
    zombie.resume()
    stage.wait("the zombie sink has lost its connection and ended", lambda: has_ended(zombie))
    stage.await_flow()


def broker(stage: Stage) -> None:
    """It dies once with the relay's transaction open, and once with it decided."""
    for catch in (stage.refuse_commits, lambda: stage.meet("hold-markers?for_ms=600000")):
        catch()
        stage.broker.kill()
        time.sleep(stage.chance.uniform(0, 0.5))
        stage.broker.start()
        stage.await_flow(restarts=True)


def postgres(stage: Stage) -> None:
    """It crashes with the sink in a transaction, and with published rows still in the outbox."""
    victims = list(stage.current.values())
    with stage.held("sink", "midway"), stage.held("relay", "delete"):
        stage.database.crash()
    stage.start_database()
    stage.wait("both programs have exited", lambda: all(map(has_ended, victims)), restarts=True)
    stage.await_flow(restarts=True)


FAULTS: dict[str, Callable[[Stage], None]] = {
    fault.__name__.replace("_", "-"): fault
    for fault in (
        relay_before_commit,
        relay_in_commit,
        relay_after_commit,
        relay_probed,
        relay_anywhere,
        lost_answer,
        relay_zombie_before_commit,
        relay_zombie_after_commit,
        sink_before_commit,
        sink_in_commit,
        sink_zombie_with_batch,
        sink_zombie_with_lock,
        broker,
        postgres,
    )
}
