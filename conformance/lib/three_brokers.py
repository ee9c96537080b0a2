#!/usr/bin/env python3
"""Runs a command against a new cluster of three brokers, and exits with its code.

The command gets the two followers in BOOTSTRAP, and the leader in LEADER. While it runs, the files BOOTSTRAP_FILE and
BROKER_PID_FILE hold the current followers and the current leader's process id.

With --faults, the command is a client of conformance/clients. For each version that it reports, the leader is killed
once and hands over once, and both are added to the report as scenarios. FAULTS_OWED_FILE exists until both are over.
"""

import argparse
import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path

from checks import CheckFailed
from launch import reserve_port
from members import NODES, Change, Cluster, Metrics

# A fast client ends a transaction every few milliseconds, while a JVM may take half a minute to begin.
POLL_S, IDLE_POLL_S = 0.025, 0.1


class Watch:
    """Keeps the files current that tell a client who leads."""

    def __init__(self, cluster: Cluster, place: Path) -> None:
        self.cluster = cluster
        self.bootstrap, self.pid = Path(f"{place}.bootstrap"), Path(f"{place}.pid")
        self.faults_owed = Path(f"{place}.faults-owed")
        self.publish()

    def publish(self) -> None:
        if (leader := self.cluster.find_leader()) and leader.child:
            for path, text in ((self.bootstrap, self.cluster.address), (self.pid, str(leader.child.pid))):
                draft = Path(f"{path}.new")
                draft.write_text(text)
                draft.replace(path)


def _transactions(metrics: Metrics) -> int:
    return metrics.sum("transactions_completed_total", 'reason="client"')


class Faults(threading.Thread):
    """Both faults of one version of a client. Each waits for its transactions, and passes only if more follow."""

    def __init__(self, watch: Watch, transactions: int, while_open: bool) -> None:
        super().__init__(daemon=True)
        self.watch, self.cluster = watch, watch.cluster
        self.transactions, self.while_open = transactions, while_open
        self.client_is_done = threading.Event()
        self.scenarios: list[str] = []
        # The number of scenarios that had ended before each fault, and what happened.
        self.done: dict[str, tuple[int, str]] = {}
        self.trouble = ""
        watch.faults_owed.touch()
        self.forwarded_before = self._forwarded()
        self.completed_before = _transactions(self.cluster.leader().metrics())

    def _forwarded(self) -> int:
        followers = self.cluster.followers()
        return sum(one.metrics().sum("cluster_follower_requests_total", 'result="forwarded"') for one in followers)

    def _await_work(self, count: int, while_open: bool, what: str) -> None:
        """Counts on the current leader. A broker's counters begin at zero when it takes over."""
        leader = self.cluster.leader()
        while True:
            is_last_look = self.client_is_done.is_set()
            metrics = leader.metrics()
            if not metrics.leads:
                leader, self.completed_before = self.cluster.leader(), 0
                continue
            is_open = metrics.sum("transactions", 'state="ongoing"') > 0
            completed = _transactions(metrics) - self.completed_before
            if completed >= count and (is_open or not while_open):
                return
            if is_last_look:
                raise CheckFailed(f"the client ended too few transactions {what}")
            time.sleep(POLL_S if completed or is_open else IDLE_POLL_S)

    def _play(self, name: str, fault: Callable[[], Change]) -> None:
        self._await_work(self.transactions, self.while_open, f"before the {name}")
        change = fault()
        during = len(self.scenarios)
        if name == "leader-kill" and self._forwarded() <= self.forwarded_before:
            self.trouble = "no follower has forwarded a request of the client"
        figures = change.finish()
        self.completed_before = 0
        self.watch.publish()
        self._await_work(1, False, f"after the {name}")
        change.revive()
        self.done[name] = during, figures

    def run(self) -> None:
        try:
            try:
                self._play("leader-kill", self.cluster.kill_leader)
                self._play("handover", self.cluster.hand_over)
            finally:
                self.watch.faults_owed.unlink()
            while not self.client_is_done.wait(0.25):
                self.watch.publish()
            self.cluster.await_whole()
        except Exception as failure:
            self.trouble = " ".join(str(failure).split())[:400] or repr(failure)

    def report(self) -> None:
        self.client_is_done.set()
        self.join()
        for name in ("leader-kill", "handover"):
            during, figures = self.done.get(name, (len(self.scenarios), ""))
            if self.trouble or during >= len(self.scenarios):
                print("FAIL", name, self.trouble or "the client had no scenario left", flush=True)
            else:
                print(f"pass {name} during `{self.scenarios[during]}`, {figures}", flush=True)


def relay(client: "subprocess.Popen[str]", new_faults: Callable[[], Faults]) -> None:
    """Passes the client's report on, with the faults at the end of each version."""
    assert client.stdout
    faults: Faults | None = None
    for line in client.stdout:
        kind, _, rest = line.strip().partition(" ")
        if faults and (kind == "end" or (kind == "version" and faults.scenarios)):
            faults.report()
            faults = None
        if kind == "version" and not faults:
            faults = new_faults()
            faults.start()
        elif faults and kind in ("pass", "FAIL", "skip"):
            faults.scenarios.append(rest.partition(" ")[0])
        print(line, end="", flush=True)


def add_listener(cluster: Cluster, name: str) -> str:
    """Gives each broker an address of its own for the listener, and returns those of the followers."""
    addresses = {member: f"127.0.0.1:{reserve_port()}" for member in cluster.members}
    for member, address in addresses.items():
        member.settings += [f"listeners.{name}.{key}={address}" for key in ("bind", "advertised")]
    return ",".join(addresses[member] for member in cluster.followers())


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--set", action="append", default=[], metavar="KEY=VALUE", help="a setting of all brokers")
    parser.add_argument("--listener", action="append", default=[], metavar="NAME=VARIABLE",
                        help="a further listener, and the variable that gets its bootstrap servers")  # fmt: skip
    parser.add_argument("--faults", type=int, metavar="N", help="each fault comes after N more transactions")
    parser.add_argument("--while-open", action="store_true", help="each fault also waits for an open transaction")
    parser.add_argument("program", help="the broker")
    parser.add_argument("place", type=Path, help="the prefix of the brokers' files; they run in its folder")
    parser.add_argument("command", nargs=argparse.REMAINDER)
    given = parser.parse_args()
    # Python would otherwise end without the exit handlers that stop the brokers.
    for stop in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(stop, lambda number, _: sys.exit(128 + number))

    cluster = Cluster(given.program, given.place, given.set)
    for member in cluster.members:
        member.cwd = given.place.parent
    listeners = (listener.split("=") for listener in given.listener)
    environment = {**os.environ, **{variable: add_listener(cluster, name) for name, variable in listeners}}
    cluster.start()
    watch = Watch(cluster, given.place)
    environment |= {
        "BOOTSTRAP": cluster.address,
        "BOOTSTRAP_FILE": str(watch.bootstrap),
        "BROKER_PID_FILE": str(watch.pid),
        "FAULTS_OWED_FILE": str(watch.faults_owed),
        "BROKERS": str(len(NODES)),
        "LEADER": cluster.leader().address,
    }
    output = subprocess.PIPE if given.faults else None
    client = subprocess.Popen(given.command, env=environment, stdout=output, text=True)
    try:
        if given.faults:
            relay(client, lambda: Faults(watch, given.faults, given.while_open))
        code = client.wait()
    finally:
        client.terminate()
    cluster.check_alive()
    return code


if __name__ == "__main__":
    sys.exit(main())
