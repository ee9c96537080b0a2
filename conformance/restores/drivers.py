"""The clients under test. Each is a process that takes one command a line, and answers `ok …` or `error NAME`.

    producer NAME                        a new producer with this transactional id
    idempotent NAME                      a new producer without one
    begin NAME | commit NAME | abort NAME
    send NAME TOPIC VALUE                waits for the acknowledgment
    consumer NAME PROTOCOL TOPIC         a member of the group NAME, which commits what it has read
    seen NAME                            all values that it has read
"""

import os
import subprocess
import sys
from pathlib import Path

from checks import CheckFailed

HERE = Path(__file__).parent
JAVA = [*os.environ["JVM"].split(), "-cp", os.environ["CLASSES"]]
# By the name in the manual's table.
COMMANDS = {
    "Java": [*JAVA, "conformance.Driver"],
    "librdkafka": [sys.executable, "-B", str(HERE / "librdkafka.py")],
    "franz-go": [f"{os.environ['CACHE']}/franz-go"],
}


class Driver:
    def __init__(self, client: str, command: list[str], address: str, folder: Path) -> None:
        self.client = client
        with (folder / f"{client}.log").open("w") as log:
            self.process = subprocess.Popen(
                command,
                env=os.environ | {"BOOTSTRAP": address},
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                text=True,
            )

    def ask(self, *words: str) -> list[str]:
        print(*words, file=self.process.stdin, flush=True)
        answer = self.process.stdout.readline().split()
        if not answer:
            raise CheckFailed(f"{self.client} ended at {words}")
        return answer

    def error_of(self, *words: str) -> str | None:
        verdict, *rest = self.ask(*words)
        return None if verdict == "ok" else rest[0]

    def must(self, *words: str) -> list[str]:
        verdict, *rest = self.ask(*words)
        if verdict != "ok":
            raise CheckFailed(f"{self.client} fails at {words}: {' '.join(rest)}")
        return rest

    def end(self) -> None:
        self.process.kill()
        self.process.wait()
