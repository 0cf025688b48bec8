"""Encodes and decodes Kafka messages from the JSON schemas in Kafka's own client jar.

A message is a dictionary with the field names of its schema. An omitted field has the schema's default value, and a field
that the chosen version lacks is not sent.
"""

import functools
import io
import json
import os
import re
import struct
import uuid
import zipfile
from pathlib import Path
from typing import Any

ZERO_UUID = uuid.UUID(int=0)
_FORMATS = {"bool": "?", "int8": "b", "int16": "h", "uint16": "H", "int32": "i", "uint32": "I", "int64": "q", "float64": "d"}
_BYTE_STRINGS = ("string", "bytes", "records")

Field = dict[str, Any]


class Message(dict[str, Any]):
    """A decoded structure. Fields can also be read as attributes: `response.Topics[0].Name`."""

    def __getattr__(self, name: str) -> Any:
        if name not in self:
            raise AttributeError(f"no field {name} in {self}")
        return self[name]


@functools.cache
def _schemas() -> dict[str, Field]:
    (jar,) = Path(os.environ["KAFKA_JARS"]).glob("kafka-clients-*.jar")
    with zipfile.ZipFile(jar) as archive:
        names = [name for name in archive.namelist() if re.fullmatch(r"common/message/\w+\.json", name)]
        texts = [re.sub(r'("(?:\\.|[^"\\\n])*")|//.*', r"\1", archive.read(name).decode()) for name in names]
    return {schema["name"]: schema for schema in map(json.loads, texts)}


@functools.cache
def api_keys() -> dict[str, int]:
    """The key of every API, by the name that Kafka gives it."""
    requests = (schema for schema in _schemas().values() if schema["type"] == "request")
    return {schema["name"].removesuffix("Request"): schema["apiKey"] for schema in requests}


@functools.cache
def _includes(versions: str, version: int) -> bool:
    if versions == "none":
        return False
    if versions.endswith("+"):
        return version >= int(versions[:-1])
    first, _, last = versions.partition("-")
    return int(first) <= version <= int(last or first)


def unsigned_varint(value: int) -> bytes:
    encoded = bytearray()
    while value >= 0x80:
        encoded.append(value & 0x7F | 0x80)
        value >>= 7
    return bytes(encoded + bytes([value]))


def read_unsigned_varint(source: io.BytesIO) -> int:
    value = shift = 0
    while True:
        (byte,) = read_exactly(source, 1)
        value |= (byte & 0x7F) << shift
        if byte < 0x80:
            return value
        shift += 7


def read_exactly(source: io.BytesIO, length: int) -> bytes:
    data = source.read(length)
    if len(data) != length:
        raise ValueError(f"expected {length} more bytes, found {len(data)}")
    return data


def _read_number(source: io.BytesIO, code: str) -> Any:
    return struct.unpack(">" + code, read_exactly(source, struct.calcsize(">" + code)))[0]


