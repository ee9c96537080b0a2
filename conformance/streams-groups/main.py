"""The scenarios of streams groups. `run` describes them."""

import os
import sys
import time
import traceback
from functools import partial

from application import NEWEST, STATEFUL, Application, ask, holders, offsets
from brokers import kafka, oncelog, single_node, three_brokers
from checks import until
from frameworks.scenarios import WORK, check, same
from recording import record
from tools import tools

STANDBYS = {"streams.num.standby.replicas": 1}
QUICK = {"streams.session.timeout.ms": 10_000, "streams.heartbeat.interval.ms": 1000}


def kill_broker(application, victim, kill_victim):
    """Kills the broker or the leader while the instance has an open transaction. Returns what revives a leader."""
    broker = application.broker
    application.pause_in_transaction(victim)
    change = broker.cluster.kill_leader() if broker.cluster else broker.kill()
    if kill_victim:
        victim.kill()
    else:
        victim.resume()
    if not change:
        broker.start()
        return lambda: None
    change.finish()

    def revive():
        change.revive()
        broker.cluster.await_whole()

    return revive


def check_standby_lag(application):
    """Kafka Streams reports positions from 4.4 on, and even then may not know the end of a task that it has run."""

    def shows_lag(group):
        return any(row["role"] == "standby" and row["lag"] is not None for row in group["tasks"])

    if application.version.startswith(("4.2.", "4.3.")):
        check(not shows_lag(application.show()), "a standby has a lag that its client cannot have reported")
    else:
        application.await_group("a standby has a known lag", shows_lag)


def more_faults(application, a, b, c):
    """Begins without b, and ends with all three. Returns the client id that was killed."""
    broker = application.broker
    b.start()
    application.settle(a, b, c)
    application.await_work(a, b, c)

    revive = kill_broker(application, c, kill_victim=False)
    application.await_work(a, b, c)
    revive()
    if broker.cluster:
        application.pause_in_transaction(a)
        change = broker.cluster.hand_over()
        change.await_vacancy()
        a.resume()
        change.finish()
        application.await_work(a, b, c)

    c.close()
    application.settle(a, b)
    # The process with two threads dies while another joins, and comes back without its state.
    c.start()
    application.pause_in_transaction(a)
    a.kill()
    killed = a.client
    application.settle(b, c)
    a.wipe()
    a.start()
    application.settle(a, b, c)
    application.await_work(a, b, c)
    return killed


def faults(servers, version, place):
    with servers(place) as broker, Application(broker, place, version) as application:
        application.create_topics()
        application.configure({**STANDBYS, **QUICK, "streams.task.offset.interval.ms": 1000})
        if broker.cluster:
            # An instance stays paused until the hand-over has begun. If its session ends meanwhile, an OffsetFetch can
            # get UNKNOWN_MEMBER_ID, which Kafka Streams does not survive.
            application.configure({"streams.session.timeout.ms": 30_000})
        a, b, c = application.instance("a", threads=2), application.instance("b"), application.instance("c")
        with application.paying():
            a.start()
            b.start()
            application.settle(a, b)
            check(f"Streams version: {version}" in a.output(), f"the instance does not run on {version}")
            c.start()
            application.settle(a, b, c)
            application.await_work(a, b, c)
            check_standby_lag(application)
            revive = kill_broker(application, b, kill_victim=True)
            killed, alive = [b.client], [a, c]
            application.settle(a, c)
            application.await_work(a, c)
            revive()
            if not os.environ["SHORT"]:
                killed.append(more_faults(application, a, b, c))
                alive.append(b)
        totals = application.verify()
        aborted = application.aborted_writers()
        check(aborted >= set(killed), f"{killed} were killed, but only {aborted} have aborted results")
        application.settle(*alive)
        application.query(totals, *alive)
    return (
        f"{len(application.paid)} payments count once; instances killed in a transaction: {len(killed)}; "
        f"{len(totals)} accounts are found on {len(STATEFUL)} active tasks and their standbys"
    )


def static(place):
    with single_node(place) as broker, Application(broker, place) as application:
        application.create_topics()
        # The session must outlast a restart on any machine.
        application.configure({**STANDBYS, **QUICK, "streams.session.timeout.ms": 600_000})
        a, b = (application.instance(letter, settings={"group.instance.id": letter}) for letter in "ab")
        with application.paying():
            a.start()
            b.start()
            before = application.settle(a, b)
            application.await_work(a, b)
            begun, old = a.said("runs"), b.client
            b.close()
            application.await_work(a)
            same("the tasks while the member is away", before, holders(application.show()))
            b.start()
            expected = {task: b.client if client == old else client for task, client in before.items()}
            same("the tasks after the restart", expected, application.settle(a, b))
            application.await_work(a, b)
            same("the tasks that the other member has begun", begun, a.said("runs"))
        application.query(application.verify(), a, b)
    return f"none of {len(before)} tasks and standbys has moved, and {len(application.paid)} payments count once"


