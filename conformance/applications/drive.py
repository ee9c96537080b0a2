"""Stands in for an application's tests: writes input, runs the program, and checks its output.

The arguments are the program's name and its command. A right program is stopped when its output is complete, and a
wrong one ends by itself when it has read all input.
"""

import os
import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from checks import WAIT_S, CheckFailed, until

ROOT = Path(__file__).parents[2]
BOOTSTRAP = os.environ["ONCELOG_CLIENT_BOOTSTRAP"]
RECORDS = sorted(f"{number}:{number}" for number in range(90))


def oncelog(*words: str, text: str = "") -> list[str]:
    command = [os.environ["BROKER_BIN"], *words]
    return subprocess.run(command, input=text, text=True, stdout=subprocess.PIPE, check=True).stdout.splitlines()


def save_programs_of_manual() -> None:
    for page in ("guide/exactly-once.md", "reference/clients.md"):
        blocks = re.findall(r"^```\w+\n((?:#|//) ([\w.]+): .*?)^```$", (ROOT / "docs" / page).read_text(), re.M | re.S)
        for text, name in blocks:
            Path(name).write_text(text.replace("127.0.0.1:9092", BOOTSTRAP))
    Path("balances.py").write_text((ROOT / "examples/balances.py").read_text().replace("127.0.0.1:9092", BOOTSTRAP))


@contextmanager
def running(command: list[str]) -> Iterator[subprocess.Popen[bytes]]:
    with subprocess.Popen(command, stdout=sys.stderr, env={**os.environ, "RECORDS": str(len(RECORDS))}) as program:
        try:
            yield program
        finally:
            program.kill()


def ledger(program: str) -> None:
    def call(*words: str) -> None:
        subprocess.run([program, *words, "--file", "payments.csv"], stdout=sys.stderr, check=True)

    call("make-file", "--payments", "300")
    call("load", "--bootstrap", BOOTSTRAP)
    with running([program, "run", "--bootstrap", BOOTSTRAP]):
        call("verify", "--bootstrap", BOOTSTRAP, "--wait-s", str(WAIT_S))


def copier(name: str, command: list[str]) -> None:
    source, sink = ("deposits", "balances") if name == "manual-balances" else ("orders", "receipts")
    for topic in (source, sink):
        oncelog("topic", "create", topic, "--partitions", "3")
    # The markers leave a right program's offsets one below the end, which must not look like a missing +1.
    oncelog("produce", source, "-K", ":", "--transactional-id", "input", text="\n".join(RECORDS))
    save_programs_of_manual()

    def output() -> list[str]:
        return sorted(oncelog("consume", sink, "-K", ":"))

    with running(command) as program:
        if name.endswith("wrong"):
            is_expected = program.wait(WAIT_S) == 0 and len(output()) < len(RECORDS)
        else:
            until("all results", lambda: program.poll() is not None or set(output()) == set(RECORDS))
            is_expected = output() == RECORDS
        if not is_expected:
            raise CheckFailed(f"the exit code is {program.poll()}, and the results are {output()}")


if sys.argv[1] == "ledger":
    ledger(sys.argv[2])
else:
    copier(sys.argv[1], sys.argv[2:])
print("done")
