"""CreateTopics and DeleteTopics."""

import uuid
from collections.abc import Sequence
from typing import Any

from harness import Session, case
from harness.wire import ZERO_UUID, Message

TIMEOUT_MS = 30_000
UNKNOWN_ID = uuid.UUID(int=0x1234)
Fields = dict[str, Any]


def new_topic(
    name: str,
    partitions: int = 1,
    replicas: int = 1,
    assignments: Sequence[tuple[int, Sequence[int]]] = (),
    configs: Sequence[tuple[str, str | None]] = (),
) -> Fields:
    return {
        "Name": name,
        "NumPartitions": partitions,
        "ReplicationFactor": replicas,
        "Assignments": [{"PartitionIndex": index, "BrokerIds": brokers} for index, brokers in assignments],
        "Configs": [{"Name": key, "Value": value} for key, value in configs],
    }


def configs_by_name(response: Message) -> Fields:
    """Keys each topic's settings by name, so that a mismatch names the setting."""
    topics = []
    for topic in response.Topics:
        configs = {config.Name: dict(config) for config in topic.get("Configs") or ()}
        # The harness configures this default on Kafka, so its source differs.
        configs.get("min.insync.replicas", {}).pop("ConfigSource", None)
        topics.append({**topic, "Configs": configs or topic.get("Configs")})
    return {**response, "Topics": topics}


def create(s: Session, label: str, *topics: Fields, version: int | None = None, validate_only: bool = False) -> Message:
    fields = {"Topics": topics, "timeoutMs": TIMEOUT_MS, "validateOnly": validate_only}
    return s.send("CreateTopics", version, label=label, view=configs_by_name, **fields)


def delete(s: Session, label: str, *topics: str | uuid.UUID | Fields, version: int = 6) -> None:
    if version < 6:
        s.send("DeleteTopics", version, label=label, TopicNames=topics, TimeoutMs=TIMEOUT_MS)
        return
    states = [
        {"Name": it} if isinstance(it, str) else {"Name": None, "TopicId": it} if isinstance(it, uuid.UUID) else it
        for it in topics
    ]
    s.send("DeleteTopics", version, label=label, Topics=states, TimeoutMs=TIMEOUT_MS)


@case()
def create_in_every_version(s: Session) -> None:
    for version in s.versions("CreateTopics"):
        topic = new_topic(s.name(f"v{version}"), 2, 2, configs=[("retention.ms", " 5000"), ("cleanup.policy", "compact")])
        create(s, "validate only", topic, version=version, validate_only=True)
        create(s, "create", topic, version=version)
        create(s, "exists", topic, version=version)
        create(s, "defaults", new_topic(s.name("default"), -1, -1), version=version, validate_only=True)
        create(s, "no topics", version=version)


@case()
def create_with_invalid_names(s: Session) -> None:
    s.create_topic("a.b", [[1]])
    longest = s.name("x" * 249)[:249]
    for name in ("", ".", "..", s.name("a b"), s.name("ü"), longest, longest + "x", s.name("a_b"), s.name("a.b")):
        create(s, "name", new_topic(name), validate_only=True)
    create(s, "metadata log", new_topic("__cluster_metadata"), validate_only=True)
    twice, once = new_topic(s.name("twice")), new_topic(s.name("once"))
    create(s, "duplicate", twice, once, twice, twice)
    create(s, "the duplicate was not created", twice, once, validate_only=True)


@case()
def create_with_invalid_counts(s: Session) -> None:
    name = s.name("t")
    for partitions, replicas in ((0, 1), (-2, 1), (1, 0), (1, -2), (0, 0), (1, 3), (1, 4), (1, 32767), (10_001, 1)):
        create(s, f"{partitions} x {replicas}", new_topic(name, partitions, replicas), validate_only=True)
    create(s, "largest number", new_topic(name, 2**31 - 1), validate_only=True)
    create(s, "too many in all", new_topic(name, 6000), new_topic(s.name("u"), 4001), validate_only=True)


@case()
def create_with_assignments(s: Session) -> None:
    name = s.name("t")
    assignments: dict[str, Sequence[tuple[int, Sequence[int]]]] = {
        "out of order": [(1, [2, 3]), (0, [1, 2])],
        "gap": [(0, [1]), (2, [2])],
        "no partition 0": [(1, [1])],
        "negative partition": [(-1, [1])],
        "duplicate partition": [(0, [1]), (0, [2])],
        "no replicas": [(0, [])],
        "duplicate broker": [(0, [1, 1])],
        "unknown broker": [(0, [1, 99])],
        "negative broker": [(0, [-1])],
        "unequal sizes": [(0, [1]), (1, [1, 2])],
    }
    for label, assignment in assignments.items():
        create(s, label, new_topic(name, -1, -1, assignment), validate_only=True)
    for partitions, replicas in ((1, -1), (-1, 1), (1, 1)):
        for brokers in ([1], [-1]):
            create(s, "with counts", new_topic(name, partitions, replicas, [(0, brokers)]), validate_only=True)


@case()
def create_with_invalid_settings(s: Session) -> None:
    name, existing = s.name("t"), s.create_topic("existing", [[1]]).name
    null, unknown = [("retention.ms", None)], [("no.such.setting", "1")]
    topics = {
        "null": new_topic(name, configs=null),
        "unknown": new_topic(name, configs=unknown),
        "broker name": new_topic(name, configs=[("log.retention.ms", "1")]),
        "last value counts": new_topic(name, configs=[("retention.ms", "x"), ("retention.ms", "2")]),
        "lags": new_topic(name, configs=[("min.compaction.lag.ms", "2"), ("max.compaction.lag.ms", "1")]),
        "internal": new_topic(name, configs=[("internal.segment.bytes", "4096")]),
        "exists and null": new_topic(existing, configs=null),
        "illegal name and null": new_topic("a b", configs=null),
        "unknown and no partitions": new_topic(name, 0, configs=unknown),
        "unknown and negative broker": new_topic(name, -1, -1, [(0, [-1])], unknown),
        "exists and negative broker": new_topic(existing, -1, -1, [(0, [-1])]),
    }
    for label, topic in topics.items():
        create(s, label, topic, validate_only=True)


@case()
def delete_in_every_version(s: Session) -> None:
    for version in s.versions("DeleteTopics"):
        name = s.name(f"v{version}")
        create(s, "create", new_topic(name))
        delete(s, "duplicate", name, name, version=version)
        delete(s, "delete", name, s.name("unknown"), "", "a b", version=version)
        delete(s, "again", name, version=version)
        delete(s, "no topics", version=version)


@case()
def delete_by_id(s: Session) -> None:
    topic = s.create_topic(replicas=[[1]])
    s.observe("id", topic.id)
    delete(s, "unknown id", UNKNOWN_ID)
    delete(s, "neither name nor id", ZERO_UUID, ZERO_UUID)
    delete(s, "name and id", {"Name": topic.name, "TopicId": topic.id})
    delete(s, "duplicate id", topic.id, topic.id)
    delete(s, "by name and by id", topic.name, topic.id)
    delete(s, "by name and twice by id", topic.id, topic.name, topic.id)
    delete(s, "delete", topic.id)
    (successor,) = create(s, "same name", new_topic(topic.name)).Topics
    delete(s, "old id", topic.id)
    delete(s, "new id", successor.TopicId)
