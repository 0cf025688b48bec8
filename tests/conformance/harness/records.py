"""Builds record batches, valid or deliberately invalid, and decodes the batches of a fetch response."""

import gzip
import io
import struct
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import cramjam
import crc32c

from .wire import Message, read_exactly, read_unsigned_varint, unsigned_varint

CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
_TRANSACTIONAL, _CONTROL = 0x10, 0x20
_XERIAL_HEADER = b"\x82SNAPPY\x00" + struct.pack(">ii", 1, 1)
_PREFIX = struct.Struct(">qiibI")
_CHECKSUMMED = struct.Struct(">hiqqqhii")


@dataclass(frozen=True)
class Record:
    value: bytes | None = b"value"
    key: bytes | None = None
    headers: Sequence[tuple[bytes | None, bytes | None]] = ()
    timestamp_delta: int = 0
    # By default, the record's position in its batch.
    offset_delta: int | None = None
    attributes: int = 0


def varint(value: int) -> bytes:
    return unsigned_varint((value << 1) ^ (value >> 63))


def _sized(data: bytes | None) -> bytes:
    return varint(-1) if data is None else varint(len(data)) + data


def encode_records(records: Sequence[Record]) -> bytes:
    """The uncompressed payload of a batch."""
    parts = []
    for position, record in enumerate(records):
        offset_delta = position if record.offset_delta is None else record.offset_delta
        body = bytes([record.attributes]) + varint(record.timestamp_delta) + varint(offset_delta)
        body += _sized(record.key) + _sized(record.value) + varint(len(record.headers))
        parts.append(_sized(body + b"".join(_sized(name) + _sized(value) for name, value in record.headers)))
    return b"".join(parts)


def compress(codec: str, data: bytes) -> bytes:
    if codec == "gzip":
        return gzip.compress(data, mtime=0)
    if codec == "snappy":
        block = bytes(cramjam.snappy.compress_raw(data))
        return _XERIAL_HEADER + struct.pack(">i", len(block)) + block
    if codec == "lz4":
        return _lz4_frame(data)
    return bytes(cramjam.zstd.compress(data)) if codec == "zstd" else data


def _lz4_frame(data: bytes) -> bytes:
    """A frame of independent 64 KiB blocks. Kafka cannot read the linked blocks that the library writes by default."""
    blocks = [data[start : start + 65536] for start in range(0, len(data), 65536)]
    parts = [b"\x04\x22\x4d\x18\x60\x40\x82"]
    for block in blocks:
        packed = bytes(cramjam.lz4.compress_block(block, store_size=False))
        is_smaller = len(packed) < len(block)
        parts += [struct.pack("<I", len(packed)), packed] if is_smaller else [struct.pack("<I", len(block) | 1 << 31), block]
    return b"".join(parts) + bytes(4)


def _decompress(codec: str, data: bytes) -> bytes:
    if codec == "gzip":
        return gzip.decompress(data)
    if codec == "snappy":
        if not data.startswith(_XERIAL_HEADER[:8]):
            return bytes(cramjam.snappy.decompress_raw(data))
        source, blocks = io.BytesIO(data[len(_XERIAL_HEADER) :]), []
        while length := source.read(4):
            blocks.append(bytes(cramjam.snappy.decompress_raw(source.read(int.from_bytes(length)))))
        return b"".join(blocks)
    return data if codec == "none" else bytes(getattr(cramjam, codec).decompress(data))


def batch(
    records: Sequence[Record],
    timestamp: int,
    *,
    codec: str = "none",
    producer_id: int = -1,
    producer_epoch: int = -1,
    sequence: int = -1,
    transactional: bool = False,
    control: bool = False,
    **overrides: Any,
) -> bytes:
    """A batch in message format 2.

    `overrides` replace what is otherwise computed: base_offset, length, leader_epoch, magic, crc, attributes,
    last_offset_delta, max_timestamp, count and payload (the bytes after the header, already compressed).
    """
    take = overrides.pop
    flags = CODECS.index(codec) | _TRANSACTIONAL * transactional | _CONTROL * control
    checksummed = _CHECKSUMMED.pack(
        take("attributes", flags),
        take("last_offset_delta", len(records) - 1),
        timestamp,
        take("max_timestamp", timestamp + max((record.timestamp_delta for record in records), default=0)),
        producer_id,
        producer_epoch,
        sequence,
        take("count", len(records)),
    ) + take("payload", compress(codec, encode_records(records)))
    prefix = _PREFIX.pack(
        take("base_offset", 0),
        take("length", len(checksummed) + 9),
        take("leader_epoch", -1),
        take("magic", 2),
        take("crc", crc32c.crc32c(checksummed)),
    )
    if overrides:
        raise KeyError(f"unknown overrides: {list(overrides)}")
    return bytes(prefix + checksummed)


def _read_varint(source: io.BytesIO) -> int:
    value = read_unsigned_varint(source)
    return (value >> 1) ^ -(value & 1)


def _read_sized(source: io.BytesIO) -> bytes | None:
    length = _read_varint(source)
    return None if length < 0 else read_exactly(source, length)


def _decode_record(payload: io.BytesIO, base_offset: int, base_timestamp: int) -> Message:
    source = io.BytesIO(_read_sized(payload) or b"")
    read_exactly(source, 1)
    timestamp = base_timestamp + _read_varint(source)
    offset = base_offset + _read_varint(source)
    key, value = _read_sized(source), _read_sized(source)
    headers = [(_read_sized(source), _read_sized(source)) for _ in range(_read_varint(source))]
    return Message(Offset=offset, Timestamp=timestamp, Key=key, Value=value, Headers=headers)


def decode_batches(data: bytes) -> list[Message]:
    """The complete batches in `data`. A fetch response may end with a partial batch, which clients discard."""
    batches = []
    while len(data) >= _PREFIX.size:
        base_offset, length, leader_epoch, magic, crc = _PREFIX.unpack_from(data)
        if len(data) < 12 + length:
            break
        body, data = data[_PREFIX.size : 12 + length], data[12 + length :]
        attributes, last_delta, timestamp, max_timestamp, producer, epoch, sequence, count = _CHECKSUMMED.unpack_from(body)
        payload = io.BytesIO(_decompress(CODECS[attributes & 7], body[_CHECKSUMMED.size :]))
        batches.append(
            Message(
                BaseOffset=base_offset,
                PartitionLeaderEpoch=leader_epoch,
                Magic=magic,
                ChecksumIsValid=crc == crc32c.crc32c(body),
                Attributes=attributes,
                LastOffsetDelta=last_delta,
                MaxTimestamp=max_timestamp,
                ProducerId=producer,
                ProducerEpoch=epoch,
                BaseSequence=sequence,
                Entries=[_decode_record(payload, base_offset, timestamp) for _ in range(count)],
            )
        )
    return batches
