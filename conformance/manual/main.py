"""Runs each program of the manual on a fresh secured broker, which is restarted while the program depends on it."""

import os
import signal
import subprocess
import sys
import time
import traceback
from functools import partial
from itertools import count

import launch
from checks import WAIT_S, until
from confluent_kafka import Producer
from frameworks.broker import Client, Record
from frameworks.process import Process
from frameworks.scenarios import WORK, check, each_once, same
from programs import FRAMES, LIBRDKAFKA, PASSWORD, acls, block, command, example, save

WRITING, READING, STATE = (0, 1), (2, 3), (4,)
FIRST_STEPS, EXACTLY_ONCE, QUEUES = "guide/first-steps.md", "guide/exactly-once.md", "guide/queues.md"
SECURING, CLIENTS = "guide/securing.md", "reference/clients.md"
BALANCES = example("balances.py")
LOOP = block(EXACTLY_ONCE, "Read, process, write", "python")
OUTAGE = """
    static Long began;
    static void run(String job) {
        if (began == null) began = System.nanoTime();
        if (System.nanoTime() - began < 4e9) throw new IllegalStateException("the mail server is down");
"""


class Secured(Client):
    """A broker with these settings, which the suite itself uses as a super user."""

    def __init__(self, name, settings, client):
        settings = ["faults.enabled=true", *settings]
        self.server = launch.Broker(
            [os.environ["BROKER_BIN"]], WORK / f"{name}.data", WORK / f"{name}.broker.log", settings
        )
        self.port = self.server.port
        super().__init__(self.server, {**client, "log_level": 0})

    def refuse(self, api, error, times):
        self.server.ask("POST", f"/v1/faults/error?api={api}&error={error}&count={times}")

    def await_refusal(self, program):
        def has_refused():
            program.check_alive()
            lines = self.server.ask("GET", "/metrics").splitlines()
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


def hello(heading, language, name, page=CLIENTS):
    broker = with_acls(name, acls(WRITING, app="hello", output="greetings"), "greetings")
    fragment = block(page, heading, language)
    if name == "Spring.java":
        save("application.properties", block(page, heading, "properties"), broker.port)
    elif name == "kcat.sh":
        # kcat gives its commit five seconds, and its default wait before a reconnect can grow beyond that.
        fragment = fragment.splitlines()[0] + " -X reconnect.backoff.max.ms=200"
    save(name, FRAMES.get(name, "BODY").replace("BODY", fragment), broker.port, log_in=name != "Spring.java")
    through_restart(broker, name, "EndTxn")
    greeting = {"kcat.sh": "hello", "hello.py": "hello from Python"}.get(name, f"hello from {heading}")
    same("greetings", [greeting], broker.values("greetings"))
    return broker


def shop(client_name, name):
    """These programs have a login of their own, for the broker of their page."""
    (WORK / "page.toml").write_text(block(SECURING, "Set it up in five minutes", "toml"))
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
    save("client.properties", block(CLIENTS, "Java with a password", "properties"), broker.port, log_in=False)
    text = block(SECURING, "Connect a client", "python") if name == "shop.py" else example(f"clients/{name}")
    save(name, text, broker.port, log_in=False)
    through_restart(broker, name, "EndTxn")
    same("orders", [f"from {client_name}"], broker.values("orders"))
    return broker


def loop(text, name):
    """It begins at the end of its input, and its first transaction aborts, so a rewind must not go to the beginning."""
    rules = acls(WRITING + READING, app="receipts", output="receipts", input="orders")
    broker = with_acls(name, rules, "orders", "receipts")
    broker.write("orders", [Record(0, None, b"-1")])
    save(name, text.replace('"earliest"', '"latest"'), broker.port)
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
    program = example("restore.py")
    save(name, program + 'print(restore("balances", 0, "receipts"))', broker.port)
    same("the state", "{b'a': b'3', b'b': b'2'}", through_restart(broker, name, "Fetch")[-1])
    return broker


def fenced(name):
    broker = with_acls(name, acls(WRITING, app="receipts", output="receipts"), "receipts")
    save(name, example(f"clients/{name}"), broker.port)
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


def await_line(program: Process, line: str) -> None:
    def has_printed() -> bool:
        program.check_alive()
        return line in program.output().splitlines()

    until(f"{program.name} has printed {line}", has_printed)


def consumer(name: str) -> Secured:
    broker = with_acls(name, acls(READING, app="greeters", input="greetings"), "greetings")
    broker.write("greetings", [Record(0, None, b"aborted")], commit=False)
    broker.write("greetings", [Record(0, None, b"before")])
    save(name, block(FIRST_STEPS, "A consumer", "python"), broker.port)
    with Process(name, command(name)) as program:
        await_line(program, "before")
        broker.restart()
        broker.write("greetings", [Record(0, None, b"after")])
        await_line(program, "after")
    check("aborted" not in program.output().splitlines(), "the program has read an aborted record")
    return broker


