"""Pauses the broker in several ways while applications with default settings run, and prints what they experienced.

Each test is one event, which all clients live through together. The only sleeps are the lengths of outages.

--clients A,B       runs only these libraries or pipelines, such as sarama,java-consumer
--short             plays three events with one pipeline of each of the five main clients
--relay             puts each broker of a cluster on a machine of its own, and the relay before them
--repeat N          plays each event N times
--default-settings  leaves out the settings that some clients need while a single node is away
--client-logs       turns the clients' debug logs on

For slow flushes, strace must be allowed to attach to the broker. The tests with machines need root.
"""

import os
import signal
import time

import pytest
from checks import until
from database import Database
from harness.toolchains import shell
from launch import ENVIRONMENT
from members import Cluster
from pauses.kafka import start_kafka
from pauses.machines import OWN_IP, three_machines
from pauses.slow_disk import slow_flushes
from relay import Relay

# Several transactions begin and end in this time, although each needs several slow flushes.
SLOW_DISK_S = 20
# Without the relay, each client waits for its own timeouts, one after another.
SILENCE_S = 240
AFTER_SILENCE = ["hang", "error", "rebalance"]


@pytest.fixture
def route(request):
    """How clients reach the brokers: on `loopback`, or on machines, either `direct` or through the `relay`."""
    return "relay" if request.config.option.relay and "brokers" in request.fixturenames else "loopback"


@pytest.fixture(scope="session")
def kafka_jars():
    [folder] = shell('kafka_jars; echo "$kafka"')
    return folder


@pytest.fixture
def machines(route, tmp_path):
    if os.getuid():
        pytest.skip("only root can make network namespaces")
    shell("install_postgres; packages haproxy iproute2 iptables")
    with three_machines(tmp_path, has_relay=route == "relay") as three:
        yield three


@pytest.fixture
def relay(machines, tmp_path):
    return Relay(tmp_path)


@pytest.fixture
def server(request, route, tmp_path):
    """The database of `brokers`."""
    if route == "loopback":
        yield request.getfixturevalue("database")
        return
    request.getfixturevalue("machines")
    database = Database(tmp_path / "postgres.log")
    database.listen_also_on(OWN_IP)
    with database:
        yield database


@pytest.fixture
def brokers(request, route, program, server, bucket, tmp_path):
    if route == "loopback":
        return request.getfixturevalue("cluster")
    cluster = Cluster(program, tmp_path / "broker", server.settings(bucket), ENVIRONMENT)
    for machine, member in zip(request.getfixturevalue("machines"), cluster.members, strict=True):
        machine.take(member)
    cluster.start()
    if route == "relay":
        request.getfixturevalue("relay").start()
    return cluster


@pytest.mark.short
def test_handover(brokers, applications):
    applications.start(brokers.members)
    brokers.hand_over().finish()
    applications.observe(brokers.leader())
    applications.check()


def test_rolling_restart(brokers, applications):
    """Like a StatefulSet, it goes from the last broker to the first, and waits until each is ready."""
    applications.start(brokers.members)
    for member in reversed(brokers.members):
        assert member.stop() == 0
        time.sleep(2)
        member.start()
    applications.observe(brokers.leader())
    applications.check()


def restart_database(brokers, server, away_s):
    # This is PostgreSQL's fast shutdown, which a restart uses.
    assert server.end(signal.SIGINT) == 0
    back = time.monotonic() + away_s
    until("no broker can serve", lambda: brokers.find_leader() is None)
    time.sleep(max(0, back - time.monotonic()))
    server.spawn()


@pytest.mark.short
def test_database_away_for_3_s(brokers, server, applications):
    applications.start(brokers.members)
    restart_database(brokers, server, away_s=3)
    applications.observe(brokers.leader())
    applications.check()


def test_database_away_for_20_s(brokers, server, applications):
    applications.start(brokers.members)
    restart_database(brokers, server, away_s=20)
    applications.observe(brokers.leader())
    applications.check()


def test_node_flushes_take_2_s(broker, applications):
    applications.start([broker])
    with slow_flushes(broker, delay_s=2):
        time.sleep(SLOW_DISK_S)
    applications.observe(broker)
    applications.check()


def test_database_flushes_take_2_s(brokers, server, applications):
    applications.start(brokers.members)
    with slow_flushes(server, delay_s=2):
        time.sleep(SLOW_DISK_S)
    applications.observe(brokers.leader())
    applications.check()


def test_node_stopped_for_15_s(broker, applications):
    """This is longer than the sessions of Sarama and the transactions of Kafka Streams."""
    applications.start([broker])
    broker.pause()
    time.sleep(15)
    broker.resume()
    applications.observe(broker)
    applications.check()


def test_leader_killed(brokers, applications, route):
    """The old leader stays away, so no client can depend on its return."""
    applications.start(brokers.members, with_settings=["franz-go"] if route == "relay" else [])
    brokers.kill_leader().finish()
    applications.observe(brokers.leader())
    applications.check(allowed=["rebalance"])


@pytest.mark.short
def test_node_away_for_3_s(broker, applications):
    applications.start([broker], with_settings=["franz-go", "sarama"])
    assert broker.stop() == 0
    time.sleep(3)
    broker.start()
    applications.observe(broker)
    applications.check(allowed=["rebalance"])


def test_leader_stopped(brokers, applications, route):
    """The old leader's connections stay open, and its machine even accepts new ones."""
    applications.start(brokers.members)
    old = brokers.leader()
    old.pause()
    applications.observe(brokers.leader(other_than=old), SILENCE_S)
    applications.check(allowed=["rebalance"] if route == "relay" else AFTER_SILENCE)


@pytest.mark.parametrize("route", ["direct", "relay"])
def test_leader_silent(brokers, machines, applications, route):
    applications.start(brokers.members)
    old = brokers.leader()
    machines[old.node - 1].drop_packets()
    applications.observe(brokers.leader(other_than=old), SILENCE_S)
    if route == "relay":
        applications.check(allowed=["rebalance"], of_any_client=["loss", "duplicate", "hang"])
    else:
        applications.check(allowed=AFTER_SILENCE)


@pytest.mark.parametrize("route", ["direct"])
def test_node_of_kafka_silent(kafka_jars, machines, applications, tmp_path):
    """Each node leads one partition of every topic."""
    start_kafka(machines, kafka_jars, tmp_path)
    applications.start(machines)
    machines[0].drop_packets()
    applications.observe(machines[1], SILENCE_S)
    applications.check(allowed=AFTER_SILENCE)


@pytest.mark.parametrize("route", ["relay"])
def test_silent_leader_returns_and_leads(brokers, machines, applications):
    """The clients' connections to it have gone to another broker meanwhile."""
    applications.start(brokers.members)
    old = brokers.leader()
    machines[old.node - 1].drop_packets()
    applications.observe(brokers.leader(other_than=old))
    machines[old.node - 1].pass_packets()
    brokers.await_whole()
    brokers.hand_over(to=old).finish()
    applications.observe(old)
    applications.check(allowed=["rebalance"])


@pytest.mark.parametrize("route", ["relay"])
def test_relay_restarts(brokers, relay, applications):
    """Its ports are closed for a moment, as those of a single node that restarts."""
    applications.start(brokers.members, with_settings=["franz-go", "sarama"])
    relay.kill()
    relay.start()
    applications.observe(brokers.leader())
    applications.check(allowed=["rebalance"], of_any_client=["loss", "duplicate", "hang"])
