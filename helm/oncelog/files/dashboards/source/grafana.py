"""Builds and lays out Grafana dashboards in the classic JSON model.

In a query, `@` expands to the job and instance matchers, `[~]` to `[$__rate_interval]`, and `once(METRIC{…})` to that
gauge with one series for each cluster. Sum a gauge of the broker's state only that way: brokers are scraped at different
moments, so after a failover Prometheus briefly has it from both the old leader and the new one.
"""

import itertools
import re

PREFIX = "oncelog-"
SCHEMA_VERSION = 39
DATASOURCE = {"type": "prometheus", "uid": "${datasource}"}
MATCHERS = 'job=~"$job",instance=~"$instance"'
COLUMNS = 24

GREEN, YELLOW, RED, BLUE, PLAIN = "green", "yellow", "red", "blue", "text"
# Grafana's palette has six hues, and then repeats them in other shades. So a graph shows its top six series, or has fixed colours.
HUES = (GREEN, YELLOW, BLUE, "orange", RED, "purple", "#4ee6e6", "#ffc2e0")
WAS_SINGLE_NODE = (
    "last_over_time(oncelog_ready{@}[$__range]) unless last_over_time(oncelog_cluster_leader{@}[$__range])"
)
# A follower that is not ready keeps no client from being served while its cluster has a leader. A single node that no
# longer responds counts as -1, or the other selected brokers would hide it.
READY = (
    "min(oncelog_ready{@} unless "
    "(oncelog_cluster_leader{@} == 0 and ignoring (instance, pod) oncelog_cluster_leader{@} == 1) "
    f"or (up{{@}} == 0) - 1 and on (job, instance) ({WAS_SINGLE_NODE}))"
)
# Unlike vector(0), this ends when the broker does.
ZERO = "0 * max(oncelog_topics{@})"
IN_CLUSTER = "on (job, instance) oncelog_cluster_leader{@}"
ONCE = rf"(max without (instance, pod) (\1 and {IN_CLUSTER}) or \1 unless {IN_CLUSTER})"


def promql(short):
    short = re.sub(r"once\((\w+\{[^}]*\})\)", ONCE, short)
    return short.replace("@", MATCHERS).replace("[~]", "[$__rate_interval]")


def quantile(q, family, by="le", matchers="@"):
    return f"histogram_quantile({q}, sum by ({by}) (rate({family}_bucket{{{matchers}}}[~])))"


def steps(*pairs, base=GREEN):
    """Thresholds: the colour below all of them, then pairs of a value and the colour from there on."""
    found = [{"color": base, "value": None}]
    return found + [{"color": color, "value": value} for value, color in pairs]


def targets(queries, instant=False, table=False):
    found = []
    for number, query in enumerate(queries):
        expr, legend = query if isinstance(query, tuple) else (query, "")
        found.append(
            {
                "datasource": DATASOURCE,
                "editorMode": "code",
                "expr": promql(expr),
                "format": "table" if table else "time_series",
                "instant": instant,
                "legendFormat": legend or "__auto",
                "range": not instant,
                "refId": chr(ord("A") + number),
            }
        )
    return found


def panel(kind, title, description, width, height, **rest):
    return {
        "datasource": DATASOURCE,
        "description": description,
        "gridPos": {"h": height, "w": width, "x": 0, "y": 0},
        "title": title,
        "type": kind,
        **rest,
    }


def nan_says(text):
    """Shows `text` instead of NaN, the result of 0 / 0."""
    return [{"type": "special", "options": {"match": "nan", "result": {"text": text, "color": PLAIN, "index": 0}}}]


def absence_says(text, color):
    """Without this, Grafana gives an empty result the colour of the lowest threshold."""
    return [{"type": "special", "options": {"match": "null", "result": {"text": text, "color": color, "index": 9}}}]


NO_DATA = absence_says("no data", PLAIN)


def yes_or_no(yes, no):
    """1 and 0 in words, each in its colour."""
    named = {"0": {"text": "no", "color": no, "index": 0}, "1": {"text": "yes", "color": yes, "index": 1}}
    return [{"type": "value", "options": named}]


