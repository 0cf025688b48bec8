"""The permissions that each API needs, and where each version of its response reports a denial.

`@needs` makes a case of a function that builds a request. The case sends it as one user for each subset of the listed
permissions, as users that may do everything except one of them, and as a user that may only describe the topics. Every
version gets the first list of names, and the oldest and the newest get all lists.
"""

import functools
import itertools
import uuid
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from harness import RETRY_COORDINATOR, Connection, Login, Message, Record, Session, Topic, batch, case

from .configs import BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP, HARMLESS, TOPIC
from .group_clients import TIMEOUT_MS, join_fields, offsets, with_topic_ids
from .security_setup import (
    CLUSTER_NAME,
    DENY,
    EVERY_ACL,
    LITERAL,
    PREFIXED,
    Acl,
    Fields,
    Operation,
    Resource,
    create_users,
    principal,
    require_success,
    upsertion,
)
from .share_clients import ACCEPT, EPOCHS, FETCH_LIMITS, ShareGroup, ShareMember, fetch_view, start_offsets
from .streams_groups import joining, part
from .telemetry import OWN_CHOICES
from .transactions import RETRY_PRODUCE

T, G, C, X = Resource.TOPIC, Resource.GROUP, Resource.CLUSTER, Resource.TRANSACTIONAL_ID
READ, WRITE, CREATE, DELETE = Operation.READ, Operation.WRITE, Operation.CREATE, Operation.DELETE
ALTER, DESCRIBE, CLUSTER_ACTION = Operation.ALTER, Operation.DESCRIBE, Operation.CLUSTER_ACTION
DESCRIBE_CONFIGS, ALTER_CONFIGS = Operation.DESCRIBE_CONFIGS, Operation.ALTER_CONFIGS
Permission = tuple[Operation, Resource]

# Topics, groups and transactional ids have the same names. The ACLs of `@needs` cover those that begin with "own".
EXISTING = ("own", "other")
MIXED = ("own", "other", "own-missing", "other-missing")
NAME_LISTS = (MIXED, ("own",), ("own-missing",), ("other", "own a", "other a"))
UNKNOWN_ID = uuid.UUID(int=7)
ALL_VERSIONS, NEWEST = range(2**15), -1


class Fixture:
    """Two topics with a record, two groups with offsets of both topics, and two transactions that include everything."""

    def __init__(self, s: Session) -> None:
        self.s = s
        self.names = [s.name(suffix) for suffix in EXISTING]
        for suffix in EXISTING:
            s.produce(s.create_topic(suffix, [(1,)]), [Record()])
        self.topic_ids = {name: s.topic_id(name) for name in self.names}
        self.observe_ids([s.topic_id(s.name(suffix)) for suffixes in NAME_LISTS for suffix in suffixes])
        self.commit_offsets()
        self.producer = [self._begin_transaction(name) for name in self.names][0]
        self._numbers = itertools.count()

    def observe_ids(self, topic_ids: Sequence[uuid.UUID]) -> None:
        """Gives the ids their numbers, which would otherwise depend on the order of the first response that has them."""
        self.s.observe("topic ids", tuple(topic_ids))

    def commit_offsets(self) -> None:
        topics = [offsets(name) for name in self.names]
        for group in self.names:
            require_success(self.s.call("OffsetCommit", 9, retry=RETRY_COORDINATOR, GroupId=group, Topics=topics))

    def unused_name(self, prefix: str) -> str:
        return f"{prefix}-{next(self._numbers)}"

    @functools.cached_property
    def share_group(self) -> ShareGroup:
        """A share group without members that starts at the end of both topics."""
        return ShareGroup(self.s, "own-share").start_at(*(start_offsets(name, 1) for name in self.names))

    def _begin_transaction(self, transactional_id: str) -> Fields:
        call = functools.partial(self.s.call, retry=RETRY_COORDINATOR)
        response = require_success(call("InitProducerId", TransactionalId=transactional_id, TransactionTimeoutMs=900_000))
        producer = {"ProducerId": response.ProducerId, "ProducerEpoch": response.ProducerEpoch}
        topics = [{"Name": name, "Partitions": [0]} for name in self.names]
        transaction = {"TransactionalId": transactional_id, "Topics": topics, **producer}
        require_success(call("AddPartitionsToTxn", 3, **{f"V3AndBelow{key}": value for key, value in transaction.items()}))
        require_success(call("AddOffsetsToTxn", TransactionalId=transactional_id, GroupId=self.names[0], **producer))
        return producer


# Takes the names that the request is about, and returns the keyword arguments for `Session.send`. A field that holds a
# single name gets the first one.
Builder = Callable[[Fixture, list[str]], Fields]


@dataclass(frozen=True)
class Request:
    api: str
    permissions: Sequence[Permission]
    build: Builder
    versions: Sequence[int]
    names: Sequence[Sequence[str]]
    # Whether the request leaves the fixture usable for all other requests.
    harmless: bool

    def versions_in(self, s: Session) -> Sequence[int]:
        served = s.versions(self.api)
        return [version for version in served if version in self.versions or version == served[-1] and NEWEST in self.versions]

    def send(self, fixture: Fixture, version: int, suffixes: Sequence[str], to: Connection, user: str) -> None:
        fields = self.build(fixture, [fixture.s.name(suffix) for suffix in suffixes])
        label = f"{self.build.__name__} for {', '.join(suffixes)}: {user}"
        fixture.s.send(self.api, version, to=to, label=label, **{"retry": RETRY_COORDINATOR, **fields})


