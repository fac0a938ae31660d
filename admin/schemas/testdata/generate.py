"""Writes confluent.json with the serializers of confluent-kafka for Python.

    pip install 'confluent-kafka[avro,json,protobuf]' grpcio-tools
    python generate.py

Given the ringlog binary and a broker, it instead encodes each record's JSON with `ringlog produce` into a new topic
and checks that Confluent's deserializers return the original:

    python generate.py ./ringlog 127.0.0.1:19092
"""

import base64
import datetime as dt
import json
import subprocess
import sys
import sysconfig
import tempfile
import threading
import uuid
from decimal import Decimal
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from confluent_kafka.schema_registry import SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.confluent.type import decimal_pb2
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import Deserializer, MessageField, SerializationContext, Serializer
from google.protobuf import descriptor_pb2, message_factory

PROTO = """syntax = "proto3"; package shop;
import "google/protobuf/timestamp.proto"; import "google/protobuf/wrappers.proto";
import "google/type/latlng.proto"; import "google/type/dayofweek.proto"; import "confluent/type/decimal.proto";
message Order {
  map<string, int32> tags = 1;
  message Refund { string payer = 1; string payee = 2; }
  message Note { string text = 1; }
  int64 id = 2; bool paid = 3; optional int32 rank = 4; repeated float weights = 5; bytes blob = 6;
  oneof by { string card = 7; Refund refund = 8; }
  google.protobuf.Timestamp at = 9; google.protobuf.Int32Value count = 10;
  google.type.LatLng place = 11; google.type.DayOfWeek day = 12; confluent.type.Decimal price = 13;
}
message Ping { uint64 n = 1; }
"""

AVRO = json.dumps({"type": "record", "name": "shop.Order", "fields": [{"name": name, "type": kind} for name, kind in {
    "id": "long",
    "note": ["null", "string"],
    "state": {"type": "enum", "name": "State", "symbols": ["PAID", "REFUNDED"]},
    "price": {"type": "bytes", "logicalType": "decimal", "precision": 20, "scale": 2},
    "tax": {"type": "fixed", "name": "Tax", "size": 4, "logicalType": "decimal", "precision": 6, "scale": 3},
    "day": {"type": "int", "logicalType": "date"},
    "clock": {"type": "long", "logicalType": "time-micros"},
    "at": {"type": "long", "logicalType": "timestamp-millis"},
    "local": {"type": "long", "logicalType": "local-timestamp-micros"},
    "uid": {"type": "string", "logicalType": "uuid"},
    "tags": {"type": "map", "values": {"type": "array", "items": "double"}},
    "blob": "bytes",
    "paid": "boolean",
}.items()]})

JSON = json.dumps({"title": "Order", "type": "object", "properties": {"id": {"type": "integer"}, "street": {"type": "string"}}})

responses: dict[str, dict[str, object]] = {}
records: list[dict[str, str]] = []


class Registry(BaseHTTPRequestHandler):
    """Returns schemas as they were registered."""

    def do_GET(self) -> None:
        self.respond(responses.get(self.path.split("?")[0]))

    def do_POST(self) -> None:
        schema = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        number = next((r["id"] for r in responses.values() if r["schema"] == schema["schema"]), len(responses) // 2 + 1)
        schema |= {"id": number, "guid": str(uuid.UUID(int=number)), "version": 1}
        responses[f"/schemas/ids/{number}"] = responses[f"/schemas/guids/{schema['guid']}"] = schema
        self.respond(schema)

    def respond(self, body: dict[str, object] | None) -> None:
        self.send_response(200 if body else 404)
        self.end_headers()
        self.wfile.write(json.dumps(body or {"error_code": 40401, "message": "not found"}).encode())

    def log_message(self, *_: object) -> None:
        pass


def compile_proto() -> dict[str, type]:
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "shop.proto").write_text(PROTO)
        decimal = descriptor_pb2.FileDescriptorSet()
        decimal_pb2.DESCRIPTOR.CopyToProto(decimal.file.add())
        Path(directory, "in").write_bytes(decimal.SerializeToString())
        subprocess.run([sys.executable, "-m", "grpc_tools.protoc", "-I.", "-I" + sysconfig.get_path("purelib"),
                        "--descriptor_set_in=in", "-oout", "shop.proto"], cwd=directory, check=True)
        file = descriptor_pb2.FileDescriptorSet.FromString(Path(directory, "out").read_bytes()).file[0]
    pool = decimal_pb2.DESCRIPTOR.pool
    pool.Add(file)
    return {name: message_factory.GetMessageClass(pool.FindMessageTypeByName("shop." + name))
            for name in ("Order", "Order.Refund", "Order.Note", "Ping")}


def ringlog(*arguments: str, text: str = "") -> str:
    return subprocess.check_output([sys.argv[1], *arguments, "-b", sys.argv[2]], input=text, text=True)


