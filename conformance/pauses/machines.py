"""Three machines in network namespaces, whose packets can be dropped. It needs root.

The test's thread moves into a fourth namespace, with the clients and the database, so nothing can reach or leave the
four. It also gets an /etc/hosts of its own, in which the brokers' names lead to the machines or to the relay.
"""

import contextlib
import ctypes
import os
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

from checks import FAST_POLL_S, until
from launch import Process
from members import NODES, Member

OWN_IP = "10.9.0.254"
_NEW_MOUNTS, _NEW_NETWORK = 0x20000, 0x40000000
_LIBC = ctypes.CDLL(None, use_errno=True)


def _check(result: int) -> None:
    if result:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def _shell(script: str, *prefix: str) -> None:
    subprocess.run([*prefix, "sh", "-ec", script], check=True)


class Machine:
    def __init__(self, node: int, folder: Path) -> None:
        self.node, self.ip, self.address = node, f"10.9.0.{node}", f"broker-{node}:9092"
        holder = Process(["unshare", "--net", "sleep", "1h"], folder / f"machine-{node}.log").spawn().pid
        namespace, own = f"/proc/{holder}/ns/net", os.readlink("/proc/thread-self/ns/net")
        until("the machine has a network", lambda: os.readlink(namespace) != own, poll_s=FAST_POLL_S)
        # The words before a command that is to run on this machine.
        self.prefix = ["nsenter", f"--net={namespace}"]
        _shell(f"ip link add port{node} up master switch type veth peer name eth0 netns {holder}")
        _shell(f"ip link set lo up; ip address add {self.ip}/24 dev eth0; ip link set eth0 up", *self.prefix)

    def take(self, member: Member) -> None:
        """Moves a broker here that has yet to start."""
        member.program = [*self.prefix, *member.program]
        member.address, member.admin_address = self.address, f"{self.ip}:9644"
        member.settings += [
            f"listeners.external.bind={self.ip}:9092",
            f"listeners.external.advertised={self.address}",
            f"admin.bind={member.admin_address}",
        ]

    def listens(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex((self.ip, 9092)) == 0

    def drop_packets(self) -> None:
        """ARP still works, so that nobody learns of the loss, as behind a router."""
        _shell("iptables -A INPUT -i eth0 -j DROP; iptables -A OUTPUT -o eth0 -j DROP", *self.prefix)

    def pass_packets(self) -> None:
        _shell("iptables -F", *self.prefix)


@contextlib.contextmanager
def three_machines(folder: Path, has_relay: bool) -> Iterator[list[Machine]]:
    hosts = folder / "hosts"
    names = "".join(f"{'127.0.1' if has_relay else '10.9.0'}.{node} broker-{node}\n" for node in NODES)
    hosts.write_text(f"127.0.0.1 localhost {socket.gethostname()}\n{names}")
    with contextlib.ExitStack() as way_back:
        way_back.callback(os.chdir, Path.cwd())
        for kind in ("net", "mnt"):
            earlier = way_back.enter_context(Path(f"/proc/thread-self/ns/{kind}").open("rb")).fileno()
            way_back.callback(lambda file: _check(_LIBC.setns(file, 0)), earlier)
        _check(_LIBC.unshare(_NEW_MOUNTS | _NEW_NETWORK))
        _shell(f"mount --make-rprivate /; mount --bind '{hosts}' /etc/hosts")
        _shell(f"ip link set lo up; ip link add switch up type bridge; ip address add {OWN_IP}/24 dev switch")
        yield [Machine(node, folder) for node in NODES]
