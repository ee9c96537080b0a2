"""Follows a runbook: runs its commands verbatim and performs its manual steps."""

import os
import pathlib
import re
import subprocess
from collections.abc import Callable, Collection, Mapping

import page
from broker import Prometheus
from checks import CheckFailed, until
from launch import ENVIRONMENT
from service import Service

HOST = pathlib.Path(__file__).resolve().parent / "host"
# Matches a placeholder variable and the comment that says where to find its value.
VARIABLE = re.compile(r"^([A-Z][A-Z_]*)=(\S+)[ \t]+# (.+)$", re.MULTILINE)
# Matches a shell function on one line.
FUNCTION = re.compile(r"^\w+\(\) \{.*\}$", re.MULTILINE)
# Numbers, times and addresses vary between runs.
NUMBER = re.compile(r"(?:[\d][\d.,:]*(?: (?:h|min|s|ms|MiB|GiB|KiB|B)\b ?)?)+")
METRIC = re.compile(r"\b(instance:oncelog_[\w:]+|oncelog_\w+|process_\w+|up)\b(?!\s*\()(\{)?")
TIMEOUT_S = 60

Hand = Callable[[], None]


class RunbookMismatch(AssertionError):
    """The runbook does not match the broker's behavior."""


class Reader:
    """Follows one page at one broker."""

    def __init__(self, alert: str, service: Service, prometheus: Prometheus) -> None:
        self.alert, self.service, self.prometheus = alert, service, prometheus
        self.seen = ""
        """All output so far."""
        self.labels: dict[str, str] = {}
        """The labels of the first series in the last query result."""
        self.variables: dict[str, str] = {}
        self.functions: list[str] = []
        self.overlooks_errors = False

    def follow(
        self,
        hands: Mapping[str, Hand] | None = None,
        cases: Collection[str] = (),
        finds: Mapping[str, str] | None = None,
        without: str | None = None,
    ) -> None:
        """Runs the common steps and those of the given cases.

        `hands` maps exact sentences of the page to the functions that perform them. `finds` maps a variable to a
        regular expression whose group captures its value, or to the value itself. The block that has the text
        `without` is left out.
        """
        steps = [step for step in self.steps(cases) if not (without and without in step.text)]
        self.take(steps, hands or {}, finds or {})

    def follow_in_vain(
        self,
        hands: Mapping[str, Hand] | None = None,
        cases: Collection[str] = (),
        finds: Mapping[str, str] | None = None,
    ) -> str:
        """Like `follow`, for a cure that does not work. Returns how the page's last check has failed.

        Commands before that check may fail, and the reader goes on, as a shell does that they are pasted into.
        """
        steps = self.steps(cases)
        check_at = max(at for at, step in enumerate(steps) if step.kind in ("sh", "promql"))
        self.overlooks_errors = True
        self.take(steps[:check_at], hands or {}, finds or {})
        self.overlooks_errors = False
        try:
            self.take(steps[check_at:], {}, finds or {})
        except RunbookMismatch as failure:
            return str(failure)
        raise RunbookMismatch(f"the last check passes, although the cure did not work:\n{steps[check_at].text}")

    def steps(self, cases: Collection[str]) -> list[page.Step]:
        steps = page.steps(self.alert)
        if missing := set(cases) - {step.case for step in steps}:
            raise RunbookMismatch(f"the page has no heading {sorted(missing)}")
        return [step for step in steps if not step.case or step.case in cases]

    def take(self, steps: list[page.Step], hands: Mapping[str, Hand], finds: Mapping[str, str]) -> None:
        left, last = dict(hands), ""
        for at, step in enumerate(steps):
            if step.kind == "prose":
                for sentence in [each for each in left if each in step.text]:
                    left.pop(sentence)()
            elif step.kind == "sh":
                # A command may fail only if the page shows its output.
                shown = at + 1 < len(steps) and steps[at + 1].kind == "text"
                last = self.run(self.filled(step.text, finds), shown)
            elif step.kind == "promql":
                last = self.ask(step.text)
            elif step.kind == "text" and not self.overlooks_errors:
                compare(step.text, last)
        if left:
            raise RunbookMismatch(f"the page does not say any more: {sorted(left)}")

    def filled(self, commands: str, finds: Mapping[str, str]) -> str:
        """Returns the commands with their placeholders filled in."""

        def value(found: re.Match[str]) -> str:
            name, example, where = found.groups()
            self.variables[name] = self.look(name, example, where, finds)
            return f"{name}='{self.variables[name]}'"

        return VARIABLE.sub(value, commands)

    def look(self, name: str, example: str, where: str, finds: Mapping[str, str]) -> str:
        if name in finds and "(" not in finds[name]:
            return finds[name]
        if word := re.match(r"(\w+) in the log", where):
            finds = {name: rf'\b{word[1]}(?:=|":)"?([^"\s]+)'}
        if name in finds:
            found = re.findall(finds[name], self.seen)
            if not found:
                raise RunbookMismatch(f"{name}: nothing that was shown has {finds[name]!r}:\n{self.seen}")
            return str(found[-1])
        if column := re.match(r"(?:the )?column ([A-Z][A-Z ]*[A-Z])", where):
            found_there = cell(self.seen, column[1])
            return found_there.rpartition("-")[0] if where.endswith("without its number") else found_there
        if label := re.match(r"(?:the )?label (\w+)", where):
            return self.labels[label[1]]
        return example

    def run(self, commands: str, shown: bool) -> str:
        """Runs a block as it stands, in a shell that has the README's commands and all earlier definitions."""
        before = [page.setup("On a host"), *(f"{name}='{value}'" for name, value in self.variables.items())]
        script = "\n".join([*before, *self.functions, commands])
        self.functions += FUNCTION.findall(commands)
        # The test broker uses a different directory and port than the page.
        script = script.replace("/var/lib/oncelog", str(self.service.data)).replace(":9092", f":{self.service.port}")
        script = script.replace("/etc/oncelog", str(self.service.folder))
        environment = {**ENVIRONMENT, **self.service.variables(), "PATH": f"{HOST}:{os.environ['PATH']}"}
        ended = subprocess.run(
            ["bash", "+e" if self.overlooks_errors else "-e", "-u", "-o", "pipefail", "-c", script],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=TIMEOUT_S,
            env=environment,
            cwd=self.service.folder,
            check=False,
        )
        said = ended.stdout.replace(str(self.service.data), "/var/lib/oncelog")
        self.seen += said
        self.note(f"$ {commands.strip()}\n{said}")
        if ended.returncode and not shown and not self.overlooks_errors:
            raise RunbookMismatch(f"ended with {ended.returncode}:\n{commands}\n{said}")
        return said

    def ask(self, query: str) -> str:
        """Runs a query restricted to this broker."""
        own = f'instance="{self.service.admin_address}"'
        narrowed = METRIC.sub(lambda found: f"{found[1]}{{{own}{',' if found[2] else '}'}", query)
        # After a scrape that has timed out, the broker has no series until the next one.
        try:
            series = until("a series", lambda: self.prometheus.ask("query", query=narrowed)["result"], TIMEOUT_S)
        except CheckFailed as failure:
            raise RunbookMismatch(f"Prometheus has nothing for the query {query}") from failure
        lines = []
        for each in series:
            labels = {
                name: value for name, value in each["metric"].items() if name not in ("__name__", "instance", "job")
            }
            words = ", ".join(f'{name}="{value}"' for name, value in sorted(labels.items()))
            lines.append(f"{{{words}}} {each['value'][1]}")
        self.labels = series[0]["metric"]
        said = "\n".join(lines) + "\n"
        self.seen += said
        self.note(f"? {query.strip()}\n{said}")
        return said

    def note(self, text: str) -> None:
        """Appends to the transcript of commands and output."""
        with (self.service.folder / "followed.txt").open("a") as out:
            out.write(text + "\n")


def plain(line: str) -> str:
    """Masks the parts of a line that vary between runs."""
    return " ".join(NUMBER.sub("# ", line).split())


def compare(example: str, said: str) -> None:
    """The example's lines must appear in the output in order, ignoring numbers, times and addresses."""
    left = iter([plain(line) for line in said.splitlines()])
    for line in example.splitlines():
        wanted = [re.escape(part) for part in plain(line).split("…")]
        if not any(re.fullmatch(".*".join(wanted), each) for each in left):
            raise RunbookMismatch(f"the page shows\n{example}\nand what is seen is\n{said}")


def cell(text: str, column: str) -> str:
    """Returns the first value of this column in the last table that has the column."""
    lines = text.splitlines()
    for at in range(len(lines) - 2, -1, -1):
        names = re.split(r"\s{2,}", lines[at].strip())
        if column in names:
            return re.split(r"\s{2,}", lines[at + 1].strip())[names.index(column)]
    raise RunbookMismatch(f"no table with a column {column} was shown:\n{text}")