REQUESTS: list[Request] = []


def needs(
    api: str,
    *permissions: Permission,
    versions: Sequence[int] = ALL_VERSIONS,
    names: Sequence[Sequence[str]] | None = None,
    harmless: bool = True,
) -> Callable[[Builder], Builder]:
    """Registers a request and its case. `permissions` are all those that affect the response, alternatives included.

    `names` defaults to `NAME_LISTS`, or to `MIXED` alone if only the permissions on the cluster matter.
    """
    names = names or (NAME_LISTS if any(resource != C for _, resource in permissions) else [MIXED])

    def register(build: Builder) -> Builder:
        request = Request(api, permissions, build, versions, names, harmless)
        REQUESTS.append(request)
        case(secure=True)(functools.wraps(build)(lambda s: send_as_each_user(s, request)))
        return build

    return register


def since(version: int) -> range:
    return ALL_VERSIONS[version:]


def acl_for(s: Session, permission: Permission) -> Acl:
    operation, resource = permission
    return Acl(None, operation, resource, *((CLUSTER_NAME, LITERAL) if resource == C else (s.name("own"), PREFIXED)))


def acls_by_user(s: Session, permissions: Sequence[Permission]) -> dict[str, list[Acl]]:
    def title(subset: Sequence[Permission]) -> str:
        return " and ".join(f"{operation.name} on {resource.name}" for operation, resource in subset) or "nothing"

    subsets = [subset for size in range(len(permissions) + 1) for subset in itertools.combinations(permissions, size)]
    users = {title(subset): [acl_for(s, permission) for permission in subset] for subset in subsets}
    everything = [acl_for(s, (Operation.ALL, resource)) for resource in Resource]
    for permission in permissions:
        users[f"all but {title([permission])}"] = [*everything, acl_for(s, permission)._replace(permission=DENY)]
    others = [permission for permission in permissions if permission[1] != T]
    if len(others) < len(permissions) and (DESCRIBE, T) not in permissions:
        users[title([*others, (DESCRIBE, T)])] = [acl_for(s, permission) for permission in [*others, (DESCRIBE, T)]]
    return users


def send_as_each_user(s: Session, request: Request) -> None:
    fixture, users = Fixture(s), acls_by_user(s, request.permissions)
    logins = {title: Login(s.name(f"user-{number}")) for number, title in enumerate(users)}
    acls = [acl._replace(principal=principal(logins[title])) for title in users for acl in users[title]]
    versions = request.versions_in(s)
    for title, connection in zip(users, create_users(s, list(logins.values()), acls), strict=True):
        for version in versions:
            for suffixes in request.names if version in (versions[0], versions[-1]) else request.names[:1]:
                request.send(fixture, version, suffixes, connection, title)


def only_own(f: Fixture, array: str, key: str) -> Callable[[Message], Fields]:
    """A view that removes the items of other cases from a listing."""
    return lambda response: {**response, array: [item for item in response[array] or [] if f.s.prefix in item[key]]}


def partitions(names: Sequence[str], name: str = "Name", array: str = "Partitions", item: object = 0) -> list[Fields]:
    return [{name: topic, array: [item]} for topic in names]


# Records. Trimaran waits for the metadata of a missing topic before it rejects its records, so few requests name one.


def produce_fields(f: Fixture, batches: dict[str, bytes]) -> Fields:
    topics = [{"Name": name, "PartitionData": [{"Index": 0, "Records": data}]} for name, data in batches.items()]
    return {"Acks": -1, "TimeoutMs": 30_000, "TopicData": with_topic_ids(f.s, topics), "retry": RETRY_PRODUCE}


def transactional_batch(f: Fixture) -> bytes:
    producer = {"producer_id": f.producer["ProducerId"], "producer_epoch": f.producer["ProducerEpoch"]}
    return batch([Record()], f.s.now, sequence=0, transactional=True, **producer)


@needs("Produce", (WRITE, T), versions=since(3), names=[EXISTING, MIXED])
def produce(f: Fixture, names: list[str]) -> Fields:
    return produce_fields(f, dict.fromkeys(names, batch([Record()], f.s.now)))


@needs("Produce", (WRITE, T), versions=[3, NEWEST], names=[EXISTING])
def produce_a_corrupt_batch(f: Fixture, names: list[str]) -> Fields:
    return produce_fields(f, dict.fromkeys(names, batch([Record()], f.s.now, crc=1)))


@needs("Produce", (WRITE, X), (WRITE, T), versions=since(3), names=[EXISTING], harmless=False)
def produce_in_a_transaction(f: Fixture, names: list[str]) -> Fields:
    return {**produce_fields(f, dict.fromkeys(names, transactional_batch(f))), "TransactionalId": f.names[0]}


