"""Checks dashboards, alerts and their documentation against what a broker really exports.

usage: check.py --broker PROGRAM [--write]
--write renews the table in metrics.md instead of comparing it.
"""

import argparse
import functools
import json
import pathlib
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from typing import Any

import boards
import exposition
import load
import panels
import promql
import style
import yaml
from broker import ObservedBroker
from checks import until
from database import Database

HERE = pathlib.Path(__file__).resolve().parent
ROOT = boards.ROOT
RULES = ROOT / "alerts" / "oncelog.rules.yml"
RULE_TESTS = RULES.with_suffix(".test.yml")
RUNBOOKS = ROOT / "docs" / "runbooks"
MONITORING = ROOT / "docs" / "reference" / "metrics.md"
TABLE = HERE / "metrics.md"
# Metrics that Prometheus adds for each target.
OWN = {"up": exposition.Family("up", "gauge", "", {})}
# Those of kube-state-metrics about the chart's CronJob.
OWN |= {
    name: exposition.Family(name, "gauge", "", {"namespace": None, "cronjob": None})
    for name in ("kube_cronjob_status_last_schedule_time", "kube_cronjob_status_last_successful_time")
}
# Labels and metrics whose label values are unbounded or too many to list.
OPEN_LABELS = {"topic", "group", "api", "client_id", "transactional_id", "diagnosis", "rule", "software", "version"}
OPEN_FAMILIES = {
    "oncelog_build_info",
    "oncelog_audit_state",
    "oncelog_certificate_expiry_timestamp_seconds",
    "oncelog_durability_info",
    "oncelog_request_errors_total",
}


def scrape(program, more=()):
    """Returns /metrics of an idle broker, and again after a small mixed workload."""
    settings = ["log.level=warn", "console.bind=127.0.0.1:0", "console.tls=true", "tls.dev_certs=true", *more]
    with tempfile.TemporaryDirectory() as folder, ObservedBroker([program], folder, settings=settings) as broker:
        idle = broker.metrics()
        load.fence_and_hang(broker.address)
        topic, group = load.some_of_everything(broker.address)
        rule = f"audit.rule.default=--match key --inputs {topic} --results none"
        storing = [program, "group", "set", group, rule, "--bootstrap", broker.address]
        subprocess.run(storing, check=True, capture_output=True)
        # Gauges are refreshed periodically, so wait for those of the last operations.
        wanted = (f'topic="{topic}"', f'group="{group}"', "oncelog_audit_state")
        until("topic and group in the metrics", lambda: all(each in broker.metrics() for each in wanted), 10)
        until("an old transaction in the metrics", lambda: "oncelog_old_transaction_" in broker.metrics(), 60)
        return idle, broker.metrics()


def scrape_cluster(program: str) -> tuple[str, str]:
    """The same in cluster mode."""
    with tempfile.TemporaryDirectory() as folder, Database(pathlib.Path(folder, "postgres.log")) as database:
        return scrape(program, [*database.settings(pathlib.Path(folder, "bucket")), "cluster.cache_bytes=268435456"])


def modes_agree(single: set[str], cluster: set[str]) -> Iterator[str]:
    """Rules tell the modes apart by the cluster's metrics, and all other rules must work in both."""
    own = {name for name in cluster if name.startswith("oncelog_cluster_")}
    yield from (f"a single node exports {name}" for name in sorted(single & own))
    yield from (f"only one mode exports {name}" for name in sorted((single ^ cluster) - own))


@functools.cache
def alerts():
    return [rule for group in yaml.safe_load(RULES.read_text())["groups"] for rule in group["rules"]]


def expressions():
    """Every PromQL expression of the repository: where it is, and the text."""
    for name, board in boards.dashboards():
        for panel, target in boards.queries(board):
            yield f"{name}: {panel['title']}", target["expr"]
        for each in board["annotations"]["list"]:
            yield f"{name}: annotation {each['name']}", each["expr"]
        for variable in boards.variables(board):
            selector, _ = boards.label_query(variable) if variable["type"] == "query" else (None, None)
            if selector:
                yield f"{name}: variable {variable['name']}", selector
    for rule in alerts():
        yield f"rule {rule.get('alert') or rule.get('record')}", rule["expr"]
    for path in sorted([MONITORING, *RUNBOOKS.glob("*.md")]):
        for block in re.findall(r"```promql\n(.*?)```", path.read_text(), re.S):
            yield path.name, block


