"""The scenarios. Each writes one topic, which all clients read."""

import os
import re
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path

import connectors
from checks import WAIT_S, CheckFailed, until
from clients import CLIENTS, Client, Commits
from confluent_kafka.admin import ResourceType
from frameworks.process import Process
from frameworks.scenarios import CACHE, WORK, check, each_once, same
from launch import ENVIRONMENT, Broker, reserve_port
from members import Cluster, Member, Metrics, new_cluster
from topic import LARGE_BYTES, STRETCH_BYTES, Topic, Transaction, keys, stored_batches

SUITES = Path(__file__).parent.parent
READERS = Path(__file__).with_name("readers")
CHOSEN = [client for client in CLIENTS if client.name in os.environ["CLIENTS"].split()]
HIDING = {"isolation.level": "read_committed"}
COMPACT_NOW = {"cleanup.policy": "compact", "max.compaction.lag.ms": "1", "min.cleanable.dirty.ratio": "0"}
DAY_MS = "86400000"
LAST_GAP = 1_000
COMPACT_NO_MORE = dict.fromkeys(("segment.ms", "min.compaction.lag.ms", "max.compaction.lag.ms"), DAY_MS)
# The value of a marker is its version, which is zero, and the coordinator's epoch.
MARKER = re.compile(r"\\x00\\x00.+")
QUIET_S = 2
# A client must be refused this often, and may meanwhile send so many requests of any kind in a second.
REFUSALS = 3
MAX_REQUEST_RATE = 30


def reader_command(name: str, broker: str, topic: str, group: str, rack: str) -> list[str | Path]:
    words = [broker, topic, group, rack]
    classes = f"{CACHE}/isolation/{name}:{WORK}/{name}-lib/*"
    # A killed JVM leaves its temporary files.
    java = [*os.environ["JVM"].split(), f"-Djava.io.tmpdir={WORK}", "-cp", classes]
    console = ["--bootstrap-server", broker, "--topic", topic, "--group", group]
    console += ["--formatter-property", "print.offset=true", "--command-property", f"client.rack={rack}"]
    match name:
        case "java-3" | "java-4" | "spring" | "streams" | "flink":
            return [*java, "conformance.Reader", *words]
        case "connect":
            return [*java, *connectors.sink(*words)]
        case "mirror-maker":
            return [*java, *connectors.mirror(*words)]
        case "console":
            return [*java, "org.apache.kafka.tools.consumer.ConsoleConsumer", *console, "--from-beginning"]
        case "console-share":
            return [*java, "org.apache.kafka.tools.consumer.ConsoleShareConsumer", *console]
        case "spark":
            job = [f"@{SUITES}/clients/spark/jvm.options", "conformance.Job", broker, topic, WORK / group, rack]
            return ["env", "SPARK_LOCAL_IP=127.0.0.1", *java, *job]
        case "kcat":
            settings = ["-X", "auto.offset.reset=earliest", "-X", f"client.rack={rack}"]
            return ["kcat", "-b", broker, *settings, "-u", "-q", "-f", r"Offset:%o\t%s\n", "-G", group, topic]
        case "kafkajs" | "confluent-js":
            return ["env", f"NODE_PATH={CACHE}/{name}/app/node_modules", "node", READERS / "read.js", name, *words]
        case "franz-go" | "sarama" | "kafka-go":
            return [CACHE / "isolation/go", name, *words]
    stack = {"quix": "last-tombstone", "faust": "last-tombstone", "aiokafka": "aiokafka"}.get(name, "librdkafka")
    return [CACHE / stack / "venv/bin/python", READERS / "read.py", name, *words]