@needs("Produce", (WRITE, X), (WRITE, T), versions=[3, NEWEST], names=[EXISTING], harmless=False)
def produce_in_a_transaction_without_its_id(f: Fixture, names: list[str]) -> Fields:
    return produce_fields(f, dict.fromkeys(names, transactional_batch(f)))


@needs("Produce", (WRITE, X), (WRITE, T), versions=[3, NEWEST], names=[EXISTING])
def produce_with_an_unused_transactional_id(f: Fixture, names: list[str]) -> Fields:
    return {**produce(f, names), "TransactionalId": f.names[0]}


@needs("Fetch", (READ, T))
def fetch(f: Fixture, names: list[str]) -> Fields:
    wanted = [{"Partition": 0, "PartitionMaxBytes": 1 << 20}]
    return {"Topics": [{"Topic": name, "TopicId": f.s.topic_id(name), "Partitions": wanted} for name in names]}


@needs("Fetch", (CLUSTER_ACTION, C), (READ, T), versions=[4, 12, 13, 14, 15, NEWEST])
def fetch_as_a_follower(f: Fixture, names: list[str]) -> Fields:
    return {**fetch(f, names), "ReplicaId": 2, "ReplicaState": {"ReplicaId": 2}}


@needs("ListOffsets", (DESCRIBE, T))
def list_offsets(f: Fixture, names: list[str]) -> Fields:
    return {"ReplicaId": -1, "Topics": partitions(names, item={"PartitionIndex": 0, "Timestamp": -1})}


@needs("OffsetForLeaderEpoch", (CLUSTER_ACTION, C), (DESCRIBE, T))
def offset_for_leader_epoch(f: Fixture, names: list[str]) -> Fields:
    return {"Topics": partitions(names, "Topic", item={"Partition": 0, "LeaderEpoch": 0})}


@needs("DeleteRecords", (DELETE, T))
def delete_records(f: Fixture, names: list[str]) -> Fields:
    return {"Topics": partitions(names, item={"PartitionIndex": 0, "Offset": 0}), "TimeoutMs": 30_000}


# Topics

OPERATIONS = {"IncludeClusterAuthorizedOperations": True, "IncludeTopicAuthorizedOperations": True}


@needs("Metadata", (DESCRIBE, T), (DESCRIBE, C), versions=since(4))
def metadata(f: Fixture, names: list[str]) -> Fields:
    return {"Topics": [{"Name": name} for name in names], "AllowAutoTopicCreation": False, **OPERATIONS}


@needs("Metadata", (DESCRIBE, T), versions=since(12))
def metadata_by_id(f: Fixture, names: list[str]) -> Fields:
    return {"Topics": [{"Name": None, "TopicId": f.s.topic_id(name)} for name in names], **OPERATIONS}


@needs("Metadata", (DESCRIBE, T), (DESCRIBE, C), versions=[1, 8, NEWEST], names=[MIXED])
def metadata_of_all_topics(f: Fixture, names: list[str]) -> Fields:
    return {"Topics": None, "view": only_own(f, "Topics", "Name"), **OPERATIONS}


@needs("Metadata", (DESCRIBE, T), (CREATE, T), (CREATE, C), versions=[0, NEWEST], names=[(*MIXED, "own a")], harmless=False)
def metadata_creates_topics(f: Fixture, names: list[str]) -> Fields:
    topics = [{"Name": f.unused_name(name) if name.endswith("missing") else name} for name in names]
    return {"Topics": topics, "view": lambda response: [{"Name": t.Name, "ErrorCode": t.ErrorCode} for t in response.Topics]}


@needs("DescribeTopicPartitions", (DESCRIBE, T))
def describe_topic_partitions(f: Fixture, names: list[str]) -> Fields:
    return {"Topics": [{"Name": name} for name in names]}


@needs("DescribeTopicPartitions", (DESCRIBE, T), names=[MIXED])
def describe_all_topic_partitions(f: Fixture, names: list[str]) -> Fields:
    return {"Topics": [], "view": only_own(f, "Topics", "Name")}


def creation(names: Sequence[str]) -> Fields:
    def view(response: Message) -> list[Fields]:
        """The suite about configs compares the settings themselves."""
        return [{**topic, "Configs": bool(topic.get("Configs"))} for topic in response.Topics]

    return {"Topics": [{"Name": name, "NumPartitions": 1, "ReplicationFactor": 1} for name in names], "view": view}


@needs("CreateTopics", (CREATE, T), (CREATE, C), (DESCRIBE_CONFIGS, T))
def validate_new_topics(f: Fixture, names: list[str]) -> Fields:
    return {**creation(names), "validateOnly": True}


@needs("CreateTopics", (CREATE, T), (DESCRIBE_CONFIGS, T), versions=[NEWEST], harmless=False)
def create_topics(f: Fixture, names: list[str]) -> Fields:
    return creation([f.unused_name(name) if name.endswith("missing") else name for name in names])


@needs("CreateTopics", (CREATE, T), (CREATE, C), versions=[NEWEST])
def create_duplicate_and_reserved_topics(f: Fixture, names: list[str]) -> Fields:
    return {**creation([*names, names[0], "__cluster_metadata"]), "validateOnly": True}


