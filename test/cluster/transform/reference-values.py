# SPDX-License-Identifier: Apache-2.0
# Encodes seeded values with the Avro and Protobuf projects' own libraries. Prints the schemas, and then for each value its bytes and the
# JSON that decoding must give.
#
#   python3 reference-values.py avro|protobuf COUNT DIRECTORY
import base64
import datetime
import decimal
import io
import json
import random
import struct
import subprocess
import sys

KIND, COUNT, DIRECTORY = sys.argv[1], int(sys.argv[2]), sys.argv[3]
random.seed(53)
EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.timezone.utc)


def integer(bits, signed=True):
    low, high = (-(2 ** (bits - 1)), 2 ** (bits - 1) - 1) if signed else (0, 2**bits - 1)
    return random.choice([0, 1, low, high, random.randint(low, high), random.randint(low, high) >> random.randrange(bits)])


def text():
    return random.choice(["", "__proto__", 'a"b\\c\n', "Grüße 😀", "x" * random.randrange(200)])


def blob():
    return random.randbytes(random.randrange(6))


def double():
    return random.choice([0.0, 21.5, 1e300, -5e-324, random.uniform(-1e6, 1e6)])


def single():
    """A float as it is stored, and as it was written."""
    written = round(random.uniform(-1000, 1000), 2)
    return struct.unpack("f", struct.pack("f", written))[0], written


def some(make):
    return [make() for _ in range(random.randrange(3))]


def avro_values():
    import avro.io
    import avro.schema

    def logical(kind, name, **more):
        return {"type": kind, "logicalType": name, **more}

    inner = {"type": "record", "name": "Inner", "fields": [{"name": "next", "type": ["null", "Inner"]}, {"name": "on", "type": "boolean"}]}
    types = {
        "i": "int",
        "l": "long",
        "f": "float",
        "d": "double",
        "s": "string",
        "b": "bytes",
        "x": {"type": "fixed", "name": "Two", "size": 2},
        "e": {"type": "enum", "name": "Level", "symbols": ["LOW", "HIGH"]},
        "u": ["null", "string", "long"],
        "a": {"type": "array", "items": "long"},
        "m": {"type": "map", "values": "double"},
        "r": inner,
        "price": logical("bytes", "decimal", precision=30, scale=4),
        "at": logical("long", "timestamp-micros"),
        "day": logical("int", "date"),
    }
    versions = [{**types}, {**types, "added": "string"}]
    schemas = [json.dumps({"type": "record", "name": "R", "fields": [{"name": n, "type": t} for n, t in v.items()]}) for v in versions]
    writers = [avro.io.DatumWriter(avro.schema.parse(schema)) for schema in schemas]
    yield schemas
    for _ in range(COUNT):
        version = random.randrange(2)
        stored, written = single()
        value = {
            "i": integer(32),
            "l": integer(64),
            "f": stored,
            "d": double(),
            "s": text(),
            "b": blob(),
            "x": random.randbytes(2),
            "e": random.choice(["LOW", "HIGH"]),
            "u": random.choice([None, text(), integer(64)]),
            "a": some(lambda: integer(64)),
            "m": dict(some(lambda: (text(), double()))),
            "r": {"next": random.choice([None, {"next": None, "on": False}]), "on": True},
            "price": decimal.Decimal(f"{integer(90)}e-4"),
            "at": EPOCH + datetime.timedelta(microseconds=random.randint(-(10**15), 10**16)),
            "day": EPOCH.date() + datetime.timedelta(days=random.randint(-700_000, 2_900_000)),
            **({"added": text()} if version else {}),
        }
        encoded = io.BytesIO()
        writers[version].write(value, avro.io.BinaryEncoder(encoded))
        at = value["at"].isoformat(timespec="microseconds").replace("+00:00", "Z")
        expected = {**value, "f": written, "at": at, "day": value["day"].isoformat(), "price": "PRICE"}
        yield version, encoded.getvalue(), to_json(expected).replace('"PRICE"', f"{value['price']:f}")


PROTO = """syntax = "proto3";
import "google/protobuf/timestamp.proto";
import "google/protobuf/wrappers.proto";
message Reading {
  enum Level { LOW = 0; HIGH = -1; }
  message Inner { Inner next = 1; bool is_on = 2; }
  int32 i32 = 1; int64 i64 = 2; uint32 u32 = 3; uint64 u64 = 4; sint32 s32 = 5; sint64 s64 = 6;
  fixed32 f32 = 7; fixed64 f64 = 8; sfixed32 sf32 = 9; sfixed64 sf64 = 10;
  float single = 11; double wide = 12; string site_name = 13; bytes blob = 14; Level level = 15;
  repeated sint64 packed = 16; repeated Inner inners = 17; map<int64, string> names = 18; optional int32 maybe = 19;
  oneof choice { string word = 20; int32 number = 21; }
  google.protobuf.Timestamp at = 22; google.protobuf.Int64Value wrapped = 23;
  %s
}"""
INTEGERS = ["i32", "i64", "u32", "u64", "s32", "s64", "f32", "f64", "sf32", "sf64"]


def protobuf_values():
    schemas = [PROTO % "", PROTO % "string added = 24;"]
    with open(f"{DIRECTORY}/reading.proto", "w") as file:
        file.write(schemas[1])
    subprocess.run(["protoc", "--python_out=.", "-I.", "-I/usr/include", "reading.proto"], cwd=DIRECTORY, check=True)
    sys.path.append(DIRECTORY)
    from reading_pb2 import Reading

    yield schemas
    for _ in range(COUNT):
        version = random.randrange(2)
        stored, written = single()
        value = {name: integer(int(name[-2:]), name[0] in "is") for name in INTEGERS}
        value |= {"single": stored, "wide": double(), "site_name": text(), "blob": blob(), "level": random.choice(["LOW", "HIGH"])}
        value |= {"packed": some(lambda: integer(64)), "inners": some(lambda: {"next": {"is_on": False}, "is_on": True})}
        value |= {"names": dict(some(lambda: (integer(64), text())))}
        value |= random.choice([{}, {"maybe": 0}, {"word": text()}, {"number": integer(32)}]) | ({"added": text()} if version else {})
        message = Reading(**value)
        expected = {**value, "single": written}
        if random.randrange(2):
            step = 1000 ** random.randrange(4)
            message.at.FromNanoseconds(random.randint(-(10**18), 10**18) // step * step)
            message.wrapped.value = integer(64)
            expected |= {"at": message.at.ToJsonString(), "wrapped": message.wrapped.value}
        yield version, b"\0" + message.SerializeToString(), to_json(expected)


def to_json(value):
    return json.dumps(value, default=lambda data: base64.b64encode(data).decode())


values = avro_values() if KIND == "avro" else protobuf_values()
print(json.dumps(next(values)))
for version, encoded, expected in values:
    print(json.dumps([version, encoded.hex(), expected]))
