"""Runs the gate in a repository of its own, with steps that only note that they ran."""

import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / ".ci"))
import steps  # noqa: E402

# `build` makes a program of src/main.rs without its comments. A step fails if $FAILING names it, and stops the gate if
# $STOPPING does.
DRIVER = """
import os, sys
import gate, steps

BUILD = "mkdir -p target; grep -v // src/main.rs > target/program"

def step(name, needs=(), then="true", tier=steps.QUICK, **more):
    command = f'echo {name} >> ../ran; {then}; [ "$STOPPING" != {name} ] || {{ kill $PPID; sleep 9; }}'
    return steps.Step(name, tier, steps.ALONE, f'{command}; [ "$FAILING" != {name} ]', needs, **more)

def soak(name, then):
    return step(name, (), f"echo {name} $TEST_SEED >> ../seeds; {then}", steps.SOAK, is_random=True)

steps.STEPS[:] = [
    step("build", (), BUILD, always=True, makes=("target/program",)),
    step("lint"),
    step("manual", ("build",), ignores=steps.SOURCES),
    step("suite", ("build",), 'eval "$MEANWHILE"', ignores=steps.NOT_OF_SUITES),
    soak("rounds", "true"),
    soak("turns", '[ "$FAILING" != turns ] || echo seed to keep: cluster-files 77'),
]
if os.environ.get("HANGING"):
    steps.LIMIT_MINUTES = 0
    steps.STEPS[1] = step("lint", (), "sleep 9")
steps.BY_NAME.update({step.name: step for step in steps.STEPS})
sys.exit(gate.main(sys.argv[1:]))
"""
FILES = ["src/main.rs", "tests/it/main.rs", "conformance/run", "Cargo.lock", "docs/page.md", "tests/sim/seeds.txt"]
COMMIT = "git add . && git -c user.name=test -c user.email=test@example.com commit --quiet --allow-empty -m test"
ALL = "build lint manual suite"
PROGRAMS = ["bash", "cat", "chmod", "git", "grep", "mkdir", "rm", "sed", "seq", "sleep", "touch"]


def tool(name, text):
    return f"printf '#!/bin/sh\\n{text}\\n' > ../bin/{name} && chmod +x ../bin/{name}"


@dataclass
class Call:
    runs: str
    arguments: str = ""
    before: str = "true"
    variables: str = ""


FIRST = Call(ALL)
CASES = {
    "a failure hides no other step": [Call(ALL, variables="FAILING=lint")],
    "a failure stops the steps that need it": [Call("build lint", variables="FAILING=build")],
    "only what builds runs again": [FIRST, Call("build"), Call("build", "--resume")],
    "a flag repeats everything": [FIRST, Call(ALL, "--again"), Call("build")],
    "a commit changes nothing": [FIRST, Call("build", before=COMMIT)],
    "a fresh clone changes nothing": [FIRST, Call("build", before="git clone --quiet . ../new")],
    "a step that never ran is made up for": [Call("build suite", "suite"), Call("build lint manual")],
    "a failure is no pass": [Call(ALL, variables="FAILING=suite"), Call("build suite"), Call("build")],
    "a failure cancels a pass": [FIRST, Call("lint", "lint --again", variables="FAILING=lint"), Call("build lint")],
    "a stop cancels a pass": [FIRST, Call("lint", "lint --again", variables="STOPPING=lint"), Call("build lint")],
    "a stopped run goes on": [Call("build lint manual", variables="STOPPING=manual"), Call("build manual suite")],
    "a source that changes the program": [FIRST, Call(ALL, before="echo code >> src/main.rs")],
    "a source that does not": [FIRST, Call("build lint", before="echo // >> src/main.rs")],
    "a test": [FIRST, Call("build lint", before="echo >> tests/it/main.rs")],
    "a script": [FIRST, Call(ALL, before="echo >> conformance/run")],
    "a script's permissions": [FIRST, Call(ALL, before="chmod +x conformance/run")],
    "a lock file": [FIRST, Call(ALL, before="echo >> Cargo.lock")],
    "a page": [FIRST, Call("build lint manual", before="echo >> docs/page.md")],
    "a file in a new folder": [FIRST, Call(ALL, before="mkdir new && touch new/file"), Call(ALL, before="rm -r new")],
    "a file that git ignores": [FIRST, Call("build", before="mkdir target && touch target/file")],
    "a variable": [FIRST, Call(ALL, variables="TEST_SEED=5"), Call(ALL)],
    "a new tool": [FIRST, Call("build", before=tool("new", "true"))],
    "a tool's version": [Call(ALL, before=tool("old", "true")), Call(ALL, before=tool("old", "echo 2"))],
    "the version behind a proxy": [
        Call(ALL, before=tool("rustc", "cat ../../version") + " && echo 1 > ../version"),
        Call(ALL, before="echo 2 > ../version"),
    ],
    "a package's version": [
        Call(ALL, before=tool("dpkg-query", "cat ../../packages") + " && echo postgresql 15 > ../packages"),
        Call("build", before="echo kcat 1 >> ../packages"),
        Call(ALL, before="sed -i s/15/16/ ../packages"),
    ],
    "a program that is replaced under a step": [
        Call(ALL, variables="MEANWHILE='echo other > target/program'"),
        Call("build suite"),
    ],
}


