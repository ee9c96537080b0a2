"""Pauses the broker in several ways while applications with default settings run, and prints what they experienced.

Each test is one event, which all clients live through together. The only sleeps are the lengths of outages.

--clients A,B       runs only these libraries or pipelines, such as sarama,java-consumer
--short             plays three events with one pipeline of each of the five main clients
--repeat N          plays each event N times
--default-settings  leaves out the settings that some clients need while a single node is away
--client-logs       turns the clients' debug logs on

For slow flushes, strace must be allowed to attach to the broker.
"""

import signal
import time

import pytest
from checks import until
from pauses.slow_disk import slow_flushes

# Several transactions begin and end in this time, although each needs several slow flushes.
SLOW_DISK_S = 20


@pytest.mark.short
def test_handover(cluster, applications):
    applications.start(cluster.members)
    cluster.hand_over().finish()
    applications.observe(cluster.leader())
    applications.check()


def test_rolling_restart(cluster, applications):
    """Like a StatefulSet, it goes from the last broker to the first, and waits until each is ready."""
    applications.start(cluster.members)
    for member in reversed(cluster.members):
        assert member.stop() == 0
        time.sleep(2)
        member.start()
    applications.observe(cluster.leader())
    applications.check()


def restart_database(cluster, database, away_s):
    # This is PostgreSQL's fast shutdown, which a restart uses.
    assert database.end(signal.SIGINT) == 0
    back = time.monotonic() + away_s
    until("no broker can serve", lambda: cluster.find_leader() is None)
    time.sleep(max(0, back - time.monotonic()))
    database.spawn()


@pytest.mark.short
def test_database_away_for_3_s(cluster, database, applications):
    applications.start(cluster.members)
    restart_database(cluster, database, away_s=3)
    applications.observe(cluster.leader())
    applications.check()


def test_database_away_for_20_s(cluster, database, applications):
    applications.start(cluster.members)
    restart_database(cluster, database, away_s=20)
    applications.observe(cluster.leader())
    applications.check()


def test_node_flushes_take_2_s(broker, applications):
    applications.start([broker])
    with slow_flushes(broker, delay_s=2):
        time.sleep(SLOW_DISK_S)
    applications.observe(broker)
    applications.check()


def test_database_flushes_take_2_s(cluster, database, applications):
    applications.start(cluster.members)
    with slow_flushes(database, delay_s=2):
        time.sleep(SLOW_DISK_S)
    applications.observe(cluster.leader())
    applications.check()


def test_node_stopped_for_15_s(broker, applications):
    """This is longer than the sessions of Sarama and the transactions of Kafka Streams."""
    applications.start([broker])
    broker.pause()
    time.sleep(15)
    broker.resume()
    applications.observe(broker)
    applications.check()


def test_leader_killed(cluster, applications):
    """The old leader stays away, so no client can depend on its return."""
    applications.start(cluster.members)
    cluster.kill_leader().finish()
    applications.observe(cluster.leader())
    applications.check(allowed=["rebalance"])


@pytest.mark.short
def test_node_away_for_3_s(broker, applications):
    applications.start([broker], with_settings=["franz-go", "sarama"])
    assert broker.stop() == 0
    time.sleep(3)
    broker.start()
    applications.observe(broker)
    applications.check(allowed=["rebalance"])


def test_leader_silent(cluster, applications):
    """The old leader's connections stay open, so each client waits for its own timeouts, one after another."""
    applications.start(cluster.members)
    old = cluster.leader()
    old.pause()
    applications.observe(cluster.leader(other_than=old), patience_s=240)
    applications.check(allowed=["hang", "error", "rebalance"])
