"""What the pipelines in Python share. ../README.md describes their arguments and their report."""

import os
import sys
import time

BOOTSTRAP, NAME = sys.argv[1:]
INPUT = f"{NAME}-in"
OUTPUT = f"{NAME}-out"
HAS_LOGS = "CLIENT_LOGS" in os.environ
PARTITIONS = 3
ROUNDS = 9000
ROUND_S = 0.1
RESTART_S = 0.5

_REPORT = os.open(f"{NAME}.report", os.O_WRONLY | os.O_APPEND)


def report(*words):
    text = " ".join(map(str, words)).replace("\n", " ")
    os.write(_REPORT, f"{time.time():.3f} {text}\n".encode())