class Scene:
    """A clone with the gate's own files, and an empty folder for the gate."""

    def __init__(self, root):
        self.root, self.clone, self.folder = root, root / "clone", root / "folder"
        # The caller's variables for git and Cargo would lead to the caller's folders.
        self.env = {"PATH": f"{root}/bin:{root}/system", "GATE_FOLDER": str(self.folder), "HOME": str(root)}
        self.env |= dict.fromkeys(["FAILING", "STOPPING", "MEANWHILE"], "")
        shutil.copytree(ROOT / ".ci", self.clone / ".ci")
        shutil.copy(ROOT / "README.md", self.clone)
        for name in FILES:
            (self.clone / name).parent.mkdir(parents=True, exist_ok=True)
            (self.clone / name).write_text("first\n")
        (self.clone / ".ci/driver.py").write_text(DRIVER)
        (self.clone / ".ci/seeds.txt").write_text("")
        (self.clone / ".gitignore").write_text("target\n")
        (root / "bin").mkdir()
        self.folder.mkdir()
        # Other steps install packages meanwhile, and a changed program on the path cancels every pass.
        (root / "system").mkdir()
        for name in PROGRAMS:
            (root / "system" / name).symlink_to(shutil.which(name))
        self.shell(f"git init --quiet && {COMMIT}")

    def shell(self, command):
        subprocess.run(command, shell=True, cwd=self.clone, env=self.env, check=True)

    def start(self, call):
        self.shell(call.before)
        if (self.root / "new").exists():
            self.clone = self.root / "new"
        (self.folder / "ran").write_text("")
        command = f"{call.variables} exec {sys.executable} -B .ci/driver.py {call.arguments}"
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
        return subprocess.Popen(["bash", "-c", command], cwd=self.clone, env=self.env, **pipes)

    def ran(self):
        return sorted((self.folder / "ran").read_text().split())


