"""Starts the image with the variables of each compose file in environments.json, unchanged, and lets clients of the same
network and of this machine run transactions. A volume that the file mounts for Kafka must keep the records of a container
that is removed.

environments.py IMAGE [TEXT]      TEXT: only those with it in their name
"""

import json
import os
import socket
import subprocess
import sys
import time
import uuid
from dataclasses import dataclass, field
from pathlib import Path

HERE = Path(__file__).parent
READY_S = 20
CLIENT_S = 90


class CheckFailed(Exception):
    """A check failed."""


@dataclass
class Environment:
    name: str
    service: str
    inside: str
    variables: dict[str, str]
    outside: str = ""
    ports: list[str] = field(default_factory=list)
    volumes: list[str] = field(default_factory=list)


def run(*command: str, timeout: float = CLIENT_S) -> str:
    done = subprocess.run(command, capture_output=True, text=True, timeout=timeout, check=False)
    if done.returncode != 0:
        last = (done.stderr.strip() or done.stdout.strip()).splitlines()[-3:]
        raise CheckFailed(f"{' '.join(command[:4])} …: {' '.join(last)}")
    return done.stdout


def docker(*command: str) -> str:
    return run(os.environ.get("DOCKER", "docker"), *command)


def remove(*command: str) -> None:
    """Removes a Docker object if it still exists."""
    subprocess.run([os.environ.get("DOCKER", "docker"), *command], capture_output=True, check=False)


def client(*command: str) -> str:
    return run(sys.executable, str(HERE / "client.py"), *command).strip()


def free(published: str) -> None:
    """The broker advertises the port in the compose file, so that exact port must be free."""
    port = int(published.split(":")[0])
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError as error:
            raise CheckFailed(f"port {port} of this machine is taken: {error}") from error


class Started:
    """A network with the service in it, as compose would make them."""

    def __init__(self, image: str, environment: Environment):
        self.image, self.environment = image, environment
        self.name = f"oncelog-environment-{uuid.uuid4().hex[:8]}"

    def __enter__(self) -> "Started":
        docker("network", "create", self.name)
        return self

    def __exit__(self, *_: object) -> None:
        self.down()
        for number, _path in enumerate(self.environment.volumes):
            remove("volume", "rm", f"{self.name}-{number}")
        remove("network", "rm", self.name)

    def down(self) -> None:
        """Removes the container and its anonymous volumes."""
        remove("rm", "--force", "--volumes", self.name)

    def up(self) -> int:
        """Returns the milliseconds until the broker was ready."""
        own = self.environment
        options = ["--detach", "--name", self.name, "--hostname", own.service]
        options += ["--network", self.name, "--network-alias", own.service]
        for port in own.ports:
            free(port)
            options += ["--publish", f"127.0.0.1:{port}"]
        for number, path in enumerate(own.volumes):
            options += ["--volume", f"{self.name}-{number}:{path}"]
        for name, value in own.variables.items():
            options += ["--env", f"{name}={value}"]
        docker("run", *options, self.image)
        began = time.monotonic()
        while True:
            try:
                docker("exec", self.name, "/oncelog", "healthcheck")
                return round((time.monotonic() - began) * 1000)
            except CheckFailed as wrong:
                running = json.loads(docker("inspect", "--format", "{{json .State.Running}}", self.name))
                if not running or time.monotonic() - began > READY_S:
                    logs = subprocess.run(["docker", "logs", "--tail", "2", self.name], capture_output=True, text=True, check=False)
                    raise CheckFailed(f"it does not start: {logs.stderr}{logs.stdout}".strip()) from wrong

    def inside(self, *command: str) -> str:
        return docker("run", "--rm", "--network", self.name, self.image, *command)


def attempt(image: str, environment: Environment) -> str:
    with Started(image, environment) as started:
        report = [f"ready after {started.up()} ms"]
        said = started.inside("doctor", "--timeout-s", "30", "--transaction", "--bootstrap", environment.inside)
        if "read_committed has" not in said:
            raise CheckFailed(f"no transaction inside: {said}")
        report.append(f"a transaction inside at {environment.inside}")
        if environment.outside:
            client("once", environment.outside)
            report.append(f"outside at {environment.outside}")
        if environment.volumes and environment.outside:
            client("write", environment.outside, "kept", "100")
            started.down()
            started.up()
            client("read", environment.outside, "kept", "100")
            report.append(f"records kept in {environment.volumes[0]}")
        return ", ".join(report)


def main(image: str, text: str = "") -> None:
    published = json.loads((HERE / "environments.json").read_text())
    environments = [Environment(**one) for one in published["environments"]]
    failed = 0
    for environment in (one for one in environments if text.lower() in one.name.lower()):
        try:
            print(f"ok    {environment.name}: {attempt(image, environment)}", flush=True)
        except (CheckFailed, subprocess.TimeoutExpired) as wrong:
            failed += 1
            print(f"WRONG {environment.name}: {wrong}", flush=True)
    if failed:
        sys.exit(f"environments FAILED: {failed}")
    print("environments passed")


if __name__ == "__main__":
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    main(*sys.argv[1:])
