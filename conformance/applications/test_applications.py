"""Runs right and wrong read-process-write programs under `oncelog run --chaos`, and checks their verdicts.

Each program reads three partitions, once with each transaction version. A right one must get "retried" and nothing
else, and write each result once. The programs named `manual` are the loops of its pages.
"""

import functools
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from harness.toolchains import CONFORMANCE, shell
from launch import ENVIRONMENT

PROGRAMS = CONFORMANCE / "applications"
# The exit code and the findings for the end of a program's name. `drive.py` says how each kind is run.
EXPECTED = {
    "wrong": (1, ["skipped"]),
    "wrong-then-right": (1, ["skipped"]),
    "latest": (1, ["stopped"]),
    "no-plus-one": (1, ["retried", "warning"]),
    "one-exits": (0, ["stopped"]),
}
BUILD_LEDGER = """cd "$repository"
    cargo build --quiet --locked --workspace --features oncelog-conformance/librdkafka --example ledger
    echo "$target/debug/examples/ledger"
"""


def programs() -> dict[str, list]:
    """Returns the toolchain and the arguments of each program by its name."""
    found = {}
    for protocol in ("classic", "consumer"):
        for kind in ("right", "wrong", "wrong-then-right", "exits-then-right", "latest"):
            found[f"python-{protocol}-{kind}"] = ["python", PROGRAMS / "copier.py", kind, protocol]
            found[f"java-{protocol}-{kind}"] = ["streams", "conformance.Copier", kind, protocol]
        for kind in ("merges", "no-plus-one", "one-exits"):
            found[f"python-{protocol}-{kind}"] = ["python", PROGRAMS / "copier.py", kind, protocol]
    for kind in ("right", "wrong"):
        found[f"go-{kind}"] = ["go", kind]
        found[f"sarama-{kind}"] = ["go", kind, "sarama"]
        found[f"js-{kind}"] = ["node", kind]
        found[f"aiokafka-{kind}"] = ["python", PROGRAMS / "with_aiokafka.py", kind]
    for threads in ("1", "3"):
        for protocol in ("classic", "streams"):
            found[f"streams-{protocol}-{threads}"] = ["streams", "conformance.StreamsCopier", protocol, threads]
        for protocol in ("classic", "consumer"):
            found[f"spring-{protocol}-{threads}"] = ["spring", "conformance.SpringCopier", protocol, threads]
    for name in ("loop", "poison", "balances"):
        found[f"manual-{name}"] = ["python", f"{name}.py"]
    found["manual-java"] = ["streams", "Loop.java"]
    found["ledger"] = ["ledger"]
    return found


@pytest.fixture(scope="module")
def command_of(toolchains, program):
    ledger = Path(program).parent / "examples/ledger"
    builders = {
        "python": lambda: [sys.executable],
        "streams": lambda: toolchains.java("applications/streams", PROGRAMS / "java", "streams"),
        "spring": lambda: toolchains.java("applications/spring", PROGRAMS / "spring", "spring"),
        "go": lambda: toolchains.go("applications/go", PROGRAMS / "go"),
        "node": lambda: toolchains.node(PROGRAMS / "copier.js", "kafkajs"),
        "ledger": lambda: [ledger] if os.environ.get("ONCELOG_BINARY") and ledger.exists() else shell(BUILD_LEDGER),
    }
    return functools.cache(lambda toolchain: builders[toolchain]())


@pytest.mark.parametrize("version", [1, 2], ids=["version_1", "version_2"])
@pytest.mark.parametrize("name", programs())
def test_verdict(program, command_of, tmp_path, name, version):
    toolchain, *arguments = programs()[name]
    broker = [program, "run", "--chaos", "--set", f"transactions.version={version}"]
    # The ledger's check counts the aborted records too.
    broker += ["--allow-aborted-reads"] if name == "ledger" else []
    command = [*broker, "--", sys.executable, "-B", PROGRAMS / "drive.py", name, *command_of(toolchain), *arguments]
    environment = ENVIRONMENT | {"BROKER_BIN": program, "PYTHONPATH": str(CONFORMANCE / "lib")}
    ended = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)
    print(ended.stderr)
    findings = re.findall(r"^oncelog: (\w+): ", ended.stderr, re.M)
    # Whether the audit finds a repeated result depends on how the first batch is cut.
    findings = [word for word in findings if word != "audit" or not name.endswith("no-plus-one")]
    expected = next((verdict for kind, verdict in EXPECTED.items() if name.endswith(kind)), (0, ["retried"]))
    assert (ended.returncode, findings) == expected
    assert ended.stdout == "done\n"