class Reader:
    """A running client in a new group."""

    def __init__(self, client: Client, topic: Topic, purpose: str, rack: str = "") -> None:
        self.client, self.topic = client, topic
        self.group = f"{topic.name}-{purpose}-{client.name}"
        if client.name == "console-share":
            # Like the other readers, it relies on the topic to hide aborted records.
            configs = {"share.auto.offset.reset": "earliest", "share.isolation.level": "read_uncommitted"}
            topic.configure(ResourceType.GROUP, self.group, configs)
        rack = rack if client.can_name_rack else ""
        self.process = Process(self.group, reader_command(client.name, topic.address, topic.name, self.group, rack))
        self.process.start()

    def version(self) -> str:
        if self.client.name == "kcat":
            said = subprocess.check_output(["kcat", "-V"], text=True)
            return "kcat {} librdkafka {}".format(*re.findall(r"Version (\S+) .*librdkafka (\S+)", said)[0])
        if (jars := WORK / f"{self.client.name}-lib").exists():
            names = ("spring-kafka", "spark-sql_2.13", "flink-core", "kafka-clients")
            found = (jar for name in names for jar in jars.glob(f"{name}-[0-9]*.jar"))
            return " ".join(" ".join(jar.stem.rsplit("-", 1)) for jar in found)
        return str(re.findall(r"^version (.*)$", self.process.output(), re.MULTILINE)[0].strip())

    def records(self) -> list[tuple[int, str]]:
        self.process.check_alive()
        lines = re.findall(r"^Offset:(\d+)\t(.*)\n", self.process.output(), re.MULTILINE)
        return [(int(offset), value) for offset, value in lines]

    def markers(self) -> list[int]:
        return [offset for offset, value in self.records() if MARKER.fullmatch(value)]

    def has_reached(self, offset: int) -> bool:
        return any(seen >= offset for seen, _ in self.records())

    def verify(self, expected: Mapping[int, str]) -> None:
        """Compares all that it has shown."""
        shown = self.records()
        if self.client.shows_markers:
            # A placeholder has the offset of an aborted record.
            known = {*self.topic.markers, *self.topic.aborted}
            check(set(self.markers()) <= known, "it shows a marker that was not written")
            same("the markers, each once", sorted(set(self.markers())), self.markers())
            shown = [(offset, value) for offset, value in shown if not MARKER.fullmatch(value)]
        each_once("the records", sorted(expected.items()), shown)


class Verdicts:
    """The clients of one scenario. One that fails is left out of the further steps, and the others go on."""

    def __init__(self) -> None:
        self.failures: dict[Client, str] = {}
        self.notes: dict[Client, list[str]] = {client: [] for client in CHOSEN}

    def each(self, readers: Iterable[Reader], step: Callable[[Reader], object]) -> None:
        for reader in readers:
            try:
                if reader.client not in self.failures:
                    step(reader)
            except CheckFailed as failure:
                self.failures[reader.client] = " ".join(str(failure).split())[:500]

    def eventually(self, readers: list[Reader], what: str, holds: Callable[[Reader], bool]) -> None:
        """All readers share one time limit."""
        end = time.monotonic() + WAIT_S

        def wait(reader: Reader) -> None:
            while not holds(reader):
                if time.monotonic() > end:
                    last = [offset for offset, _ in reader.records()[-1:]]
                    state = f"it has read up to {last} and committed {reader.topic.offset_of(reader.group)}"
                    raise CheckFailed(f"not within {WAIT_S} s: {what}; {state}")
                time.sleep(0.2)

        self.each(readers, wait)

    def expect(self, readers: list[Reader], expected: Callable[[Client], Mapping[int, str]]) -> None:
        self.eventually(readers, "the last record is read", lambda it: it.has_reached(max(expected(it.client))))
        self.each(readers, lambda it: it.verify(expected(it.client)))

    def note(self, reader: Reader, text: str) -> None:
        self.notes[reader.client].append(text)

    def report(self, scenario: str) -> None:
        for client, notes in self.notes.items():
            failure = self.failures.get(client)
            print("FAIL" if failure else "pass", f"{scenario} {client.name}:", failure or "; ".join(notes), flush=True)


