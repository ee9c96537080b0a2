"""Replays the scripts against three brokers: cluster.py REPLAY BROKER FOLDER [NAME…]

A script sends all requests to one broker, so that is the leader. The recordings are of one node, and three-brokers.txt
lists what may differ besides reasons.json.
"""

import re
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

from members import Cluster

HERE = Path(__file__).parent

# The settings of src/broker.rs.
SECURED = [
    "listeners.external.protocol=SASL_PLAINTEXT",
    "sasl.mechanisms=PLAIN,SCRAM-SHA-256",
    "users=admin:secret,alice:secret,bob:secret",
    "acl.enabled=true",
    "acl.super_users=User:admin",
]
SETUPS = {
    "plain": [],
    "secured": SECURED,
    "permissive": [*SECURED, "acl.allow_everyone_if_no_acl_found=true", "sasl.max_reauth_ms=3600000"],
    "v2": ["transactions.version=2"],
}

DIFFERENCE = re.compile(r"DIFFERENT (\S+), step `(.*)`, (\S*): recorded (.*), here (.*)")
SUMMARY = re.compile(r"scripts (\d+) exchanges (\d+) same \d+ reasoned \d+ different \d+")
REMARKS = ("skipped ", "a changed error code is noticed ")


class Reason(NamedTuple):
    script: str
    step: str
    field: str
    recorded: str
    here: str
    why: str

    def explains(self, difference: re.Match[str]) -> bool:
        return all(re.fullmatch(pattern, text) for pattern, text in zip(self[:5], difference.groups(), strict=True))


def setup_of(script: str) -> str:
    prefix = script.partition("-")[0]
    return prefix if prefix in SETUPS else "plain"


class Comparison:
    def __init__(self, tool: str) -> None:
        lines = (HERE / "three-brokers.txt").read_text().splitlines()
        self.reasons = [Reason(*line.split(" | ")) for line in lines if line and not line.startswith("#")]
        self.unused = set(self.reasons)
        self.tool, self.is_good = tool, True

    def complain(self, line: str) -> None:
        print(line, flush=True)
        self.is_good = False

    def play(self, setup: str, address: str, names: list[str]) -> None:
        command = [self.tool, "--bootstrap", address, "--setup", setup, *names]
        lines = subprocess.run(command, stdout=subprocess.PIPE, text=True, timeout=900).stdout.splitlines()
        explained, summary = 0, None
        for line in lines:
            difference = DIFFERENCE.fullmatch(line)
            if difference and (reason := next((one for one in self.reasons if one.explains(difference)), None)):
                self.unused.discard(reason)
                explained += 1
            elif found := SUMMARY.fullmatch(line):
                summary = found
            elif line.startswith(REMARKS):
                print(line)
            else:
                self.complain(line)
        if summary:
            print(f"{setup}: scripts {summary[1]} exchanges {summary[2]}, {explained} fields with a reason")
        else:
            self.complain(f"FAILED {setup}: the replay did not end")


def main(tool: str, program: str, folder: str, *names: str) -> bool:
    comparison = Comparison(tool)
    for setup, settings in SETUPS.items():
        own = [name for name in names if setup_of(name) == setup]
        if names and not own:
            continue
        cluster = Cluster(program, Path(folder, setup), settings)
        cluster.start()
        comparison.play(setup, cluster.leader().address, own)
        cluster.kill()
    for reason in () if names else comparison.unused:
        comparison.complain(f"NOT SO ANY MORE {' | '.join(reason)}")
    return comparison.is_good


if __name__ == "__main__":
    sys.exit(0 if main(*sys.argv[1:]) else 1)