def restore_topics(f: Fixture) -> dict[str, uuid.UUID]:
    """Creates the fixture's topics again if they were deleted, and returns their ids."""
    results = f.s.call("CreateTopics", Topics=creation(f.names)["Topics"]).Topics
    f.topic_ids |= {topic.Name: topic.TopicId for topic in results if not topic.ErrorCode}
    f.observe_ids(list(f.topic_ids.values()))
    return f.topic_ids


@needs("DeleteTopics", (DELETE, T), (DESCRIBE, T), (DELETE, C), versions=[1, 5, NEWEST], names=[MIXED], harmless=False)
def delete_topics(f: Fixture, names: list[str]) -> Fields:
    restore_topics(f)
    return {"TopicNames": names, "Topics": [{"Name": name} for name in names], "TimeoutMs": 30_000}


@needs("DeleteTopics", (DELETE, T), (DESCRIBE, T), (DELETE, C), versions=[NEWEST], names=[MIXED], harmless=False)
def delete_topics_by_id(f: Fixture, names: list[str]) -> Fields:
    ids = restore_topics(f)
    return {"Topics": [{"TopicId": ids.get(name, f.s.topic_id(name))} for name in names], "TimeoutMs": 30_000}


@needs("CreatePartitions", (ALTER, T))
def create_partitions(f: Fixture, names: list[str]) -> Fields:
    topics = [{"Name": name, "Count": 2, "Assignments": None} for name in names]
    return {"Topics": topics, "ValidateOnly": True, "TimeoutMs": 30_000}


# Replicas


@needs("AlterPartitionReassignments", (ALTER, C))
def alter_partition_reassignments(f: Fixture, names: list[str]) -> Fields:
    return {"Topics": partitions(names, item={"PartitionIndex": 0, "Replicas": None})}


@needs("ListPartitionReassignments", (DESCRIBE, C))
def list_partition_reassignments(f: Fixture, names: list[str]) -> Fields:
    return {"Topics": partitions(names, array="PartitionIndexes")}


@needs("ListPartitionReassignments", (DESCRIBE, C))
def list_all_partition_reassignments(f: Fixture, names: list[str]) -> Fields:
    return {"Topics": None}


@needs("ElectLeaders", (ALTER, C))
def elect_leaders(f: Fixture, names: list[str]) -> Fields:
    return {"TopicPartitions": partitions(names, "Topic")}


@needs("ElectLeaders", (ALTER, C))
def elect_all_leaders(f: Fixture, names: list[str]) -> Fields:
    return {"TopicPartitions": None, "view": only_own(f, "ReplicaElectionResults", "Topic")}


@needs("DescribeLogDirs", (DESCRIBE, C))
def describe_log_dirs(f: Fixture, names: list[str]) -> Fields:
    return {"Topics": partitions(names, "Topic"), "ignore": ["TotalBytes", "UsableBytes"]}


@needs("AlterReplicaLogDirs", (ALTER, C))
def alter_replica_log_dirs(f: Fixture, names: list[str]) -> Fields:
    return {"Dirs": [{"Path": f.s.call("DescribeLogDirs", Topics=[]).Results[0].LogDir, "Topics": partitions(names)}]}


# Settings


def config_resources(kind: int, names: Sequence[str], **fields: object) -> list[Fields]:
    return [{"ResourceType": kind, "ResourceName": name, **fields} for name in names]


@needs("DescribeConfigs", (DESCRIBE_CONFIGS, T), (DESCRIBE_CONFIGS, C))
def describe_topic_and_broker_configs(f: Fixture, names: list[str]) -> Fields:
    resources = config_resources(TOPIC, names, ConfigurationKeys=["cleanup.policy"])
    return {"Resources": resources + config_resources(BROKER, ["1", "", "x"], ConfigurationKeys=[HARMLESS])}


@needs("DescribeConfigs", (DESCRIBE_CONFIGS, G), (DESCRIBE_CONFIGS, C), versions=[1, NEWEST])
def describe_other_configs(f: Fixture, names: list[str]) -> Fields:
    kinds = {GROUP: names, BROKER_LOGGER: ["1"], CLIENT_METRICS: ["metrics"]}
    return {"Resources": [it for kind in kinds for it in config_resources(kind, kinds[kind], ConfigurationKeys=["none"])]}


def config_changes(names: list[str]) -> Fields:
    resources = config_resources(TOPIC, names, Configs=[{"Name": "retention.ms", "Value": "1000000"}])
    resources += config_resources(BROKER, ["1"], Configs=[{"Name": HARMLESS, "Value": "1000"}])
    return {"Resources": resources, "ValidateOnly": True}


@needs("AlterConfigs", (ALTER_CONFIGS, T), (ALTER_CONFIGS, C))
def alter_configs(f: Fixture, names: list[str]) -> Fields:
    return config_changes(names)


@needs("IncrementalAlterConfigs", (ALTER_CONFIGS, T), (ALTER_CONFIGS, C))
def incremental_alter_configs(f: Fixture, names: list[str]) -> Fields:
    return config_changes(names)


