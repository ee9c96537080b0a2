"""Runs each program of the manual on a fresh secured broker, which is restarted while the program depends on it."""

import os
import signal
import subprocess
import sys
import time
import traceback
import urllib.request
from functools import partial
from itertools import count

import launch
from confluent_kafka import Producer
from frameworks.broker import Broker, Record
from frameworks.process import Process
from frameworks.scenarios import WAIT_S, WORK, check, each_once, same, until
from programs import FRAMES, LIBRDKAFKA, PASSWORD, acls, block, command, save

WRITING, READING, STATE = (0, 1), (2, 3), (4,)
GUIDE, SETUP = "exactly-once.md", "Set it up in five minutes"


class Secured(Broker):
    """A broker with these settings, which the suite itself uses as a super user."""

    def __init__(self, name, settings, client):
        settings = ["faults.enabled=true", *settings]
        self.server = launch.Broker(
            [os.environ["BROKER_BIN"]], WORK / f"{name}.data", WORK / f"{name}.broker.log", settings
        )
        self.cluster, self._servers, self.port = None, self.server, self.server.port
        self._client = {
            **client,
            "bootstrap.servers": self.address,
            "metadata.recovery.strategy": "none",
            "log_level": 0,
        }

    def ask(self, method, path):
        url = f"http://{self.server.admin_address}{path}"
        request = urllib.request.Request(url, method=method, headers={"X-Oncelog-Operator": "manual"})
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=WAIT_S) as response:
            return response.read().decode()

    def refuse(self, api, error, times):
        self.ask("POST", f"/v1/faults/error?api={api}&error={error}&count={times}")

    def await_refusal(self, program):
        def has_refused():
            program.check_alive()
            lines = self.ask("GET", "/metrics").splitlines()
            return any(line.startswith("oncelog_faults_total") and not line.endswith(" 0") for line in lines)

        until(f"the broker has refused a request of {program.name}", has_refused)

    def restart(self, how=signal.SIGTERM):
        """The pause lets clients find the port closed. The faults end with the process."""
        self.server.end(how)
        time.sleep(0.3)
        self.server.start()

    def values(self, topic):
        return [record.value.decode() for record in self.read(topic)]


def with_acls(name, rules, *topics):
    settings = ["listeners.external.protocol=SASL_PLAINTEXT", "acl.enabled=true", "acl.super_users=User:admin"]
    settings += [f"users=admin:{PASSWORD},app:{PASSWORD}", "acls=" + ";".join(rules)]
    broker = Secured(name, settings, {**LIBRDKAFKA, "sasl.username": "admin"})
    broker.start()
    for topic in topics:
        broker.create(topic, 1)
    return broker


def through_restart(broker, name, api):
    """Keeps the program retrying a request until the broker is restarted, and returns the lines that it then prints."""
    # kafkajs never repeats a commit, so the restart meets its write.
    api = "Produce" if name.endswith("js") else api
    broker.refuse(api, "COORDINATOR_LOAD_IN_PROGRESS" if api == "EndTxn" else "NOT_LEADER_OR_FOLLOWER", 10_000)
    program = Process(name, command(name))
    with program:
        broker.await_refusal(program)
        broker.restart()
        same(f"the exit code of {name}", 0, program.child.wait(WAIT_S))
    return program.output().splitlines()


def hello(heading, language, name):
    broker = with_acls(name, acls(WRITING, app="hello", output="greetings"), "greetings")
    fragment = block("getting-started.md", heading, language)
    if name == "Spring.java":
        save("application.properties", block("getting-started.md", heading, "properties"), broker.port)
    elif name == "kcat.sh":
        fragment = fragment.splitlines()[0]
    save(name, FRAMES.get(name, "BODY").replace("BODY", fragment), broker.port, log_in=name != "Spring.java")
    through_restart(broker, name, "EndTxn")
    same("greetings", ["hello" if name == "kcat.sh" else f"hello from {heading}"], broker.values("greetings"))
    return broker


def shop(heading, language, name):
    """These programs have a login of their own, for the broker of their page."""
    (WORK / "page.toml").write_text(block("security.md", SETUP, "toml"))
    client = {
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": f"{WORK}/data/certs/ca.crt",
        "sasl.mechanism": "PLAIN",
    }
    broker = Secured(name, [], {**client, "sasl.username": "admin", "sasl.password": "admin-secret"})
    broker.server.program += ["--config", WORK / "page.toml"]
    (WORK / "data").unlink(missing_ok=True)
    (WORK / "data").symlink_to(broker.server.data)
    broker.start()
    broker.create("orders", 1)
    save("client.properties", block("security.md", "Java", "properties"), broker.port, log_in=False)
    save(name, block("security.md", heading, language), broker.port, log_in=False)
    through_restart(broker, name, "EndTxn")
    same("orders", [f"from {heading}"], broker.values("orders"))
    return broker