class Gate(unittest.TestCase):
    def scene(self):
        return Scene(Path(self.enterContext(tempfile.TemporaryDirectory())))

    def check(self, scene, call, process=None):
        process = process or scene.start(call)
        output, errors = process.communicate()
        self.assertEqual(errors, "")
        self.assertEqual(scene.ran(), call.runs.split(), call)
        self.assertEqual(process.returncode, 1 if re.search("FAILING|STOPPING", call.variables) else 0, call)
        return output

    def test_which_steps_run(self):
        for name, calls in CASES.items():
            with self.subTest(name):
                scene = self.scene()
                for call in calls:
                    self.check(scene, call)

    def test_the_gate_says_what_it_has_not_repeated(self):
        scene = self.scene()
        self.assertNotIn("not repeated", self.check(scene, FIRST))
        self.assertIn("== suite: not repeated", self.check(scene, Call("build")))

    def test_the_results_show_what_a_step_has_skipped_even_if_it_is_remembered(self):
        scene = self.scene()
        for call in [Call(ALL, variables="MEANWHILE='echo skipped: the full disk; seq 50'"), Call("build")]:
            _, results = self.check(scene, call).split("== results")
            self.assertRegex(results, r" suite .*\n +skipped: the full disk\n")

    def test_only_a_changed_file_gets_a_new_time(self):
        scene = self.scene()
        self.check(scene, FIRST)
        source, lock = scene.folder / "tree/src/main.rs", scene.folder / "tree/Cargo.lock"
        built_ns, lock_ns = (scene.folder / "tree/target/program").stat().st_mtime_ns, lock.stat().st_mtime_ns
        change = "echo other > src/main.rs && touch -d 2001-01-01 src/main.rs && touch Cargo.lock && rm -r docs"
        self.check(scene, Call(ALL, before=change))
        self.assertGreater(source.stat().st_mtime_ns, built_ns)
        self.assertEqual(lock.stat().st_mtime_ns, lock_ns)
        self.assertFalse((scene.folder / "tree/docs").exists())

    def test_a_second_run_waits_for_the_folder(self):
        scene = self.scene()
        holding = ["flock", scene.folder / "lock", "sh", "-c", "echo && cat"]
        with subprocess.Popen(holding, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
            holder.stdout.readline()
            second = scene.start(FIRST)
            self.assertIn("waiting for another run", second.stdout.readline())
            self.assertFalse((scene.folder / "tree").exists())
        self.check(scene, FIRST, second)

    def test_a_step_that_hangs_has_not_passed(self):
        scene = self.scene()
        process = scene.start(Call("", "lint", variables="HANGING=1"))
        self.assertIn("TIMED OUT", process.communicate()[0])
        self.assertEqual(process.returncode, 1)
        self.assertEqual(list(scene.folder.glob("passes/*")), [])

    def test_a_tree_of_somebody_else_is_left_alone(self):
        scene = self.scene()
        process = scene.start(Call("", before="mkdir ../folder/tree && touch ../folder/tree/mine"))
        self.assertIn("did not put there", process.communicate()[1])
        self.assertTrue((scene.folder / "tree/mine").exists())

    def test_a_hang_up_ends_the_steps(self):
        scene = self.scene()
        scene.start(Call("", "suite", variables="MEANWHILE='echo $$ > ../pid; kill -HUP $PPID; sleep 9'")).communicate()
        self.assertFalse(Path("/proc", (scene.folder / "pid").read_text().strip()).exists())

    def test_the_soak_resumes_and_keeps_its_findings(self):
        scene = self.scene()

        def seeds(call):
            (scene.folder / "seeds").write_text("")
            self.check(scene, call)
            return (scene.folder / "seeds").read_text().split()[1::2]

        first, _ = seeds(Call("rounds turns", "soak", variables="STOPPING=turns"))
        findings = "echo other 1 >> .ci/seeds.txt && echo damage 1 >> tests/sim/seeds.txt"
        self.assertEqual(seeds(Call("", "rounds", before=findings)), [])
        self.assertEqual(seeds(Call("turns", "soak")), [first])
        second, _ = seeds(Call("rounds turns", "soak", variables="FAILING=rounds"))
        self.assertNotEqual(second, first)
        kept, third, _ = seeds(Call("rounds rounds turns", "soak", variables="FAILING=turns"))
        self.assertEqual(kept, second)
        self.assertNotEqual(third, second)
        self.assertIn("\ncluster-files 77 ", (scene.clone / "tests/sim/seeds.txt").read_text())


class Tiers(unittest.TestCase):
    def test_every_suite_is_in_a_tier(self):
        usage = subprocess.run([ROOT / "conformance/run", "--help"], capture_output=True, text=True, check=True).stdout
        listed = set(re.findall(r"(?m)^  (\S+(?: [a-z]+)?)  ", usage))
        entries = [*ROOT.glob("conformance/*/run"), *ROOT.glob("conformance/*/test_*.py")]
        self.assertLessEqual({entry.parent.name for entry in entries}, listed)
        # These write files or start servers for people, and check nothing more.
        suites = listed - {"clients scoreboard", "replay record", "back-ends serve"}
        commands = [f"conformance/run {suite}" for suite in suites]
        commands += [str(run.relative_to(ROOT)) for top in ("tests", "examples") for run in ROOT.glob(f"{top}/*/run")]
        self.assertGreater(len(commands), 30)
        for command in commands:
            # `observe check` must not pass for `observe`.
            longer = [other.removeprefix(command) for other in commands if other.startswith(f"{command} ")]
            pattern = command + "".join(f"(?!{rest})" for rest in longer) + "( |$)"
            self.assertTrue(any(re.search(pattern, step.command) for step in steps.STEPS), f"no step runs {command}")

    def test_only_the_soak_has_fresh_seeds(self):
        self.assertEqual({step.tier for step in steps.STEPS if step.is_random}, {steps.SOAK})

    def test_a_step_stands_after_those_that_it_needs_and_in_their_tier(self):
        for at, step in enumerate(steps.STEPS):
            for needed in (steps.BY_NAME[name] for name in step.needs):
                self.assertIn(needed, steps.STEPS[:at], step.name)
                self.assertTrue(needed.tier <= steps.LANDING or needed.tier == step.tier, step.name)

    def test_a_step_that_ignores_the_sources_has_its_programs_as_inputs(self):
        for step in steps.STEPS:
            made = {program for name in step.needs for program in steps.BY_NAME[name].makes}
            named = set(re.findall(r"target/\w+/(?:oncelog-sim|oncelog|bench)\b", step.command))
            if not step.reads("src/main.rs"):
                self.assertLessEqual(named, made, step.name)
        programs = re.findall(r'\[\[bin]]\nname = "(.*)"', (ROOT / "conformance/Cargo.toml").read_text())
        self.assertLessEqual({f"target/debug/{name}" for name in ["oncelog", *programs]}, set(steps.DEBUG))
        self.assertEqual(steps.BY_NAME["build"].makes, steps.DEBUG)

    def test_a_suite_that_names_a_page_or_the_chart_reads_it(self):
        named = {}
        suites = {script: script.parent.name for script in ROOT.glob("conformance/*/*.py")}
        suites |= {script: script.parent.name for script in ROOT.glob("conformance/clients/*/*.py")}
        for script, suite in suites.items():
            for top in re.findall(r'/ f?"(docs|helm|alerts|dashboards)\b', script.read_text()):
                named.setdefault(suite, set()).add("docs/" if top == "docs" else "helm/")
        self.assertIn("docs/", named["runbooks"])
        for step in steps.STEPS:
            words = " ".join(re.findall(r"conformance/run ([^&]*)", step.command)).split()
            for top in {top for word in words for top in named.get(word, ())}:
                self.assertTrue(step.reads(top), f"{step.name} ignores {top}")

    def test_ignored_paths_exist(self):
        for beginning in {beginning for step in steps.STEPS for beginning in step.ignores}:
            self.assertTrue(list(ROOT.glob(f"{beginning}*")), beginning)


class Versions(unittest.TestCase):
    def setUp(self):
        self.pinned = dict(re.findall(r"(?m)^([\w-]+)=(.*)$", (ROOT / ".ci/versions").read_text()))

    def test_files_that_cannot_read_the_versions_agree_with_them(self):
        for tool, file, before in [
            ("rust", "Dockerfile", "ARG RUST_VERSION="),
            ("cargo-auditable", "Dockerfile", "cargo-auditable@"),
            ("seaweedfs", "docker-compose.yml", "chrislusf/seaweedfs:"),
            ("rust-oldest", "Cargo.toml", 'rust-version = "'),
        ]:
            (version,) = set(re.findall(rf"{before}([\d.]+)", (ROOT / file).read_text()))
            self.assertTrue(f"{self.pinned[tool]}.".startswith(f"{version}."), f"{file} has {tool} {version}")

    def test_scripts_install_only_pinned_versions(self):
        installs = r"^[^#]*(micromamba (create|install)|\b(cargo|go|npm|pip) install|conda_packages) "
        search = ["git", "grep", "-E", installs, ".ci", ".github", "conformance", "examples", "packaging", "tests"]
        lines = subprocess.check_output([*search, ":!*.md", ":!tests/gate"], cwd=ROOT, text=True).splitlines()
        # Besides a pinned version, a line may name a file of requirements, or our own sources.
        allowed = r'\$\(pinned |"\$version"| -r | --path | --git "file:|^conformance/lib/install.sh'
        self.assertEqual([line for line in lines if not re.search(allowed, line)], [])

    def test_the_workflows_name_versions_that_exist(self):
        named = re.findall(r"versions\.outputs\.([\w-]+)", (ROOT / ".github/actions/tools/action.yml").read_text())
        self.assertIn("rust", named)
        self.assertLessEqual(set(named), set(self.pinned))


if __name__ == "__main__":
    unittest.main()