@needs("IncrementalAlterConfigs", (ALTER_CONFIGS, G), (ALTER_CONFIGS, C), versions=[NEWEST])
def alter_other_configs(f: Fixture, names: list[str]) -> Fields:
    kinds = {GROUP: names, BROKER_LOGGER: ["1"], CLIENT_METRICS: ["metrics"]}
    return {"Resources": [it for kind in kinds for it in config_resources(kind, kinds[kind])], "ValidateOnly": True}


@needs("IncrementalAlterConfigs", (ALTER_CONFIGS, T), (ALTER_CONFIGS, C), versions=[NEWEST])
def alter_configs_with_invalid_input(f: Fixture, names: list[str]) -> Fields:
    resources = config_resources(TOPIC, names[:1], Configs=[{"Name": "retention.ms", "Value": "x"}])
    resources += config_resources(TOPIC, names[1:2], Configs=[{"Name": "retention.ms", "Value": None}])
    resources += config_resources(TOPIC, names[2:3] * 2) + config_resources(BROKER, ["x"]) + config_resources(99, ["x"])
    return {"Resources": resources, "ValidateOnly": True}


@needs("GetTelemetrySubscriptions", (DESCRIBE, C))
def get_telemetry_subscriptions(f: Fixture, names: list[str]) -> Fields:
    return {"ignore": OWN_CHOICES}


@needs("PushTelemetry", (DESCRIBE, C))
def push_telemetry(f: Fixture, names: list[str]) -> Fields:
    return {"ClientInstanceId": uuid.uuid4(), "Metrics": b""}


@needs("ListConfigResources", (DESCRIBE_CONFIGS, C))
def list_config_resources(f: Fixture, names: list[str]) -> Fields:
    return {"ResourceTypes": [TOPIC], "view": only_own(f, "ConfigResources", "ResourceName")}


# Groups. The members are unknown, so that no request blocks.


@needs("FindCoordinator", (DESCRIBE, G))
def find_group_coordinator(f: Fixture, names: list[str]) -> Fields:
    return {"Key": names[0], "CoordinatorKeys": names}


@needs("FindCoordinator", (DESCRIBE, X), versions=since(1))
def find_transaction_coordinator(f: Fixture, names: list[str]) -> Fields:
    return {"Key": names[0], "CoordinatorKeys": names, "KeyType": 1}


@needs("JoinGroup", (READ, G))
def join_group(f: Fixture, names: list[str]) -> Fields:
    protocol = {"ProtocolType": "consumer", "Protocols": [{"Name": "range"}]}
    return {"GroupId": names[0], "MemberId": "unknown", "SessionTimeoutMs": TIMEOUT_MS, **protocol}


@needs("SyncGroup", (READ, G))
def sync_group(f: Fixture, names: list[str]) -> Fields:
    return {"GroupId": names[0], "MemberId": "unknown", "ProtocolType": "consumer", "ProtocolName": "range"}


@needs("Heartbeat", (READ, G))
def heartbeat(f: Fixture, names: list[str]) -> Fields:
    return {"GroupId": names[0], "MemberId": "unknown"}


@needs("LeaveGroup", (READ, G))
def leave_group(f: Fixture, names: list[str]) -> Fields:
    return {"GroupId": names[0], "MemberId": "unknown", "Members": [{"MemberId": "unknown"}]}


@needs("ConsumerGroupHeartbeat", (READ, G), (DESCRIBE, T), harmless=False)
def consumer_group_heartbeat(f: Fixture, names: list[str]) -> Fields:
    return {"GroupId": f.unused_name(f.names[0]), "MemberId": "member", **join_fields(*names)}


@needs("ListGroups", (DESCRIBE, G), (DESCRIBE, C), names=[MIXED])
def list_groups(f: Fixture, names: list[str]) -> Fields:
    return {"view": only_own(f, "Groups", "GroupId")}


@needs("DescribeGroups", (DESCRIBE, G))
def describe_groups(f: Fixture, names: list[str]) -> Fields:
    return {"Groups": names, "IncludeAuthorizedOperations": True}


@needs("ConsumerGroupDescribe", (DESCRIBE, G), (DESCRIBE, T), harmless=False)
def consumer_group_describe(f: Fixture, names: list[str]) -> Fields:
    for name in f.names:
        require_success(f.s.call("ConsumerGroupHeartbeat", GroupId=name, MemberId="member", **join_fields(name)))
    return {"GroupIds": names, "IncludeAuthorizedOperations": True}


@needs("StreamsGroupHeartbeat", (READ, G), (DESCRIBE, T), harmless=False)
def streams_group_heartbeat(f: Fixture, names: list[str]) -> Fields:
    return {"GroupId": f.unused_name(f.names[0]), "MemberId": "member", **joining(part(0, names))}


@needs("StreamsGroupDescribe", (DESCRIBE, G), (DESCRIBE, T), names=[MIXED], harmless=False)
def streams_group_describe(f: Fixture, names: list[str]) -> Fields:
    for name in f.names:
        require_success(f.s.call("StreamsGroupHeartbeat", GroupId=name, MemberId="member", **joining(part(0, [name]))))
    return {"GroupIds": names, "IncludeAuthorizedOperations": True}