def recorded(families):
    """Adds the metrics that recording rules produce."""
    made = {}
    for rule in alerts():
        if "record" in rule:
            tree = promql.parse(rule["expr"])
            labels = promql.grouped_by(tree)
            if labels is None:
                source = exposition.of(families | made, promql.uses(tree)[0].metric)
                labels = source.labels if source else set()
            made[rule["record"]] = exposition.Family(rule["record"], "gauge", "", {label: None for label in labels})
    return {**families, **OWN, **made}


def parses():
    for where, expr in expressions():
        try:
            promql.parse(boards.filled(expr))
        except ValueError as error:
            yield f"{where}: {error}: {expr}"


def queried_metrics_exist(families):
    """Checks that every queried metric, label and label value exists."""
    known = recorded(families)
    for where, expr in expressions():
        try:
            tree = promql.parse(re.sub(r"\[\$\w+\]", "[1m]", expr))
        except ValueError:
            continue
        for use in promql.uses(tree):
            family = exposition.of(known, use.metric)
            if use.metric == "ALERTS":
                continue
            if family is None:
                yield f"{where}: no broker exports {use.metric}"
                continue
            yield from (f"{where}: {wrong}" for wrong in unmatched(use, family))
        for label, inside in promql.groupings(tree):
            if not all(has(exposition.of(known, use.metric), label, use.metric) for use in inside):
                yield f"{where}: grouped by {label}, which {[use.metric for use in inside]} do not all have"


def has(family, label, metric):
    return family is None or label in ("job", "namespace", "instance") or label in family.labels or (
        label == "le" and metric.endswith("_bucket")
    )


def unmatched(use, family):
    """A rule exports only the state in which it is, so the workload does not show them all."""
    for label, how, value in use.matchers:
        if label in ("job", "instance"):
            continue
        if not has(family, label, use.metric):
            yield f"{use.metric} has no label {label}"
        elif not value.startswith("$") and family.labels.get(label) and family.name != "oncelog_audit_state":
            wanted = value.split("|") if how in ("Re", "NotRe") else [value]
            for each in set(wanted) - family.labels[label]:
                yield f"{use.metric} has no {label}={each}"


@functools.cache
def sources(expr: str) -> frozenset[str]:
    """The exported metrics in an expression, without the one by which recording rules find a leader."""
    found: set[str] = set()
    for use in promql.uses(promql.parse(boards.filled(expr))):
        rule = next((rule for rule in alerts() if rule.get("record") == use.metric), None)
        found |= sources(rule["expr"]) - {"oncelog_cluster_leader"} if rule else {use.metric}
    return frozenset(found)


def shown(families):
    """Where each family is used: names of dashboards and alerts."""
    where = {name: set() for name in families}
    for place, expr in expressions():
        if place.endswith(".md"):
            continue
        for metric in sources(expr):
            family = exposition.of(families, metric)
            if family:
                where[family.name].add(place.split(":")[0] if not place.startswith("rule") else place)
    return where


def is_all_shown(families, excused):
    where = shown(families)
    for name, places in where.items():
        on_boards = {place for place in places if not place.startswith("rule")}
        if not on_boards and name not in excused:
            yield f"{name} is on no dashboard and not excused"
        if on_boards and name in excused:
            yield f"{name} is excused and shown"
    for name in set(excused) - set(families):
        yield f"{name} is excused and not exported"


def exported_from_startup(families, idle, excused):
    """An idle broker must export every metric, so that panels show 0 instead of "No data"."""
    late = set(families) - set(idle)
    yield from (f"{name} has no series before its first event" for name in sorted(late - set(excused)))
    yield from (f"{name} is excused and there from the start" for name in sorted(set(excused) - late))


def dashboards_are_in_style(families, exceptions):
    unused = [dict(each) for each in exceptions]
    for name, board in boards.dashboards():
        for rule, where, panel, sentence in style.wrong(name, board, families):
            excuse = [e for e in unused if (e["rule"], e["dashboard"], e["panel"]) == (rule, where, panel)]
            for each in excuse:
                each["used"] = True
            if not excuse:
                yield f"{where}: {panel or 'as a whole'}: {rule}: {sentence}"
    yield from (f"exceptions.yml: nothing needs {e}" for e in unused if not e.get("used"))


