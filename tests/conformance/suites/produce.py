"""Produce: response fields, batch validation in every codec, topic settings and idempotent producers."""

import gzip
import struct
from collections.abc import Sequence
from typing import Any

import cramjam

from harness import Record, Session, batch, case
from harness.errors import RETRY_COORDINATOR
from harness.records import CODECS, compress, encode_records, varint
from harness.session import Topic

THREE = [Record(b"value" * 30, key=b"k%d" % number, timestamp_delta=delta) for number, delta in enumerate((0, 9, 4))]
LOG_APPEND_TIME, DELETE_HORIZON = 0x08, 0x40
HOUR_MS = 3_600_000


def topic_data(topic: Topic, partitions: dict[int, bytes | None]) -> dict[str, Any]:
    data = [{"Index": index, "Records": records} for index, records in partitions.items()]
    return {"Name": topic.name, "TopicId": topic.id, "PartitionData": data}


def produce(s: Session, topic: Topic, data: bytes | None, label: str, version: int | None = None, **fields: Any) -> None:
    defaults = {"to": topic.leader(), "Acks": -1, "TimeoutMs": 30_000, "TopicData": [topic_data(topic, {0: data})]}
    s.send("Produce", version, label=label, **(defaults | fields))


def fetch(s: Session, topic: Topic, label: str = "", ignore: Sequence[str] = ()) -> None:
    topics = [{"Topic": topic.name, "Partitions": [{"Partition": 0, "FetchOffset": 0, "PartitionMaxBytes": 1 << 26}]}]
    s.send("Fetch", 12, to=topic.leader(), label=label, ignore=ignore, MaxBytes=1 << 26, Topics=topics)


def search(s: Session, topic: Topic, timestamp: int) -> None:
    topics = [{"Name": topic.name, "Partitions": [{"PartitionIndex": 0, "Timestamp": timestamp}]}]
    s.send("ListOffsets", 7, to=topic.leader(), ReplicaId=-1, Topics=topics)


def single(s: Session, suffix: str = "t", **configs: str) -> Topic:
    """A topic with one replica, which is quicker to create. Underscores in setting names stand for dots."""
    return s.create_topic(suffix, [[1]], {name.replace("_", "."): value for name, value in configs.items()})


def producer_id(s: Session) -> int:
    return int(s.call("InitProducerId", retry=RETRY_COORDINATOR, TransactionalId=None, TransactionTimeoutMs=60_000).ProducerId)


@case()
def every_version_and_codec(s: Session) -> None:
    topic = s.create_topic()
    for version in s.versions("Produce"):
        for codec in CODECS:
            produce(s, topic, batch(THREE, s.now, codec=codec), codec, version)
    fetch(s, topic)


@case()
def log_start_offset(s: Session) -> None:
    topic = single(s)
    s.produce(topic, THREE)
    request = [{"Name": topic.name, "Partitions": [{"PartitionIndex": 0, "Offset": 2}]}]
    s.call("DeleteRecords", Topics=request, TimeoutMs=30_000)
    for version in s.versions("Produce"):
        produce(s, topic, batch(THREE, s.now), "valid", version)
        produce(s, topic, batch(THREE, s.now, count=2), "invalid", version)


@case()
def wrong_broker_or_partition(s: Session) -> None:
    topic, data = s.create_topic(replicas=[[1, 2], [2, 3], [3, 1]]), batch(THREE, s.now)
    missing = Topic(s.name("missing"), type(topic.id)(int=77), [[1]])
    for version in s.versions("Produce"):
        request = [topic_data(topic, dict.fromkeys((0, 1, 2), data))]
        produce(s, topic, None, "follower, leader and no replica", version, to=2, TopicData=request)
    produce(s, topic, batch(THREE, s.now, crc=0), "corrupt batch at a follower", to=2)
    for version in (3, 12, 13):
        request = [topic_data(topic, dict.fromkeys((-1, 0, 3), data)), topic_data(missing, {0: data})]
        produce(s, topic, None, "unknown partitions and topic", version, TopicData=request)