@needs("StreamsGroupDescribe", (DESCRIBE, G), (DESCRIBE, T), names=[("own-missing",), ("other-missing",)], harmless=False)
def describe_streams_group_of_a_missing_topic(f: Fixture, names: list[str]) -> Fields:
    group = f.unused_name(f.names[0])
    require_success(f.s.call("StreamsGroupHeartbeat", GroupId=group, MemberId="member", **joining(part(0, names))))
    return {"GroupIds": [group]}


@needs("StreamsGroupTopologyDescriptionUpdate", (READ, G), names=[EXISTING, ("other",), ("own-missing",)])
def streams_group_topology_description_update(f: Fixture, names: list[str]) -> Fields:
    return {"GroupId": names[0], "MemberId": "member"}


@needs("DeleteGroups", (DELETE, G), harmless=False)
def delete_groups(f: Fixture, names: list[str]) -> Fields:
    f.commit_offsets()
    return {"GroupsNames": names}


# Committed offsets


@needs("OffsetCommit", (READ, G), (READ, T))
def offset_commit(f: Fixture, names: list[str]) -> Fields:
    return {"GroupId": f.names[0], "Topics": with_topic_ids(f.s, [offsets(name) for name in names])}


@needs("OffsetFetch", (DESCRIBE, G), (DESCRIBE, T))
def offset_fetch(f: Fixture, names: list[str]) -> Fields:
    topics = partitions(names, array="PartitionIndexes")
    groups = [{"GroupId": name, "Topics": with_topic_ids(f.s, topics)} for name in names]
    return {"GroupId": names[0], "Topics": topics, "Groups": groups}


@needs("OffsetFetch", (DESCRIBE, G), (DESCRIBE, T), versions=[2, 7, 8, NEWEST])
def fetch_all_offsets(f: Fixture, names: list[str]) -> Fields:
    return {"GroupId": names[0], "Topics": None, "Groups": [{"GroupId": name, "Topics": None} for name in names]}


@needs("OffsetDelete", (DELETE, G), (READ, T))
def offset_delete(f: Fixture, names: list[str]) -> Fields:
    return {"GroupId": f.names[0], "Topics": partitions(names, item={"PartitionIndex": 0})}


# Share groups. Kafka writes to its share state topic for most of these requests, so each has few lists of names.


@needs("ShareGroupHeartbeat", (READ, G), (DESCRIBE, T), names=[("own", "own-missing"), EXISTING], harmless=False)
def share_group_heartbeat(f: Fixture, names: list[str]) -> Fields:
    return {"GroupId": f.share_group.id, "MemberId": "member", "SubscribedTopicNames": names, "ignore": [*EPOCHS, "Assignment"]}


@needs("ShareGroupDescribe", (DESCRIBE, G), (DESCRIBE, T), names=[MIXED], harmless=False)
def share_group_describe(f: Fixture, names: list[str]) -> Fields:
    ShareMember(f.share_group).join(f.names[0])
    return {"GroupIds": [f"{name}-share" for name in names], "IncludeAuthorizedOperations": True, "ignore": EPOCHS}


@needs("ShareFetch", (READ, G), (READ, T), names=[EXISTING], harmless=False)
def share_fetch(f: Fixture, names: list[str]) -> Fields:
    topics = [{"TopicId": f.s.topic_id(name), "Partitions": [{"PartitionIndex": 0}]} for name in names]
    return {
        "GroupId": f.share_group.id,
        "MemberId": "member",
        "Topics": topics,
        "view": fetch_view,
        **FETCH_LIMITS,
        "MaxWaitMs": 0,
    }


@needs("ShareAcknowledge", (READ, G), (READ, T), names=[EXISTING], harmless=False)
def share_acknowledge(f: Fixture, names: list[str]) -> Fields:
    """Accepts a new record, which the super user has acquired for the member."""
    member = {"GroupId": f.share_group.id, "MemberId": f.unused_name("member")}
    topic = Topic(f.names[0], f.topic_ids[f.names[0]], [(1,)])
    offset = f.s.produce(topic, [Record()])
    wanted = [{"TopicId": topic.id, "Partitions": [{"PartitionIndex": 0}]}]

    def is_acquired() -> bool:
        response = f.s.call("ShareFetch", Topics=wanted, **member, **FETCH_LIMITS)
        return any(acquired[0] == offset for it in fetch_view(response)["Responses"] for acquired in it["Deliveries"])

    f.s.until("the record", is_acquired)
    batches = [{"FirstOffset": offset, "LastOffset": offset, "AcknowledgeTypes": [ACCEPT]}]
    acknowledged = [{"PartitionIndex": 0, "AcknowledgementBatches": batches}]
    topics = [{"TopicId": f.s.topic_id(name), "Partitions": acknowledged} for name in names]
    return {**member, "ShareSessionEpoch": 1, "Topics": topics}


@needs("ShareAcknowledge", (READ, G), names=[("own",), ("other",)], harmless=False)
def share_acknowledge_without_a_session(f: Fixture, names: list[str]) -> Fields:
    return {"GroupId": f"{names[0]}-share", "MemberId": "member", "ShareSessionEpoch": 1}


