"""Share groups as queues, and values that a schema registry describes.

--cluster   three brokers, whose leader is killed
--kills N   how often the broker is killed while a Java worker gives jobs up
"""

import json
import random
import subprocess
import time
from collections import Counter

import pytest
from checks import WAIT_S, until
from confluent_kafka import AcknowledgeType, Producer, ShareConsumer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.serialization import MessageField, SerializationContext
from frameworks.apicurio import Registry
from frameworks.broker import Client, Record, servers
from frameworks.process import Process
from frameworks.scenarios import check, each_once, same
from harness.toolchains import CONFORMANCE, shell
from launch import ENVIRONMENT
from members import Cluster
from queues.operator_tools import console, metric, oncelog
from queues.serializers import ORDER, avro, check_encoding, json_schema, protobuf, reasons

KINDS = ["good"] * 6 + ["rejected"] * 3 + ["failing"]
STATES = 10
AVRO_COPY = '{"id": 8, "reason": "broken"}\n'
PROTOBUF_COPY = 'id: 8 reason: "broken"\n'
JAVA_SERDES = [
    ("apicurio-avro", "io.apicurio.registry.serde.avro.AvroKafka", AVRO_COPY),
    ("apicurio-protobuf", "io.apicurio.registry.serde.protobuf.ProtobufKafka", PROTOBUF_COPY),
    ("confluent-avro", "io.confluent.kafka.serializers.KafkaAvro", AVRO_COPY),
    ("confluent-protobuf", "io.confluent.kafka.serializers.protobuf.KafkaProtobuf", PROTOBUF_COPY),
]


@pytest.fixture
def start(frameworks, program, new_database, tmp_path, pytestconfig):
    def start(name, *settings):
        if pytestconfig.option.cluster:
            shared = new_database().settings(tmp_path / f"{name}-bucket")
            broker = Client(Cluster(program, tmp_path / name, [*shared, *settings], ENVIRONMENT))
        else:
            broker = Client(servers(name, settings))
        broker.start()
        return broker

    return start


def lags(broker, group):
    shown = json.loads(oncelog(broker, "group", "show", group, "--json"))
    return {row["partition"]: (row["lag"], row["lag_to_end"]) for row in shown["offsets"]}


def test_poison_jobs_have_one_dead_letter_each_and_are_sent_back_once(start, toolchains, seed, pytestconfig):
    java = toolchains.java("queues/classes", CONFORMANCE / "queues/src", "java")
    dice, jobs, broker, kills = random.Random(seed), [], start("broker"), pytestconfig.option.kills
    broker.create("jobs", 3)
    broker.create("dlq.jobs", 2, {"errors.deadletterqueue.group.enable": "true"})
    letters = ["errors.deadletterqueue.topic.name=dlq.jobs", "errors.deadletterqueue.copy.record.enable=true"]
    oncelog(broker, "group", "set", "workers", "share.auto.offset.reset=earliest", *letters)
    # After a restart, the worker joins again at its next heartbeat.
    oncelog(broker, "group", "set", "workers", "share.heartbeat.interval.ms=200")
    worker = Process("worker", [*java, "conformance.Worker", broker.address])
    worker.start()
    producer = Producer({"bootstrap.servers": broker.address, "enable.idempotence": True, "log_level": 0,
                         "reconnect.backoff.max.ms": 100})  # fmt: skip

    def accepted():
        return {line.split()[1] for line in worker.output().splitlines() if line.startswith("accepted ")}

    interrupted = 0
    for _ in range(kills):
        before = len(accepted())
        for _ in range(400):
            jobs.append(f"{dice.choice(KINDS)}-{len(jobs)}")
            producer.produce("jobs", jobs[-1], partition=len(jobs) % 3)
        same("jobs that were not sent", 0, producer.flush(WAIT_S))
        # The kill must meet the worker at work, so this polls faster than `until`.
        end = time.monotonic() + WAIT_S
        while len(accepted()) == before:
            worker.check_alive()
            check(time.monotonic() < end, f"the worker has stopped: {worker.tail()}")
            time.sleep(0.002)
        time.sleep(dice.uniform(0, 0.02))
        victim = broker.leader
        victim.kill()
        interrupted += len(accepted()) < sum(job.startswith("good") for job in jobs)
        if broker.cluster:
            broker.cluster.leader(other_than=victim)
            victim.spawn()
            broker.cluster.await_whole()
        else:
            victim.start()
    until("all jobs are done", lambda: set(lags(broker, "workers").values()) == {(0, 0)})
    worker.kill()
    check(interrupted >= kills / 2, f"only {interrupted} kills met unfinished work")
    poisoned = sorted(job for job in jobs if not job.startswith("good"))
    for isolation in ("read_committed", "read_uncommitted"):
        each_once("dead letters", poisoned, sorted(it.value.decode() for it in broker.read("dlq.jobs", isolation)))
    same("accepted jobs", set(jobs) - set(poisoned), accepted())
    for expected in (len(poisoned), 0):
        report = json.loads(oncelog(broker, "group", "redrive", "workers", "--json"))
        same("jobs sent back", expected, report["records"])
    same("jobs after the redrive", Counter(jobs + poisoned), Counter(it.value.decode() for it in broker.read("jobs")))


