"""Turns the samples into Markdown."""

from collections.abc import Iterator, Sequence
from statistics import median

from stage import Row, Times

KAFKA, ABSENT, FAILED = "kafka", "absent", "failed"
Sample = Times | str
# By row, build and size.
Samples = dict[tuple[str, str, int], list[Sample]]

# A row is marked if it grows this much more than its work, unless its time is too short to judge.
TOLERANCE = 1.5
LEAST_S = 0.02
# Each row's wall time is divided by that of the other.
RATIOS = [
    ("produce", "kcat -P"),
    ("produce --json", "produce"),
    ("one offset commit at a time", "one record at a time, acks=all"),
    *((f"consume --whole-transactions, {n} partitions", f"consume --json, {n} partitions") for n in (3, 64, 1000)),
]
CPU_TO_KAFKA = "offsets of all by time, 5 times"


def middle(samples: Sequence[Sample]) -> Sample:
    """One failure spoils the figure."""
    times = [sample for sample in samples if isinstance(sample, Times)]
    if len(times) < len(samples):
        return FAILED if FAILED in samples else ABSENT
    return Times(*map(median, zip(*times, strict=True)))


def cell(sample: Sample) -> str:
    return sample if isinstance(sample, str) else f"{sample.wall_s * 1000:,.1f} ({sample.cpu_s * 1000:,.1f})"


def growth(small: Sample, large: Sample, work: float) -> str:
    if isinstance(small, str) or isinstance(large, str):
        return ""
    wall, cpu = (
        f"{after / max(before, 1e-6):.1f}{' **!**' if after > max(LEAST_S, before * work * TOLERANCE) else ''}"
        for before, after in zip(small, large, strict=True)
    )
    return f"{wall} ({cpu})"


def ratio(one: Sample, other: Sample, figure: str) -> str:
    if isinstance(one, str) or isinstance(other, str):
        return ""
    return f"{getattr(one, figure) / getattr(other, figure):.2f}"


def table(head: Sequence[str], lines: Sequence[Sequence[str]]) -> Iterator[str]:
    if filled := [line for line in lines if any(line[1:])]:
        for line in [head, ["---", *["--:"] * (len(head) - 1)], *filled]:
            yield f"| {' | '.join(line)} |"
        yield ""


def markdown(samples: Samples, rows: Sequence[Row], sizes: Sequence[int]) -> str:
    def at(row: str, name: str, size: int) -> Sample:
        return middle(samples[row, name, size]) if (row, name, size) in samples else ""

    names = list(dict.fromkeys(name for _, name, _ in samples))
    head, lines = ["ms (the broker's CPU)"], [[row.name + " (fixed work)" * row.is_fixed] for row in rows]
    for name in names:
        head += [*(f"{name} x{size}" for size in sizes), *["growth"] * (len(sizes) > 1)]
        for row, line in zip(rows, lines, strict=True):
            found = [at(row.name, name, size) for size in sizes]
            line += map(cell, found)
            if len(sizes) > 1:
                line.append(growth(found[0], found[-1], 1 if row.is_fixed else sizes[-1] / sizes[0]))

    columns = [(name, size) for name in names if name != KAFKA for size in sizes]
    ratios = [
        [f"`{one}` to `{other}`, time", *(ratio(at(one, *of), at(other, *of), "wall_s") for of in columns)]
        for one, other in RATIOS
    ]
    to_kafka = (ratio(at(CPU_TO_KAFKA, name, size), at(CPU_TO_KAFKA, KAFKA, size), "cpu_s") for name, size in columns)
    ratios.append(["offsets by time, the broker's CPU to Kafka's", *to_kafka])
    return "\n".join(
        [
            *table(head, lines),
            *table(["ratio", *(f"{name} x{size}" for name, size in columns)], ratios),
            f"The figures are medians. **!** marks a time that grows over {TOLERANCE} times as much as its work.",
        ]
    )