class Codec:
    """One version of one schema, such as `Codec("FetchRequest", 12)` or `Codec("ConsumerProtocolSubscription", 1)`."""

    def __init__(self, name: str, version: int) -> None:
        self.schema = _schemas()[name]
        self.version = version
        self.flexible = _includes(self.schema["flexibleVersions"], version)
        self._shared = {shared["name"]: shared["fields"] for shared in self.schema.get("commonStructs", [])}

    def encode(self, message: dict[str, Any]) -> bytes:
        return self._encode_struct(self.schema["fields"], message)

    def decode(self, source: io.BytesIO) -> Message:
        return self._decode_struct(self.schema["fields"], source)

    def _in_version(self, field: Field, attribute: str) -> bool:
        return _includes(field.get(attribute, "none"), self.version)

    def _is_tagged(self, field: Field) -> bool:
        return "tag" in field and _includes(field.get("taggedVersions", "0+"), self.version)

    def _is_compact(self, field: Field) -> bool:
        return self.flexible and _includes(field.get("flexibleVersions", "0+"), self.version)

    def _children(self, field: Field) -> list[Field]:
        children: list[Field] = field["fields"] if "fields" in field else self._shared[field["type"].removeprefix("[]")]
        return children

    def _default(self, field: Field) -> Any:
        kind, default = field["type"], str(field.get("default", ""))
        if kind == "records":
            return None
        if default == "null":
            return None if self._in_version(field, "nullableVersions") else self._default({**field, "default": ""})
        if kind.startswith("[]"):
            return []
        if kind == "bool":
            return default.lower() == "true"
        if kind in _FORMATS:
            return float(default or 0) if kind == "float64" else int(default or "0", 0)
        simple = {"string": default, "bytes": b"", "uuid": ZERO_UUID}
        if kind in simple:
            return simple[kind]
        children = [child for child in self._children(field) if self._in_version(child, "versions")]
        return Message({child["name"]: self._default(child) for child in children})

    def _encode_struct(self, fields: list[Field], message: dict[str, Any]) -> bytes:
        if unknown := set(message) - {field["name"] for field in fields}:
            raise KeyError(f"{self.schema['name']} has no field {unknown} beside {[field['name'] for field in fields]}")
        parts, tagged = [], []
        for field in fields:
            if not self._in_version(field, "versions"):
                continue
            name = field["name"]
            if not self._is_tagged(field):
                parts.append(self._encode(field, field["type"], message[name] if name in message else self._default(field)))
            elif name in message:
                tagged.append((int(field["tag"]), self._encode(field, field["type"], message[name])))
        if self.flexible:
            parts.append(unsigned_varint(len(tagged)))
            parts += [unsigned_varint(tag) + unsigned_varint(len(data)) + data for tag, data in sorted(tagged)]
        return b"".join(parts)

    def _encode(self, field: Field, kind: str, value: Any) -> bytes:
        if kind in _FORMATS:
            return struct.pack(">" + _FORMATS[kind], value)
        if kind == "uuid":
            return bytes(value.bytes)
        if kind.startswith("[]") or kind in _BYTE_STRINGS:
            value = value.encode() if isinstance(value, str) else value
            length = -1 if value is None else len(value)
            code = ">h" if kind == "string" else ">i"
            prefix = unsigned_varint(length + 1) if self._is_compact(field) else struct.pack(code, length)
            if kind in _BYTE_STRINGS:
                return prefix + (value or b"")
            return prefix + b"".join(self._encode(field, kind[2:], item) for item in value or [])
        if kind == field["type"] and self._in_version(field, "nullableVersions"):
            return b"\xff" if value is None else b"\x01" + self._encode_struct(self._children(field), value)
        return self._encode_struct(self._children(field), value)

    def _decode_struct(self, fields: list[Field], source: io.BytesIO) -> Message:
        message, tagged = Message(), {}
        for field in fields:
            if not self._in_version(field, "versions"):
                continue
            if self._is_tagged(field):
                tagged[int(field["tag"])] = field
                message[field["name"]] = self._default(field)
            else:
                message[field["name"]] = self._decode(field, field["type"], source)
        for _ in range(read_unsigned_varint(source) if self.flexible else 0):
            tag = read_unsigned_varint(source)
            data = read_exactly(source, read_unsigned_varint(source))
            if tag in tagged:
                message[tagged[tag]["name"]] = self._decode(tagged[tag], tagged[tag]["type"], io.BytesIO(data))
            else:
                message[f"UnknownTag{tag}"] = data
        return message

    def _decode(self, field: Field, kind: str, source: io.BytesIO) -> Any:
        if kind in _FORMATS:
            return _read_number(source, _FORMATS[kind])
        if kind == "uuid":
            return uuid.UUID(bytes=read_exactly(source, 16))
        is_nullable = kind == field["type"] and self._in_version(field, "nullableVersions")
        if not kind.startswith("[]") and kind not in _BYTE_STRINGS:
            if is_nullable and _read_number(source, "b") < 0:
                return None
            return self._decode_struct(self._children(field), source)
        code = "h" if kind == "string" else "i"
        length = read_unsigned_varint(source) - 1 if self._is_compact(field) else _read_number(source, code)
        if length < 0:
            if not is_nullable:
                raise ValueError(f"{field['name']} is null, which version {self.version} does not allow")
            return None
        if kind.startswith("[]"):
            return [self._decode(field, kind[2:], source) for _ in range(length)]
        data = read_exactly(source, length)
        return data.decode(errors="replace") if kind == "string" else data
