"""The samples of bench/compare, and the tables of their medians and spreads."""

import statistics
from collections.abc import Sequence
from dataclasses import dataclass, field

from loads import ABORT_PERCENTS, ABORTING_LIBRARIES, OF_FLOOR, SATURATED, STEADY

Figures = dict[str, float]

_PRODUCERS = {"tx-1": "1 producer", "tx-16": "16 producers", "tx-64": "64 producers"}
_LIGHT = {
    "light-1": "1 producer",
    "light-256": "256 producers",
    "light-readers": "256 producers and 2 consumers",
    "light-tls": "256 producers with TLS",
}
_OF_LIGHT = {
    "tx_per_s": "transactions/s",
    "cpu_per_tx_us": "CPU per transaction, µs",
    "thread_cpu_per_tx_us": "of that in the busiest thread, µs",
    "client_cpu_per_tx_us": "the client's CPU per transaction, µs",
    "consumed_percent": "records that the consumers got, %",
}
# Each row has a title, a load and a figure.
SATURATED_ROWS = [
    *((f"transactions/s, {who}", load, "tx_per_s") for load, who in _PRODUCERS.items()),
    ("p50 of a commit, 1 producer, ms", "tx-1", "commit_p50_ms"),
    *((f"p99 of a commit, {who}, ms", load, "commit_p99_ms") for load, who in _PRODUCERS.items()),
    *((f"CPU per transaction, {who}, µs", load, "cpu_per_tx_us") for load, who in _PRODUCERS.items()),
    *((f"light, {who}: {what}", load, figure) for load, who in _LIGHT.items() for figure, what in _OF_LIGHT.items()),
    ("consume-process-produce, 10 records per transaction, records/s", "etl-10", "records_per_s"),
    ("consume-process-produce, 500 records per transaction, records/s", "etl-500", "records_per_s"),
    ("p50 from a commit until a consumer has it, ms", "visible", "seen_p50_ms"),
    ("p99 from a commit until a consumer has it, ms", "visible", "seen_p99_ms"),
    ("produce 1 KiB records, 1 producer, MB/s", "bulk", "mb_per_s"),
    ("p99 of their acknowledgement, ms", "bulk", "ack_p99_ms"),
    ("consume 1 KiB records, MB/s", "bulk", "consume_mb_per_s"),
    ("produce 100 B records, 4 producers, records/s", "small-records", "records_per_s"),
]
STEADY_COLUMNS = {
    "p50, ms": "seen_p50_ms",
    "p99": "seen_p99_ms",
    "p99.9": "seen_p99.9_ms",
    "Maximum": "seen_max_ms",
    "CPU, % of a core": "cpu_percent",
    "Device writes/s": "disk_writes_per_s",
    "Device MB/s": "disk_mb_per_s",
    "Peak memory, MiB": "peak_mib",
    "Neighbor, MB/s": "neighbor_mb_per_s",
}


@dataclass
class Sample:
    """One round of a load. It has either figures or a failure."""

    broker: str
    load: str
    figures: Figures = field(default_factory=dict)
    failure: str | None = None


@dataclass
class Results:
    setup: dict[str, str]
    samples: list[Sample] = field(default_factory=list)

    @property
    def brokers(self) -> list[str]:
        return list(dict.fromkeys(sample.broker for sample in self.samples))

    @property
    def failures(self) -> list[Sample]:
        return [sample for sample in self.samples if sample.failure]

    def rounds(self, broker: str, load: str) -> list[Sample]:
        return [sample for sample in self.samples if sample.broker == broker and sample.load == load]

    def values(self, broker: str, load: str, figure: str) -> list[float]:
        return [sample.figures[figure] for sample in self.rounds(broker, load) if figure in sample.figures]

    def median(self, broker: str, load: str, figure: str) -> float | None:
        values = self.values(broker, load, figure)
        return statistics.median(values) if values else None

    def cell(self, broker: str, load: str, figure: str) -> str:
        """Returns the median, with the lowest and the highest round."""
        values = self.values(broker, load, figure)
        spread = f" ({number(min(values))} to {number(max(values))})" if len(values) > 1 else ""
        has_failed = any(sample.failure for sample in self.rounds(broker, load))
        return number(self.median(broker, load, figure)) + spread + ("†" if has_failed else "")

    @property
    def floor_spread(self) -> float | None:
        """By how much the floor's fastest round exceeds its slowest, in the load where that is most."""
        rates = [values for load in OF_FLOOR if len(values := self.values("floor", load, "tx_per_s")) > 1]
        return max((max(values) / min(values) - 1 for values in rates), default=None)


def number(value: float | None) -> str:
    if value is None:
        return ""
    if value < 1:
        return f"{value:.2f}"
    return f"{value:.1f}" if value < 10 else f"{value:,.0f}"


def table(labels: Sequence[str], columns: Sequence[str], rows: list[list[str]]) -> str:
    """Leaves out the rows that have no figures."""
    rows = [row for row in rows if any(row[len(labels) :])]
    if not rows:
        return ""
    lines = [f"| {' | '.join(row)} |" for row in [[*labels, *columns], *rows]]
    lines.insert(1, "|" + "---|" * len(labels) + "--:|" * len(columns))
    return "\n".join(lines)


def _saturated(results: Results) -> str:
    rows = []
    for title, load, figure in SATURATED_ROWS:
        rows.append([title, *(results.cell(broker, load, figure) for broker in results.brokers)])
    memory = ["peak memory under these loads, MiB"]
    for broker in results.brokers:
        peaks = [peak for load in SATURATED if (peak := results.median(broker, load, "peak_mib"))]
        memory.append(number(max(peaks, default=None)))
    return table(["Load"], results.brokers, [*rows, memory])


def _steady(results: Results) -> str:
    rows = []
    for load in STEADY:
        for broker in results.brokers:
            cells = [results.cell(broker, load, figure) for figure in STEADY_COLUMNS.values()]
            rows.append([f"`{load}`", broker, *cells])
    return table(["Load", "Broker"], list(STEADY_COLUMNS), rows)


def _aborts(results: Results) -> str:
    rows = []
    for library in ABORTING_LIBRARIES:
        for broker in results.brokers:
            loads = [f"aborts-{library}-{percent}" for percent in ABORT_PERCENTS]
            without, *rates = [results.median(broker, load, "tx_per_s") for load in loads]
            ratios = [f"{rate / without:.2f}" if without and rate is not None else "" for rate in rates]
            rows.append([library, broker, results.cell(broker, loads[0], "tx_per_s"), *ratios])
    ratios = [f"With {percent} % aborts, to that" for percent in ABORT_PERCENTS[1:]]
    return table(["Client", "Broker"], ["Transactions/s without aborts", *ratios], rows)


def markdown(results: Results) -> str:
    setup = "\n".join(f"* {name}: {text}" for name, text in results.setup.items())
    if results.floor_spread is not None:
        setup += f"\n* The floor's rates vary between rounds by up to {results.floor_spread:.0%}"
    parts = [setup, _saturated(results), _aborts(results), _steady(results)]
    for sample in results.failures:
        parts.append(f"† The medians leave out a failed round of `{sample.load}` on {sample.broker}: {sample.failure}")
    return "\n\n".join(part for part in parts if part) + "\n"