@case()
def request_fields(s: Session) -> None:
    topic, data = single(s), batch(THREE, s.now)
    for acks in (1, 2, -2):
        produce(s, topic, data, f"acks={acks}", Acks=acks)
    produce(s, topic, b"", "invalid acks and no batch", Acks=2)
    produce(s, topic, data, "no timeout", Acks=1, TimeoutMs=0)
    produce(s, topic, data, "negative timeout", Acks=1, TimeoutMs=-1)
    produce(s, topic, data, "transactional id without a transaction", TransactionalId=s.name("id"))
    produce(s, topic, None, "no topics", TopicData=[])
    produce(s, topic, None, "no partitions", TopicData=[topic_data(topic, {})])
    s.coordinator(s.name("group"))
    produce(s, Topic("__consumer_offsets", topic.id, [[1]]), data, "internal topic", 12)


@case()
def acks_zero(s: Session) -> None:
    topic = single(s)
    for label, data in (("valid", batch(THREE, s.now)), ("invalid", batch(THREE, s.now, count=2))):
        connection = s.connect(1)
        connection.write("Produce", 9, {"Acks": 0, "TopicData": [topic_data(topic, {0: data})]})
        produce(s, topic, batch(THREE, s.now), f"after an unacknowledged {label} batch", to=connection)


@case()
def transactional_batches_of_a_request(s: Session) -> None:
    topic = s.create_topic(replicas=[[1], [1]])

    def transactional(producer: int, epoch: int) -> bytes:
        return batch(THREE, s.now, producer_id=producer, producer_epoch=epoch, sequence=0, transactional=True)

    request = [topic_data(topic, {0: batch(THREE, s.now), 1: transactional(5, 0)})]
    produce(s, topic, None, "no transactional id", TopicData=request)
    for label, other in (("two producers", transactional(6, 0)), ("two epochs", transactional(5, 1))):
        request = [topic_data(topic, {0: transactional(5, 0), 1: other})]
        produce(s, topic, None, label, TransactionalId=s.name("id"), TopicData=request)


@case()
def framing(s: Session) -> None:
    topic, good = single(s), batch(THREE, s.now)
    for label, data in {
        "empty": b"",
        "eleven bytes": good[:11],
        "header only": good[:61],
        "one byte missing": good[:-1],
        "two batches": good + good,
        "incomplete second batch": good + good[:40],
        "zeros after the batch": good + bytes(20),
        "negative length": batch(THREE, s.now, length=-1),
        "length 13": batch(THREE, s.now, length=13),
        "length beyond the data": batch(THREE, s.now, length=0x7FFF0000),
        "wrong checksum": batch(THREE, s.now, crc=1),
        "wrong checksum and count": batch(THREE, s.now, crc=1, count=99),
        **{f"magic {magic}": batch(THREE, s.now, magic=magic) for magic in (-1, 0, 1, 3)},
    }.items():
        produce(s, topic, data, label)
    fetch(s, topic)


@case()
def invalid_headers(s: Session) -> None:
    topic = single(s)
    for codec in CODECS:
        for overrides in (
            {"base_offset": 1},
            {"base_offset": -1},
            {"last_offset_delta": -1},
            {"last_offset_delta": 3},
            {"count": 0},
            {"count": -1},
            {"count": 0, "last_offset_delta": -1, "payload": b""},
            {"count": 2, "last_offset_delta": 1},
            {"count": 4, "last_offset_delta": 3},
            {"count": 0x7FFFFFFF, "last_offset_delta": 0x7FFFFFFE},
            {"control": True},
            {"producer_id": 5, "producer_epoch": 0},
        ):
            produce(s, topic, batch(THREE, s.now, codec=codec, **overrides), f"{codec}: {overrides}")
    produce(s, topic, batch(THREE, s.now, attributes=5), "unknown codec")
    fetch(s, topic)