def worker(name: str) -> Secured:
    """The page's commands set the queue up. The first job meets a short outage, which it must survive."""
    broker = with_acls(name, acls(READING, app="workers", input="jobs"))
    login = {"BOOTSTRAP": broker.address, "USER": "admin", "PASSWORD": PASSWORD}
    environment = os.environ | {f"ONCELOG_CLIENT_{key}": value for key, value in login.items()}

    def shell(script: str) -> None:
        words = ["bash", "-euc", f'oncelog() {{ "$BROKER_BIN" "$@"; }}\n{script}']
        subprocess.run(words, env=environment, check=True, stdout=subprocess.DEVNULL)

    shell(block(QUEUES, "Set up a queue", "sh"))
    save(name, example("Worker.java").replace("static void run(String job) {", OUTAGE), broker.port)
    with Process(name, command(name)) as program:
        await_line(program, "done: mail anna")
        await_line(program, "done: mail ben")
        until("the dead letter", lambda: broker.values("dlq.jobs") == ["poison"])
        check("the mail server is down" in program.output(), "the worker has not reported the outage")
        broker.restart()
        shell("echo 'mail cleo' | oncelog produce jobs")
        await_line(program, "done: mail cleo")
    return broker


def denied(text: str, name: str) -> Secured:
    """A program whose user lacks the group's ACL must say so."""
    broker = with_acls(name, ["allow app All topic *", "allow app All transactional-id *"], "orders", "deposits")
    save("restore.py", example("restore.py"), broker.port)
    save(name, text, broker.port)
    with Process(name, command(name)) as program:
        until(f"{name} reports its error", lambda: "GROUP_AUTHORIZATION_FAILED" in program.output())
    return broker


def balances(name: str) -> Secured:
    """Each deposit counts once, through an abort, a kill of the broker, and a kill of the program before its commit."""
    names = {"app": "balances", "output": "balances", "input": "deposits", "state": "balances"}
    broker = with_acls(name, acls(WRITING + READING + STATE, **names), "deposits", "balances")
    save("restore.py", example("restore.py"), broker.port)
    save(name, BALANCES.replace('"earliest",', '"earliest", "session.timeout.ms": 6000,'), broker.port)
    deposit = partial(broker.write, "deposits", [Record(0, b"anna", b"5")])
    with Process(name, command(name)) as program:
        deposit()
        until("the first balance", lambda: broker.values("balances"))
        broker.refuse("TxnOffsetCommit", "ILLEGAL_GENERATION", 1)
        deposit()
        until("the balance after an abort", lambda: len(broker.values("balances")) >= 2)
        check("aborting" in program.output(), "the program has reported no abort")
        broker.restart(signal.SIGKILL)
        fault = "api=EndTxn&error=COORDINATOR_LOAD_IN_PROGRESS&count=10000&transactional_id=balances-1"
        broker.server.ask("POST", f"/v1/faults/error?{fault}")
        deposit()
        broker.await_refusal(program)
        program.end(signal.SIGKILL)
        broker.restart()
        program.start()
        until("the balance after a kill", lambda: len(broker.values("balances")) >= 3)
    same("the balances", ["5", "10", "15"], broker.values("balances"))
    return broker


PROGRAMS = {
    "loop.py": partial(loop, LOOP),
    "Loop.java": partial(loop, example("clients/Loop.java")),
    "restore.py": restore,
    "balances.py": balances,
    "denied-loop.py": partial(denied, LOOP),
    "denied-balances.py": partial(denied, BALANCES),
    "fenced.py": fenced,
    "kcat.sh": partial(hello, "kcat", "sh"),
    "Hello.java": partial(hello, "Java", "java"),
    "Spring.java": partial(hello, "Spring", "java"),
    "hello.py": partial(hello, "A producer", "python", page=FIRST_STEPS),
    "consumer.py": consumer,
    "Worker.java": worker,
    "hello.mjs": partial(hello, "Node", "js"),
    "hello.go": partial(hello, "Go", "go"),
    "hello.rs": partial(hello, "Rust", "rust"),
    "read-kcat.sh": partial(reader, lambda: block(CLIENTS, "kcat", "sh").splitlines()[1], "greetings"),
    "replay.py": partial(reader, lambda: example("clients/replay.py"), "payments"),
    "Shop.java": partial(shop, "Java"),
    "shop.py": partial(shop, "librdkafka"),
    "shop.go": partial(shop, "franz-go"),
    "shop.js": partial(shop, "kafkajs"),
}


def main(names):
    if set(names) - set(PROGRAMS):
        sys.exit(f"the programs are {', '.join(PROGRAMS)}")
    failed = 0
    for name in names or PROGRAMS:
        try:
            broker = PROGRAMS[name](name)
            same("a request was denied", name.startswith("denied"), "request denied" in broker.server.log.read_text())
            broker.server.stop()
            print("pass", name, flush=True)
        except (launch.CheckFailed, subprocess.SubprocessError, OSError):
            failed += 1
            traceback.print_exc(limit=0)
            print("FAIL", name, flush=True)
    sys.exit(failed)


main(sys.argv[1:])