def metrics(broker: Broker) -> str:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://{broker.admin_address}/metrics", timeout=WAIT_S) as response:
        return str(response.read().decode())


def aborted_reads(broker: Broker, topic: Topic) -> dict[str, int]:
    """The aborted records that the broker has counted, by client id."""
    series = re.findall(r"^oncelog_aborted_records_read_total\{(.*)\} (\S+)$", metrics(broker), re.MULTILINE)
    counts = [(dict(re.findall(r'(\w+)="([^"]*)"', labels)), round(float(count))) for labels, count in series]
    return {labels["client_id"]: count for labels, count in counts if labels["topic"] == topic.name}


def fetched_bytes(brokers: Sequence[Broker]) -> int:
    return sum(Metrics(metrics(broker)).sum("fetched_bytes_total") for broker in brokers)


def served(member: Broker) -> int:
    return Metrics(metrics(member)).sum("cluster_follower_read_bytes_total")


def lag(broker: Broker, group: str) -> int | None:
    line = rf'^oncelog_group_lag_records\{{group="{group}",to="watermark"\}} (\S+)$'
    found = re.search(line, metrics(broker), re.MULTILINE)
    return round(float(found[1])) if found else None


def read_alone(verdicts: Verdicts, client: Client, topic: Topic, rack: str = "") -> Reader:
    reader = Reader(client, topic, "alone", rack)
    verdicts.expect([reader], lambda _: topic.committed)
    reader.process.end()
    return reader


def await_commits(verdicts: Verdicts, readers: list[Reader], stable_end: int) -> None:
    def has_committed(reader: Reader) -> bool:
        expected = stable_end if reader.client.commits is Commits.POSITION else max(reader.topic.committed) + 1
        has_offset = reader.client.commits not in (Commits.NOTHING, Commits.CHECKPOINT)
        return not has_offset or reader.topic.offset_of(reader.group) == expected

    verdicts.eventually(readers, f"the group commits its offset, with the stable end at {stable_end}", has_committed)


def read_together(verdicts: Verdicts, brokers: Sequence[Broker], still_open: Transaction, rack: str = "") -> None:
    """All clients wait before the open transaction, which is then aborted. A record after it shows that none stalls.

    The first broker is the leader.
    """
    topic, leader = still_open.topic, brokers[0]
    readers = [Reader(client, topic, "together", rack) for client in CHOSEN]
    verdicts.expect(readers, lambda _: topic.committed)
    await_commits(verdicts, readers, still_open.offsets[0])

    still_open.abort()
    topic.begin("late").write(["late"]).commit()
    topic.begin("aborted-late").write(keys("late", 5)).abort()
    verdicts.expect(readers, lambda _: topic.committed)
    await_commits(verdicts, readers, topic.end)

    def has_no_lag(reader: Reader) -> bool:
        return reader.client.commits is Commits.CHECKPOINT or lag(leader, reader.group) == 0

    def conclude(reader: Reader) -> None:
        reader.verify(topic.committed)
        stored = [offset for offset in reader.markers() if offset not in topic.aborted]
        same("the markers that it shows", topic.markers if reader.client.shows_markers else [], stored)
        markers = f" and {len(reader.markers())} markers" if reader.markers() else ""
        summary = [reader.version(), f"{len(topic.committed)} records{markers}", reader.client.commits.value]
        verdicts.notes[reader.client][:0] = summary

    verdicts.eventually(readers, "the group's lag is 0", has_no_lag)
    before = fetched_bytes(brokers)
    check(before > 0, "the brokers have counted no fetched bytes")
    time.sleep(QUIET_S)
    same("the bytes that were fetched again at the end", 0, fetched_bytes(brokers) - before)
    verdicts.each(readers, conclude)
    for reader in readers:
        reader.process.end()
    for broker in brokers:
        same("the aborted records that were counted as read", {}, aborted_reads(broker, topic))