def stat(title, description, query, unit="short", at=None, width=4, mappings=(), decimals=None, absent=NO_DATA):
    """A tile with the present value. It has no sparkline, whose range query would keep a dead broker's last value."""
    defaults = {
        "color": {"mode": "thresholds"},
        "mappings": [*mappings, *absent],
        "noValue": "N/A",
        "thresholds": {"mode": "absolute", "steps": at or steps(base=BLUE)},
        "unit": unit,
    }
    if decimals is not None:
        defaults["decimals"] = decimals
    queries = query if isinstance(query, list) else [query]
    return panel(
        "stat",
        title,
        description,
        width,
        4,
        fieldConfig={"defaults": defaults, "overrides": []},
        options={
            "colorMode": "value",
            "graphMode": "none",
            "justifyMode": "auto",
            "orientation": "auto",
            "percentChangeColorMode": "standard",
            # `lastNotNull` would drop NaN before a mapping can name it.
            "reduceOptions": {"calcs": ["last"], "fields": "", "values": False},
            "showPercentChange": False,
            "textMode": "auto",
            "wideLayout": True,
        },
        targets=targets(queries, instant=True),
    )


def readiness(title, width):
    down = {"type": "value", "options": {"-1": {"text": "down", "color": RED, "index": 2}}}
    return stat(
        title,
        "Whether all selected brokers can serve clients. Followers of a leader do not count. Down: Prometheus cannot "
        "reach a single node, or reaches no broker at all.",
        READY,
        at=steps((1, GREEN), base=RED),
        mappings=[*yes_or_no(yes=GREEN, no=RED), down],
        absent=absence_says("down", RED),
        width=width,
    )


def override(name: str, properties: dict[str, object]) -> dict[str, object]:
    listed = [{"id": key, "value": value} for key, value in properties.items()]
    return {"matcher": {"id": "byName", "options": name}, "properties": listed}


# The line stays, so that a quiet panel does not look like one without data.
ALWAYS_ZERO = {
    "matcher": {"id": "byValue", "options": {"op": "gte", "reducer": "allIsZero", "value": 0}},
    "properties": [
        {"id": "custom.hideFrom", "value": {"legend": True, "tooltip": True, "viz": False}},
        {"id": "color", "value": {"fixedColor": "#808080", "mode": "fixed"}},
    ],
}


def series(title, description, queries, unit="short", width=12, stack=False, at=None, least=0, most=None, colored=()):
    """Lines over time. `colored` names the legends that get the HUES, in their order."""
    custom = {
        "drawStyle": "line",
        "fillOpacity": 30 if stack else 8,
        "lineInterpolation": "linear",
        "lineWidth": 1 if stack else 2,
        "showPoints": "never",
        "spanNulls": False,
        "stacking": {"group": "A", "mode": "normal" if stack else "none"},
        "thresholdsStyle": {"mode": "dashed" if at else "off"},
    }
    defaults = {
        "color": {"mode": "palette-classic"},
        "custom": custom,
        "mappings": [],
        "noValue": "N/A",
        "thresholds": {"mode": "absolute", "steps": at or steps()},
        "unit": unit,
    }
    if least is not None:
        defaults["min"] = least
    if most is not None:
        defaults["max"] = most
    overrides = [override(name, {"color": {"fixedColor": HUES[n], "mode": "fixed"}}) for n, name in enumerate(colored)]
    overrides.append(ALWAYS_ZERO)
    return panel(
        "timeseries",
        title,
        description,
        width,
        8,
        fieldConfig={"defaults": defaults, "overrides": overrides},
        options={
            "legend": {
                "calcs": ["mean", "max"],
                "displayMode": "table",
                "placement": "bottom",
                "showLegend": True,
                "sortBy": "Max",
                "sortDesc": True,
            },
            "tooltip": {"mode": "multi", "sort": "desc"},
        },
        targets=targets(queries),
    )


def with_console_link(made: dict[str, object], title: str, page: str) -> dict[str, object]:
    """Links a panel to a page of the console."""
    link = {
        "asDropdown": False,
        "icon": "external link",
        "includeVars": False,
        "keepTime": False,
        "tags": [],
        "targetBlank": True,
        "title": title,
        "tooltip": "",
        "type": "link",
        "url": f"${{console:raw}}/#/{page}",
    }
    return {**made, "links": [link]}


