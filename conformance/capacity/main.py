"""The scenarios of consumers on followers, and of large appends through the bucket."""

import os
import re
import statistics
import subprocess
import sys
import time
from pathlib import Path
from urllib.parse import urlsplit

from checks import WAIT_S, until
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from frameworks.process import Process, java
from frameworks.scenarios import CACHE, WORK, check, same
from launch import reserve_port
from members import Cluster

MB = 1_000_000
HUB = "192.0.2.1"
LINK_BYTES_PER_S = 5 * MB
DATABASE_BYTES_PER_S = 4 * MB
BUCKET_DELAY_S = 0.1
# Beside a faster producer, small commits wait for one of two cores, even on a broker that takes none of its records.
SLOW_DATABASE_BYTES_PER_S, BESIDE_BYTES_PER_S = MB, 6 * MB
# librdkafka spins on a core while a batch waits for earlier ones, so several producers share that rate.
WRITERS = 3
DATABASE, BUCKET = "ONCELOG_CLUSTER__DATABASE", "ONCELOG_CLUSTER__BUCKET_ENDPOINT"
UNCAP = "tc qdisc delete dev lo root"


def helper(log, *words):
    process = Process(log, [sys.executable, "-B", Path(__file__).with_name("helpers.py"), *map(str, words)])
    process.start()
    return process


def new_cluster(name, *settings):
    return Cluster(os.environ["BROKER_BIN"], WORK / name, settings)


def create(address, topic, partitions):
    admin = AdminClient({"bootstrap.servers": address})
    admin.create_topics([NewTopic(topic, partitions, 1)])[topic].result(WAIT_S)


def through_relay(cluster, variable, host="127.0.0.1", delay_s=0):
    """Has the brokers reach the first server of a URL through a relay."""
    url = cluster.members[0].environment[variable]
    servers, port = urlsplit(url).netloc.rpartition("@")[2], reserve_port()
    server_port = re.search(r":(\d+)", servers)[1]
    relay = helper(f"relay-{port}", "relay", host, port, server_port, delay_s)
    until("the relay listens", lambda: "listening" in relay.output())
    for member in cluster.members:
        member.environment = {**member.environment, variable: url.replace(servers, f"{host}:{port}")}
    return relay


def start_reader(client, address, topic, rack):
    if client == "librdkafka":
        return helper(topic, "read", address, topic, rack)
    words = [address, topic, rack]
    command = java("conformance.Reader", *words) if client == "java" else [CACHE / "readers", client, *words]
    process = Process(topic, command)
    process.start()
    return process


class Stream:
    """Transactions over three partitions, every third of them aborted, and one client that reads them."""

    def __init__(self, cluster, client, topic, rack):
        self.topic, self.committed, self.rounds = topic, [], 0
        address = cluster.leader().address
        create(address, topic, 3)
        self.producer = Producer({"bootstrap.servers": address, "transactional.id": topic, "log_level": 0})
        self.producer.init_transactions(WAIT_S)
        self.write()
        self.reader = start_reader(client, address, topic, rack)

    def write(self):
        self.rounds += 1
        values = [f"{at % 3}:{self.rounds}:{at}" for at in range(30)]
        self.producer.begin_transaction()
        for value in values:
            self.producer.produce(self.topic, value, partition=int(value[0]))
        self.producer.flush(WAIT_S)
        if self.rounds % 3:
            self.producer.commit_transaction(WAIT_S)
            self.committed += values
        else:
            self.producer.abort_transaction(WAIT_S)

    def values(self):
        self.reader.check_alive()
        return [line[5:] for line in self.reader.output().splitlines() if line.startswith("read ")]

    def write_for(self, seconds):
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            self.write()
            time.sleep(0.02)

    def verify(self):
        until(f"all of {self.topic} is read", lambda: len(self.values()) >= len(self.committed))
        by_partition = [sorted(values, key=lambda value: value[0]) for values in (self.committed, self.values())]
        same(f"the values of {self.topic}", *by_partition)


def served(member):
    return member.metrics().sum("cluster_follower_read_bytes_total")


CLIENTS = ["java", "librdkafka", "franz-go", "sarama"]


def racks():
    cluster, pauses = new_cluster("racks"), []
    for member in cluster.members:
        member.settings.append(f"cluster.rack=r{member.node}")
    cluster.start()
    near, far = cluster.followers()
    for client in CLIENTS:
        stream = Stream(cluster, client, f"racks-{client}", f"r{near.node}")
        until(f"{client} reads from its rack", lambda stream=stream: stream.write() or served(near) > 10_000)
        stream.write_for(1)
        near.kill()
        killed, before = time.monotonic(), len(stream.committed)
        until(f"{client} goes on", lambda stream=stream, before=before: stream.write() or len(stream.values()) > before)
        pauses.append(f"{client} {time.monotonic() - killed:.1f} s")
        stream.write_for(1)
        stream.verify()
        stream.reader.kill()
        near.spawn()
        cluster.await_whole()
    same("bytes from the other rack", 0, served(far))
    cluster.kill()
    return f"every record once and in order; the pause after the kill: {', '.join(pauses)}"


