"""Makes tests for promtool from the dashboards' own queries, with several brokers and across a take-over."""

import pathlib
import re
from collections.abc import Iterator
from typing import Any

import boards
import exposition
import promql
import yaml

CASES = pathlib.Path(__file__).resolve().parent / "panels.yml"
# The gauges that describe a broker's process. All others describe the state, which a take-over moves.
OF_THE_PROCESS = re.compile(r"process_.*|.*_info|oncelog_(ready|(client_)?connections|cluster_(warm|node_id))")
Test = dict[str, Any]


def state_queries(families: dict[str, exposition.Family]) -> Iterator[str]:
    """The queries that show only state, and not broker by broker."""
    for _, board in boards.dashboards():
        for _, target in boards.queries(board):
            used = [use.metric for use in promql.uses(promql.parse(boards.filled(target["expr"])))]
            if "{{instance}}" not in target["legendFormat"] and not any(
                exposition.counts(families, name) or OF_THE_PROCESS.fullmatch(name) for name in used
            ):
                yield target["expr"]


def two_leaders(leader: str) -> Test:
    """Prometheus still has the old leader's last scrape when it gets the new one's first. Nothing may count twice.

    `leader` is the scrape of a real leader. Its values are replaced, because twice 0 would go unnoticed.
    """
    families = exposition.read(leader)
    series = []
    for number, (name, labels) in enumerate(re.findall(r"^(\w+)(?:\{(.*)\})? \S+$", leader, re.M)):
        if not exposition.counts(families, name):
            value = 1 if name == "oncelog_cluster_leader" else number + 2
            for broker in "ab":
                own = f'job="oncelog",instance="{broker}",pod="{broker}",{labels}'.rstrip(",")
                series.append({"series": f"{name}{{{own}}}", "values": str(value)})
    checks = []
    for expr in state_queries(families):
        both, one = boards.filled(expr), boards.filled(expr, values={"instance": "b"})
        same = f"count(({both}) == ({one})) == bool count({one})"
        checks.append({"expr": same, "eval_time": "0m", "exp_samples": [{"labels": "{}", "value": 1}]})
    return {"name": "two leaders at once", "interval": "1m", "input_series": series, "promql_expr_test": checks}


def written(case: Test) -> Test:
    """Puts each panel's first query in the place of its name."""
    queries = {
        f"{name}: {panel['title']}": panel["targets"][0]["expr"]
        for name, board in boards.dashboards()
        for panel, _ in boards.queries(board)
    }
    checks = [
        {
            "expr": boards.filled(queries[panel], rate_interval="2m"),
            "eval_time": time,
            "exp_samples": [{"labels": labels, "value": value} for labels, value in samples.items()],
        }
        for time, shown in case["shows"].items()
        for panel, wanted in shown.items()
        for samples in [wanted if isinstance(wanted, dict) else {"{}": wanted}]
    ]
    series = [
        {"series": f'{name}{{job="oncelog",{labels}}}'.replace("}{", ","), "values": values}
        for labels, metrics in case["brokers"].items()
        for name, values in metrics.items()
    ]
    return {"name": case["name"], "interval": "1m", "input_series": series, "promql_expr_test": checks}


def tests(leader: str) -> Test:
    return {"tests": [two_leaders(leader), *map(written, yaml.safe_load(CASES.read_text()))]}