def new_broker(name: str) -> Broker:
    settings = ["topics.compaction_check_interval_ms=200", "topics.compaction_busy_percent=100"]
    return Broker([os.environ["BROKER_BIN"]], WORK / name, WORK / f"{name}.log", settings)


def start_until_end(topic: Topic, level: str) -> Process:
    """Starts a kcat that exits at the end of the partition, and waits for its last committed record."""
    command = ["kcat", "-C", "-b", topic.address, "-t", topic.name, "-e", "-u", "-q", "-X", f"isolation.level={level}"]
    kcat = Process(f"until-end-{level}", command)
    kcat.start()
    until("kcat reads the committed records", lambda: kcat.output().split() == list(topic.committed.values()))
    return kcat


def exit_code(process: Process) -> int | None:
    return process.child.poll() if process.child else None


def aborts(verdicts: Verdicts) -> None:
    with new_broker("aborts") as broker:
        topic = Topic(broker.address, "aborts", HIDING)
        topic.fill(STRETCH_BYTES)
        still_open = topic.open_after_aborted()
        for client in CHOSEN:
            read_alone(verdicts, client, topic)
            # The broker remembers the stretch, and only the first client after a start has to wait for its scan.
            same("the broker's exit code", 0, broker.stop())
            broker.start()
        if not any(client.name == "kcat" for client in CHOSEN):
            read_together(verdicts, [broker], still_open)
            return
        # With read_uncommitted, librdkafka takes the high watermark for the end, and so waits for an open transaction.
        waits, ends = (start_until_end(topic, level) for level in ("read_uncommitted", "read_committed"))
        until("kcat finds the end with read_committed", lambda: exit_code(ends) == 0)
        time.sleep(QUIET_S)
        same("the exit code of kcat with read_uncommitted, before the open transaction", None, exit_code(waits))
        read_together(verdicts, [broker], still_open)
        until("kcat finds the end with read_uncommitted", lambda: exit_code(waits) == 0)


def after_compaction(verdicts: Verdicts, name: str, expires_markers: bool) -> None:
    with new_broker(name) as broker:
        topic = Topic(broker.address, name, HIDING, reuses_producer=expires_markers)
        topic.fill(STRETCH_BYTES)
        # The open transaction gets a segment of its own, so that everything before it can be compacted.
        topic.configure(ResourceType.TOPIC, name, {"segment.ms": "1"})
        still_open = topic.begin("open").write(keys("e", 20))
        topic.forget_replaced()
        expiry = {"delete.retention.ms": "0"} if expires_markers else {}
        topic.configure(ResourceType.TOPIC, name, COMPACT_NOW | expiry)
        # The markers of the first two transactions and of the stretch have no batch left.
        gone = {topic.markers[index] for index in (0, 1, 4)} if expires_markers else set()
        topic.markers = [offset for offset in topic.markers if offset not in gone]

        def is_compacted() -> bool:
            batches = stored_batches(broker.data / f"{name}-0")
            records = sum(it.records for it in batches if not it.is_marker)
            return (
                Metrics(metrics(broker)).sum("compaction_removed_bytes_total") >= STRETCH_BYTES
                and records == len(topic.committed) + len(still_open.offsets)
                and [it.offset for it in batches if it.is_marker and it.records] == topic.markers
                and any(it.records == 0 for it in batches)
            )

        until("compaction has left the last committed records, their markers and an empty batch", is_compacted)
        topic.configure(ResourceType.TOPIC, name, COMPACT_NO_MORE)
        read_together(verdicts, [broker], still_open)