def spread():
    cluster, verdicts = new_cluster("spread", "cluster.reads=spread"), []
    cluster.start()
    for client in CLIENTS:
        before = list(map(served, cluster.followers()))
        stream = Stream(cluster, client, f"spread-{client}", "")
        stream.verify()
        stream.write_for(4)
        stream.verify()
        stream.reader.kill()
        time.sleep(1)
        follows = all(served(member) > then for member, then in zip(cluster.followers(), before, strict=True))
        same(f"whether {client} is sent to followers", client != "franz-go", follows)
        verdicts.append(f"{client} {'follows' if follows else 'stays with the leader'}")
    cluster.kill()
    return f"without a rack, {', '.join(verdicts)}"


def run(line, namespace=()):
    subprocess.run([*namespace, *line.split()], check=True)


def move_to_namespace(member):
    """Gives a broker an address of its own, and returns the process that holds its namespace."""
    holder = Process(f"namespace-{member.node}", ["unshare", "--net", "sh", "-c", "echo ready; exec sleep 3600"])
    holder.start()
    until("the namespace exists", lambda: "ready" in holder.output())
    host, link, inside = f"192.0.2.{10 + member.node}", f"broker{member.node}", ["nsenter", "-n", "-t", str(holder.pid)]
    run(f"ip link add name {link} type veth peer name eth0 netns {holder.pid}")
    run(f"ip link set dev {link} master hub up")
    for line in (f"ip address add {host}/24 dev eth0", "ip link set dev lo up", "ip link set dev eth0 up"):
        run(line, inside)
    member.program = [*inside, *member.program]
    member.settings = [setting.replace("127.0.0.1", host) for setting in member.settings]
    member.address = member.address.replace("127.0.0.1", host)
    member.admin_address = member.admin_address.replace("127.0.0.1", host)
    return holder, inside


def read_rate(address, topic, partitions):
    """The bytes a second that one consumer gets, after two seconds in which it finds its brokers."""
    consumer = Consumer({"bootstrap.servers": address, "group.id": "none", "enable.auto.commit": False})
    consumer.assign([TopicPartition(topic, index, 0) for index in range(partitions)])
    check(consumer.poll(WAIT_S), "no record has come")
    totals = []
    for seconds in (3, 10):
        end, total = time.monotonic() + seconds, 0
        while time.monotonic() < end:
            total += sum(map(len, consumer.consume(50, 0.05)))
        totals.append(total / seconds)
    consumer.close()
    return totals[-1]


def readers():
    cluster = new_cluster("readers", "cluster.reads=spread")
    for line in ("ip link add name hub type bridge", "ip link set dev hub address 02:00:00:00:00:01 up"):
        run(line)
    run(f"ip address add {HUB}/24 dev hub")
    namespaces = [move_to_namespace(member) for member in cluster.members]
    relays = [through_relay(cluster, variable, HUB) for variable in (DATABASE, BUCKET)]
    first = cluster.members[0]
    first.start()
    create(first.address, "t", 6)
    writer = helper("fill", "write", first.address, "t", 30 * MB, 10)
    same("the writer's exit code", 0, writer.child.wait(WAIT_S))
    written = time.time()
    until("a checkpoint", lambda: first.metrics().sum("cluster_checkpoint_timestamp_seconds") > written)
    for _, inside in namespaces:
        run(f"tc qdisc add dev eth0 root tbf rate {LINK_BYTES_PER_S}bps burst 64k latency 50ms", inside)
    one = read_rate(first.address, "t", 6)
    for member in cluster.followers():
        member.spawn()
    cluster.await_whole()
    three = read_rate(first.address, "t", 6)
    cluster.kill()
    for process in (*relays, *(holder for holder, _ in namespaces)):
        process.kill()
    figures = f"one broker {one / MB:.1f} MB/s, three {three / MB:.1f} MB/s: {three / one:.2f} times"
    check(three >= 2.4 * one, figures)
    return f"{figures}, with links of {LINK_BYTES_PER_S / MB:.0f} MB/s"


def write_rate(writer, after_s):
    same("the writer's exit code", 0, writer.child.wait(WAIT_S))
    totals = [list(map(float, line.split()[1:])) for line in writer.output().splitlines() if line.startswith("total ")]
    (began, before), (ended, total) = next(it for it in totals if it[0] >= totals[0][0] + after_s), totals[-1]
    return (total - before) / (ended - began)


