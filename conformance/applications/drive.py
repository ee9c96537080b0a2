"""Stands in for an application's tests: writes input, runs the program, and checks its output.

The arguments are the program's name and its command. A right program is stopped when its output is complete, and the
others end by themselves. The end of the name selects the way in which it is started.
"""

import os
import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from textwrap import indent
from urllib.request import urlopen

from checks import WAIT_S, CheckFailed, until

ROOT = Path(__file__).parents[2]
BOOTSTRAP = os.environ["ONCELOG_CLIENT_BOOTSTRAP"]
RECORDS = sorted(f"{number}:{number}" for number in range(90))

def oncelog(*words: str, text: str = "") -> list[str]:
    command = [os.environ["BROKER_BIN"], *words]
    return subprocess.run(command, input=text, text=True, stdout=subprocess.PIPE, check=True).stdout.splitlines()

def save_programs_of_manual() -> None:
    page = (ROOT / "docs/guide/exactly-once.md").read_text()
    for text, name in re.findall(r"^```\w+\n((?:#|//) ([\w.]+): .*?)^```$", page, re.M | re.S):
        Path(name).write_text(text.replace("127.0.0.1:9092", BOOTSTRAP))
    [body] = re.findall(r"^```python\n(try:.*?)^```$", page, re.M | re.S)
    plain = Path("loop.py").read_text()
    loop = re.sub(r'(?m)^( +)producer.produce\("receipts".*\n', lambda it: indent(body, it[1]), plain)
    Path("poison.py").write_text("def process(value):\n    return str(int(value))\n" + loop)
    for name in ("balances.py", "restore.py", "clients/Loop.java"):
        example = ROOT / "examples" / name
        Path(example.name).write_text(example.read_text().replace("127.0.0.1:9092", BOOTSTRAP))


@contextmanager
def running(command: list[str], records: int = len(RECORDS)) -> Iterator[subprocess.Popen[bytes]]:
    with subprocess.Popen(command, stdout=sys.stderr, env={**os.environ, "RECORDS": str(records)}) as program:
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

def run_to_end(command: list[str], records: int = len(RECORDS)) -> None:
    with running(command, records) as program:
        if program.wait(WAIT_S) != 0:
            raise CheckFailed(f"the exit code is {program.returncode}")

def has_fetched() -> bool:
    with urlopen(f"http://{os.environ['ONCELOG_ADMIN__BIND']}/metrics") as page:
        return bool(re.search(rb'^oncelog_requests_total{api="Fetch"} ([3-9]|\d\d)', page.read(), re.M))

def copier(name: str, command: list[str]) -> None:
    source, sink = ("deposits", "balances") if name == "manual-balances" else ("orders", "receipts")
    for topic in (source, sink):
        oncelog("topic", "create", topic, "--partitions", "3")
    save_programs_of_manual()

    def feed() -> None:
        # The markers leave a right program's offsets one below the end, which must not look like a missing +1.
        oncelog("produce", source, "-K", ":", "--transactional-id", "input", text="\n".join(RECORDS))

    def output() -> list[str]:
        return sorted(oncelog("consume", sink, "-K", ":"))

    def of_kind(kind: str) -> list[str]:
        return [*command[:-2], kind, command[-1]]

    if name.endswith("latest"):
        with running(command) as program:
            until("the program waits at the end", has_fetched)
            feed()
            is_expected = program.wait(WAIT_S) == 0 and not output()
    elif name.endswith("wrong"):
        feed()
        run_to_end(command)
        is_expected = len(output()) < len(RECORDS)
    elif name.endswith("no-plus-one"):
        feed()
        run_to_end(command)
        # The second start gets the last record of each partition again.
        run_to_end(command, 3)
        is_expected = len(output()) == len(RECORDS) + 3
    elif name.endswith("one-exits"):
        feed()
        for partition in "012":
            run_to_end([*of_kind("exits"), partition], len(oncelog("consume", source, "--partition", partition)))
        is_expected = output() == sorted(oncelog("consume", source, "-K", ":", "--partition", "1", "--partition", "2"))
    else:
        if name.endswith("poison"):
            oncelog("produce", source, "-K", ":", text="0:poison")
        feed()
        if name.endswith("then-right"):
            run_to_end(of_kind(name.split("-")[2]))
            command = of_kind("right")
        with running(command) as program:
            until("all results", lambda: program.poll() is not None or set(output()) == set(RECORDS))
            is_expected = output() == RECORDS
        if name.endswith("poison"):
            is_expected &= oncelog("consume", "orders.dead") == ["poison"]
    if not is_expected:
        raise CheckFailed(f"the results are {output()}")

if sys.argv[1] == "ledger":
    ledger(sys.argv[2])
else:
    copier(sys.argv[1], sys.argv[2:])
print("done")
