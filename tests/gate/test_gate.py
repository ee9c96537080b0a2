"""Runs the gate in a repository of its own, with steps that only note that they ran."""

import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# `suite` needs `build`. A step fails if $FAILING names it.
DRIVER = """
import sys
import gate

def step(name, needs=()):
    return gate.Step(name, gate.QUICK, 0, f'echo {name} >> target/ran; [ "$FAILING" != {name} ]', needs)

gate.STEPS = [step("build"), step("lint"), step("suite", ("build",))]
gate.BY_NAME = {step.name: step for step in gate.STEPS}
sys.exit(gate.main(sys.argv[1:]))
"""
COMMIT = "git add . && git -c user.name=test -c user.email=test@example.com commit --quiet --allow-empty -m test"
ALL = "build lint suite"


@dataclass
class Call:
    arguments: str
    runs: str
    failing: str = ""
    before: str = "true"


CASES = {
    "a failure hides no other step": [Call("", ALL, failing="lint")],
    "a failure stops the steps that need it": [Call("", "build lint", failing="build")],
    "only --resume leaves a step out": [Call("", ALL), Call("", ALL), Call("--resume", "")],
    "a failed step is repeated with its needs": [Call("", ALL, failing="suite"), Call("--resume", "build suite")],
    "a step that never ran is made up for": [Call("suite", "build suite"), Call("--resume", "lint")],
    "a failure cancels a pass": [Call("", ALL), Call("lint", "lint", failing="lint"), Call("--resume", "lint")],
    "a pass holds for one commit": [Call("", ALL), Call("--resume", ALL, before=COMMIT)],
    "a pass does not hold after an edit": [Call("", ALL), Call("--resume", ALL, before="echo >> README.md")],
    "a pass with a new file is not kept": [Call("", ALL, before="touch new"), Call("--resume", ALL, before="rm new")],
}


class Gate(unittest.TestCase):
    def check(self, root, calls):
        # The caller's variables for git and Cargo would lead to the caller's folders.
        env = {"PATH": os.environ["PATH"]}
        (root / ".ci").mkdir()
        (root / "target").mkdir()
        for name in (".ci/gate.py", "README.md"):
            shutil.copy(ROOT / name, root / name)
        (root / ".ci/driver.py").write_text(DRIVER)
        (root / ".gitignore").write_text("target\n")
        subprocess.run(f"git init --quiet && {COMMIT}", shell=True, cwd=root, env=env, check=True)
        for call in calls:
            subprocess.run(call.before, shell=True, cwd=root, env=env, check=True)
            (root / "target/ran").write_text("")
            command = [sys.executable, "-B", ".ci/driver.py", *call.arguments.split()]
            ended = subprocess.run(command, cwd=root, env=env | {"FAILING": call.failing}, capture_output=True)
            self.assertEqual(ended.stderr, b"")
            self.assertEqual(sorted((root / "target/ran").read_text().split()), call.runs.split(), call)
            self.assertEqual(ended.returncode, 1 if call.failing else 0, call)

    def test_which_steps_run(self):
        for name, calls in CASES.items():
            with self.subTest(name), tempfile.TemporaryDirectory() as root:
                self.check(Path(root), calls)


if __name__ == "__main__":
    unittest.main()
