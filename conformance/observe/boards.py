"""Reads the dashboards' panels and queries, and substitutes variables as Grafana does."""

import json
import pathlib
import re

ROOT = pathlib.Path(__file__).resolve().parents[2]
FOLDER = ROOT / "dashboards"
# These tables have rows only while something is wrong.
OLDEST, FENCED = "Oldest open transactions", "Ids fenced again and again"


def dashboards():
    """Name and content of each."""
    return [(path.stem, json.loads(path.read_text())) for path in sorted(FOLDER.glob("*.json"))]


def unfolded(board):
    """Returns the row headers and all panels, also those inside folded rows."""
    return [each for panel in board["panels"] for each in (panel, *panel.get("panels", []))]


def panels(board):
    """Returns all panels except row headers."""
    return [panel for panel in unfolded(board) if panel["type"] != "row"]


def variables(board):
    return board["templating"]["list"]


def label_query(variable):
    """Selector and label of a variable that lists the values of a label."""
    found = re.fullmatch(r"label_values\((.*), *(\w+)\)", variable["query"]["query"])
    return found.groups() if found else (None, None)


def filled(expr, rate_interval="1m", span="30m", values=None):
    """Returns the query as Grafana sends it. Variables default to "All", which is `.+`."""
    chosen = {"__rate_interval": rate_interval, "__range": span, "__interval": "5s", **(values or {})}

    def put(found):
        return chosen.get(found.group(1) or found.group(2), ".+")

    return re.sub(r"\$(?:\{(\w+)\}|(\w+))", put, expr)


def queries(board):
    """Panel and target of each query."""
    return [(panel, target) for panel in panels(board) for target in panel.get("targets", [])]


def in_young_cluster(expr: str) -> str:
    """A cluster has erased nothing during its first history period, and the panel hides the 0 that says so."""
    return re.sub(r"(oncelog_cluster_erased_until_timestamp_seconds\{[^}]*\}) > 0", r"\1", expr)