def cap_database(cluster, bytes_per_s):
    """Limits what is sent to the database's primary, until `UNCAP` is run."""
    port = re.search(r"@[^:]+:(\d+)", cluster.members[0].environment[DATABASE])[1]
    run("tc qdisc add dev lo root handle 1: htb")
    run(f"tc class add dev lo parent 1: classid 1:1 htb rate {bytes_per_s}bps burst 128k cburst 128k quantum 60000")
    run(f"tc filter add dev lo parent 1: protocol ip u32 match ip dport {port} 0xffff flowid 1:1")


def beyond_link(name, link_bytes_per_s, partitions, start_writer):
    """Most of what the writer sends must pass the database. Its rate depends on the machine, and is only reported."""
    cluster = new_cluster(name)
    cap_database(cluster, link_bytes_per_s)
    cluster.start()
    leader = cluster.leader()
    create(leader.address, "t", partitions)
    rate = write_rate(start_writer(leader.address), after_s=6)
    metrics = leader.metrics()
    same("fallbacks to the database", 0, metrics.sum("cluster_bulk_fallbacks_total"))
    uploaded, journaled = metrics.sum("cluster_bulk_bytes_total"), metrics.sum("cluster_group_bytes_sum")
    cluster.kill()
    run(UNCAP)
    share = f"{uploaded / (uploaded + journaled):.0%} went past the database"
    check(uploaded > 4 * journaled, f"only {share}")
    link = f"the link of {link_bytes_per_s / MB:.1f} MB/s"
    return f"{rate / MB:.1f} MB/s, {rate / link_bytes_per_s:.1f} times {link}; {share}"


def bulk():
    return beyond_link("bulk", DATABASE_BYTES_PER_S, 4, lambda to: helper("bulk-writer", "write", to, "t", 1e9, 16))


def defaults():
    def start_writer(address):
        process = Process("default-writer", java("conformance.Writer", address, "t", "20"))
        process.start()
        return process

    return beyond_link("defaults", 4 << 20, 48, start_writer)


def commit_times(producer, seconds):
    times, end = [], time.monotonic() + seconds
    while time.monotonic() < end:
        producer.begin_transaction()
        producer.produce("small", b"x" * 100, partition=0)
        producer.flush(WAIT_S)
        began = time.perf_counter()
        producer.commit_transaction(WAIT_S)
        times.append(time.perf_counter() - began)
    return times


def latency():
    cluster = new_cluster("latency", "cluster.checkpoint_interval_ms=60000")
    cap_database(cluster, SLOW_DATABASE_BYTES_PER_S)
    relay, leader = through_relay(cluster, BUCKET, delay_s=BUCKET_DELAY_S), cluster.members[0]
    leader.start()
    for topic, partitions in (("small", 1), ("t", 4)):
        create(leader.address, topic, partitions)
    producer = Producer({"bootstrap.servers": leader.address, "transactional.id": "small", "linger.ms": 0})
    producer.init_transactions(WAIT_S)
    commit_times(producer, 3)
    alone, beside, rates = [], [], []
    for number in range(3):
        alone += commit_times(producer, 6)
        words = ["write", leader.address, "t", BESIDE_BYTES_PER_S / WRITERS, 10]
        writers = [helper(f"latency-writer-{number}-{index}", *words) for index in range(WRITERS)]
        time.sleep(3)
        beside += commit_times(producer, 6)
        rates.append(sum(write_rate(writer, after_s=3) for writer in writers))
    uploaded = leader.metrics().sum("cluster_bulk_bytes_total")
    leader.kill()
    relay.kill()
    run(UNCAP)
    without, with_bulk = (statistics.quantiles(times, n=100)[98] * 1000 for times in (alone, beside))
    load = f"beside {min(rates) / MB:.0f} MB/s"
    figures = f"p99 {without:.1f} ms alone, {with_bulk:.1f} ms {load}: {with_bulk / without:.2f} times"
    is_bulk = min(rates) >= 5 * SLOW_DATABASE_BYTES_PER_S and uploaded > 20 * BESIDE_BYTES_PER_S
    check(with_bulk <= 3 * without and is_bulk, f"{figures}; {uploaded} bytes uploaded")
    return f"{figures}, in {len(alone)} and {len(beside)} commits"


SCENARIOS = {scenario.__name__: scenario for scenario in (racks, spread, readers, bulk, defaults, latency)}
for scenario in sys.argv[1:] or SCENARIOS:
    print(f"pass {scenario}: {SCENARIOS[scenario]()}", flush=True)
