"""Holds back one request of a producer, drops its connection, and delivers the request during a later transaction.

It prints a table with the wrong runs of each client. Apache Kafka is the control, on which runs must go wrong.
The tests `honest` hold nothing back, and their programs commit and abort at random.

--short   plays only a sample on a single node
--relay   puts HAProxy with the PROXY protocol between the proxy and the brokers
"""

import asyncio
import socket

import pytest
from checks import until
from harness.toolchains import CONFORMANCE, shell
from late.cases import cases_of, sample_of, ways_of
from late.drivers import CLIENTS, KEEP_THEIR_COORDINATOR, build
from late.proxy import HOST
from late.targets import behind_proxy, staged
from launch import ENVIRONMENT, Broker, Process, reserve_port
from members import Cluster, Metrics
from relay import take_ports

each_client = pytest.mark.parametrize("client", CLIENTS, ids=str)
HONEST_PROGRAMS, HONEST_TRANSACTIONS = 8, 60


@pytest.fixture
def play(toolchains, tmp_path):
    def play_with(client, routes, scene):
        async def play_scene():
            async with staged(routes, command, tmp_path / f"{client}.log") as stage:
                return await scene(stage)

        command = build(client.library, toolchains)
        return asyncio.run(play_scene())

    return play_with


@pytest.fixture
def count_wrong(play, late_table):
    """Plays a scene that has runs, fills its cell of the table, and returns the wrong runs."""

    def count(client, routes, column, scene):
        async def judged(stage):
            await scene(stage)
            wrong = await stage.wrong_runs()
            undone = sum(run.is_undone() for run in stage.runs)
            cell = f"{len(wrong)} of {len(stage.runs)}" + f" ({undone})" * bool(undone)
            late_table.setdefault(client.title, {})[column] = cell
            print(f"{client}:", *wrong, sep="\n")
            return wrong

        return play(client, routes, judged)

    return count


@pytest.fixture
def routes_to(pytestconfig, tmp_path):
    def routes(brokers):
        if pytestconfig.option.relay:
            shell("packages haproxy")
            take_ports(brokers, tmp_path)
        return behind_proxy(brokers)

    return routes


@pytest.fixture
def node(program, client, routes_to, tmp_path):
    broker = Broker([program], tmp_path / "broker", tmp_path / "broker.log", [f"transactions.version={client.version}"])
    broker.routes = routes_to([broker])
    broker.start()
    return broker


@pytest.fixture
def three_brokers(program, client, database, bucket, routes_to, tmp_path):
    settings = [*database.settings(bucket), f"transactions.version={client.version}"]
    cluster = Cluster(program, tmp_path / "broker", settings, ENVIRONMENT)
    for member in cluster.members:
        member.settings.append(f"cluster.bind={HOST}:{reserve_port()}")
    cluster.routes = routes_to(cluster.members)
    cluster.start()
    return cluster


def sample(client, detours=(None,), between=None):
    async def scene(stage):
        for case in cases_of(client):
            stage.add(case)
            for point in sample_of(case):
                for way in ways_of(client, detours):
                    stage.add(case, point, way)
        await stage.play(stage.runs, between)

    return scene


def late_requests(broker):
    return Metrics(broker.ask("GET", "/metrics")).sum("late_requests_total")


@pytest.mark.short
@each_client
def test_node(client, node, count_wrong, pytestconfig):
    async def every_point(stage):
        baselines = [stage.add(case) for case in cases_of(client)]
        await stage.play(baselines)
        points = [(baseline.case, point) for baseline in baselines for point in baseline.points]
        await stage.play([stage.add(case, point, way) for case, point in points for way in ways_of(client)])

    wrong = count_wrong(client, node.routes, "One node", sample(client) if pytestconfig.option.short else every_point)
    assert not wrong
    # Under version 2, the epoch alone can refuse every late request.
    assert late_requests(node) or client.version == 2


@each_client
def test_follower(client, three_brokers, count_wrong):
    follower = three_brokers.followers()[0]
    assert not count_wrong(client, three_brokers.routes, "Through a follower", sample(client, [follower.port]))


@each_client
def test_handover(client, three_brokers, count_wrong):
    """The request is under way to a follower. One of the two then leads, and has not seen its repetition."""

    def hand_over():
        change = three_brokers.hand_over()
        change.finish()
        # The old leader closes its connections when it starts over. The suite `pauses` checks what that costs a call.
        until("the old leader follows", lambda: "serving clients as a follower" in change.old.output())
        three_brokers.await_whole()
        if client.library in KEEP_THEIR_COORDINATOR:
            [port] = [port for port, target in three_brokers.routes.items() if target == change.old.port]
            three_brokers.routes[port] = three_brokers.leader().port

    scene = sample(client, [follower.port for follower in three_brokers.followers()], between=hand_over)
    assert not count_wrong(client, three_brokers.routes, "After a handover", scene)


@pytest.mark.parametrize("version", [1, 2])
def test_kafka_is_the_control(version, count_wrong, tmp_path):
    """Version 2 is Kafka's default, so the libraries that do not speak it meet that too."""
    both = {client.library for client in CLIENTS if client.version == 2} | {"old-franz-go"}
    clients = [client for client in CLIENTS if (client.version if client.library in both else 2) == version]
    port, advertised = reserve_port(), reserve_port()
    variables = {"ADVERTISED_PORT": advertised, "CONTROLLER_PORT": reserve_port(), "OWN_PORT": reserve_port()}
    variables |= {"UNPROXIED": 1, "TRANSACTION_VERSION": version}
    environment = ENVIRONMENT | {name: str(value) for name, value in variables.items()}
    [environment["KAFKA_LIB"]] = shell('kafka_jars; echo "$kafka"')
    kafka = Process([CONFORMANCE / "lib/kafka", str(port), tmp_path / "kafka"], tmp_path / "kafka.log", environment)

    def listens():
        kafka.check_alive()
        with socket.socket() as probe:
            return probe.connect_ex((HOST, port)) == 0

    kafka.start()
    until("Kafka listens", listens)
    for client in clients:
        wrong = count_wrong(client, {advertised: port}, "Apache Kafka", sample(client))
        if client.library == "librdkafka":
            assert any("is torn" in run or "is read" in run for run in wrong)


@pytest.mark.parametrize("delay_s", [pytest.param(0, marks=pytest.mark.short), 0.03], ids=["healthy", "delayed"])
@each_client
def test_honest(client, delay_s, node, play, seed):
    """No call fails or stalls, and no request counts as late."""

    async def scene(stage):
        programs = [stage.honest_program(seed + number, delay_s) for number in range(HONEST_PROGRAMS)]
        await asyncio.gather(*(program.play(HONEST_TRANSACTIONS) for program in programs))
        damage = await stage.damage(programs)
        return [f"{one.name}: {one.errors} {damage[one]}" for one in programs if one.errors or damage[one]]

    failures = play(client, node.routes, scene)
    assert not failures, "\n".join(failures)
    assert late_requests(node) == 0
