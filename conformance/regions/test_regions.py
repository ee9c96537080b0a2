"""Follows docs/guide/second-region.md as it stands, with two regions that each have a PostgreSQL and an S3 server.

Transfers run while rclone copies the bucket. After a rehearsal, the first region is cut off in the middle of a copy,
and the second takes over. No transfer may have one leg, and none may be lost that `cluster replica` has vouched for.
The way back, and a move of the bucket under running brokers, must lose nothing.
"""

import contextlib
import datetime
import os
import random
import re
import subprocess
import textwrap
import threading
import time

from checks import until
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from frameworks.scenarios import WORK, check
from harness.toolchains import CONFORMANCE, shell
from launch import ENVIRONMENT, TIMEOUT_S, Process
from members import Member, new_cluster

GUIDE = CONFORMANCE.parent / "docs/guide/second-region.md"
BUCKET = "ONCELOG_CLUSTER__BUCKET"
LEGS = ("debits", "credits")
SETTINGS = {
    "ONCELOG_CLUSTER__CHECKPOINT_INTERVAL_MS": "2000",
    "ONCELOG_CLUSTER__CACHE_BYTES": "200000000",
    "ONCELOG_CLUSTER__DATABASE_REPLICATION": "none",
    "ONCELOG_CREATE_TOPICS": "debits:1,credits:1",
}
# The test server's identity that can only read and list.
READER = {"AWS_ACCESS_KEY_ID": "AKIAREADER81C0", "AWS_SECRET_ACCESS_KEY": "s3-secret-reader-52e7"}


class Region:
    """A database server and an S3 server. The name is that of its remote in rclone."""

    def __init__(self, name, stack):
        self.name = name
        [tool] = shell('"$0/back-ends/install"; find_tool back-ends; echo "$tool"')
        command = [tool, "serve", "--no-standby", "--minutes", "30"]
        self.servers = stack.enter_context(Process(command, WORK / f"{name}.log"))

    def cluster(self):
        """Returns the settings of a cluster with an empty database and an empty prefix."""
        until(
            f"the servers of the {self.name} region", lambda: "# The servers stop" in self.servers.output(), TIMEOUT_S
        )
        script = WORK / f"{self.name}.sh"
        script.write_text("".join(re.findall(r"^export .*\n", self.servers.output(), re.MULTILINE)))
        return new_cluster(script) | SETTINGS

    def remote(self, settings):
        own = {
            "TYPE": "s3",
            "PROVIDER": "Other",
            "ENDPOINT": settings["ONCELOG_CLUSTER__BUCKET_ENDPOINT"],
            "ACCESS_KEY_ID": settings["AWS_ACCESS_KEY_ID"],
            "SECRET_ACCESS_KEY": settings["AWS_SECRET_ACCESS_KEY"],
        }
        return {f"RCLONE_CONFIG_{self.name.upper()}_{key}": value for key, value in own.items()}

    def path(self, settings):
        return settings[BUCKET].replace("s3://", f"{self.name}:")


def follow(section, number, environment, **values):
    """Runs a block of the guide, with these values for its placeholders. Returns the exit code and the output."""
    text = GUIDE.read_text().partition(f"\n## {section}\n")[2].partition("\n## ")[0]
    block = textwrap.dedent(re.findall(r"^ *```sh\n(.*?)^ *```", text, re.MULTILINE | re.DOTALL)[number])
    script = re.sub(r"^([A-Z]+)=\S+ +#.*$", lambda line: f"{line[1]}='{values[line[1]]}'", block, flags=re.MULTILINE)
    own = {"PATH": f"{WORK / 'bin'}:{os.environ['PATH']}", "ONCELOG_DATA_DIR": str(WORK / "commands")}
    done = subprocess.run(
        ["bash", "-ec", script],
        env=environment | own,
        cwd=WORK,
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )
    return done.returncode, done.stdout + (done.stderr if done.returncode else "")


def followed(section, number, environment, **values):
    code, said = follow(section, number, environment, **values)
    check(code == 0, f"a command under {section!r} fails:\n{said}")
    return said


class Repeated:
    """Does something again and again on a thread."""

    def __init__(self, action, pause_s):
        self.over = threading.Event()
        self.thread = threading.Thread(target=self.go, args=(action, pause_s), daemon=True)
        self.thread.start()

    def go(self, action, pause_s):
        while not self.over.wait(pause_s):
            action()

    def stop(self):
        self.over.set()
        self.thread.join()


