"""Registers schemas through the Confluent-compatible API. The registry has no other storage than its topics."""

import json
from collections.abc import Callable

from frameworks.apicurio import Registry
from frameworks.broker import Client, Killable, outlast, servers
from frameworks.rest import Response, call
from frameworks.scenarios import CACHE, check, play, same
from members import Change

SUBJECTS = [f"subject-{number}" for number in range(5)]

broker = Client(servers())
registry = Registry(CACHE / "lib", broker.address)
# The id and the schema of each subject's versions, from version 1 on.
registered: dict[str, list[tuple[int, object]]] = {}
ids: set[int] = set()


def api(method: str, path: str, body: object = None) -> Response:
    return call(method, f"{registry.url}/{path}", body)


def schema_of(subject: str, fields: int, kind: str = "int") -> object:
    optional = [{"name": f"field{number}", "type": kind, "default": 0} for number in range(fields)]
    return {"type": "record", "name": subject.replace("-", "_"), "fields": optional}


def register(subject: str) -> None:
    versions = registered.setdefault(subject, [])
    schema = schema_of(subject, len(versions) + 1, "long")
    response = api("POST", f"subjects/{subject}/versions", {"schema": json.dumps(schema)})
    check(response.status == 200, f"a schema of {subject} is refused: {response}")
    check(response.body["id"] not in ids, f"the id {response.body['id']} is given out twice")
    ids.add(response.body["id"])
    versions.append((response.body["id"], schema))


def verify() -> str:
    same("subjects", sorted(registered), sorted(api("GET", "subjects").body))
    for subject, versions in registered.items():
        numbers = list(range(1, len(versions) + 1))
        same(f"versions of {subject}", numbers, sorted(api("GET", f"subjects/{subject}/versions").body))
        for number, expected in enumerate(versions, 1):
            stored = api("GET", f"subjects/{subject}/versions/{number}").body
            same(f"version {number} of {subject}", expected, (stored["id"], json.loads(stored["schema"])))
    narrowed = {"schema": json.dumps(schema_of(SUBJECTS[0], 1, "int"))}
    same("status of an incompatible schema", 409, api("POST", f"subjects/{SUBJECTS[0]}/versions", narrowed).status)
    return f"{sum(map(len, registered.values()))} schemas of {len(registered)} subjects"


def schemas() -> str:
    broker.start()
    registry.start()
    for subject in SUBJECTS * 3:
        register(subject)
    same("status of a new rule", 200, api("PUT", f"config/{SUBJECTS[0]}", {"compatibility": "BACKWARD"}).status)
    same("status of a deletion", 200, api("DELETE", f"subjects/{SUBJECTS[-1]}").status)
    del registered[SUBJECTS[-1]]
    return verify()


def restart(*others: Killable) -> str:
    """Schemas, ids, the rule and the deletion are kept, and new schemas get new ids."""
    for process in (registry, *others):
        process.kill()
    for process in others:
        process.start()
    registry.start()
    verify()
    for subject in list(registered):
        register(subject)
    return verify()


def register_during(fault: Callable[[], Change]) -> str:
    change = fault()
    change.await_vacancy()
    for subject in list(registered):
        register(subject)
    return outlast(change, verify)


(jar,) = (CACHE / "lib/app").glob("*.jar")
play(
    f"apicurio-registry {jar.stem.rpartition('-')[2]}",
    {"schemas": schemas, **broker.faults(register_during), "kill-restart": restart, "kill-all": lambda: restart(broker)},
)
