"""The instances of Payments.java, their input, and the checks of their results."""

import http.client
import json
import os
import shutil
import threading
import time
from collections import defaultdict
from contextlib import closing, contextmanager

import launch
from brokers import attempt, oncelog
from checks import WAIT_S, CheckFailed, until
from confluent_kafka import Producer
from frameworks.process import Process, properties
from frameworks.scenarios import CACHE, WORK, check, each_once, same

NEWEST = os.environ["KAFKA_VERSION"]
PARTITIONS = 4
ACCOUNTS = [f"account-{number}" for number in range(20)]
OUTPUTS = ("receipts", "totals")
# The subtopology of the table comes first, and has both stores.
STATEFUL = [f"0_{partition}" for partition in range(PARTITIONS)]
TASKS = STATEFUL + [f"1_{partition}" for partition in range(PARTITIONS)]


def writer_of(record):
    return record.value.decode().split()[-1]


def offsets(group):
    """The committed offsets in the output of `oncelog group show`."""
    return {(row["topic"], row["partition"]): row["committed"] for row in group["offsets"]}


def client_of(row):
    return row["client"].partition("-")[0]


def holders(group):
    """The client id of each task and role, in the output of `oncelog group show`."""
    tasks = group["tasks"]
    check(len({(row["task"], client_of(row)) for row in tasks}) == len(tasks), f"a process has a task twice: {tasks}")
    return {(row["task"], row["role"]): client_of(row) for row in tasks}


def ask(port, path):
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_S)) as connection:
        connection.request("GET", path)
        return connection.getresponse().read().decode()


class Instance(Process):
    """It keeps its port and its state across restarts, and gets a new client id with each."""

    def __init__(self, application, letter, threads, settings):
        super().__init__(f"{application.place}-{letter}", [])
        self.application, self.letter, self.threads, self.settings = application, letter, threads, settings
        self.port, self.starts = launch.reserve_port(), 0
        self.state = WORK / f"{self.name}-state"

    @property
    def client(self):
        return f"{self.letter}{self.starts}"

    def start(self):
        self.starts += 1
        serde = "org.apache.kafka.common.serialization.Serdes$StringSerde"
        settings = {
            "bootstrap.servers": self.application.broker.address,
            "application.id": self.application.group,
            "application.server": f"127.0.0.1:{self.port}",
            "client.id": self.client,
            "group.protocol": "streams",
            "processing.guarantee": "exactly_once_v2",
            "num.stream.threads": self.threads,
            "state.dir": self.state,
            # Without a cache, each payment has its own total.
            "statestore.cache.max.bytes": 0,
            "commit.interval.ms": 300,
            "default.key.serde": serde,
            "default.value.serde": serde,
            **self.settings,
        }
        levels = ("defaultLogLevel=warn", "log.org.apache.kafka.streams=info", "showDateTime=true")
        logging = [f"-Dorg.slf4j.simpleLogger.{setting}" for setting in levels]
        built = CACHE / self.application.version
        # A killed JVM leaves the native libraries that it has unpacked.
        self.command = [*os.environ["JVM"].split(), *logging, f"-Djava.io.tmpdir={WORK}"]
        self.command += ["-cp", f"{built}/classes:{built}/lib/*", "conformance.Payments"]
        self.command.append(properties(self.name, settings))
        self.spawn()

    def said(self, word):
        """The rest of each line since the last start that begins with the word."""
        lines = self.output().splitlines()
        return [line.removeprefix(f"{word} ") for line in lines if line.startswith(f"{word} ")]

    def close(self):
        self.stop()
        same(f"whether {self.client} has closed in time", ["true"], self.said("closed"))

    def wipe(self):
        shutil.rmtree(self.state)