def bars(title, description, query, unit="short", width=12, at=None, height=8):
    """A bar gauge of current values."""
    return panel(
        "bargauge",
        title,
        description,
        width,
        height,
        fieldConfig={
            "defaults": {
                "color": {"mode": "thresholds"},
                "mappings": NO_DATA,
                "min": 0,
                "noValue": "N/A",
                "thresholds": {"mode": "absolute", "steps": at or steps(base=BLUE)},
                "unit": unit,
            },
            "overrides": [],
        },
        options={
            "displayMode": "basic",
            "legend": {"calcs": [], "displayMode": "list", "placement": "bottom", "showLegend": False},
            "maxVizHeight": 32,
            "minVizHeight": 12,
            "minVizWidth": 8,
            "namePlacement": "left",
            "orientation": "horizontal",
            "reduceOptions": {"calcs": ["lastNotNull"], "fields": "", "values": False},
            "showUnfilled": True,
            "sizing": "manual",
            "valueMode": "color",
        },
        targets=targets([query], instant=True),
    )


def table(title, description, queries, hidden=(), named=None, unit="none", width=12, height=8):
    """A table with one row per series and one column per label."""
    return panel(
        "table",
        title,
        description,
        width,
        height,
        fieldConfig={
            "defaults": {
                "color": {"mode": "thresholds"},
                "custom": {"align": "auto", "cellOptions": {"type": "auto"}, "inspect": False},
                "mappings": [],
                "noValue": "N/A",
                "thresholds": {"mode": "absolute", "steps": steps(base=PLAIN)},
                "unit": unit,
            },
            "overrides": [],
        },
        options={"cellHeight": "sm", "showHeader": True},
        targets=targets(queries, instant=True, table=True),
        transformations=[
            {
                "id": "organize",
                "options": {
                    "excludeByName": {name: True for name in ("Time", "__name__", *hidden)},
                    "indexByName": {},
                    "renameByName": named or {},
                },
            }
        ],
    )


def linked_table(
    title: str, description: str, page: str, columns: list[tuple[str, str, str]], queries: list[str], width: int
) -> dict[str, object]:
    """Merges the queries into one row for each value of the first column, which links to that page of the console.

    Each column is a field, a head and a unit. The field is a label or the letter of a query. The first letter sorts the rows.
    """
    values = {target["refId"]: f"Value #{target['refId']}" if len(queries) > 1 else "Value" for target in targets(queries)}
    heads = {values.get(field, field): head for field, head, _ in columns}
    overrides = [
        override(head, {"unit": unit, "noValue": "-", **({"custom.width": 120} if field in values else {})})
        for field, head, unit in columns
    ]
    url = f"${{console:raw}}/#/{page}/${{__value.raw:percentencode}}"
    overrides.append(override(columns[0][1], {"links": [{"targetBlank": True, "title": "Open in the console", "url": url}]}))
    hidden = [name for name in values.values() if name not in heads]
    made = table(title, description, queries, hidden=hidden, named=heads, width=width, height=7)
    made["fieldConfig"]["defaults"]["noValue"] = "None reported"
    made["fieldConfig"]["overrides"] = overrides
    made["options"]["sortBy"] = [{"desc": True, "displayName": next(head for field, head, _ in columns if field in values)}]
    made["transformations"][0]["options"]["indexByName"] = {name: index for index, name in enumerate(heads)}
    made["transformations"].insert(0, {"id": "merge", "options": {}})
    return made


def id_table(
    title: str, description: str, labels: dict[str, str], figures: list[tuple[str, str, str]], width: int
) -> dict[str, object]:
    """A row for each transactional id. It is empty while all is well.

    `labels` has the heads of further labels. Each figure is a head, a gauge and a unit.
    """
    labels = {"transactional_id": "Transactional id", **labels}
    queries = [f"max by ({', '.join(labels)}) ({gauge}{{@}})" for _, gauge, _ in figures]
    # Without this unit, Grafana shows the id 007 as 7.
    columns = [(label, head, "string") for label, head in labels.items()]
    columns += [(target["refId"], head, unit) for target, (head, _, unit) in zip(targets(queries), figures)]
    description += " A secured broker needs admin.ids_in_metrics."
    return linked_table(title, description, "transactions", columns, queries, width)


