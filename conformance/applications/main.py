"""Runs each program as the command of `oncelog run --chaos`, through `drive.py`, and reads the run's last lines."""

import os
import re
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).parent
CACHE, WORK = Path(os.environ["CACHE"]), Path(os.environ["WORK"])
# The exit code and the findings for the end of a program's name. `drive.py` says how each kind is run.
EXPECTED = {
    "wrong": (1, ["skipped"]),
    "wrong-then-right": (1, ["skipped"]),
    "latest": (1, ["stopped"]),
    "no-plus-one": (1, ["retried", "warning"]),
    "one-exits": (0, ["stopped"]),
}


def java(stack: str, *words: str) -> list[str]:
    return [*os.environ["JVM"].split(), "-cp", f"{CACHE}/applications/{stack}:{CACHE}/{stack}/lib/*", *words]


def programs() -> dict[str, list[str]]:
    """Returns the command of each program by its name."""
    found = {}
    for protocol in ("classic", "consumer"):
        for kind in ("right", "wrong", "wrong-then-right", "exits-then-right", "latest"):
            found[f"python-{protocol}-{kind}"] = [sys.executable, str(HERE / "copier.py"), kind, protocol]
            found[f"java-{protocol}-{kind}"] = java("streams", "conformance.Copier", kind, protocol)
        for kind in ("merges", "no-plus-one", "one-exits"):
            found[f"python-{protocol}-{kind}"] = [sys.executable, str(HERE / "copier.py"), kind, protocol]
    for kind in ("right", "wrong"):
        found[f"go-{kind}"] = [str(CACHE / "applications/go"), kind]
        found[f"sarama-{kind}"] = [str(CACHE / "applications/go"), kind, "sarama"]
        found[f"js-{kind}"] = ["node", str(HERE / "copier.js"), kind]
        found[f"aiokafka-{kind}"] = [sys.executable, str(HERE / "with_aiokafka.py"), kind]
    for threads in ("1", "3"):
        for protocol in ("classic", "streams"):
            found[f"streams-{protocol}-{threads}"] = java("streams", "conformance.StreamsCopier", protocol, threads)
        for protocol in ("classic", "consumer"):
            found[f"spring-{protocol}-{threads}"] = java("spring", "conformance.SpringCopier", protocol, threads)
    found["manual-loop"] = [sys.executable, "loop.py"]
    found["manual-poison"] = [sys.executable, "poison.py"]
    found["manual-balances"] = [sys.executable, "balances.py"]
    found["manual-java"] = java("streams", "Loop.java")
    found["ledger"] = [os.environ["LEDGER"]]
    return found


def passes(name: str, command: list[str], version: int) -> bool:
    folder = WORK / f"{name}-{version}"
    folder.mkdir()
    broker = [os.environ["BROKER_BIN"], "run", "--chaos", "--set", f"transactions.version={version}"]
    driver = [sys.executable, str(HERE / "drive.py"), name]
    ended = subprocess.run([*broker, "--", *driver, *command], cwd=folder, capture_output=True, text=True, check=False)
    (folder / "run.log").write_text(ended.stdout + ended.stderr)
    findings = re.findall(r"^oncelog: (\w+): ", ended.stderr, re.M)
    expected = next((verdict for kind, verdict in EXPECTED.items() if name.endswith(kind)), (0, ["retried"]))
    is_right = (ended.returncode, findings) == expected and ended.stdout == "done\n"
    print("pass" if is_right else "FAIL", f"{name}, transaction version {version}:", *findings, flush=True)
    return is_right


def main(prefixes: tuple[str, ...]) -> None:
    chosen = {name: command for name, command in programs().items() if name.startswith(prefixes or "")}
    if not chosen:
        sys.exit(f"the programs are {', '.join(programs())}")
    results = [passes(name, command, version) for name, command in chosen.items() for version in (1, 2)]
    sys.exit(not all(results))


main(tuple(sys.argv[1:]))