def follower(verdicts: Verdicts) -> None:
    cluster = Cluster(os.environ["BROKER_BIN"], WORK / "follower")
    for member in cluster.members:
        member.settings.append(f"cluster.rack=r{member.node}")
    cluster.start()
    leader, near = cluster.leader(), cluster.followers()[0]
    topic = Topic(leader.address, "follower", HIDING)
    topic.fill(STRETCH_BYTES)
    still_open = topic.open_after_aborted()
    cluster.await_whole()

    def check_source(client: Client) -> None:
        from_leader, from_follower = fetched_bytes([leader]), served(near)
        reader = read_alone(verdicts, client, topic, f"r{near.node}")
        from_leader = fetched_bytes([leader]) - from_leader
        values = sum(map(len, topic.committed.values()))
        if client.can_name_rack:
            # The follower publishes its count only from time to time.
            verdicts.eventually([reader], "the follower has sent it", lambda _: served(near) - from_follower > values)
            verdicts.each([reader], lambda _: same("the bytes from the leader", 0, from_leader))
            verdicts.note(reader, f"{served(near) - from_follower} bytes from the follower and none from the leader")
        else:
            verdicts.each([reader], lambda _: check(from_leader > values, f"only {from_leader} bytes from the leader"))
            verdicts.note(reader, "it reads from the leader only")

    for client in CHOSEN:
        check_source(client)
    read_together(verdicts, [leader, near], still_open, f"r{near.node}")
    cluster.kill()


def await_checkpoint(broker: Member) -> None:
    """An idle leader takes no checkpoints, so it is given changes. The time of the last one is rounded."""
    topic, after_s = Topic(broker.address, "changes", {}), time.time() + 1

    def is_taken() -> bool:
        topic.begin("change").write(["change"]).commit()
        return broker.metrics().sum("cluster_checkpoint_timestamp_seconds") > after_s

    until("a checkpoint has all that was written", is_taken)


def stalled(verdicts: Verdicts) -> None:
    """Each client has a topic whose first segment is cached, and whose second one is only in the bucket."""
    environment, port = new_cluster(), reserve_port()
    bucket_port = environment["ONCELOG_CLUSTER__BUCKET_ENDPOINT"].rpartition(":")[2]
    environment["ONCELOG_CLUSTER__BUCKET_ENDPOINT"] = f"http://127.0.0.1:{port}"
    command = [sys.executable, f"{SUITES}/capacity/helpers.py", "relay", "127.0.0.1", str(port), bucket_port, "0"]
    settings = ["cluster.lease_ms=30000", "cluster.checkpoint_interval_ms=1000"]
    broker = Member(1, os.environ["BROKER_BIN"], WORK / "stalled", settings, environment)

    def refusals() -> int:
        return broker.metrics().sum("request_errors_total", 'api="Fetch"')

    def read_through_stall(reader: Reader) -> None:
        def is_through() -> bool:
            return reader.has_reached(max(reader.topic.committed))

        # ShareFetch only waits. Spark prints nothing until it has a whole batch.
        is_refused, before = reader.client.commits is not Commits.NOTHING, refusals()
        until("it needs the bucket", lambda: reader.has_reached(0) or refusals() > before)
        began, requests = time.monotonic(), broker.metrics().sum("requests_total")
        if is_refused:
            until(f"it is refused {REFUSALS} times", lambda: refusals() >= before + REFUSALS or is_through())
        time.sleep(QUIET_S)
        rate = (broker.metrics().sum("requests_total") - requests) / (time.monotonic() - began)
        check(rate < MAX_REQUEST_RATE, f"it sends {rate:.0f} requests a second")
        check(not is_through(), "the last record needed no download")
        verdicts.note(reader, f"{reader.version()}; {refusals() - before} refusals; {rate:.1f} requests a second")

    with Process("bucket", command) as bucket:
        until("the relay listens", lambda: "listening" in bucket.output())
        with broker:
            topics = {client: Topic(broker.address, f"stalled-{client.name}", {"segment.ms": "1"}) for client in CHOSEN}
            for topic in topics.values():
                for name in ("cached", "cold"):
                    topic.begin(name).write(keys(name, 20)).commit()
                # With this much, a log gets a recovery point, and a start downloads only its end.
                topic.begin("last").write(keys("last", 3), LARGE_BYTES).commit()
            until("every log has a recovery point", lambda: broker.metrics().sum("checkpoint_debt_bytes") < LARGE_BYTES)
            await_checkpoint(broker)
        # A start empties the cache.
        with broker:
            for client, topic in topics.items():
                consume = ["consume", topic.name, "--max-records", "1", "--bootstrap", broker.address]
                subprocess.run([*broker.program, *consume], env=ENVIRONMENT, check=True, capture_output=True)
                bucket.pause()
                try:
                    reader = Reader(client, topic, "alone")
                    verdicts.each([reader], read_through_stall)
                finally:
                    bucket.resume()
                verdicts.expect([reader], lambda _, topic=topic: topic.committed)
                reader.process.end()