class Replication:
    def __init__(self, source, source_settings, target, target_settings):
        # rclone refuses to start with some of the caller's variables, such as AWS_CA_BUNDLE.
        plain = {name: value for name, value in ENVIRONMENT.items() if not name.startswith("AWS_")}
        self.environment = plain | source.remote(source_settings) | target.remote(target_settings)
        self.paths = {"SOURCE": source.path(source_settings), "TARGET": target.path(target_settings)}

    def copy(self):
        """A pass fails if the leader deletes an object that it has listed."""
        code, said = follow("Set it up", 0, self.environment, **self.paths)
        with (WORK / "rclone.log").open("a") as log:
            log.write(said)
        return code == 0

    def rclone(self, verb, *flags, names=None):
        command = ["rclone", verb, *flags, *list(self.paths.values())[: 1 if verb == "lsf" else 2]]
        return subprocess.run(
            command, env=self.environment, input=names, capture_output=True, text=True, check=True
        ).stdout

    def names(self):
        return self.rclone("lsf", "--recursive", "--files-only").split()

    def copy_in_part(self, earlier, dice):
        """Copies all manifests and half of the `earlier` objects, as a pass that is cut short may."""
        arrived = [
            name for name in self.names() if "/checkpoints/" in name or (name in earlier and dice.random() < 0.5)
        ]
        self.rclone("copy", "--checksum", "--files-from", "-", names="\n".join(arrived))


class Bank:
    """Commits transfers, each with one record in each topic, and remembers when each was acknowledged."""

    def __init__(self):
        self.acknowledged = {}
        self.begun = 0
        self.producer = None
        self.work = None

    def open(self, brokers):
        servers = ",".join(broker.address for broker in brokers)
        self.producer = Producer({"bootstrap.servers": servers, "transactional.id": "bank", "log_level": 0})
        self.producer.init_transactions(TIMEOUT_S)
        self.work = Repeated(self.transfer, 0.05)

    def transfer(self):
        self.begun += 1
        # The brokers of a region that is cut off never answer.
        with contextlib.suppress(KafkaException):
            self.producer.begin_transaction()
            for topic in LEGS:
                self.producer.produce(topic, key=str(self.begun), value="x" * 500)
            while not self.commits():
                pass

    def commits(self):
        try:
            self.producer.commit_transaction(5)
        except KafkaException as error:
            if error.args[0].retriable() and not self.work.over.is_set():
                return False
            raise
        self.acknowledged[self.begun] = time.time()
        return True

    def await_transfers(self, count):
        wanted = len(self.acknowledged) + count
        until(f"{count} more transfers", lambda: len(self.acknowledged) >= wanted, TIMEOUT_S, 0.1)

    def close(self):
        self.work.stop()

    def audit(self, broker, before):
        """Checks that the broker has only whole transfers, and all from before a time. Returns those that it lacks."""
        debits, credits_ = (keys_in(broker, topic) for topic in LEGS)
        check(debits == credits_, f"transfers with one leg: {sorted(set(debits) ^ set(credits_))}")
        check(len(debits) == len(set(debits)), "a transfer is there twice")
        vouched = {number for number, at in dict(self.acknowledged).items() if at < before}
        check(
            vouched and vouched <= set(debits), f"of {len(vouched)} transfers, {sorted(vouched - set(debits))} are lost"
        )
        return set(self.acknowledged) - set(debits)


def keys_in(broker, topic):
    settings = {"group.id": "audit", "enable.auto.commit": False, "enable.partition.eof": True, "log_level": 0}
    consumer = Consumer({"bootstrap.servers": broker.address, "isolation.level": "read_committed", **settings})
    consumer.assign([TopicPartition(topic, 0, 0)])
    keys = []
    with contextlib.closing(consumer):
        while (record := consumer.poll(TIMEOUT_S)) is not None and not record.error():
            keys.append(int(record.key()))
    check(
        record is not None and record.error().code() == KafkaError._PARTITION_EOF, f"{topic} cannot be read to its end"
    )
    return keys


def start(name, settings, nodes=1):
    brokers = [Member(node, os.environ["BROKER_BIN"], WORK / name, [], settings) for node in range(1, nodes + 1)]
    for broker in brokers:
        broker.start()
    return brokers


def await_checkpoint(brokers):
    began = time.time()
    name = "cluster_checkpoint_timestamp_seconds"
    until("a checkpoint", lambda: max(broker.metrics().sum(name) for broker in brokers) > began + 1, TIMEOUT_S, 0.2)


def whole_state(said):
    """Returns the time for --at that `cluster replica` has printed, and the time that it vouches for."""
    before = datetime.datetime.fromisoformat(re.search(r"acknowledged before (\S+)", said)[1])
    return re.search(r"--at (\S+)", said)[1], before.timestamp()


