"""Compares two transcripts of the same commands.

    compare.py KAFKA ONCELOG REASONS [RULES]

Prints a table with one row for each command, then the lines that differ without a reason. A line of REASONS is
`command | lines | why`: the first two are regular expressions for the whole command and the whole line. A reason that
explains nothing is an error too. The last line sums up.

RULES turn the output of Kafka's one node into what several brokers must print, before the comparison.
"""

import re
import sys
from collections import Counter
from dataclasses import dataclass

# Patterns for values that vary between runs, and for stack traces.
MADE_UP = [
    (r"127\.0\.0\.1([: ])\d+", r"HOST\1PORT"),
    (r"(TopicId: |Topic id: )\S+", r"\1<id>"),
    (r"Epoch: \d+", "Epoch: <n>"),
    (r"\b1[6-9]\d{11}\b", "<time>"),
    (r'"size":[1-9]\d*', '"size":<n>'),
    (r'"(logDir|log_dirs)":(\[?)"/[^"]*"(,"/[^"]*")*', r'"\1":\2"<directory>"'),
    (r"(ClusterId: +|Cluster ID: )\S+", r"\1<id>"),
    (r"(LeaderEpoch: +|HighWatermark: +)\d+", r"\1<n>"),
    (r"(AAAAAAAAAAAAAAAAAAAAAA\s+)\d+", r"\1<n>"),
    (r"[ \t]+", " "),
]
NOISE = re.compile(r"\s*(at |Caused by: |\.\.\. \d+ more|java\.util\.concurrent\.ExecutionException: |Suppressed: |$)|\[.*\] (WARN|ERROR) ")


@dataclass(frozen=True)
class Reason:
    command: re.Pattern[str]
    lines: re.Pattern[str]
    why: str


def transcript(path: str) -> dict[str, Counter[str]]:
    """The lines of each command; the order in which a tool lists things means nothing."""
    said: dict[str, Counter[str]] = {}
    command = ""
    times: Counter[str] = Counter()
    with open(path, encoding="utf-8") as file:
        for line in file.read().splitlines():
            if line.startswith("$ "):
                times[line[2:]] += 1
                command = line[2:] + (" (again)" if times[line[2:]] > 1 else "")
                said[command] = Counter()
            elif not NOISE.match(line.strip()):
                for pattern, name in MADE_UP:
                    line = re.sub(pattern, name, line)
                said[command][line.strip()] += 1
    return said


def reasons(path: str) -> list[Reason]:
    found = []
    with open(path, encoding="utf-8") as file:
        for line in file.read().splitlines():
            if line and not line.startswith("#"):
                command, lines, why = line.split(" | ", 2)
                found.append(Reason(re.compile(command), re.compile(lines), why))
    return found


def rewrite(said: dict[str, Counter[str]], rules_path: str) -> list[tuple[str, str]]:
    """Applies the rules, and returns each command and line that they have replaced."""
    rules, replaced = reasons(rules_path), []
    for command, lines in said.items():
        expected: Counter[str] = Counter()
        for line in lines.elements():
            rule = next((r for r in rules if r.command.fullmatch(command) and r.lines.fullmatch(line)), None)
            found = rule and rule.lines.fullmatch(line)
            if not (rule and found):
                expected[line] += 1
                continue
            replaced.append((command, line))
            if rule.why != "nothing":
                expected.update(found.expand(template) for template in rule.why.split(" ++ "))
        said[command] = expected
    return replaced


def main(kafka_path: str, ours_path: str, reasons_path: str, rules_path: str | None = None) -> int:
    kafka, ours, known = transcript(kafka_path), transcript(ours_path), reasons(reasons_path)
    replaced = rewrite(kafka, rules_path) if rules_path else []
    # The reason for a line that a rule has replaced is still needed with one broker.
    used = {r for r in known for command, line in replaced if r.command.fullmatch(command) and r.lines.fullmatch(line)}
    unexplained: list[str] = []
    counts: Counter[str] = Counter()
    print("| command | answered | why |\n|---|---|---|")
    for command in list(kafka) + [command for command in ours if command not in kafka]:
        theirs, mine = kafka.get(command, Counter()), ours.get(command, Counter())
        lines = [f"- {line}" for line in (theirs - mine).elements()] + [f"+ {line}" for line in (mine - theirs).elements()]
        why: list[str] = []
        verdict = "reasoned" if lines else "same"
        for line in lines:
            reason = next((r for r in known if r.command.fullmatch(command) and r.lines.fullmatch(line[2:])), None)
            if reason is None:
                verdict = "different"
                unexplained.append(f"{command}\n  {line}")
            else:
                used.add(reason)
                why += [reason.why] if reason.why not in why else []
        counts[verdict] += 1
        answered = {"same": "as Kafka", "reasoned": "differently", "different": "DIFFERENTLY"}[verdict]
        print(f"| `{command}` | {answered} | {'; '.join(why)} |")
    idle = [reason for reason in known if reason not in used]
    for text in unexplained + [f"no difference any more: {r.command.pattern} | {r.lines.pattern}" for r in idle]:
        print(text)
    total = sum(counts.values())
    print(f"commands {total} same {counts['same']} reasoned {counts['reasoned']} different {counts['different']}")
    return 1 if unexplained or idle or not total else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:5]))