def leave_gap(topic: Topic, program: list[str | Path], offsets: int, environment: Mapping[str, str]) -> None:
    """The command marks the data as restored, although the topic has lost nothing."""
    subprocess.run([*program, "--gap", str(offsets)], env=environment, check=True, capture_output=True)
    topic.markers.append(topic.end + offsets)
    topic.end += offsets + 1


def cross_gaps(verdicts: Verdicts, brokers: Sequence[Broker], topic: Topic, width: int, rack: str = "") -> None:
    """The clients cross a gap between records, and wait after another one at the end. The first broker leads."""
    readers = [Reader(client, topic, "gaps", rack) for client in CHOSEN if client.widest_gap == width]
    verdicts.expect(readers, lambda _: topic.committed)
    await_commits(verdicts, readers, topic.end)

    def is_quiet() -> bool:
        before = fetched_bytes(brokers)
        time.sleep(QUIET_S)
        return fetched_bytes(brokers) == before

    def lags_little(reader: Reader) -> bool:
        """One that commits after its last record has a commit marker before it."""
        found = lag(brokers[0], reader.group)
        return found in (0, 1) or reader.client.commits is Commits.CHECKPOINT

    until("no client fetches the last marker again and again", is_quiet)
    verdicts.eventually(readers, "the broker leaves the gap out of the group's lag", lags_little)
    topic.begin("late").write(["late"]).commit()
    verdicts.expect(readers, lambda _: topic.committed)
    for reader in readers:
        verdicts.each([reader], lambda it: verdicts.note(it, f"{it.version()}; {len(topic.committed)} records"))
        reader.process.end()


def gaps(verdicts: Verdicts, name: str) -> None:
    for width in sorted({client.widest_gap for client in CHOSEN}):
        if name == "gaps-follower":
            gaps_from_follower(verdicts, width)
        else:
            gaps_from_node(verdicts, name, width)


def gaps_from_node(verdicts: Verdicts, name: str, width: int) -> None:
    broker = new_broker(f"{name}-{width}")
    broker.settings.append("topics.retention_check_interval_ms=200")
    with broker:
        topic, folder = Topic(broker.address, name, {}), broker.data / f"{name}-0"
        for part, offsets in (("first", width), ("second", LAST_GAP)):
            topic.begin(part).write(keys("a", 20) + keys(part, 5)).commit()
            broker.stop()
            leave_gap(topic, [*broker.program, "mark-restored", broker.data], offsets, broker.environment)
            broker.start()
        if name == "gaps-compacted":
            topic.forget_replaced()
            topic.configure(ResourceType.TOPIC, name, COMPACT_NOW | {"delete.retention.ms": "0"})
        elif name == "gaps-expired":
            # Only the segment before the first gap can go, so the log then begins with that gap.
            first, *rest = sorted(folder.glob("*.log"))
            topic.committed = {at: value for at, value in topic.committed.items() if at >= int(rest[0].stem)}
            kept_bytes = sum(it.stat().st_size for it in rest[1:])
            topic.configure(ResourceType.TOPIC, name, {"retention.bytes": str(kept_bytes)})
            until("the first segment is gone", lambda: not first.exists())
            topic.configure(ResourceType.TOPIC, name, {"retention.bytes": "-1"})

        def has_only_its_records() -> bool:
            return sum(it.records for it in stored_batches(folder) if not it.is_marker) == len(topic.committed)

        until("the log has only the expected records", has_only_its_records)
        topic.configure(ResourceType.TOPIC, name, COMPACT_NO_MORE)
        cross_gaps(verdicts, [broker], topic, width)