@case()
def malformed_records(s: Session) -> None:
    topic = single(s)

    def record(*fields: bytes) -> bytes:
        body = b"\0\0\0" + b"".join(fields)
        return varint(len(body)) + body

    null = varint(-1)
    for codec in CODECS:
        for label, payload in {
            "length beyond the batch": varint(63) + bytes(9),
            "negative length": varint(-2) + bytes(9),
            "key beyond the record": record(varint(50), b"abc"),
            "value beyond the record": record(null, varint(50), b"abc"),
            "negative header count": record(null, null, varint(-1)),
            "missing header": record(null, null, varint(1)),
            "null header key": record(null, null, varint(1), null, null),
            "endless varint": record(b"\xff" * 11),
            "bytes after the record": record(null, null, b"\0") + b"\0",
            "bytes after the headers": record(null, null, b"\0", b"\0"),
        }.items():
            produce(s, topic, batch([Record()], s.now, codec=codec, payload=compress(codec, payload)), f"{codec}: {label}")
    fetch(s, topic)


@case()
def invalid_compressed_data(s: Session) -> None:
    topic = single(s)
    for codec in CODECS[1:]:
        block = compress(codec, encode_records(THREE))
        for label, payload in {"garbage": b"this is not compressed", "truncated": block[:-6]}.items():
            produce(s, topic, batch(THREE, s.now, codec=codec, payload=payload), f"{codec}: {label}")
    block = compress("gzip", encode_records(THREE))
    produce(s, topic, batch(THREE, s.now, codec="gzip", payload=block[:-8] + bytes(4) + block[-4:]), "wrong gzip checksum")
    fetch(s, topic)


@case()
def other_framings_of_the_codecs(s: Session) -> None:
    topic, plain = single(s), encode_records(THREE)
    halves = plain[:100], plain[100:]
    skippable_frame = struct.pack("<II", 0x184D2A50, 3) + b"abc"
    for label, codec, payload in (
        ("two gzip members", "gzip", b"".join(map(gzip.compress, halves))),
        ("bare snappy block", "snappy", bytes(cramjam.snappy.compress_raw(plain))),
        ("two snappy streams", "snappy", b"".join(compress("snappy", half) for half in halves)),
        ("two zstd frames", "zstd", b"".join(compress("zstd", half) for half in halves)),
        ("skippable zstd frame", "zstd", skippable_frame + compress("zstd", plain)),
    ):
        produce(s, topic, batch(THREE, s.now, codec=codec, payload=payload), label)
    search(s, topic, s.now + 5)


@case()
def unusual_records(s: Session) -> None:
    topic = single(s)
    records = [
        Record(None),
        Record(b"", key=b"", headers=[(b"", None), (b"\xff", b"")], attributes=0x7F),
        Record(headers=[(b"h", b"v")] * 1500, timestamp_delta=-500),
        Record(s.random.randbytes(200_000)),
    ]
    for codec in CODECS:
        produce(s, topic, batch(records, s.now, codec=codec, leader_epoch=9), codec)
    fetch(s, topic)


@case()
def highly_compressed_batch(s: Session) -> None:
    topic = single(s)
    records = [Record(bytes(12_000_000)), Record(timestamp_delta=7)]
    produce(s, topic, batch(records, s.now, codec="zstd"), "12 MB of zeros")
    search(s, topic, s.now + 1)
    search(s, topic, -3)


@case()
def wrong_offset_deltas(s: Session) -> None:
    for codecs, label in ((CODECS[1:], "compressed"), (CODECS[:1], "uncompressed")):
        topic = single(s, label)
        for codec in codecs:
            for deltas in ((0, 0, 0), (0, 50, 100), (2, 1, 0)):
                records = [Record(b"%d" % number, offset_delta=delta) for number, delta in enumerate(deltas)]
                produce(s, topic, batch(records, s.now, codec=codec), f"{codec}: {deltas}")
        fetch(s, topic, label)


@case()
def maximum_timestamp_is_corrected(s: Session) -> None:
    topic, time = single(s), s.now
    for codec in CODECS:
        for claimed in (-1, -5, 1, time + 9 * HOUR_MS):
            time += 100
            produce(s, topic, batch(THREE, time, codec=codec, max_timestamp=claimed), codec)
            search(s, topic, time + 5)
    search(s, topic, -3)
    for timestamp in (-1, -2, 0):
        produce(s, topic, batch([Record()], timestamp), f"timestamp {timestamp}")
    fetch(s, topic)