def laid_out(rows, folded):
    """Assigns panel positions and ids, top to bottom and left to right. Grafana closes the gaps of folded rows."""
    found, y, ids = [], 0, itertools.count(1)
    for number, (title, panels) in enumerate([*rows, *folded]):
        is_folded = number >= len(rows)
        row = {"collapsed": is_folded, "gridPos": {"h": 1, "w": COLUMNS, "x": 0, "y": y}, "id": next(ids), "panels": [],
               "title": title, "type": "row"}
        found.append(row)
        parent = row["panels"] if is_folded else found
        y += 1
        x = height = 0
        for each in panels:
            place = each["gridPos"]
            if x + place["w"] > COLUMNS:
                x, y, height = 0, y + height, 0
            place["x"], place["y"] = x, y
            x += place["w"]
            height = max(height, place["h"])
            parent.append({**each, "id": next(ids)})
        y += height
    return found


def variable(name, label, query):
    return {
        "allValue": ".+",
        "current": {"selected": True, "text": ["All"], "value": ["$__all"]},
        "datasource": DATASOURCE,
        "definition": promql(query),
        "hide": 0,
        "includeAll": True,
        "label": label,
        "multi": True,
        "name": name,
        "options": [],
        "query": {"qryType": 1, "query": promql(query), "refId": "PrometheusVariableQueryEditor-VariableQuery"},
        "refresh": 2,
        "regex": "",
        "skipUrlSync": False,
        "sort": 1,
        "type": "query",
    }


def variables(*more):
    source = {
        "current": {"selected": False, "text": "default", "value": "default"},
        "hide": 0,
        "includeAll": False,
        "label": "Data source",
        "multi": False,
        "name": "datasource",
        "options": [],
        "query": "prometheus",
        "refresh": 1,
        "regex": "",
        "skipUrlSync": False,
        "type": "datasource",
    }
    return [
        source,
        variable("job", "Job", "label_values(oncelog_build_info, job)"),
        variable("instance", "Instance", 'label_values(oncelog_build_info{job=~"$job"}, instance)'),
        *more,
    ]


# The "(other)" series exist from startup, so these lists are never empty.
TOPIC = variable("topic", "Topic", "label_values(oncelog_produced_records_total{@}, topic)")
GROUP = variable("group", "Group", "label_values(oncelog_group_lag_records{@}, group)")
# The Helm chart replaces this text.
CONSOLE_URL = "http://localhost:9645"
CONSOLE = {
    "current": {"selected": False, "text": CONSOLE_URL, "value": CONSOLE_URL},
    "hide": 0,
    "label": "Console",
    "name": "console",
    "query": CONSOLE_URL,
    "skipUrlSync": False,
    "type": "textbox",
}


def annotation(name, query, color, title, by_value=False):
    return {
        "datasource": DATASOURCE,
        "enable": True,
        "expr": promql(query),
        "hide": False,
        "iconColor": color,
        "name": name,
        "step": "10s",
        "titleFormat": title,
        "useValueForTime": by_value,
    }


def annotations():
    return [
        annotation("Starts", "oncelog_start_time_seconds{@} * 1000", BLUE, "Started or took the lead", by_value=True),
        annotation("Operators", "increase(oncelog_operator_actions_total{@}[~]) > 0", RED, "Operator: {{action}}"),
    ]


def link(name):
    return {
        "asDropdown": False,
        "icon": "dashboard",
        "includeVars": True,
        "keepTime": True,
        "tags": [],
        "targetBlank": False,
        "title": name.capitalize(),
        "tooltip": "",
        "type": "link",
        "url": f"/d/{PREFIX}{name}",
    }


ALL = ("transactions", "broker", "consumers")


def dashboard(name, description, rows, folded=(), more=()):
    return {
        "annotations": {"list": annotations()},
        "description": description,
        "editable": False,
        "fiscalYearStartMonth": 0,
        "graphTooltip": 1,
        "links": [link(other) for other in ALL if other != name],
        "liveNow": False,
        "panels": laid_out(rows, folded),
        "refresh": "10s",
        "schemaVersion": SCHEMA_VERSION,
        "tags": ["oncelog", "kafka"],
        "templating": {"list": variables(*more)},
        "time": {"from": "now-30m", "to": "now"},
        "timepicker": {},
        "timezone": "",
        "title": f"oncelog / {name.capitalize()}",
        "uid": PREFIX + name,
        "version": 1,
        "weekStart": "",
    }
