"""Rows that encode and decode Avro and Protobuf, with a mock of a schema registry."""

import json
import threading
from functools import cache, partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from orders import RARE, orders, time_writing
from stage import Family, Row, Stage, fixture

AT_SIZE_ONE = 50_000


def record(name: str, **fields: object) -> dict[str, object]:
    return {"type": "record", "name": name, "fields": [{"name": key, "type": kind} for key, kind in fields.items()]}


AVRO = record(
    "Order",
    order="long",
    customer=record("Customer", id="long", city="string"),
    status="string",
    cents="long",
    token="string",
    items={"type": "array", "items": record("Item", sku="string", n="int")},
)
PROTOBUF = """syntax = "proto3";
message Order {
  message Customer { int64 id = 1; string city = 2; }
  message Item { string sku = 1; int32 n = 2; }
  int64 order = 1; Customer customer = 2; string status = 3; int64 cents = 4; string token = 5; repeated Item items = 6;
}"""
SUBJECTS = {
    "Avro": {"id": 1, "schemaType": "AVRO", "schema": json.dumps(AVRO)},
    "Protobuf": {"id": 2, "schemaType": "PROTOBUF", "schema": PROTOBUF},
}
ROUTES = {
    path: json.dumps(schema).encode()
    for subject, schema in SUBJECTS.items()
    for path in (f"/subjects/{subject}/versions/latest", f"/schemas/ids/{schema['id']}")
}


class Registry(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        body = ROUTES.get(self.path.partition("?")[0], b"")
        self.send_response(200 if body else 404)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass


@cache
def registry_flag() -> str:
    server = ThreadingHTTPServer(("127.0.0.1", 0), Registry)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"--schema-registry http://127.0.0.1:{server.server_port}"


def encodes(stage: Stage, subject: str, topic: str) -> str:
    path = orders(stage, AT_SIZE_ONE).path
    return f"oncelog produce {topic} -K '\\t' --value-subject {subject} {registry_flag()} <{path}"


def produce(subject: str, stage: Stage) -> None:
    topic, given = stage.topic(), orders(stage, AT_SIZE_ONE)
    time_writing(stage, encodes(stage, subject, topic), topic, given.path, given.count)


@fixture
def encoded(stage: Stage, subject: str) -> str:
    topic = stage.topic()
    stage.shell(encodes(stage, subject, topic))
    return topic


def consume(subject: str, search: str, stage: Stage) -> None:
    given = orders(stage, AT_SIZE_ONE)
    # Only a decoded value has the names of its fields.
    line = f"oncelog consume {encoded(stage, subject)} {registry_flag()} {search} | grep -aF '\"status\"'"
    stage.time_lines(line, given.rare if search else given.count)


NEEDS = "produce --value-subject"
ROWS = [
    row
    for subject in SUBJECTS
    for row in (
        Row(f"produce, {subject}", partial(produce, subject), NEEDS),
        Row(f"consume, {subject}", partial(consume, subject, ""), NEEDS),
        Row(f"consume --search, {subject}", partial(consume, subject, f"--search {RARE}"), NEEDS),
    )
]
FAMILIES = [Family("schemas", ROWS)]
