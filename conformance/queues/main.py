"""The scenarios of share groups as queues."""

import argparse
import json
import os
import random
import subprocess
import time
from collections import Counter

from checks import WAIT_S, until
from confluent_kafka import AcknowledgeType, Producer, ShareConsumer
from frameworks.broker import Client, Record, servers
from frameworks.process import Process, java
from frameworks.scenarios import check, each_once, same
from operator_tools import console, metric, oncelog
from schemas import schemas

KINDS = ["good"] * 6 + ["rejected"] * 3 + ["failing"]
STATES = 10


def lags(broker, group):
    shown = json.loads(oncelog(broker, "group", "show", group, "--json"))
    return {row["partition"]: (row["lag"], row["lag_to_end"]) for row in shown["offsets"]}


def poison(given):
    dice, jobs, broker = random.Random(given.seed), [], Client(servers("poison"))
    broker.start()
    broker.create("jobs", 3)
    broker.create("dlq.jobs", 2, {"errors.deadletterqueue.group.enable": "true"})
    letters = ["errors.deadletterqueue.topic.name=dlq.jobs", "errors.deadletterqueue.copy.record.enable=true"]
    oncelog(broker, "group", "set", "workers", "share.auto.offset.reset=earliest", *letters)
    # After a restart, the worker joins again at its next heartbeat.
    oncelog(broker, "group", "set", "workers", "share.heartbeat.interval.ms=200")
    worker = Process("worker", java("conformance.Worker", broker.address))
    worker.start()
    producer = Producer({"bootstrap.servers": broker.address, "enable.idempotence": True, "log_level": 0,
                         "reconnect.backoff.max.ms": 100})  # fmt: skip

    def accepted():
        return {line.split()[1] for line in worker.output().splitlines() if line.startswith("accepted ")}

    interrupted = 0
    for _ in range(given.kills):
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
    check(interrupted >= given.kills / 2, f"only {interrupted} kills met unfinished work")
    poisoned = sorted(job for job in jobs if not job.startswith("good"))
    for isolation in ("read_committed", "read_uncommitted"):
        each_once("dead letters", poisoned, sorted(it.value.decode() for it in broker.read("dlq.jobs", isolation)))
    same("accepted jobs", set(jobs) - set(poisoned), accepted())
    for expected in (len(poisoned), 0):
        report = json.loads(oncelog(broker, "group", "redrive", "workers", "--json"))
        same("jobs sent back", expected, report["records"])
    same("jobs after the redrive", Counter(jobs + poisoned), Counter(it.value.decode() for it in broker.read("jobs")))
    broker.kill()
    kills = f"{given.kills} kills, {interrupted} of them amid work"
    return f"{len(poisoned)} poison jobs of {len(jobs)} have one letter each and are sent back once; {kills}"


def kafkas_lags(broker):
    tool = ["-cp", f"{os.environ['KAFKA_LIB']}/*", "org.apache.kafka.tools.consumer.group.ShareGroupCommand"]
    flags = ["--bootstrap-server", broker.address, "--describe", "--all-groups", "--offsets"]
    done = subprocess.run([*os.environ["JVM"].split(), *tool, *flags], capture_output=True, text=True, check=True)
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


def lag(given):
    dice, broker = random.Random(given.seed), Client(servers("lag"))
    broker.start()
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
    broker.kill()
    totals = [sum(kafkas[group].values()) for group in groups]
    return f"all four agree on {totals}; in {beyond_start} states that is not the distance to the end"


SCENARIOS = {"poison": poison, "lag": lag, "schemas": schemas}
parser = argparse.ArgumentParser()
parser.add_argument("--kills", type=int, default=50)
parser.add_argument("--seed", type=int, default=os.environ["TEST_SEED"])
parser.add_argument("names", nargs="*")
arguments = parser.parse_args()
print(f"--seed {arguments.seed}", flush=True)
for scenario in arguments.names or SCENARIOS:
    print(f"pass {scenario}: {SCENARIOS[scenario](arguments)}", flush=True)
