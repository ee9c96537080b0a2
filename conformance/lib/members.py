"""Three brokers of one cluster on loopback, with the servers that `with_back_ends` of launch.sh has started."""

import http.client
import json
import os
import subprocess
import time
import uuid
from collections.abc import Iterable, Mapping
from pathlib import Path

from checks import FAST_POLL_S, CheckFailed, until
from launch import TIMEOUT_S, Broker

NODES = (1, 2, 3)
POLL_S = 0.1


class Metrics:
    """One scrape. It is empty if the broker did not answer."""

    def __init__(self, text: str) -> None:
        self._lines = text.splitlines()

    def sum(self, name: str, label: str = "") -> int:
        starts = (f"oncelog_{name} ", f"oncelog_{name}{{")
        values = (line.rpartition(" ")[2] for line in self._lines if line.startswith(starts) and label in line)
        return round(sum(map(float, values)))

    @property
    def leads(self) -> bool:
        return self.sum("cluster_leader") == 1 and self.sum("ready") == 1


class Member(Broker):
    def __init__(
        self, node: int, program: str, place: Path, settings: Iterable[str], environment: Mapping[str, str]
    ) -> None:
        own = [f"cluster.node_id={node}", *settings]
        super().__init__([program], Path(f"{place}-{node}"), Path(f"{place}-{node}.log"), own, environment)
        self.node = node

    def get(self, path: str, timeout_s: float) -> str:
        """Returns nothing unless the admin port answers with success."""
        connection = http.client.HTTPConnection(self.admin_address, timeout=timeout_s)
        try:
            connection.request("GET", path, headers=self.credentials())
            response = connection.getresponse()
            return response.read().decode() if response.status == 200 else ""
        except (OSError, http.client.HTTPException):
            return ""
        finally:
            connection.close()

    def metrics(self, timeout_s: float = 5) -> Metrics:
        return Metrics(self.get("/metrics", timeout_s))


def new_cluster(servers: Path | None = None) -> dict[str, str]:
    """Creates a database, and returns the environment of the brokers that use it.

    `servers` is a file with the output of `back-ends serve`. The default is the one that BACK_ENDS names.
    """
    script = ["bash", "-c", '. "$0" && env -0', str(servers or os.environ["BACK_ENDS"])]
    pairs = (pair.partition("=") for pair in subprocess.check_output(script, text=True).split("\0") if pair)
    environment = {name: value for name, _, value in pairs}
    name = f"cluster_{uuid.uuid4().hex}"
    create = ["psql", "-Xq", "-d", "postgres", "-c", f"CREATE DATABASE {name} OWNER oncelog"]
    subprocess.run(create, env=environment, check=True)
    environment["ONCELOG_CLUSTER__DATABASE"] = f"{environment['ONCELOG_CLUSTER__DATABASE'].rpartition('/')[0]}/{name}"
    environment["ONCELOG_CLUSTER__BUCKET"] += f"/{name}"
    return environment


class Cluster:
    """The members keep their caches and logs beside `place`. Node 1 is the first leader.

    A caller that has its own database and bucket names them in `settings`, and gives an `environment`.
    """

    def __init__(
        self, program: str, place: Path, settings: Iterable[str] = (), environment: Mapping[str, str] | None = None
    ) -> None:
        # With frequent checkpoints, a broker that starts again reads both the bucket and the journal.
        common = ["cluster.checkpoint_interval_ms=5000", "cluster.cache_bytes=1000000000", *settings]
        if environment is None:
            environment = new_cluster()
        self.program = program
        self.members = [Member(node, program, place, common, environment) for node in NODES]
        self._leader = self.members[0]

    @property
    def address(self) -> str:
        """The followers, as a list of bootstrap servers. There are two, so that one is up during any fault."""
        return ",".join(member.address for member in self.followers())

    def followers(self) -> list[Member]:
        """All but the leader that was seen last."""
        return [member for member in self.members if member is not self._leader]

    def start(self) -> None:
        """After a kill of all three, they start together and any may win."""
        if not self._leader.child:
            self._leader.start()
            starting = self.followers()
        else:
            starting = self.members
        for member in starting:
            member.spawn()
        self.await_whole()

    def kill(self) -> None:
        """Pauses all first, so that none sees another end."""
        for member in self.members:
            member.pause()
        for member in self.members:
            member.kill()

    def check_alive(self) -> None:
        for member in self.members:
            member.check_alive()

    def find_leader(self) -> Member | None:
        """A broker that a client has paused does not answer, so each gets only a moment."""
        for member in (self._leader, *self.followers()):
            if member.metrics(timeout_s=0.5).leads:
                self._leader = member
                return member
        return None

    def leader(self, other_than: Member | None = None) -> Member:
        def is_found() -> bool:
            self.check_alive()
            return self.find_leader() not in (None, other_than)

        until("a broker leads" if other_than is None else "another broker leads", is_found, TIMEOUT_S, POLL_S)
        return self._leader

    def _warm_nodes(self) -> list[int]:
        view = self.leader().get("/v1/cluster", timeout_s=10)
        return sorted(one["node_id"] for one in json.loads(view)["members"] if one["state"] == "warm") if view else []

    def await_whole(self) -> None:
        def is_whole() -> bool:
            return self._warm_nodes() == list(NODES) and all(member.is_ready() for member in self.members)

        until("all three brokers are warm and ready", is_whole, TIMEOUT_S, POLL_S)

    def kill_leader(self) -> "Change":
        change = Change(self, self.leader())
        change.old.kill()
        return change

    def hand_over(self, to: Member | None = None) -> "Change":
        """Asks through a follower, and returns without waiting for the answer."""
        until("a follower is warm", lambda: len(self._warm_nodes()) > 1, TIMEOUT_S, POLL_S)
        through = max(self.followers(), key=Member.is_ready)
        command = [self.program, "cluster", "handover", "--admin", through.admin_address]
        if to:
            command += ["--to", str(to.node)]
        if through.credentials():
            command += ["--token-file", str(through.data / "admin.token")]
        environment = {name: value for name, value in os.environ.items() if not name.startswith("ONCELOG_")}
        asking = subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        return Change(self, self._leader, asking)


class Change:
    """A change of the leader that has begun."""

    def __init__(self, cluster: Cluster, old: Member, asking: "subprocess.Popen[str] | None" = None) -> None:
        self.cluster, self.old, self._asking = cluster, old, asking
        self._began = time.monotonic()

    def await_vacancy(self) -> None:
        """Waits until the old leader has stopped serving, or the hand-over was refused."""

        def is_over() -> bool:
            return not self.old.metrics().leads or bool(self._asking and self._asking.poll())

        until(f"node {self.old.node} no longer leads", is_over, TIMEOUT_S, FAST_POLL_S)

    def finish(self) -> str:
        """Waits for the next leader, and says what happened."""
        if self._asking:
            said, _ = self._asking.communicate(timeout=TIMEOUT_S)
            if self._asking.returncode:
                raise CheckFailed(f"the hand-over failed: {said}")
        new = self.cluster.leader(other_than=self.old)
        return f"node {self.old.node} to {new.node} in {time.monotonic() - self._began:.1f} s"

    def revive(self) -> None:
        """Starts a killed leader as a follower. Call it after the client has gone on, which must not depend on it."""
        if not self._asking:
            self.old.spawn()
