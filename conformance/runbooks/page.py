"""Parses a runbook into steps."""

import dataclasses
import pathlib
import re

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
FOLDER = ROOT / "docs" / "runbooks"


@dataclasses.dataclass(frozen=True)
class Step:
    """A piece of a page: a paragraph, a block of commands, a query, or what one of them shows."""

    kind: str
    """`prose`, or the language of a block: sh, promql, text."""
    text: str
    case: str
    """The third-level heading that the step is under, or empty if the step applies to all cases."""


def steps(alert: str) -> list[Step]:
    """What the section with the alert's name tells its reader to do, in order."""
    found = []
    for path in sorted(FOLDER.glob("*.md")):
        section, case = "", ""
        for kind, text in pieces(path.read_text()):
            if kind == "##":
                section, case = text, ""
            elif kind == "###":
                case = text
            elif section == alert:
                found.append(Step(kind, text, case))
    if not found:
        raise LookupError(f"no page in docs/runbooks has the heading {alert!r}")
    return found


def setup(heading: str) -> str:
    """The block that the README gives under this heading, to be pasted before anything else."""
    below = ""
    for kind, text in pieces((FOLDER / "README.md").read_text()):
        if kind.startswith("#"):
            below = text
        elif kind == "sh" and below == heading:
            return text
    raise LookupError(f"docs/runbooks/README.md has no commands under the heading {heading!r}")


def pieces(text: str) -> list[tuple[str, str]]:
    """Headings, paragraphs and blocks. A paragraph is one line, however it is broken."""
    found: list[tuple[str, str]] = []
    for part in re.split(r"(^```\w+\n.*?^```$)", text, flags=re.DOTALL | re.MULTILINE):
        if block := re.fullmatch(r"```(\w+)\n(.*?)```", part, re.DOTALL):
            found.append((block[1], block[2]))
            continue
        for paragraph in re.split(r"\n\s*\n", part.strip()):
            words = " ".join(paragraph.split())
            if heading := re.fullmatch(r"(#+) (.*)", words):
                found.append((heading[1], heading[2]))
            elif words:
                found.append(("prose", words))
    return found