def shutdown(place):
    with single_node(place) as broker, Application(broker, place) as application:
        application.create_topics()
        application.configure(QUICK)
        instances = a, b, c = application.instance("a", threads=2), application.instance("b"), application.instance("c")
        with application.paying():
            for instance in instances:
                instance.start()
            owners = application.settle(a, b, c, standbys=False)
            application.await_work(a, b, c)
            (failing,) = (instance for instance in instances if instance.client == owners["1_0", "active"])
            ask(failing.port, "/fail")
            until("all instances have ended", lambda: all(one.child.poll() is not None for one in instances))
        for instance in instances:
            same(f"the exit code of {instance.client}", 3, instance.end())
            reason = "was told to fail" if instance is failing else "has asked the application to shut down"
            check(reason in instance.output(), f"{instance.client} has ended for another reason: {instance.tail()}")
        # The request lasts only until the group is empty.
        application.await_empty()
        b.start()
        application.verify()
    return f"two other instances have stopped, and after a new start {len(application.paid)} payments count once"


def stop_with_offsets(application, *instances):
    """Returns the empty group, which must have committed every payment."""
    for instance in instances:
        instance.close()
    group = application.await_empty()
    read = sum(offset for (topic, _), offset in offsets(group).items() if topic == "payments")
    same("the payments that the group has committed", len(application.paid), read)
    return group


def migration(place):
    with single_node(place) as broker, Application(broker, place) as application:
        application.create_topics()
        application.configure(QUICK)
        instances = application.instance("a"), application.instance("b")
        for protocol in ("classic", "streams", "classic"):
            application.pay(200)
            for instance in instances:
                # A classic member does not leave when it closes.
                session = {"session.timeout.ms": 10_000} if protocol == "classic" else {}
                instance.settings = {"group.protocol": protocol, **session}
                instance.start()
            with application.paying():
                application.await_work(*instances)
            application.verify()
            same("the group's type", protocol, application.show()["type"])
            stop_with_offsets(application, *instances)
        application.verify()
    return f"{len(application.paid)} payments count once through classic, streams and classic"


def import_(place):
    settings = {**STANDBYS, "streams.session.timeout.ms": 50_000, "streams.heartbeat.interval.ms": 6000}
    with Application(None, place) as application:
        instances = application.instance("a"), application.instance("b")

        def work():
            application.pay(200)
            for instance in instances:
                instance.start()
            application.settle(*instances)
            with application.paying():
                application.await_work(*instances)
            application.query(application.verify(), *instances)

        with kafka(place) as application.broker:
            application.create_topics()
            application.configure(settings)
            work()
            before, on_kafka = stop_with_offsets(application, *instances), len(application.paid)
            same("the group's type on Kafka", "streams", before["type"])
            oncelog("import", WORK / place, "--from", application.broker.address, "--verify")
        with single_node(place) as application.broker:
            copy = application.show()
            same("the offsets", offsets(before), offsets(copy))
            configs = {row["name"]: row["value"] for row in copy["settings"]}
            same("the group's configs", {name: str(value) for name, value in settings.items()}, configs)
            # One instance goes on with the state that it has built on Kafka, and the other restores it from the copy.
            instances[1].wipe()
            work()
    return (
        f"{len(offsets(copy))} offsets and {len(configs)} configs are the same; "
        f"{on_kafka} payments on Kafka and {len(application.paid) - on_kafka} on oncelog count once"
    )


def first_task_ms(broker, place):
    """Starts a new JVM with a new application id, whose internal topics are missing."""
    with Application(broker, place, group=place) as application:
        instance = application.instance("a")
        instance.start()
        application.wait("a task runs", lambda: instance.said("first task after"))
        instance.close()
        return int(instance.said("first task after")[0].removesuffix(" ms"))


def first_task(place):
    with single_node(place) as own, kafka(place, is_measured=True) as peer:
        brokers = {"oncelog": own, "kafka": peer}
        times = {name: [] for name in brokers}
        for broker in brokers.values():
            Application(broker, place).create_topics()
        for attempt in range(3):
            for name, broker in brokers.items():
                times[name].append(first_task_ms(broker, f"{place}-{name}-{attempt}"))
    own_ms, peer_ms = min(times["oncelog"]), min(times["kafka"])
    return (
        f"oncelog {own_ms} ms of {times['oncelog']}, Kafka {NEWEST} {peer_ms} ms of {times['kafka']}, "
        f"ratio {peer_ms / own_ms:.1f}, load average {os.getloadavg()[0]:.1f}"
    )


def runs(name):
    """The runs of a scenario, by their names."""
    if servers := {"faults": single_node, "cluster": three_brokers}.get(name):
        return {f"{name}-{version}": partial(faults, servers, version) for version in os.environ["VERSIONS"].split()}
    others = {"static": static, "shutdown": shutdown, "tools": tools, "migration": migration, "import": import_}
    return {name: {**others, "first-task": first_task, "record": record}[name]}


def main():
    has_failed = False
    for scenario in dict.fromkeys(sys.argv[1:]):
        for name, play in runs(scenario).items():
            began = time.monotonic()
            try:
                figures = play(name)
            except Exception as failure:
                traceback.print_exc()
                print(f"FAIL {name}: {' '.join(str(failure).split())[:400]}", flush=True)
                has_failed = True
            else:
                verdict = "measured" if name == "first-task" else "pass"
                print(f"{verdict} {name}: {figures}; {time.monotonic() - began:.0f} s", flush=True)
    return int(has_failed)


sys.exit(main())
