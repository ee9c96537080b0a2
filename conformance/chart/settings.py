"""Derives the schema of the chart's `config` from settings.tsv, which src/config/tests/reference.rs generates."""

import pathlib
import re
from fnmatch import fnmatch

SOURCE = pathlib.Path("conformance/chart/settings.tsv")
# Settings that the chart manages.
OWN = ("data_dir", "listeners.*", "admin.bind", "console.bind", "console.read_only", "console.hosts")
# Settings that the `security` values manage.
OWN += ("users", "users_file", "acls", "acl.enabled", "acl.super_users", "admin.token*", "admin.tls", "console.tls")
OWN += ("admin.metrics_token*",)
OWN += ("tls.cert_file", "tls.key_file", "tls.client_ca_file", "tls.client_auth", "tls.dev_*")
# Settings that the `cluster` values manage.
OWN += ("cluster.database", "cluster.database*_file", "cluster.database_replication", "cluster.cache_bytes")
OWN += ("cluster.bucket", "cluster.bucket_endpoint", "cluster.bucket_region", "cluster.bucket_credentials")
OWN += ("cluster.node_id", "cluster.bind", "cluster.advertised")
# Passwords belong in Secrets, and each of these has a setting for a file.
OWN += ("console.schema_registry_password", "tls.client_ca_password")

# These patterns catch a wrong unit before a Pod is replaced. Only the broker checks the range of a quantity with a unit.
SIZE = r"[0-9]+(\.[0-9]+)? ?([KMGTkmgt][Ii]?)?[Bb]"
TIME_UNIT = "ms|msecs?|millis(econds?)?|s|secs?|seconds?|m|mins?|minutes?|h|hrs?|hours?|d|days?|w|wks?|weeks?"
DURATION = rf"([0-9]+(\.[0-9]+)? ?({TIME_UNIT}),? ?)+|P[0-9.WDTHMS]+"


def group(**properties):
    return {"type": "object", "additionalProperties": False, "properties": properties}


TOPIC = group(
    name={"type": "string", "pattern": "^[A-Za-z0-9._-]+$"},
    partitions={"type": "integer", "minimum": 1},
    configs={"type": "object"},
) | {"required": ["name"]}
GROUP = group(name={"type": "string", "pattern": "^[^=\\n]+$"}, configs={"type": "object"}) | {"required": ["name", "configs"]}
# The table has no rows for what a listener can override.
LISTENER = group(
    max_connections={"type": "integer", "minimum": 1},
    max_connections_per_second={"type": "integer", "minimum": 1},
    proxy_bind={"type": "string"},
    proxy_sources={"type": ["string", "array"], "items": {"type": "string"}},
    sasl={"$ref": "#/properties/config/properties/sasl"},
    tls={"$ref": "#/properties/config/properties/tls"},
)


def or_text(kind, pattern):
    return {"type": [kind, "string"], "pattern": f"^({pattern})$"}


def whole_number(valid):
    if valid.startswith("a whole number of bytes"):
        return or_text("integer", SIZE)
    if re.match("a whole number of (milliseconds|seconds|minutes)", valid):
        return or_text("integer", DURATION)
    return {"type": "integer"}


def value_of(valid):
    """The JSON schema for the description of a setting's valid values."""
    if valid == "true or false":
        return {"type": "boolean"}
    if valid.endswith("or -1 for no limit"):
        return or_text("integer", f"{DURATION}|forever") | {"minimum": -1}
    if valid.startswith("a whole number") or re.fullmatch(r"\d+ or \d+", valid):
        minimum, *maximum = map(int, re.findall(r"-?\d+", valid))
        # JSON numbers are floats, so a maximum above 2^53 would be inexact.
        return whole_number(valid) | {"minimum": minimum} | {"maximum": number for number in maximum if number < 2**53}
    if re.fullmatch(r"[\w-]+(, [\w-]+)* or [\w-]+", valid):
        return {"enum": re.split(", | or ", valid)}
    if valid.startswith("a number from 0 to 1"):
        # `--set` passes a fraction as text.
        return or_text("number", r"0\.[0-9]+|1\.0+") | {"minimum": 0, "maximum": 1}
    if valid.startswith("name, partitions and configs"):
        return {"type": ["string", "array"], "items": TOPIC}
    if valid.startswith("name and configs"):
        return {"type": ["string", "array"], "items": GROUP}
    if re.search(r"commas? between them|such as \S+,\S", valid):
        return {"type": ["string", "array"], "items": {"type": "string"}}
    return {"type": "string"}


def rows():
    return [line.split("\t") for line in SOURCE.read_text().splitlines()]


def schema():
    """`config` in values.schema.json."""
    tree = group(listeners=group(internal=LISTENER, external=LISTENER))
    for key, valid, meaning in rows():
        if any(fnmatch(key, own) for own in OWN):
            continue
        here = tree
        *parents, name = key.split(".")
        for parent in parents:
            here = here["properties"].setdefault(parent, group())
        here["properties"][name] = value_of(valid) | {"description": meaning}
    return tree