def loop(language, name):
    """It begins at the end of its input, and its first transaction aborts, so a rewind must not go to the beginning."""
    rules = acls(WRITING + READING, app="receipts", output="receipts", input="orders")
    broker = with_acls(name, rules, "orders", "receipts")
    broker.write("orders", [Record(0, None, b"-1")])
    save(name, block(GUIDE, "Read, process, write", language).replace('"earliest"', '"latest"'), broker.port)
    broker.refuse("TxnOffsetCommit", "ILLEGAL_GENERATION", 1)
    feeder, numbers = Producer({**broker._client, "enable.idempotence": True}), count()

    def await_more(before):
        program.check_alive()
        for _ in range(20):
            feeder.produce("orders", str(next(numbers)))
        return len(broker.read("receipts")) > before

    with Process(name, command(name)) as program:
        until("the first receipts", partial(await_more, 0))
        for how in (signal.SIGTERM, signal.SIGKILL, signal.SIGTERM):
            broker.restart(how)
            until("receipts after a restart", partial(await_more, len(broker.read("receipts"))))
        same("orders that were not sent", 0, feeder.flush(WAIT_S))
        orders = broker.values("orders")
        until("the last receipt", lambda: broker.values("receipts")[-1] == orders[-1])
    first = broker.read("receipts", "read_uncommitted")[0].value.decode()
    check(first != "-1", "the program has read from the beginning")
    each_once("receipts", orders[orders.index(first) :], broker.values("receipts"))
    return broker


def restore(name):
    names = {"app": "receipts", "output": "receipts", "input": "orders", "state": "balances"}
    broker = with_acls(name, acls(WRITING + READING + STATE, **names), "balances")
    broker.write("balances", [Record(0, b"a", b"1"), Record(0, b"b", b"2"), Record(0, b"a", b"3")])
    broker.write("balances", [Record(0, b"b", b"aborted")], commit=False)
    save(name, block(GUIDE, "How far to read state back", "python") + 'print(restore("balances", 0))', broker.port)
    same("the state", "{b'a': b'3', b'b': b'2'}", through_restart(broker, name, "Fetch")[-1])
    return broker


def fenced(name):
    broker = with_acls(name, acls(WRITING, app="receipts", output="receipts"), "receipts")
    save(name, block(GUIDE, "Taking over an id", "python"), broker.port)
    check("_FENCED fatal" in through_restart(broker, name, "EndTxn"), "the first producer was not fenced")
    same("receipts", [], broker.values("receipts"))
    return broker


def reader(text, topic, name):
    broker = with_acls(name, acls(READING, app="replay", input=topic), topic)
    broker.write(topic, [Record(0, None, b"old", 1000), Record(0, None, b"recent")])
    save(name, text(), broker.port)
    printed = [
        line for line in through_restart(broker, name, "Fetch") if line in ("b'old'", "b'recent'", "old", "recent")
    ]
    same("the records", ["b'recent'"] if name == "replay.py" else ["old", "recent"], printed)
    return broker


PROGRAMS = {
    "loop.py": partial(loop, "python"),
    "Loop.java": partial(loop, "java"),
    "restore.py": restore,
    "fenced.py": fenced,
    "kcat.sh": partial(hello, "kcat", "sh"),
    "Hello.java": partial(hello, "Java", "java"),
    "Spring.java": partial(hello, "Spring", "java"),
    "hello.py": partial(hello, "Python", "python"),
    "hello.mjs": partial(hello, "Node", "js"),
    "hello.go": partial(hello, "Go", "go"),
    "hello.rs": partial(hello, "Rust", "rust"),
    "read-kcat.sh": partial(reader, lambda: block("getting-started.md", "kcat", "sh").splitlines()[1], "greetings"),
    "replay.py": partial(
        reader, lambda: block("everyday-tasks.md", "Read from yesterday noon on", "python"), "payments"
    ),
    "Shop.java": partial(shop, "Java", "java"),
    "shop.py": partial(shop, "librdkafka", "python"),
    "shop.go": partial(shop, "franz-go", "go"),
    "shop.js": partial(shop, "kafkajs", "js"),
}


def main(names):
    if set(names) - set(PROGRAMS):
        sys.exit(f"the programs are {', '.join(PROGRAMS)}")
    failed = 0
    for name in names or PROGRAMS:
        try:
            broker = PROGRAMS[name](name)
            check("request denied" not in broker.server.log.read_text(), "the broker has denied a request")
            broker.server.stop()
            print("pass", name, flush=True)
        except (launch.CheckFailed, subprocess.SubprocessError, OSError):
            failed += 1
            traceback.print_exc(limit=0)
            print("FAIL", name, flush=True)
    sys.exit(failed)


main(sys.argv[1:])