@needs("ShareFetch", (READ, G), (READ, T), versions=[NEWEST], names=[("own-missing",)], harmless=False)
def share_fetch_of_a_missing_topic(f: Fixture, names: list[str]) -> Fields:
    return share_fetch(f, names)


@needs("ShareAcknowledge", (READ, G), (READ, T), versions=[NEWEST], names=[("own-missing",)], harmless=False)
def share_acknowledge_of_a_missing_topic(f: Fixture, names: list[str]) -> Fields:
    return share_acknowledge(f, names)


@needs("DescribeShareGroupOffsets", (DESCRIBE, G), (DESCRIBE, T), names=[MIXED], harmless=False)
def describe_share_group_offsets(f: Fixture, names: list[str]) -> Fields:
    groups = [{"GroupId": group, "Topics": partitions(names, "TopicName")} for group in (f.share_group.id, f"{names[1]}-share")]
    return {"Groups": groups, "ignore": ["LeaderEpoch"]}


@needs("DescribeShareGroupOffsets", (DESCRIBE, G), (DESCRIBE, T), versions=[NEWEST], names=[MIXED], harmless=False)
def describe_all_share_group_offsets(f: Fixture, names: list[str]) -> Fields:
    return {"Groups": [{"GroupId": f.share_group.id, "Topics": None}], "ignore": ["LeaderEpoch"]}


@needs("AlterShareGroupOffsets", (READ, G), (READ, T), names=[MIXED], harmless=False)
def alter_share_group_offsets(f: Fixture, names: list[str]) -> Fields:
    return {"GroupId": f.share_group.id, "Topics": [start_offsets(name, 0) for name in names]}


@needs("DeleteShareGroupOffsets", (DELETE, G), (READ, T), names=[MIXED], harmless=False)
def delete_share_group_offsets(f: Fixture, names: list[str]) -> Fields:
    f.share_group.start_at(start_offsets(f.names[0], 1))
    return {"GroupId": f.share_group.id, "Topics": [{"TopicName": name} for name in names]}


# Transactions


@needs("InitProducerId", (Operation.IDEMPOTENT_WRITE, C), (WRITE, T), names=[MIXED])
def init_idempotent_producer(f: Fixture, names: list[str]) -> Fields:
    return {"TransactionalId": None}


@needs("InitProducerId", (WRITE, X), harmless=False)
def init_transactional_producer(f: Fixture, names: list[str]) -> Fields:
    return {"TransactionalId": f.unused_name(names[0]), "TransactionTimeoutMs": TIMEOUT_MS}


def transaction(f: Fixture, names: list[str]) -> Fields:
    return {"TransactionalId": f.names[0], "Topics": partitions(names), **f.producer}


@needs("AddPartitionsToTxn", (WRITE, X), (WRITE, T), versions=range(4))
def add_partitions_to_txn(f: Fixture, names: list[str]) -> Fields:
    return {f"V3AndBelow{key}": value for key, value in transaction(f, names).items()}


@needs("AddPartitionsToTxn", (CLUSTER_ACTION, C), (WRITE, X), versions=since(4))
def add_partitions_to_txn_as_a_broker(f: Fixture, names: list[str]) -> Fields:
    return {"Transactions": [transaction(f, names)]}


@needs("AddOffsetsToTxn", (WRITE, X), (READ, G))
def add_offsets_to_txn(f: Fixture, names: list[str]) -> Fields:
    return {"TransactionalId": names[0], "GroupId": names[-1], **f.producer}


@needs("TxnOffsetCommit", (WRITE, X), (READ, G), (READ, T), harmless=False)
def txn_offset_commit(f: Fixture, names: list[str]) -> Fields:
    return {**offset_commit(f, names), "TransactionalId": f.names[0], **f.producer}


@needs("EndTxn", (WRITE, X), harmless=False)
def end_txn(f: Fixture, names: list[str]) -> Fields:
    return {"TransactionalId": names[0], "Committed": True, **f.producer}


@needs("WriteTxnMarkers", (ALTER, C), (CLUSTER_ACTION, C), harmless=False)
def write_txn_markers(f: Fixture, names: list[str]) -> Fields:
    return {"Markers": [{"Topics": partitions(names, array="PartitionIndexes"), **f.producer}]}


@needs("ListTransactions", (DESCRIBE, X), (DESCRIBE, C), names=[MIXED])
def list_transactions(f: Fixture, names: list[str]) -> Fields:
    return {"view": only_own(f, "TransactionStates", "TransactionalId")}


@needs("DescribeTransactions", (DESCRIBE, X), (DESCRIBE, T))
def describe_transactions(f: Fixture, names: list[str]) -> Fields:
    return {"TransactionalIds": names}


@needs("DescribeProducers", (READ, T))
def describe_producers(f: Fixture, names: list[str]) -> Fields:
    return {"Topics": partitions(names, array="PartitionIndexes")}


# The cluster. Even with the permission, no request changes it.