def kafkas_lags(broker):
    tool = shell('kafka_jars; printf "%s\\n" "${java[@]}" -cp "$kafka/*"')
    tool += ["org.apache.kafka.tools.consumer.group.ShareGroupCommand"]
    flags = ["--bootstrap-server", broker.address, "--describe", "--all-groups", "--offsets"]
    done = subprocess.run([*tool, *flags], capture_output=True, text=True, check=True)
    found, heading = {}, []
    for cells in filter(None, map(str.split, done.stdout.splitlines())):
        if cells[0] == "GROUP":
            heading = cells
        elif cells[0].startswith("state-"):
            row = dict(zip(heading, cells, strict=True))
            found.setdefault(row["GROUP"], {})[int(row["PARTITION"])] = int(row["LAG"])
    return found


def random_state(broker, name, dice):
    """Leaves records done, released, locked and unread, some of them aborted. Returns the members."""
    broker.create(name, 2)
    level = dice.choice(["read_committed", "read_uncommitted"])
    settings = ["share.auto.offset.reset=earliest", "share.record.lock.duration.ms=600000"]
    oncelog(broker, "group", "set", name, *settings, f"share.isolation.level={level}")

    def write(commit):
        broker.write(name, [Record(n % 2, None, b"job") for n in range(dice.randrange(2, 60))], commit)

    members = []
    for verdicts in ([], [AcknowledgeType.ACCEPT] * 5 + [AcknowledgeType.REJECT, AcknowledgeType.RELEASE]):
        if not verdicts and dice.random() < 0.3:
            continue
        write(commit=dice.random() < 0.5)
        write(commit=True)
        client = {"bootstrap.servers": broker.address, "group.id": name, "log_level": 0}
        members.append(member := ShareConsumer({**client, "share.acknowledgement.mode": "explicit"}))
        member.subscribe([name])
        taken = []
        until("a member has records", lambda member=member, taken=taken: taken.extend(member.poll(0.5)) or taken)
        if verdicts:
            for message in taken:
                member.acknowledge(message, dice.choice(verdicts))
            member.commit_sync()
    if dice.random() < 0.7:
        write(commit=True)
    return members


def test_lag_agrees_in_kafkas_tool_the_command_the_console_and_the_metrics(start, seed):
    dice, broker = random.Random(seed), start("broker")
    groups = {f"state-{number}": random_state(broker, f"state-{number}", dice) for number in range(STATES)}
    kafkas, beyond_start = kafkas_lags(broker), 0
    same("groups that Kafka's tool lists", set(groups), set(kafkas))
    for group, expected in kafkas.items():
        same(f"group show {group}", {at: (it, it) for at, it in expected.items()}, lags(broker, group))
        rows = console(broker, f"groups/{group}")["offsets"]
        same(f"the console's {group}", expected, {row["partition"]: row["lag_stable"] for row in rows})
        series = f'oncelog_group_lag_records{{group="{group}",to="watermark"}}'
        same(f"the metric of {group}", sum(expected.values()), metric(broker, series))
        beyond_start += any(row["high_watermark"] - row["committed_offset"] != row["lag_stable"] for row in rows)
    check(beyond_start, "no state has records that are done above its start offset")
    for member in (member for members in groups.values() for member in members):
        member.close()