@case()
def timestamp_bounds(s: Session) -> None:
    topic = single(s, message_timestamp_before_max_ms=str(HOUR_MS))
    for codec in CODECS:
        for deltas in ((0, 2 * HOUR_MS, 0), (0, -HOUR_MS, 2 * HOUR_MS), (0, -s.now - 1), (0, -s.now - 2), (0, HOUR_MS)):
            records = [Record(timestamp_delta=delta) for delta in deltas]
            produce(s, topic, batch(records, s.now, codec=codec, max_timestamp=s.now), f"{codec}: {deltas}")


@case()
def log_append_time(s: Session) -> None:
    stamping, plain = single(s, "stamping", message_timestamp_type="LogAppendTime"), single(s, "plain")
    for version in s.versions("Produce"):
        produce(s, stamping, batch(THREE, s.now + 9 * HOUR_MS), "future timestamps", version)
    for number, codec in enumerate(CODECS):
        flagged = {"codec": codec, "attributes": number | LOG_APPEND_TIME}
        produce(s, stamping, batch(THREE, s.now, **flagged), f"{codec}: flag set")
        produce(s, plain, batch(THREE, s.now, **flagged), f"{codec}: flag set on a CreateTime topic")
        produce(s, plain, batch(THREE, s.now, max_timestamp=-1, **flagged), f"{codec}: flag set without a time")
    fetch(s, stamping)
    fetch(s, plain)


@case()
def compacted_topic_requires_keys(s: Session) -> None:
    topic = single(s, cleanup_policy="compact,delete")
    keyless = [Record(key=b""), Record(), Record(key=b"k"), Record(None)]
    for version in s.versions("Produce"):
        produce(s, topic, batch(keyless, s.now), "keyless", version)
    for codec in CODECS:
        produce(s, topic, batch(keyless, s.now, codec=codec), codec)
        mixed = [Record(), Record(key=b"k", timestamp_delta=9 * HOUR_MS), Record(timestamp_delta=9 * HOUR_MS)]
        produce(s, topic, batch(mixed, s.now, codec=codec), f"{codec}: keyless and too late")
        produce(s, topic, batch(THREE, s.now, codec=codec), f"{codec}: keyed")
    produce(s, topic, batch([Record()] * 2000, s.now), "many keyless records")


@case()
def size_limits(s: Session) -> None:
    data = batch([Record(bytes(2000))], s.now)
    topic = single(s, max_message_bytes=str(len(data)))
    produce(s, topic, data, "at the limit")
    produce(s, topic, batch([Record(bytes(2001))], s.now), "above the limit")
    produce(s, topic, batch([Record(bytes(2001))], s.now, crc=0), "above the limit and corrupt")
    small = batch([Record(bytes(9000))], s.now, codec="gzip")
    produce(s, topic, small, "above the limit only when decompressed")
    produce(s, single(s, "plain", max_message_bytes="2000", compression_type="uncompressed"), small, "above it when stored")
    segmented = single(s, "segmented", max_message_bytes="2000000", segment_bytes="1048576")
    produce(s, segmented, batch([Record(bytes(1_100_000))], s.now), "above segment.bytes")


@case()
def decompressed_record_limit(s: Session) -> None:
    topic = single(s, max_decompressed_message_bytes="56")
    for codec in CODECS:
        for size in (50, 51):
            produce(s, topic, batch([Record(), Record(bytes(size))], s.now, codec=codec), f"{codec}: value of {size} bytes")


@case(slow=True)
def large_record(s: Session) -> None:
    topic = s.create_topic(configs={"max.message.bytes": str(21 << 20)})
    produce(s, topic, batch([Record(s.random.randbytes(20 << 20))], s.now), "20 MiB")
    fetch(s, topic)


