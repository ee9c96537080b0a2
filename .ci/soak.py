"""Gives the soak a fresh seed, and keeps the seeds that find something."""

from __future__ import annotations

import functools
import re
import secrets
from dataclasses import replace
from pathlib import Path

from folder import CLONE, FOLDER
from steps import Step

# It exists until the soak has ended, so that one which was stopped goes on with the same seed.
FRESH_SEED = FOLDER / "soak-seed"
OF_STEPS = CLONE / ".ci/seeds.txt"
OF_SIMULATOR = CLONE / "tests/sim/seeds.txt"


@functools.cache
def fresh_seed() -> int:
    if not FRESH_SEED.exists():
        FRESH_SEED.write_text(str(secrets.randbelow(1 << 30)))
    return int(FRESH_SEED.read_text())


def kept(file: Path) -> list[tuple[str, str]]:
    return re.findall(r"(?m)^([\w-]+) +(\d+)", file.read_text())


def with_seeds(step: Step) -> list[Step]:
    """Returns a random step once for each kept seed and once for the fresh seed, and any other step as it is."""
    if not step.is_random:
        return [step]

    def seeded(seed: int | str) -> str:
        return f"export TEST_SEED={seed} PROPTEST_RNG_SEED={seed}; {step.command}"

    seeds = [seed for name, seed in kept(OF_STEPS) if name == step.name and int(seed) != fresh_seed()]
    again = [replace(step, name=f"{step.name}-{seed}", command=seeded(seed), is_random=False) for seed in seeds]
    return [*again, replace(step, command=seeded(fresh_seed()))]


def keep_finding(step: Step, log: str) -> None:
    """Adds the seeds of a random step that has failed to the clone. The simulator names the very seed that failed."""
    named = re.findall(r"(?m)^seed to keep: ([\w-]+) (\d+)$", log)
    file = OF_SIMULATOR if named else OF_STEPS
    for name, seed in named or [(step.name, str(fresh_seed()))]:
        if (name, seed) not in kept(file):
            file.write_text(f"{file.read_text()}{name} {seed} found by the soak\n")
            print(f"kept the seed {seed} of {name} in {file}: say there what it found, or remove it", flush=True)