def links_resolve():
    """Checks the links of dashboards and alerts, and that alerts and runbooks match one to one."""
    uids = {board["uid"] for _, board in boards.dashboards()}
    for name, board in boards.dashboards():
        others = {f"/d/{uid}" for uid in uids - {board["uid"]}}
        found = {link["url"] for link in board["links"]}
        if found != others:
            yield f"{name}: links to {sorted(found)}, the others are {sorted(others)}"
    headings = [
        (name, f"docs/runbooks/{path.name}#{name.lower()}")
        for path in sorted(RUNBOOKS.glob("*.md"))
        for name in re.findall(r"^## (Oncelog.*)$", path.read_text(), re.M)
    ]
    for rule in (rule for rule in alerts() if "alert" in rule):
        name, notes = rule["alert"], rule["annotations"]
        if set(notes) - {"console"} != {"summary", "description", "dashboard", "runbook_url"}:
            yield f"{name}: summary, description, dashboard and runbook_url, and nothing else but console: {sorted(notes)}"
            continue
        if notes["dashboard"].removeprefix("/d/") not in uids:
            yield f"{name}: there is no dashboard {notes['dashboard']}"
        if (name, notes["runbook_url"]) in headings:
            headings.remove((name, notes["runbook_url"]))
        else:
            yield f"{name}: {notes['runbook_url']} does not lead to a heading with its name"
        if rule["labels"].get("severity") not in ("critical", "warning", "info"):
            yield f"{name}: severity is critical, warning or info"
        # An alert on a yes-or-no condition need not show a value.
        if "$value" not in notes["description"] and not re.search(r"== [01]|> 0$|absent|predict", rule["expr"]):
            yield f"{name}: its description says the value"
    yield from (f"{url}: no alert points to this heading" for _, url in headings)


def table(families):
    lines = ["| metric | kind | labels | meaning |", "|---|---|---|---|"]
    for name, family in sorted(families.items()):
        shown_labels = sorted((label, values) for label, values in family.labels.items() if label != "le")
        labels = ", ".join(described(name, *each) for each in shown_labels)
        meaning = family.help.rstrip(".").replace("|", "\\|")
        lines.append(f"| `{name}` | {family.kind} | {labels} | {meaning} |")
    return "\n".join(lines)


def described(family, label, values):
    """Formats a label, with its values if they are a fixed set."""
    closed = family not in OPEN_FAMILIES and label not in OPEN_LABELS
    return f"`{label}`: {', '.join(sorted(values))}" if closed else f"`{label}`"


def metrics_are_documented(families, write):
    text = TABLE.read_text()
    wanted = f"{text[: text.index('| metric |')]}{table(families)}\n"
    if write:
        TABLE.write_text(wanted)
    elif text != wanted:
        yield "conformance/observe/metrics.md is not what the broker exports: run conformance/run observe check --write"
    named = set(re.findall(r"`(oncelog_\w+)[`{]", MONITORING.read_text()))
    yield from (f"docs/reference/metrics.md: no broker exports {name}" for name in sorted(named - set(families)))


def runs(*command, given=None, limit_s=120):
    """Runs a command and yields its output lines if it fails."""
    ended = subprocess.run(command, input=given, capture_output=True, text=True, cwd=ROOT, timeout=limit_s)
    if ended.returncode:
        yield from [line for line in (ended.stdout + ended.stderr).splitlines() if line.strip()]


def rules_pass_their_tests(suite: dict[str, Any]) -> Iterator[str]:
    """Gives each test only the rules that can have a result with its series, because some tests cover half a day."""
    groups = yaml.safe_load(RULES.read_text())["groups"]
    reads = {rule["expr"]: {use.metric for use in promql.uses(promql.parse(rule["expr"]))} for rule in alerts()}
    with tempfile.TemporaryDirectory() as folder:
        for number, test in enumerate(suite["tests"]):
            present = {each["series"].partition("{")[0] for each in test.get("input_series") or []}
            kept = [{**group, "rules": []} for group in groups]
            for group, own in zip(groups, kept):
                for rule in group["rules"]:
                    if reads[rule["expr"]] & present or re.search(r"\b(absent\w*|vector)\(", rule["expr"]):
                        own["rules"].append(rule)
                        present.add(rule.get("record"))
            # JSON is YAML.
            pathlib.Path(folder, f"{number}.rules").write_text(json.dumps({"groups": kept}))
            alone = {**suite, "rule_files": [f"{number}.rules"], "tests": [test]}
            pathlib.Path(folder, f"{number}.test").write_text(json.dumps(alone))
        files = [f"{folder}/{number}.test" for number in range(len(suite["tests"]))]
        yield from runs("promtool", "test", "rules", *files, limit_s=300)