def rehearse(bank, second, replica):
    reader = {
        name: value for name, value in replica.items() if name not in (BUCKET, "ONCELOG_CLUSTER__DATABASE")
    } | READER
    at, before = whole_state(followed("Set it up", 1, reader, REPLICA=replica[BUCKET]))
    copy = second.cluster()
    followed("Rehearse", 0, copy, REPLICA=replica[BUCKET], TIME=at, COPY=copy[BUCKET])
    (broker,) = start("rehearsal", copy)
    bank.audit(broker, before)
    broker.stop()
    print("the rehearsal has whole transfers")


def lose_first_region(bank, first, second, dice):
    original, replica = first.cluster(), second.cluster()
    replication = Replication(first, original, second, replica)
    brokers = start("first", original)
    bank.open(brokers)
    bank.await_transfers(20)
    await_checkpoint(brokers)
    until("a first copy", replication.copy, TIMEOUT_S)
    copying = Repeated(replication.copy, 2)
    rehearse(bank, second, replica)
    copying.stop()
    await_checkpoint(brokers)
    earlier = {name for name in replication.names() if "/data/" in name}
    await_checkpoint(brokers)
    replication.copy_in_part(earlier, dice)
    bank.await_transfers(5)
    brokers[0].kill()
    bank.close()

    said = followed("On the day", 0, replica, REPLICA=replica[BUCKET])
    at, before = whole_state(said)
    print(f"the first region is cut off, and its replica says:\n{said}{followed('On the day', 1, replica, TIME=at)}")
    brokers = start("second", replica)
    lost = bank.audit(brokers[0], before)
    check(lost, "the replica has not lagged")
    print(f"{len(lost)} of {len(bank.acknowledged)} transfers are lost, all after that time, and none has one leg")
    for number in lost:
        del bank.acknowledged[number]
    return replica, brokers


def go_back(bank, first, second, settings, brokers):
    home = first.cluster()
    replication = Replication(second, settings, first, home)
    bank.open(brokers)
    until("a first copy", replication.copy, TIMEOUT_S)
    bank.await_transfers(20)
    bank.close()
    brokers[0].stop()
    followed("The way back", 0, settings)
    check(replication.copy(), "the last copy fails")
    said = followed("The way back", 1, home)
    check("fenced nobody" in said, said)
    return home


def move_bucket(bank, first, second, settings):
    """The brokers lose their right to write by a change of their keys."""
    keys = WORK / "keys"
    keys.write_text("".join(f"{name}={settings[name]}\n" for name in READER))
    brokers = start("back", settings | {"ONCELOG_CLUSTER__BUCKET_KEYS_FILE": str(keys)}, nodes=2)
    check(not bank.audit(brokers[0], time.time()), "the way back has lost transfers")
    print("the way back has lost nothing, and has fenced nobody")

    target = second.cluster() | {"ONCELOG_CLUSTER__DATABASE": settings["ONCELOG_CLUSTER__DATABASE"]}
    replication = Replication(first, settings, second, target)
    bank.open(brokers)
    until("a first copy", replication.copy, TIMEOUT_S)
    await_checkpoint(brokers)
    keys.write_text("".join(f"{name}={value}\n" for name, value in READER.items()))
    until("checkpoints stop", lambda: "a checkpoint cannot go on" in brokers[0].get("/readyz", 5), TIMEOUT_S, 0.2)
    check(replication.copy(), "the last copy fails")
    replication.rclone("check")
    for broker in sorted(brokers, key=lambda broker: broker.metrics().leads):
        bank.await_transfers(10)
        broker.stop()
        broker.environment = target
        broker.start()
    bank.await_transfers(10)
    await_checkpoint(brokers)
    bank.close()
    for broker in brokers:
        broker.kill()
    (broker,) = start("moved", target)
    check(not bank.audit(broker, time.time()), "the move of the bucket has lost transfers")
    broker.stop()
    print(f"the bucket has moved under running brokers, with all {len(bank.acknowledged)} transfers")


def test_the_loss_of_a_region_the_way_back_and_a_move_of_the_bucket(frameworks, program, seed):
    shell("program_from rclone rclone")
    (WORK / "bin").mkdir()
    (WORK / "bin/oncelog").symlink_to(program)
    with contextlib.ExitStack() as stack:
        bank, first, second = Bank(), Region("first", stack), Region("second", stack)
        settings, brokers = lose_first_region(bank, first, second, random.Random(seed))
        move_bucket(bank, first, second, go_back(bank, first, second, settings, brokers))
