"""Derives the schema of the chart's `config` from the generated table in docs/reference/settings.md."""

import pathlib
import re

SOURCE = pathlib.Path("docs/reference/settings.md")
# Settings that the chart manages.
OWN = ("data_dir", "listeners.", "admin.", "console.")
# Settings that the `security` values manage.
OWN += ("users", "acls", "acl.enabled", "acl.super_users", "tls.cert_file", "tls.key_file", "tls.client_", "tls.dev_")
# Settings that the `cluster` values manage.
OWN += ("cluster.database", "cluster.bucket", "cluster.cache_bytes", "cluster.node_id", "cluster.bind", "cluster.advertised")
# Those among them that no value manages.
FREE = ("cluster.bucket_addressing", "cluster.bucket_deletes", "cluster.bucket_checksums", "cluster.bucket_encryption")
FREE += ("cluster.bucket_kms_key", "cluster.bucket_customer_key_file", "cluster.bucket_keys_file")


def value_of(valid):
    """The JSON schema for a cell of the column "Valid values"."""
    if valid == "true or false":
        return {"type": "boolean"}
    if valid.endswith("or -1 for no limit"):
        return {"type": "integer", "minimum": -1}
    if valid.startswith("a whole number") or re.fullmatch(r"\d+ or \d+", valid):
        minimum, *maximum = map(int, re.findall(r"-?\d+", valid))
        # JSON numbers are floats, so a maximum above 2^53 would be inexact.
        return {"type": "integer", "minimum": minimum} | {"maximum": number for number in maximum if number < 2**53}
    if re.fullmatch(r"[\w-]+(, [\w-]+)* or [\w-]+", valid):
        return {"enum": re.split(", | or ", valid)}
    is_ratio = valid.startswith("a number from 0 to 1")
    return {"type": "number", "minimum": 0, "maximum": 1} if is_ratio else {"type": "string"}


def rows():
    table = SOURCE.read_text().split("<!-- The rest of this page is generated. -->", 1)[1]
    for line in table.strip().splitlines()[2:]:
        key, _, meaning, valid, *_ = (cell.strip() for cell in line.split("|")[1:])
        yield key.strip("`"), valid, meaning


def schema():
    """`config` in values.schema.json."""
    tree = {"type": "object", "additionalProperties": False, "properties": {}}
    for key, valid, meaning in rows():
        if key.startswith(OWN) and key not in FREE:
            continue
        here = tree
        *groups, name = key.split(".")
        for group in groups:
            here = here["properties"].setdefault(group, {"type": "object", "additionalProperties": False, "properties": {}})
        here["properties"][name] = value_of(valid) | {"description": meaning}
    return tree