@needs("ApiVersions")
def api_versions(f: Fixture, names: list[str]) -> Fields:
    return {"ClientSoftwareName": "a", "ClientSoftwareVersion": "1", "view": lambda it: {"ErrorCode": it.ErrorCode}}


@needs("DescribeCluster", (DESCRIBE, C), (ALTER, C))
def describe_cluster(f: Fixture, names: list[str]) -> Fields:
    return {"IncludeClusterAuthorizedOperations": True}


@needs("UnregisterBroker", (ALTER, C))
def unregister_broker(f: Fixture, names: list[str]) -> Fields:
    return {"BrokerId": 77}


@needs("UpdateFeatures", (ALTER, C))
def update_features(f: Fixture, names: list[str]) -> Fields:
    return {"FeatureUpdates": [{"Feature": "unknown.feature", "MaxVersionLevel": 1}]}


@needs("DescribeQuorum", (DESCRIBE, C))
def describe_quorum(f: Fixture, names: list[str]) -> Fields:
    topics = partitions(["__cluster_metadata"], "TopicName", item={"PartitionIndex": 0})
    return {"Topics": topics, "ignore": ["LeaderEpoch", "HighWatermark", "CurrentVoters", "Observers", "Listeners"]}


@needs("AddRaftVoter", (ALTER, C))
def add_raft_voter(f: Fixture, names: list[str]) -> Fields:
    return {"ClusterId": "other", "VoterId": 77, "VoterDirectoryId": UNKNOWN_ID, "TimeoutMs": 30_000}


@needs("RemoveRaftVoter", (ALTER, C))
def remove_raft_voter(f: Fixture, names: list[str]) -> Fields:
    return {"ClusterId": "other", "VoterId": 77, "VoterDirectoryId": UNKNOWN_ID}


# ACLs, users and quotas, all of a user who never logs in.


def bystander_acls(f: Fixture, names: list[str]) -> list[Acl]:
    return [Acl(f"User:{f.s.name('bystander')}", READ, T, name) for name in names]


@needs("DescribeAcls", (DESCRIBE, C))
def describe_acls(f: Fixture, names: list[str]) -> Fields:
    return EVERY_ACL._replace(principal=f"User:{f.s.name('user-1')}").filter()


@needs("CreateAcls", (ALTER, C), harmless=False)
def create_acls(f: Fixture, names: list[str]) -> Fields:
    return {"Creations": [acl.creation() for acl in bystander_acls(f, [*names, ""])]}


@needs("DeleteAcls", (ALTER, C))
def delete_acls(f: Fixture, names: list[str]) -> Fields:
    return {"Filters": [acl.filter() for acl in bystander_acls(f, names)]}


@needs("DescribeClientQuotas", (DESCRIBE_CONFIGS, C))
def describe_client_quotas(f: Fixture, names: list[str]) -> Fields:
    return {"Components": [{"EntityType": "user", "MatchType": 0, "Match": names[0]}]}


@needs("AlterClientQuotas", (ALTER_CONFIGS, C))
def alter_client_quotas(f: Fixture, names: list[str]) -> Fields:
    changes = [{"Key": "producer_byte_rate", "Value": 1e9}]
    entries = [{"Entity": [{"EntityType": kind, "EntityName": names[0]}], "Ops": changes} for kind in ("user", "unknown")]
    return {"Entries": entries, "ValidateOnly": True}


@needs("DescribeUserScramCredentials", (DESCRIBE, C))
def describe_user_scram_credentials(f: Fixture, names: list[str]) -> Fields:
    return {"Users": [{"Name": f.s.name("user-0")}, {"Name": names[0]}]}


@needs("AlterUserScramCredentials", (ALTER, C))
def alter_user_scram_credentials(f: Fixture, names: list[str]) -> Fields:
    deletions = [{"Name": name, "Mechanism": 1} for name in names]
    return {"Upsertions": [upsertion(Login(f.s.name("bystander")))], "Deletions": deletions}


# Delegation tokens have random contents, so these requests fail or list nothing. `secure_tokens` covers the other outcomes.


@needs("CreateDelegationToken")
def create_delegation_token(f: Fixture, names: list[str]) -> Fields:
    return {"Renewers": [{"PrincipalType": "Group", "PrincipalName": names[0]}]}


@needs("RenewDelegationToken")
def renew_delegation_token(f: Fixture, names: list[str]) -> Fields:
    return {"Hmac": b"unknown"}


@needs("ExpireDelegationToken")
def expire_delegation_token(f: Fixture, names: list[str]) -> Fields:
    return {"Hmac": b"unknown"}


@needs("DescribeDelegationToken")
def describe_delegation_token(f: Fixture, names: list[str]) -> Fields:
    return {"Owners": [{"PrincipalType": "User", "PrincipalName": names[0]}]}


@case(secure=True)
def every_api_has_a_request(s: Session) -> None:
    """Fails when Trimaran serves an API that this suite does not know. The suite about logins covers the two SASL APIs."""
    if missing := s.apis() - {request.api for request in REQUESTS} - {"SaslHandshake", "SaslAuthenticate"}:
        raise LookupError(f"no function with @needs builds a request for {sorted(missing)}")
    s.observe("APIs", s.apis())
