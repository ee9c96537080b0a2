"""Runs kafka-streams-groups against oncelog and Apache Kafka, and compares what it prints."""

import difflib
import os
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor

from application import PARTITIONS, Application, offsets
from brokers import kafka, single_node
from checks import WAIT_S, CheckFailed, until
from frameworks.scenarios import CACHE, WORK, check, same

INTERNAL = ["pay-by-account-repartition", "pay-counts-changelog", "pay-owners-changelog"]
# What may differ. The masks apply in this order.
MASKS = [
    (r"127\.0\.0\.1:\d+", "ADDRESS"),
    (r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", "PROCESS"),
    (r"(?<= )[\w-]{22}(?= (PROCESS|streams) )", "MEMBER"),
    # Kafka spends an epoch on waiting for the internal topics. A stable group's epochs must still agree.
    (r"^pay (\d+) 0 MEMBER streams \1 ", "pay EPOCH 0 MEMBER streams EPOCH "),
    (r" Stable (\d+) \1 1$", " Stable EPOCH EPOCH 1"),
    # The number of markers depends on the timing.
    (r"(-repartition \d) (\d+) (\d+) \2 0$", r"\1 END \3 END 0"),
    # A new partition's leader epoch is 0 only on Kafka.
    (r"^(pay \S+ \d (\d+|END)) \d+ (\2 0)$", r"\1 LEADER-EPOCH \3"),
    # oncelog has one message for a missing group and one of another type.
    (r", or it is of another type\.$", "."),
    # Either of two members may get a task.
    (r"\[\d,\d\]", "[TWO]"),
]


def masked(line):
    line = " ".join(line.split())
    for pattern, replacement in MASKS:
        line = re.sub(pattern, replacement, line)
    return line


class Session:
    """The commands on one broker, with their exit codes and output."""

    def __init__(self, application, jvm):
        self.application, self.jvm, self.lines = application, jvm, []

    def _run(self, arguments):
        # The tool's own timeout of five seconds is too short for a busy machine.
        common = f"--bootstrap-server {self.application.broker.address} --timeout {WAIT_S * 1000}"
        print(common, arguments, file=self.jvm.stdin, flush=True)
        output = ""
        for line in self.jvm.stdout:
            output += line
            if line.startswith("exit code "):
                return output
        raise CheckFailed(f"the tool has ended in {arguments}: {output}")

    def tool(self, arguments, *expected):
        """The output must hold each expected text, so that two equal failures do not pass."""
        output = self._run(arguments)
        place = self.application.place
        with (WORK / f"{place}.txt").open("a") as transcript:
            transcript.write(f"$ {arguments}\n{output}")
        # The tool prints its rows in the order of a hash table.
        lines = sorted(masked(line) for line in output.splitlines() if line and not line.startswith("\tat "))
        self.lines += [f"{arguments} | {line}" for line in lines]
        for text in expected:
            check(any(text in line for line in lines), f"{place}: {arguments} does not print {text}: {lines}")

    def internal_topics(self):
        topics = self.application.broker.admin.list_topics(timeout=WAIT_S).topics
        return sorted(name for name in topics if name.startswith("pay-"))

    def with_one_member(self):
        tool = self.tool
        tool("--list", "pay")
        tool("--list --state Stable", "pay Stable")
        tool("--list --state Empty", "GROUP STATE")
        tool("--describe --group pay --members", "a1-StreamThread-1-consumer ACTIVE: 0:[0,1,2,3]; 1:[0,1,2,3];")
        tool("--describe --group pay --members --verbose", "TARGET-ACTIVE: 0:[0,1,2,3]; 1:[0,1,2,3];")
        tool("--describe --group pay --state", "sticky Stable 1")
        tool("--describe --group pay --state --verbose", "sticky Stable EPOCH EPOCH 1")
        tool("--describe --group pay --offsets", "pay payments 0 0", "pay pay-by-account-repartition 0 0")
        tool("--describe --group pay --offsets --verbose", "pay payments 0 23 ")
        tool("--describe --group missing", "GroupIdNotFoundException")
        tool("--reset-offsets --group pay --all-input-topics --to-earliest --execute", "the current state is Stable")
        tool("--delete-offsets --group pay --input-topic payments", "GroupSubscribedToTopicException")
        tool("--delete --group pay", "GroupNotEmptyException")

    def without_members(self):
        def committed(topic):
            found = offsets(self.application.show())
            return [found.get((topic, partition)) for partition in range(PARTITIONS)]

        tool = self.tool
        tool("--describe --group pay --state", "Empty 0")
        tool("--reset-offsets --group pay --all-input-topics --to-earliest --dry-run", "pay payments 0 0")
        same("the payments that are committed after a dry run", len(self.application.paid), sum(committed("payments")))
        tool("--reset-offsets --group pay --input-topic payments --to-offset 3 --execute", "pay payments 0 3")
        same("the offsets after the reset", [3] * PARTITIONS, committed("payments"))
        check(all(committed("owners")), "the table has no offsets")
        tool("--delete-offsets --group pay --input-topic owners", "owners 0 Successful")
        same("the deleted offsets", [None] * PARTITIONS, committed("owners"))
        same("the internal topics", INTERNAL, self.internal_topics())
        tool("--delete --group pay --delete-all-internal-topics", "topics of the streams groups ('pay') was successful")
        until("the internal topics are gone", lambda: not self.internal_topics())
        tool("--list")
        check("--list | pay" not in self.lines[-2:], "the deleted group is listed")


def play(broker, place):
    command = [*os.environ["JVM"].split(), "-cp", f"{CACHE}/tool:{os.environ['KAFKA_LIB']}/*", "Commands"]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    with subprocess.Popen(command, text=True, **pipes) as jvm, Application(broker, place) as application:
        session = Session(application, jvm)
        application.create_topics()
        application.configure({"streams.num.standby.replicas": 1})
        application.pay(100)
        a, b = application.instance("a"), application.instance("b")
        a.start()
        application.verify()
        application.settle(a, standbys=False)
        application.await_group("no offset lags", lambda group: all(row["lag"] == 0 for row in group["offsets"]))
        session.with_one_member()
        b.start()
        application.settle(a, b)
        session.tool("--describe --group pay --members", "b1-StreamThread-1-consumer ACTIVE:", "STANDBY: 0:[")
        a.close()
        b.close()
        application.await_empty()
        session.without_members()
        return session.lines


def tools(place):
    with single_node(place) as own, kafka(place) as peer, ThreadPoolExecutor() as pool:
        ours, theirs = pool.map(play, (own, peer), (f"{place}-on-oncelog", f"{place}-on-kafka"))
    difference = "\n".join(difflib.unified_diff(theirs, ours, "Kafka", "oncelog", lineterm="", n=0))
    check(not difference, f"the output differs:\n{difference}")
    return f"{sum('| exit code' in line for line in ours)} commands print the same as with Kafka"
