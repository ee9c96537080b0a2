"""Draws the rates of transactions as bars, and the latency of the steady loads by percentile, as SVG."""

import html
import math

from loads import STEADY
from results import Results

# Each percentile stands at its number of nines, and the maximum after them.
POSITIONS = {f"p{p}": -math.log10(1 - p / 100) for p in (50, 75, 90, 95, 98, 99, 99.5, 99.8, 99.9)} | {"max": 3.7}
TICKS = ("p50", "p90", "p99", "p99.9", "max")
COLUMNS = 3
CELL_WIDTH, CELL_HEIGHT = 290, 220
WIDTH, HEIGHT = 215, 155
MARGIN, LINE_HEIGHT = 55, 22
# These show on both backgrounds. The dashes tell the lines apart without color.
COLORS = ("#2f81f7", "#d9660b", "#1a9e77", "#b866d9", "#8b8b8b")
DASHES = ("none", "7 4", "2 3", "9 3 2 3")
# The picture has its own background, because a page's theme can differ from the system's.
STYLE = """
text { font: 13px system-ui, sans-serif; fill: #1f2328 }
.title { font-weight: 600 }
rect { fill: #ffffff }
path { stroke: #d8dee4 }
polyline { fill: none; stroke-width: 2.2; stroke-linejoin: round }
@media (prefers-color-scheme: dark) { text { fill: #e6edf3 } rect { fill: #0d1117 } path { stroke: #30363d } }
"""
TITLE = "Milliseconds from the time at which a transaction is due until a consumer has it"
RATES_TITLE = "Transactions a second"
RATE_LOADS = {"tx-1": "1 producer", "tx-16": "16 producers", "tx-64": "64 producers"}
NAMES = {"kafka": "Kafka", "kafka-tuned": "Kafka, tuned, no flush", "kafka-durable": "Kafka, tuned, with flush"}
BARS_FROM, BAR_WIDTH = 190, 420

# The milliseconds at each percentile.
Curve = dict[str, float]


def _text(x: float, y: float, words: str, attributes: str = "") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" {attributes}>{html.escape(words)}</text>'


def _line(number: int, points: list[tuple[float, float]]) -> str:
    pairs = " ".join(f"{x:.1f},{y:.1f}" for x, y in points)
    look = f'stroke="{COLORS[number % len(COLORS)]}" stroke-dasharray="{DASHES[number % len(DASHES)]}"'
    return f'<polyline points="{pairs}" {look}/>'


def _panel(title: str, curves: list[Curve], decades: range) -> list[str]:
    def x(percentile: str) -> float:
        return WIDTH * (POSITIONS[percentile] - POSITIONS["p50"]) / (POSITIONS["max"] - POSITIONS["p50"])

    def y(ms: float) -> float:
        return HEIGHT * (decades[-1] - math.log10(ms)) / (len(decades) - 1)

    parts = [_text(0, -12, title, 'class="title"')]
    for ms in (10.0**decade for decade in decades):
        parts.append(f'<path d="M0 {y(ms):.0f}h{WIDTH}"/>')
        parts.append(_text(-7, y(ms) + 4, f"{ms:,g}", 'text-anchor="end"'))
    for tick in TICKS:
        parts.append(f'<path d="M{x(tick):.0f} 0v{HEIGHT}"/>')
        parts.append(_text(x(tick), HEIGHT + 19, tick, 'text-anchor="middle"'))
    for number, curve in enumerate(curves):
        parts.append(_line(number, [(x(percentile), y(ms)) for percentile, ms in curve.items()]))
    return parts


def _picture(title: str, width: int, height: int, parts: list[str]) -> str:
    head = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}">',
        f'<title>{title}</title><style>{STYLE}</style><rect width="100%" height="100%" rx="6"/>',
    ]
    return "\n".join([*head, *parts, "</svg>\n"])


def rates(results: Results) -> str | None:
    """Returns None if no rate was measured. The floor is left out, because it is no broker that one could run."""
    brokers = [broker for broker in results.brokers if broker != "floor"]
    found = {(broker, load): results.median(broker, load, "tx_per_s") or 0 for broker in brokers for load in RATE_LOADS}
    if not (highest := max(found.values(), default=0)):
        return None
    parts, y = [_text(LINE_HEIGHT, 1.3 * LINE_HEIGHT, RATES_TITLE, 'class="title"')], 1.6 * LINE_HEIGHT
    for load in (load for load in RATE_LOADS if any(found[broker, load] for broker in brokers)):
        y += 1.3 * LINE_HEIGHT
        parts.append(_text(LINE_HEIGHT, y, RATE_LOADS[load], 'class="title"'))
        for number, broker in enumerate(brokers):
            y += LINE_HEIGHT
            length = BAR_WIDTH * found[broker, load] / highest
            look = f'style="fill: {COLORS[number % len(COLORS)]}"'
            parts.append(_text(BARS_FROM - 8, y, NAMES.get(broker, broker), 'text-anchor="end"'))
            parts.append(f'<rect x="{BARS_FROM}" y="{y - 13:.0f}" width="{length:.0f}" height="17" {look}/>')
            parts.append(_text(BARS_FROM + length + 6, y, f"{found[broker, load]:,.0f}"))
    return _picture(RATES_TITLE, BARS_FROM + BAR_WIDTH + 70, round(y + LINE_HEIGHT), parts)


def latency(results: Results) -> str | None:
    """Returns None if no steady load was measured. Both axes are logarithmic."""

    def curve(broker: str, load: str) -> Curve:
        return {name: ms for name in POSITIONS if (ms := results.median(broker, load, f"seen_{name}_ms"))}

    brokers = [broker for broker in results.brokers if any(curve(broker, load) for load in STEADY)]
    loads = [load for load in STEADY if any(curve(broker, load) for broker in brokers)]
    if not loads:
        return None
    exponents = [math.log10(ms) for load in loads for broker in brokers for ms in curve(broker, load).values()]
    decades = range(math.floor(min(exponents)), math.floor(max(exponents)) + 2)

    parts = [_text(MARGIN, LINE_HEIGHT, TITLE, 'class="title"')]
    for number, broker in enumerate(brokers):
        row, column = divmod(number, COLUMNS)
        x = MARGIN + column * CELL_WIDTH
        y = (row + 2) * LINE_HEIGHT
        parts += [_line(number, [(x, y), (x + 30, y)]), _text(x + 38, y + 4, NAMES.get(broker, broker))]
    top = (math.ceil(len(brokers) / COLUMNS) + 3) * LINE_HEIGHT
    for number, load in enumerate(loads):
        row, column = divmod(number, COLUMNS)
        has_failed = any(sample.load == load for sample in results.failures)
        title = f"{load} (failed rounds)" if has_failed else load
        parts.append(f'<g transform="translate({MARGIN + column * CELL_WIDTH} {top + row * CELL_HEIGHT})">')
        parts += [*_panel(title, [curve(broker, load) for broker in brokers], decades), "</g>"]
    width = COLUMNS * CELL_WIDTH + 10
    height = top + math.ceil(len(loads) / COLUMNS) * CELL_HEIGHT - LINE_HEIGHT
    return _picture(TITLE, width, height, parts)