@case()
def topic_codec(s: Session) -> None:
    for target in ("uncompressed", "gzip", "zstd"):
        topic = single(s, target, compression_type=target)
        for codec in CODECS:
            produce(s, topic, batch(THREE, s.now, codec=codec, max_timestamp=-1), f"{codec} to {target}")
        fetch(s, topic, target)


@case()
def lenient_in_kafka(s: Session) -> None:
    """Batches that Kafka stores although consumers or the log cleaner cannot handle them."""
    topic, plain = single(s), encode_records([Record()])
    longer = varint(len(plain) + 5) + plain[1:]
    for label, data in {
        "wrong record length": batch([Record()], s.now, codec="gzip", payload=compress("gzip", longer)),
        "key length -2": batch([Record()], s.now, payload=plain[:4] + varint(-2) + plain[5:]),
        "bytes after gzip": batch([Record()], s.now, codec="gzip", payload=compress("gzip", plain) + b"garbage"),
        "bytes after lz4": batch([Record()], s.now, codec="lz4", payload=compress("lz4", plain) + b"garbage"),
        "negative producer epoch": batch([Record()], s.now, producer_id=5, sequence=0),
    }.items():
        produce(s, topic, data, label, ignore=["BaseOffset"])
    horizon = single(s, "horizon")
    produce(s, horizon, batch(THREE, s.now, attributes=DELETE_HORIZON), "")
    fetch(s, horizon, "delete horizon")


@case()
def idempotent_producer(s: Session) -> None:
    topic, first, second = s.create_topic(), producer_id(s), producer_id(s)
    for label, producer, epoch, sequence, count in (
        ("first batch", first, 0, 0, 3),
        ("next batch", first, 0, 3, 2),
        ("duplicate", first, 0, 0, 3),
        ("same start, other length", first, 0, 0, 2),
        ("gap", first, 0, 6, 1),
        *(("next batch", first, 0, sequence, 1) for sequence in range(5, 9)),
        ("oldest remembered duplicate", first, 0, 3, 2),
        ("forgotten duplicate", first, 0, 0, 3),
        ("new epoch, not from 0", first, 1, 9, 1),
        ("new epoch", first, 1, 0, 1),
        ("old epoch", first, 0, 9, 1),
        ("duplicate of the old epoch", first, 0, 8, 1),
        ("last epoch", first, 32767, 0, 1),
        ("unknown producer, not from 0", second, 3, 0x7FFFFFFE, 1),
        ("sequence wraps in the batch", second, 3, 0x7FFFFFFF, 3),
        ("after the wrap", second, 3, 2, 1),
        ("duplicate across the wrap", second, 3, 0x7FFFFFFF, 3),
    ):
        produce(s, topic, batch(THREE[:count], s.now, producer_id=producer, producer_epoch=epoch, sequence=sequence), label)
    fetch(s, topic)


@case(seeds=10)
def random_idempotent_batches(s: Session) -> None:
    topic, producers = single(s), [producer_id(s), producer_id(s)]
    state = {producer: (0, 0) for producer in producers}
    sent: list[bytes] = []
    for _ in range(60):
        producer, count = s.random.choice(producers), s.random.randint(1, 3)
        epoch, sequence = state[producer]
        fault = s.random.choice([None] * 5 + ["resend", "resend", "gap", "bump", "fenced", "invalid"]) if sent else None
        if fault == "bump":
            epoch, sequence = epoch + 1, 0
        fields = {
            "producer_epoch": max(epoch - 1, 0) if fault == "fenced" else epoch,
            "sequence": sequence + (fault in ("gap", "fenced")) * 50,
            "count": count + (fault == "invalid"),
        }
        data = batch(THREE[:count], s.now, codec=s.random.choice(CODECS), producer_id=producer, **fields)
        if fault == "resend":
            data = s.random.choice(sent[-12:])
        elif fault in (None, "bump"):
            state[producer] = epoch, sequence + count
            sent.append(data)
        produce(s, topic, data, fault or "next", s.random.choice(s.versions("Produce")[4:]))
    fetch(s, topic)