def alerts_keep_their_namespace() -> Iterator[str]:
    """Repeats the tests in which a target's alert fires, with the label that the Prometheus operator adds."""
    suite = yaml.safe_load(RULE_TESTS.read_text())
    untested = {rule["alert"] for rule in alerts() if "alert" in rule}
    tests = []
    for test in suite["tests"]:
        firing = [case for case in test.get("alert_rule_test", []) if case["exp_alerts"]]
        # Without any target of ours, only the chart knows the namespace.
        if not firing or all('job="other"' in each["series"] for each in test["input_series"]):
            continue
        for each in test["input_series"]:
            if "namespace=" not in each["series"]:
                each["series"] = each["series"].replace("{", '{namespace="added",', 1)
        for case in firing:
            untested.discard(case["alertname"])
            for alert in case["exp_alerts"]:
                alert["exp_labels"].setdefault("namespace", "added")
        tests.append({**test, "alert_rule_test": firing, "promql_expr_test": []})
    yield from (f"{name} fires in no test" for name in sorted(untested))
    yield from rules_pass_their_tests({**suite, "tests": tests})


def panels_are_right(leader: str) -> Iterator[str]:
    with tempfile.NamedTemporaryFile("w", suffix=".yml") as tests:
        yaml.safe_dump(panels.tests(leader), tests)
        yield from runs("promtool", "test", "rules", tests.name)


def main():
    words = argparse.ArgumentParser()
    words.add_argument("--broker", required=True)
    words.add_argument("--schema", required=True, help="folder with check.mjs and its modules")
    words.add_argument("--write", action="store_true")
    given = words.parse_args()
    exceptions = yaml.safe_load((HERE / "exceptions.yml").read_text())
    (idle, text), (cluster_idle, cluster_text) = scrape(given.broker), scrape_cluster(given.broker)
    single, cluster = exposition.read(text), exposition.read(cluster_text)
    families = cluster | single
    files = [str(path) for path in sorted(boards.FOLDER.glob("*.json"))]
    checks = {
        "dashboards are up to date": runs("dashboards/generate", "--check"),
        "dashboards match Grafana's schema": runs("node", f"{given.schema}/check.mjs", *files),
        "dashboards follow the style rules": dashboards_are_in_style(families, exceptions["panels"]),
        "PromQL parses": parses(),
        "queried metrics are exported": queried_metrics_exist(families),
        "exported metrics are on a dashboard": is_all_shown(families, exceptions["unshown"] or {}),
        "metrics exist from startup": exported_from_startup(single, exposition.read(idle), exceptions["later"]),
        "also in cluster mode": exported_from_startup(cluster, exposition.read(cluster_idle), exceptions["later"]),
        "cluster mode only adds metrics": modes_agree(set(single), set(cluster)),
        "links resolve": links_resolve(),
        "every metric is documented": metrics_are_documented(families, given.write),
        "promtool: rules": runs("promtool", "check", "rules", "--lint=all", "--lint-fatal", str(RULES)),
        "promtool: tests of rules": rules_pass_their_tests(yaml.safe_load(RULE_TESTS.read_text())),
        "promtool: every alert keeps its namespace": alerts_keep_their_namespace(),
        "promtool: panels through a take-over": panels_are_right(cluster_text),
        "promtool: metrics": runs("promtool", "check", "metrics", given=text),
        "promtool: metrics in cluster mode": runs("promtool", "check", "metrics", given=cluster_text),
        "mypy": runs(sys.executable, "-m", "mypy", "--config-file", "conformance/runbooks/mypy.ini"),
        "ruff": runs(sys.executable, "-m", "ruff", "check", "conformance/runbooks"),
        "yamllint": runs(sys.executable, "-m", "yamllint", "-s", "-c", str(HERE / "yamllint.yml"), "alerts",
                         str(HERE / "exceptions.yml"), str(panels.CASES)),
    }
    failed = 0
    for name, found in checks.items():
        wrong = list(found)
        failed += bool(wrong)
        print(f"{'FAILED' if wrong else 'passed'}  {name}")
        for line in wrong:
            print(f"        {line}")
    queries = sum(len(boards.queries(board)) for _, board in boards.dashboards())
    print(f"metrics {len(families)} queries {queries} rules {len(alerts())} checks {len(checks)} failed {failed}")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