def gaps_from_follower(verdicts: Verdicts, width: int) -> None:
    cluster = Cluster(os.environ["BROKER_BIN"], WORK / f"gaps-follower-{width}")
    for member in cluster.members:
        member.settings.append(f"cluster.rack=r{member.node}")
    cluster.start()
    first = cluster.leader()
    topic = Topic(first.address, "gaps-follower", {})
    for part, offsets in (("first", width), ("second", LAST_GAP)):
        topic.begin(part).write(keys(part, 20)).commit()
        cluster.kill()
        environment = {**first.environment, "ONCELOG_DATA_DIR": str(WORK / "scratch")}
        leave_gap(topic, [*first.program, "cluster", "restore", "--skip-leader-check"], offsets, environment)
        cluster.start()
    leader, near = cluster.leader(), cluster.followers()[0]
    cross_gaps(verdicts, [leader, near], topic, width, f"r{near.node}")
    if any(client.can_name_rack and client.widest_gap == width for client in CHOSEN):
        until("the follower has sent records", lambda: served(near) > sum(map(len, topic.committed.values())))
    cluster.kill()


def ordinary(verdicts: Verdicts) -> None:
    with new_broker("ordinary") as broker:
        topic = Topic(broker.address, "ordinary", {})
        topic.fill(STRETCH_BYTES // 100)
        topic.begin("late").write(["late"]).commit()
        readers = [Reader(client, topic, "together") for client in CHOSEN]
        verdicts.expect(readers, lambda client: topic.written if client.uncommitted_as else topic.committed)

        def is_counted(reader: Reader) -> bool:
            pattern = reader.client.uncommitted_as
            counts = [count for name, count in aborted_reads(broker, topic).items() if re.fullmatch(pattern, name)]
            return counts == [len(topic.aborted)]

        careless = [reader for reader in readers if reader.client.uncommitted_as]
        verdicts.eventually(careless, f"the metric counts {len(topic.aborted)} records", is_counted)
        for reader in readers:
            count = f"{len(topic.aborted)} aborted records, all counted" if reader in careless else "no aborted record"
            verdicts.note(reader, count)
            reader.process.end()
        patterns = "|".join(reader.client.uncommitted_as for reader in careless)
        others = [name for name in aborted_reads(broker, topic) if not re.fullmatch(patterns, name)]
        same("other clients in the metric", [], others)


SCENARIOS: dict[str, Callable[[Verdicts], None]] = {
    "aborts": aborts,
    "compacted": lambda verdicts: after_compaction(verdicts, "compacted", expires_markers=False),
    "expired": lambda verdicts: after_compaction(verdicts, "expired", expires_markers=True),
    "follower": follower,
    "stalled": stalled,
    "ordinary": ordinary,
    "gaps": lambda verdicts: gaps(verdicts, "gaps"),
    "gaps-compacted": lambda verdicts: gaps(verdicts, "gaps-compacted"),
    "gaps-expired": lambda verdicts: gaps(verdicts, "gaps-expired"),
    "gaps-follower": lambda verdicts: gaps(verdicts, "gaps-follower"),
}


def main() -> int:
    has_failed = False
    for name in sys.argv[1:]:
        verdicts = Verdicts()
        try:
            SCENARIOS[name](verdicts)
        except CheckFailed as failure:
            verdicts.failures = dict.fromkeys(CHOSEN, str(failure)) | verdicts.failures
        verdicts.report(name)
        has_failed |= bool(verdicts.failures)
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