@pytest.fixture
def registry(start, toolchains):
    """It needs Java 21."""
    apicurio = toolchains.jars("apicurio")
    shell('unpack_once "$1"', apicurio)
    registry = Registry(apicurio, start("registry-storage").address)
    registry.start()
    return registry


def test_java_serializers_are_decoded_and_their_deserializers_read_an_edited_copy(start, toolchains, registry):
    broker = start("broker", f"console.schema_registry={registry.url}")
    sources = CONFORMANCE / "queues/serdes"
    for topic, classes, expected in JAVA_SERDES:
        maker = topic.partition("-")[0]
        java = toolchains.java(f"queues/{maker}", sources, f"queues/{maker}-serdes", sources / maker / "pom.xml")
        command = [*java, "conformance.Serdes", registry.url, topic, classes]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as serdes:
            broker.create(topic, 1)
            broker.write(topic, [Record(0, None, bytes.fromhex(serdes.stdout.readline()))])

            def shown(topic=topic):
                return console(broker, f"topics/{topic}/partitions/0/records/0")["value"]

            until(f"the console has the schema of {topic}", lambda: "not responded yet" not in str(shown()))
            value = shown()
            decoded = value["schema"]["decoded"] or pytest.fail(f"{topic}: {value}")
            same(f"{topic} in the console", {"id": 7, "reason": "late"}, json.loads(decoded["text"]))
            decoded["text"] = '{"id": 8, "reason": "broken"}'
            console(broker, f"topics/{topic}/records", {"value": value})
            same(f"the copy in {topic}", expected, serdes.communicate(broker.read(topic)[1].value.hex(), WAIT_S)[0])


def test_schemas_of_a_registry_decode_and_encode_values(start, registry):
    broker = start("broker", f"console.schema_registry={registry.url}")
    # The registry sometimes loses a response with the status 404. The client asks again only if it has a timeout.
    client = SchemaRegistryClient({"url": registry.url, "timeout": 20})
    formats = {"Avro": avro, "Protobuf": protobuf, "JSON Schema": json_schema}
    for name, make in formats.items():
        topic = make.__name__
        value, meaning, deep = make(client, SerializationContext(topic, MessageField.VALUE))
        flawed = {"cut off": value[:-3], "nested deeper": deep, "larger than 1 MiB": value + bytes(1 << 20)}
        broker.create(topic, 1, {"max.message.bytes": "2000000"})
        for bytes_ in (value, *flawed.values()):
            broker.write(topic, [Record(0, None, bytes_)], settings={"message.max.bytes": 2_000_000})

        def page(query="", topic=topic):
            items = console(broker, f"topics/{topic}/records?from=oldest&view=committed{query}")["items"]
            return [item["value"]["schema"] for item in items]

        until(f"the console has the schema of {topic}", lambda: "not responded yet" not in str(page()))
        shown, *others = page()
        decoded = shown["decoded"] and json.loads(shown["decoded"]["text"])
        same(f"{name} in the console", (name, meaning), (shown["format"], decoded))
        printed = oncelog(broker, "consume", topic, "--schema-registry", registry.url, "--max-records", "1")
        same(f"{name} from consume", meaning, json.loads(printed))
        for why, schema, label in zip(flawed, others, reasons(broker, topic, registry.url)[1:], strict=True):
            check(why in schema["error"] and why in label, f"{name}, {why}: {schema}, {label}")
        check_encoding(broker, client, registry.url, topic, value, meaning)
        # Only the decoded value has this number as text.
        same(f"{name} in a search", [shown], page(f"&search=id%22:{ORDER['id']}")[:1])
    registry.kill()
    labels = reasons(broker, "avro", registry.url)
    check(len(labels) == 4 and "cannot be reached" in labels[0], f"without the registry: {labels}")
