"""HAProxy as the relay of the manual."""

import socket
from collections.abc import Sequence
from pathlib import Path

from checks import until
from launch import Broker, Process, reserve_port

EXAMPLE = Path(__file__).resolve().parents[2] / "examples/haproxy.cfg"


class Relay(Process):
    """`address` is one at which the configuration listens."""

    def __init__(self, folder: Path, config: Path = EXAMPLE, address: tuple[str, int] = ("127.0.1.1", 9092)) -> None:
        super().__init__(["/usr/sbin/haproxy", "-db", "-f", config], folder / "relay.log")
        self._address = address

    def start(self) -> None:
        def listens() -> bool:
            self.check_alive()
            with socket.socket() as probe:
                return probe.connect_ex(self._address) == 0

        self.spawn()
        until("the relay listens", listens)


def take_ports(brokers: Sequence[Broker], folder: Path) -> None:
    """Starts a relay on the ports of brokers that have yet to start. It sends PROXY headers, and probes nothing."""
    text, _, _ = EXAMPLE.read_text().partition("\nbackend ")
    for broker in brokers:
        target = f"127.0.0.1:{reserve_port()}"
        broker.settings.remove(f"listeners.external.bind={broker.address}")
        own = {"bind": "127.0.0.1:0", "proxy_bind": target, "proxy_sources": "127.0.0.1"}
        broker.settings += [f"listeners.external.{key}={value}" for key, value in own.items()]
        text += f"\nlisten {broker.name}\n    bind {broker.address}\n    server own {target} send-proxy-v2\n"
    (folder / "relay.cfg").write_text(text)
    Relay(folder, folder / "relay.cfg", ("127.0.0.1", brokers[0].port)).start()