class Application:
    """As a context manager, it ends its instances."""

    def __init__(self, broker, place, version=NEWEST, group="pay"):
        self.broker, self.place, self.version, self.group = broker, place, version, group
        self.instances, self.paid = [], []

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for instance in self.instances:
            instance.end()

    def instance(self, letter, threads=1, settings=None):
        self.instances.append(Instance(self, letter, threads, settings or {}))
        return self.instances[-1]

    def create_topics(self):
        for topic in ("owners", "payments", *OUTPUTS):
            self.broker.create(topic, PARTITIONS)
        with self._producer() as send:
            for account in ACCOUNTS:
                send("owners", account, f"owner-of-{account}")

    def configure(self, settings):
        pairs = (f"{name}={value}" for name, value in settings.items())
        oncelog("group", "set", self.group, *pairs, "--bootstrap", self.broker.address)

    @contextmanager
    def _producer(self):
        failures = []
        # A join needs the partitions that Java would choose.
        settings = {"enable.idempotence": True, "partitioner": "murmur2_random", "reconnect.backoff.max.ms": 500}
        producer = Producer({"bootstrap.servers": self.broker.address, "log_level": 0, **settings})

        def send(topic, key, value):
            producer.produce(topic, value, key, on_delivery=lambda error, _: error and failures.append(error))
            producer.poll(0)

        yield send
        same("records that were not sent", (0, []), (producer.flush(WAIT_S), failures))

    def _pay_once(self, send):
        payment, account = f"payment-{len(self.paid)}", ACCOUNTS[len(self.paid) % len(ACCOUNTS)]
        send("payments", payment, account)
        self.paid.append((payment, account))

    def pay(self, count):
        with self._producer() as send:
            for _ in range(count):
                self._pay_once(send)

    @contextmanager
    def paying(self):
        """Sends about 25 payments a second meanwhile."""
        is_over = threading.Event()

        def feed():
            while not is_over.wait(0.04):
                self._pay_once(send)

        with self._producer() as send:
            feeder = threading.Thread(target=feed)
            feeder.start()
            try:
                yield
            finally:
                is_over.set()
                feeder.join()

    def wait(self, what, holds):
        """Also fails as soon as a process ends by itself."""

        def holds_while_alive():
            for process in (self.broker, *self.instances):
                process.check_alive()
            return holds()

        until(what, holds_while_alive)

    def show(self):
        return json.loads(oncelog("group", "show", self.group, "--json", "--bootstrap", self.broker.address))

    def await_group(self, what, holds):
        """Returns the first output of `oncelog group show` for which the condition holds."""
        last = None

        def look():
            nonlocal last
            done = attempt("group", "show", self.group, "--json", "--bootstrap", self.broker.address)
            last = done.stderr if done.returncode else json.loads(done.stdout)
            return done.returncode == 0 and holds(last)

        try:
            self.wait(what, look)
        except CheckFailed as failure:
            raise CheckFailed(f"{failure}; the group was last {last}") from None
        return last

    def await_empty(self):
        return self.await_group("the group is empty", lambda group: group["state"] == "Empty")

    def settle(self, *instances, standbys=True):
        """Waits until exactly these instances share all tasks. Returns their `holders`."""
        threads = sorted(instance.client for instance in instances for _ in range(instance.threads))
        roles = [(task, "active") for task in TASKS] + [(task, "standby") for task in STATEFUL if standbys]

        def is_settled(group):
            tasks = group.get("tasks", [])
            active = [(row["task"], row["member"]) for row in tasks if row["role"] == "active"]
            check(len(dict(active)) == len(active), f"a task has two active owners: {tasks}")
            return (
                (group["type"], group["state"]) == ("streams", "Stable")
                and sorted(map(client_of, group["members"])) == threads
                and sorted((row["task"], row["role"]) for row in tasks) == sorted(roles)
                and len({member for _, member in active}) == len(threads)
            )

        return holders(self.await_group(f"{threads} share all tasks", is_settled))

    def await_work(self, *instances):
        """Waits until each instance has committed a result for a payment that is sent from now on."""
        first = len(self.paid)

        def have_worked():
            payments = [(record.key, record) for record in self.broker.read("receipts")]
            payments += [(record.value.split()[1], record) for record in self.broker.read("totals")]
            writers = {writer_of(record) for name, record in payments if int(name.split(b"-")[1]) >= first}
            return writers >= {instance.client for instance in instances}

        self.wait("every instance commits new results", have_worked)

    def pause_in_transaction(self, instance):
        """Leaves the instance paused, with results in a transaction that it has not asked to end."""

        def held():
            firsts = (record for topic in OUTPUTS for record in self.broker.first_undecided(topic))
            return {record for record in firsts if writer_of(record) == instance.client}

        def is_caught():
            instance.pause()
            if caught := held():
                # A commit that was sent before the pause needs a moment to show.
                time.sleep(1)
                if caught & held():
                    return True
            instance.resume()
            return False

        self.wait(f"{instance.client} has an open transaction", is_caught)

    def aborted_writers(self):
        """Call it when no transaction is open."""
        return {
            writer_of(record)
            for topic in OUTPUTS
            for record in set(self.broker.read(topic, "read_uncommitted")) - set(self.broker.read(topic))
        }

    def verify(self):
        """Every payment must have one receipt, and raise its account's count once. Returns each account's total."""
        check(self.paid, "nothing was paid")
        receipts, totals = (self.broker.read_at_least(topic, len(self.paid), self.instances) for topic in OUTPUTS)
        received = ((record.key.decode(), record.value.decode().split()[0]) for record in receipts)
        each_once("receipts", sorted(self.paid), sorted(received))
        counts, counted, last = defaultdict(list), [], {}
        for record in totals:
            account, (count, payment, owner, _) = record.key.decode(), record.value.decode().split()
            same(f"the owner that {payment} was joined with", f"owner-of-{account}", owner)
            counts[account].append(int(count))
            counted.append((payment, account))
            last[account] = f"{count} {payment} {owner}"
        each_once("counted payments", sorted(self.paid), sorted(counted))
        for account, own in counts.items():
            each_once(f"the counts of {account}", range(1, len(own) + 1), own)
        return last

    def query(self, totals, *instances):
        """Each instance must name one active and one standby host for each account, and both must have its total."""
        ports = {str(instance.port) for instance in instances}
        for instance in instances:
            for account in ACCOUNTS:
                self._query(instance, account, totals[account], ports)

    def _query(self, instance, account, total, ports):
        seen = []

        def is_found():
            hosts = ask(instance.port, f"/hosts?{account}").split()
            seen[:] = hosts
            if len(hosts) != 2 or len(ports.intersection(hosts)) != 2:
                return False
            values = [ask(int(hosts[0]), f"/active?{account}"), ask(int(hosts[1]), f"/standby?{account}")]
            seen.extend(values)
            return values == [total, total]

        try:
            self.wait(f"{instance.client} finds {account} with {total}", is_found)
        except CheckFailed as failure:
            raise CheckFailed(f"{failure}; it last found {seen}") from None
