"""Values from Confluent's serializers, with their schemas in Apicurio Registry."""

import base64
import importlib
import json
import os
import subprocess
import sys
from datetime import UTC, datetime
from decimal import Decimal
from pathlib import Path

from confluent_kafka.schema_registry import Schema, SchemaReference
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from frameworks.scenarios import WORK, check, same
from google.protobuf.json_format import ParseDict
from grpc_tools import protoc
from queues.operator_tools import oncelog

ORDER = {"id": 2**62 + 1, "tags": ["a", "Größe"], "customer": {"name": "Zoë"}, "counts": {"x": 1}, "paid": True}
DEEP = 5_000
PROTO_FILES = {
    "customer.proto": 'syntax = "proto3"; package shop; message Customer { string name = 1; }',
    "order.proto": """syntax = "proto3"; package shop;
        import "customer.proto"; import "google/protobuf/timestamp.proto";
        message Other { string unused = 1; }
        message Order { int64 id = 1; repeated string tags = 2; Customer customer = 3; map<string, int32> counts = 4;
                        bool paid = 5; google.protobuf.Timestamp at = 6; Order earlier = 7; }""",
}
AT = "2026-12-24T18:00:00Z"


def referring(client, kind, name, referred, main):
    client.register_schema(f"{kind}-customer", Schema(json.dumps(referred), kind))
    return Schema(json.dumps(main), kind, [SchemaReference(name, f"{kind}-customer", 1)])


def avro(client, context):
    """Like the other two, it returns a value, what that means, and a value that is nested too deeply."""
    customer = {"type": "record", "name": "Customer", "fields": [{"name": "name", "type": "string"}]}
    types = {
        "earlier": ["null", "Order"], "id": "long", "tags": {"type": "array", "items": "string"},
        "customer": "Customer", "counts": {"type": "map", "values": "int"}, "paid": "boolean",
        "at": {"type": "long", "logicalType": "timestamp-millis"},
        "amount": {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2},
    }  # fmt: skip
    order = {"type": "record", "name": "Order", "fields": [{"name": name, "type": it} for name, it in types.items()]}
    sent = {**ORDER, "earlier": None, "at": datetime(2026, 12, 24, 18, tzinfo=UTC), "amount": Decimal("-12.30")}
    value = AvroSerializer(client, referring(client, "AVRO", "Customer", customer, order))(sent, context)
    return value, {**sent, "at": AT, "amount": "-12.30"}, value[:5] + b"\x02" * DEEP + b"\0" + value[6:] * (DEEP + 1)


def json_schema(client, context):
    customer = {"type": "object", "title": "Customer", "properties": {"name": {"type": "string"}}}
    order = {"type": "object", "title": "Order", "properties": {"customer": {"$ref": "customer.json"}}}
    value = JSONSerializer(referring(client, "JSON", "customer.json", customer, order), client)(ORDER, context)
    return value, ORDER, value[:5] + b"[" * DEEP + b"]" * DEEP


def protobuf(client, context):
    for name, text in PROTO_FILES.items():
        (WORK / name).write_text(text)
    known = Path(protoc.__file__).parent / "_proto"
    same("protoc", 0, protoc.main(["protoc", f"-I{WORK}", f"-I{known}", f"--python_out={WORK}", *PROTO_FILES]))
    sys.path.append(str(WORK))
    order = importlib.import_module("order_pb2").Order
    value = ProtobufSerializer(order, client)(ParseDict({**ORDER, "at": AT}, order()), context)
    nested = b""
    for _ in range(DEEP):
        nested = bytes([0x3A, len(nested) & 0x7F | 0x80, len(nested) >> 7 & 0x7F | 0x80, len(nested) >> 14]) + nested
    # The schema id is followed by the path of the message in its file, here in two bytes.
    return value, {**ORDER, "at": AT}, value[:7] + nested


def reasons(broker, topic, url):
    lines = oncelog(broker, "consume", topic, "--schema-registry", url, "--json").split("\n")[:-1]
    return [json.loads(line)["value_schema"].get("error", "") for line in lines]


def check_encoding(broker, client, url, topic, value, meaning):
    """Confluent's deserializer must read from `oncelog produce` what it reads from Confluent's serializer."""
    subject = f"{topic}-value"
    if topic == "protobuf":
        subject += "#Order"
        # Apicurio fails when the deserializer asks it for this schema, so the id and the path are compared below.
        read = ProtobufDeserializer(importlib.import_module("order_pb2").Order)
    else:
        read = AvroDeserializer(client) if topic == "avro" else JSONDeserializer(None, schema_registry_client=client)
    copy = f"{topic}-encoded"
    command = [os.environ["BROKER_BIN"], "produce", copy, "-b", broker.address, "--schema-registry", url]
    lines = f"{json.dumps(meaning)}\n{json.dumps({**meaning, 'customer': {'name': 5}})}\n"
    command += ["--value-subject", subject]
    done = subprocess.run(command, input=lines, text=True, capture_output=True, check=False)
    check("line 2" in done.stderr and "the field customer.name must" in done.stderr, f"{topic}: {done.stderr}")
    stored = json.loads(oncelog(broker, "consume", copy, "--json", "--raw"))["value"]
    encoded = stored.encode() if isinstance(stored, str) else base64.b64decode(stored["base64"])
    context = SerializationContext(topic, MessageField.VALUE)
    framing = 7 if topic == "protobuf" else 5
    same(f"the framing of {topic}", value[:framing], encoded[:framing])
    same(f"{topic} from produce", read(value, context), read(encoded, context))