def add(serializer: Serializer, deserializer: Deserializer, value: object, shown: str, message: str = "") -> None:
    context = SerializationContext("orders", MessageField.VALUE, [])
    data = serializer(value, context)
    record = {"json": shown, "message": message, "data": base64.b64encode(data).decode()}
    schema, headers = str(int.from_bytes(data[1:5])), []
    for name, header in context.headers:
        record["header"] = base64.b64encode(header).decode()
        schema, headers = header[1:17].hex(), [{"name": name, "value_base64": record["header"]}]
    records.append(record)
    if len(sys.argv) > 1:
        topic = f"check-{uuid.uuid4()}"
        ringlog("topic", "create", topic)
        ringlog("produce", topic, "--input", "json", "--schema-registry", url, "--value-schema-id", schema,
                "--value-message", message, text=json.dumps({"value": shown, "headers": headers}))
        line = json.loads(ringlog("consume", topic, "--until", "end", "--json"))
        data = base64.b64decode(line["value_base64"]) if "value_base64" in line else line["value"].encode()
        assert deserializer(data, context) == value, shown
        print("ok", shown[:60])


server = ThreadingHTTPServer(("127.0.0.1", 0), Registry)
threading.Thread(target=server.serve_forever, daemon=True).start()
url = f"http://127.0.0.1:{server.server_port}"
client, classes = SchemaRegistryClient({"url": url}), compile_proto()
for conf in ({}, {"schema.id.serializer": header_schema_id_serializer}):
    add(AvroSerializer(client, AVRO, conf=conf), AvroDeserializer(client),
        {"id": 2**53 + 1, "note": "Mühlweg", "state": "REFUNDED", "price": Decimal("123456789012345678.90"), "tax": Decimal("-0.128"),
         "day": dt.date(1969, 7, 20), "clock": dt.time(1, 2, 3, 4), "at": dt.datetime(1969, 1, 2, 3, 4, 5, 6000, dt.UTC),
         "local": dt.datetime(2024, 2, 29, 12), "uid": uuid.UUID(int=7), "tags": {"a": [0.1], "b": []}, "blob": b"\0\xff", "paid": False},
        '{"id":9007199254740993,"note":"Mühlweg","state":"REFUNDED","price":123456789012345678.90,"tax":-0.128,"day":"1969-07-20",'
        '"clock":"01:02:03.000004","at":"1969-01-02T03:04:05.006Z","local":"2024-02-29T12:00:00",'
        '"uid":"00000000-0000-0000-0000-000000000007","tags":{"a":[0.1],"b":[]},"blob":"00ff","paid":false}')
    add(AvroSerializer(client, '"bytes"', conf=conf), AvroDeserializer(client), b"\x0a\xff1234", '"0aff31323334"')
    add(AvroSerializer(client, '"string"', conf=conf), AvroDeserializer(client), "order-1", '"order-1"')
    add(JSONSerializer(JSON, client, conf=conf), JSONDeserializer(JSON, schema_registry_client=client),
        {"id": 2**53 + 1, "street": "a"}, '{"id":9007199254740993,"street":"a"}')
    for name, fields, shown in [
        ("Order", {}, '{"tags":{},"id":"0","paid":false,"weights":[],"blob":"","day":"DAY_OF_WEEK_UNSPECIFIED"}'),
        ("Order", {"tags": {"a": 0}, "id": -2**63, "rank": 0, "weights": [0.1], "blob": b"\xff", "at": {"seconds": 1, "nanos": 1}, "count": {},
                   "place": {"latitude": 48.1}, "day": "FRIDAY", "price": {"value": b"\xfb\x32", "precision": 4, "scale": 2}},
         '{"tags":{"a":0},"id":"-9223372036854775808","paid":false,"rank":0,"weights":[0.1],"blob":"/w==",'
         '"at":"1970-01-01T00:00:01.000000001Z","count":0,"place":{"latitude":48.1,"longitude":0},"day":"FRIDAY","price":-12.30}'),
        ("Order", {"refund": {}}, '{"tags":{},"id":"0","paid":false,"weights":[],"blob":"","refund":{"payer":"","payee":""},"day":"DAY_OF_WEEK_UNSPECIFIED"}'),
        ("Order.Refund", {"payer": "a", "payee": "b"}, '{"payer":"a","payee":"b"}'),
        ("Order.Note", {"text": "a"}, '{"text":"a"}'),
        ("Ping", {"n": 2**64 - 1}, '{"n":"18446744073709551615"}'),
    ]:
        add(ProtobufSerializer(classes[name], client, conf), ProtobufDeserializer(classes[name], schema_registry_client=client),
            classes[name](**fields), shown, "shop." + name)
if len(sys.argv) == 1:
    Path(__file__).with_name("confluent.json").write_text(json.dumps({"responses": responses, "records": records}, indent=1) + "\n")
