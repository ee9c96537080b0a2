"""Speeds up the alert rules by dividing every `for`, window, offset and forecast horizon by a factor.

Thresholds in seconds are scaled only on request.
"""

import re

import yaml

UNITS = {"s": 1, "m": 60, "h": 3600, "d": 86400}
# Matches thresholds in whole seconds. The fractional fsync threshold is not scaled, nor is a number of changes.
SECONDS = re.compile(r"(?<!changes\(cluster:)(oncelog_\w*_seconds[\w:]*(?:\[\w+\])?\)* [<>] )(\d+)(?![\d.])")
# A window must cover at least two scrapes.
LEAST_WINDOW_S = 4


def seconds(text: str) -> int:
    return sum(int(number) * UNITS[unit] for number, unit in re.findall(r"(\d+)([smhd])", text))


def window(text: str, factor: int) -> str:
    return f"{max(LEAST_WINDOW_S, round(seconds(text) / factor))}s"


def scaled(text: str, factor: int, thresholds: bool = False) -> str:
    """Returns the rules sped up by `factor`."""
    rules = yaml.safe_load(text)
    for group in rules["groups"]:
        group["interval"] = "1s"
        for rule in group["rules"]:
            expr = re.sub(r"\[(\d+[smhd])\]", lambda found: f"[{window(found[1], factor)}]", rule["expr"])
            expr = re.sub(r"offset (\d+[smhd])", lambda found: f"offset {window(found[1], factor)}", expr)
            rule["expr"] = re.sub(r"(\d+) \* 3600\)", lambda found: f"{int(found[1]) * 3600 // factor})", expr)
            if thresholds:
                rule["expr"] = SECONDS.sub(lambda found: f"{found[1]}{int(found[2]) / factor:g}", rule["expr"])
            if "for" in rule:
                rule["for"] = f"{max(1, round(seconds(rule['for']) / factor))}s"
    return str(yaml.safe_dump(rules, sort_keys=False))
