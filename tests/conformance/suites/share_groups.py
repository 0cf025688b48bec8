"""Share groups: membership, share sessions, the states of records, offset administration and group settings."""

import uuid

from harness import RETRY_COORDINATOR, Login, Message, Record, Session, Topic, case

from .cluster import partitions_of, reassign, wait_for_replicas
from .configs import APPEND, DELETE, GROUP, SET, changes_of, describe, resource, settings_of, values_and_types
from .group_clients import ClassicMember, ConsumerMember, Fields, create_topic, join_fields, offsets, subscription
from .security_setup import Acl, Operation, Resource, create_users, delete_acls, principal
from .share_clients import (
    ACCEPT,
    CLOSE,
    GAP,
    OPEN,
    RECORD_LIMIT_MODE,
    REJECT,
    RELEASE,
    RENEW,
    RENEW_ONLY,
    Acknowledgement,
    ShareGroup,
    ShareMember,
    Worker,
    create_queue,
    numbered,
    start_offsets,
)
from .transactions import Producer

UNKNOWN_ID = uuid.UUID(int=7)
LOCK_DURATION, DELIVERY_LIMIT = "share.record.lock.duration.ms", "share.delivery.count.limit"
RECORD_LOCKS, RENEW_ENABLED = "share.partition.max.record.locks", "share.renew.acknowledge.enable"
OFFSET_RESET, ISOLATION_LEVEL = "share.auto.offset.reset", "share.isolation.level"
SESSION_TIMEOUT, HEARTBEAT_INTERVAL = "share.session.timeout.ms", "share.heartbeat.interval.ms"
DEAD_LETTER_TOPIC, COPY_DEAD_LETTERS = "errors.deadletterqueue.topic.name", "errors.deadletterqueue.copy.record.enable"


@case()
def every_version(s: Session) -> None:
    features = s.call("ApiVersions", 3, ClientSoftwareName="a", ClientSoftwareVersion="1").FinalizedFeatures
    s.observe("share.version is enabled", [it.MaxVersionLevel >= 1 for it in features if it.Name == "share.version"])
    for version in s.versions("ShareFetch"):
        group, topic = create_queue(s, 3, suffix=str(version))
        worker = Worker(group, topic, version=version)
        worker.send()
        group.describe(IncludeAuthorizedOperations=True)
        group.listing()
        worker.fetch(MaxWaitMs=10_000, label="acquire")
        worker.acknowledge((0, 0, [ACCEPT]))
        worker.fetch((1, 1, [ACCEPT]), label="acknowledge in a fetch")
        worker.close((2, 2, [ACCEPT]))
        for offsets_version in s.versions("DescribeShareGroupOffsets"):
            # Kafka stores a new start offset only with the next acknowledgement. The lag is exact.
            group.describe_offsets(version=offsets_version, ignore=["StartOffset"])
        group.delete()
        worker.leave()
        group.describe()
        group.delete()
        group.describe()
        group.listing()


# Membership


@case()
def invalid_heartbeats(s: Session) -> None:
    topic, group = create_topic(s, 1), ShareGroup(s)
    member = ShareMember(group)
    invalid: list[Fields] = [{name: blank} for name in ("GroupId", "RackId") for blank in ("", " ")]
    invalid += [{"MemberId": member_id} for member_id in ("", " ", "x" * 37)]
    invalid += [{"MemberEpoch": epoch} for epoch in (-2, 77)]
    invalid += [{"to": group.other_broker}, {"to": group.other_broker, "MemberEpoch": -2}]
    for change in [*invalid, {"MemberEpoch": -1}, {"SubscribedTopicNames": None}, {"SubscribedTopicNames": []}]:
        member.send(**{"SubscribedTopicNames": [topic.name], **change})
    group.describe()
    member.join(topic.name)
    for change in [*invalid, {"MemberId": "stranger"}, {"MemberId": "stranger", "MemberEpoch": -1}]:
        member.send(**change)
    group.describe(to=group.other_broker, GroupIds=[group.id, ""])
    group.describe(GroupIds=[])


@case(slow=True)
def membership(s: Session) -> None:
    topic, group = create_topic(s, 2), ShareGroup(s).configure({HEARTBEAT_INTERVAL: "6000"})
    first, second = ShareMember(group), ShareMember(group, "b")
    first.epoch = first.send(SubscribedTopicNames=[topic.name], label="first heartbeat of a group").MemberEpoch
    s.until("both partitions", lambda: len(first.join(topic.name, RackId="r")[0].Partitions) == 2)
    first.send(label="unchanged")
    first.send(SubscribedTopicNames=[topic.name], label="repeated subscription")
    group.describe()
    for types in (["share"], ["SHARE"], ["consumer", "classic"]):
        group.listing(TypesFilter=types)
    for states in (["Stable"], ["Empty"]):
        group.listing(StatesFilter=states)
    group.listing(0)
    s.observe("partitions of the second member", len(second.join(topic.name)[0].Partitions))
    for member in (first, second, second):
        member.leave()
    group.describe()
    group.listing()


@case(slow=True)
def wrong_group_type(s: Session) -> None:
    share, topic = create_queue(s, 0)
    ConsumerMember(share, "a").send(**join_fields(topic.name))
    share.send("JoinGroup", **ClassicMember(share, subscription(topic.name)).join_fields())
    share.commit(offsets(topic.name))
    share.fetch()
    share.delete_offsets((topic.name, [0]))
    share.describe_consumer()
    share.describe_classic()
    share.listing()
    with_member, with_offsets = ShareGroup(s, "member"), ShareGroup(s, "offsets")
    ConsumerMember(with_member, "a").join(topic.name)
    with_offsets.commit(offsets(topic.name))
    for group in (with_member, with_offsets):
        ShareMember(group).send(SubscribedTopicNames=[topic.name])
        group.describe()
        group.alter_offsets(start_offsets(topic.name, 0))
        group.delete_topic_offsets(topic.name)
        group.listing()


@case(slow=True)
def find_share_coordinator(s: Session) -> None:
    key = f"{s.name('g')}:AAAAAAAAAAAAAAAAAAAABw:0"
    fields = {"KeyType": 2, "CoordinatorKeys": [key], "retry": RETRY_COORDINATOR}
    s.send("FindCoordinator", view=lambda it: {"ErrorCode": it.Coordinators[0].ErrorCode}, **fields)


# Share sessions


@case(slow=True)
def session_epochs(s: Session) -> None:
    worker = Worker(*create_queue(s, 0))
    for send in (worker.fetch, worker.acknowledge):
        for field, value in (("GroupId", None), ("MemberId", None), ("MemberId", ""), ("MemberId", "x" * 37)):
            send(label=f"invalid {field}", **{field: value})
        for epoch in (1, CLOSE):
            send(MemberId="stranger", ShareSessionEpoch=epoch, label="no session")
        send(Topics=[], label="next epoch")
        for epoch in (worker.session_epoch - 1, worker.session_epoch + 1, -2):
            send(ShareSessionEpoch=epoch, label="wrong epoch")
        send((0, 0, [ACCEPT]), ShareSessionEpoch=OPEN, label="acknowledgement at epoch 0")
        send(Topics=[], label="errors keep the epoch")
    worker.session_epoch = OPEN
    worker.fetch(Topics=[], label="open again")
    worker.fetch(Topics=[], label="the epochs restart")
    worker.fetch(Topics=[], ShareSessionEpoch=CLOSE, label="close")


@case(slow=True)
def session_partitions(s: Session) -> None:
    group, topic = create_queue(s, 1)
    worker = Worker(group, topic)
    worker.receive(1)
    worker.receive_new_record("the session remembers the partition", Topics=[])
    worker.fetch(Topics=[], ForgottenTopicsData=[{"TopicId": topic.id, "Partitions": [0]}], label="forget")
    s.produce(topic, [Record()])
    worker.fetch(Topics=[], label="forgotten")
    worker.receive(1, "added again")
    acknowledgements = [{"FirstOffset": 0, "LastOffset": 0, "AcknowledgeTypes": [ACCEPT]}]
    for label, topic_id, index in (("unknown topic", UNKNOWN_ID, 0), ("unknown partition", topic.id, 9)):
        partition = {"PartitionIndex": index, "AcknowledgementBatches": acknowledgements}
        worker.acknowledge(Topics=[{"TopicId": topic_id, "Partitions": [partition]}], label=label)
        worker.fetch(Topics=[{"TopicId": topic_id, "Partitions": [{"PartitionIndex": index}]}], label=label)


@case(slow=True)
def end_of_a_session_releases_its_records(s: Session) -> None:
    group, topic = create_queue(s, 2)
    first, second, third = (Worker(group, topic, name) for name in "abc")
    first.receive(2)
    second.fetch(label="all records are locked")
    first.close((0, 0, [ACCEPT]))
    second.receive(1, "after the close")
    second.connection.close()
    third.receive(1, "after the disconnection")


# The states of records


@case()
def acknowledgement_types(s: Session) -> None:
    worker = Worker(*create_queue(s, 6))
    worker.receive(6)
    worker.acknowledge((0, 4, [RELEASE, ACCEPT, REJECT, GAP, RELEASE]))
    worker.acknowledge((5, 5, [RENEW]), IsRenewAck=True)
    worker.fetch((5, 5, [RENEW]), label="renew in a fetch", **RENEW_ONLY)
    worker.receive(2, "only the released records")
    worker.acknowledge((0, 0, [ACCEPT]), (4, 5, [ACCEPT]))
    worker.receive_new_record()


@case(slow=True)
def invalid_acknowledgements(s: Session) -> None:
    group, topic = create_queue(s, 3, {RENEW_ENABLED: "false"})
    invalid: dict[str, list[Acknowledgement]] = {
        "reversed range": [(1, 0, [ACCEPT])],
        "descending batches": [(2, 2, [ACCEPT]), (0, 0, [ACCEPT])],
        "no types": [(0, 0, [])],
        "too few types": [(0, 2, [ACCEPT, ACCEPT])],
        "negative type": [(0, 0, [-1])],
        "unknown type": [(0, 0, [5])],
        "renew without IsRenewAck": [(0, 0, [RENEW])],
    }
    worker = Worker(group, topic)
    worker.receive(3)
    for worker.version in s.versions("ShareAcknowledge"):
        for label, batches in invalid.items():
            worker.acknowledge(*batches, label=label)
            worker.fetch(*batches, MaxWaitMs=0, label=label)
    for limit in ("MaxWaitMs", "MinBytes", "MaxBytes", "MaxRecords"):
        worker.fetch((0, 0, [RENEW]), label=f"renew with {limit}", **{**RENEW_ONLY, limit: 1})
    worker.acknowledge((0, 0, [RENEW]), IsRenewAck=True, label="renew is disabled")
    worker.acknowledge((0, 2, [ACCEPT]), label="the locks remain")


@case(slow=True)
def acknowledging_without_the_lock(s: Session) -> None:
    group, topic = create_queue(s, 5)
    owner, other = Worker(group, topic), Worker(group, topic, "b")
    owner.receive(5)
    for kind in (ACCEPT, RELEASE, REJECT, RENEW):
        other.acknowledge((1, 1, [kind]), IsRenewAck=kind == RENEW, label="another member's record")
    other.fetch((1, 1, [ACCEPT]), label="another member's record")
    owner.acknowledge((0, 0, [ACCEPT]), (2, 3, [ACCEPT, RELEASE]))
    owner.acknowledge((0, 0, [ACCEPT]), label="before the start offset")
    owner.acknowledge((2, 2, [ACCEPT]), label="already accepted")
    owner.acknowledge((3, 3, [ACCEPT]), label="already released")
    owner.acknowledge((9, 9, [ACCEPT]), label="never delivered")
    owner.acknowledge((4, 9, [ACCEPT]), label="partly delivered")
    owner.acknowledge((1, 1, [RELEASE]), (2, 2, [ACCEPT]), label="one valid and one invalid batch")
    other.receive(1, "a failed acknowledgement changes nothing")


@case(slow=True)
def lock_expiry(s: Session) -> None:
    group, topic = create_queue(s, 2, {LOCK_DURATION: "1000"})
    first, second = Worker(group, topic), Worker(group, topic, "b")
    first.fetch(MaxWaitMs=10_000)
    second.receive(2, "after the expiry")
    first.acknowledge((0, 1, [ACCEPT]), label="too late")


@case(slow=True)
def delivery_limit(s: Session) -> None:
    worker = Worker(*create_queue(s, 2, {DELIVERY_LIMIT: "3"}))
    for _ in range(2):
        worker.receive(2)
        worker.acknowledge((0, 1, [RELEASE]))
    for offset in range(2):
        worker.receive(1, "the last delivery is made alone")
        worker.acknowledge((offset, offset, [RELEASE]))
    worker.receive_new_record()


@case(slow=True)
def repeated_failures(s: Session) -> None:
    worker = Worker(*create_queue(s, 4))
    for _ in range(3):
        worker.receive(4)
        worker.acknowledge((0, 3, [RELEASE]))
    worker.receive(1, "fourth of five deliveries")


@case(slow=True)
def max_records(s: Session) -> None:
    group, topic = create_queue(s, 6)
    first, second = Worker(group, topic), Worker(group, topic, "b")
    first.receive(1, "record limit", MaxRecords=2, ShareAcquireMode=RECORD_LIMIT_MODE)
    second.receive(1, "batch optimised", MaxRecords=2)


@case(slow=True)
def lock_limit(s: Session) -> None:
    group, topic = create_queue(s, 100, {RECORD_LOCKS: "100"})
    worker = Worker(group, topic)
    worker.receive(100)
    s.produce(topic, [Record()])
    worker.fetch(label="at the limit")
    worker.acknowledge((1, 99, [ACCEPT]))
    worker.fetch(MaxWaitMs=1000, label="behind a slow record")


@case(slow=True)
def change_of_leader(s: Session) -> None:
    topic = s.create_topic(replicas=[(1, 2)])
    s.produce(topic, numbered(2))
    group = ShareGroup(s).start_at(start_offsets(topic.name, 0))
    worker = Worker(group, topic)
    worker.receive(2)
    worker.acknowledge((1, 1, [ACCEPT]))
    reassign(s, topic.name, (0, [2, 1]))
    wait_for_replicas(s, topic, [2, 1])
    s.send("ElectLeaders", TopicPartitions=[{"Topic": topic.name, "Partitions": [0]}])
    moved = Topic(topic.name, topic.id, [(2, 1)])
    s.until("the new leader", lambda: partitions_of(s, topic, 2)[0].LeaderId == 2)
    s.wait_for_topic(moved)
    Worker(group, moved, "b").receive_new_record("at the new leader")


@case(slow=True)
def isolation_levels(s: Session) -> None:
    committed, topic = create_queue(s, 0, {ISOLATION_LEVEL: "read_committed"})
    uncommitted = ShareGroup(s, "uncommitted").start_at(start_offsets(topic.name, 0))
    producer = Producer(s, topic)
    identity = producer.init()
    for sequence, commit in enumerate((False, True)):
        producer.begin(identity, sequence)
        producer.end(identity, commit)
    producer.begin(identity, 2)
    Worker(uncommitted, topic).receive(3, "aborted, committed and open")
    worker = Worker(committed, topic)
    worker.receive(1, "only the committed record")
    producer.end(identity, True)
    worker.receive(1, "after the commit")


@case(slow=True)
def offset_reset(s: Session) -> None:
    topic = s.create_topic(replicas=[(1,)])
    # The first record is ten minutes old, and the second one minute.
    for age_delta in (0, 540_000):
        s.produce(topic, [Record(timestamp_delta=age_delta)])
    for suffix, reset in (("earliest", "earliest"), ("duration", "by_duration:PT5M")):
        Worker(ShareGroup(s, suffix).configure({OFFSET_RESET: reset}), topic).receive(1, reset)
    worker = Worker(ShareGroup(s), topic)
    worker.fetch(MaxWaitMs=1000, label="the default is latest")
    worker.receive_new_record()


@case(slow=True)
def deleted_records_are_skipped(s: Session) -> None:
    group, topic = create_queue(s, 2)
    s.produce(topic, numbered(2))
    s.send("DeleteRecords", Topics=[{"Name": topic.name, "Partitions": [{"Offset": 2}]}], TimeoutMs=30_000)
    Worker(group, topic).receive(2)


@case(slow=True, secure=True)
def worker_loses_its_permissions(s: Session) -> None:
    (group, topic), alice = create_queue(s, 1), Login(s.name("alice"))
    resources = ((Resource.TOPIC, topic.name), (Resource.GROUP, group.id))
    acls = [Acl(principal(alice), Operation.READ, kind, name) for kind, name in resources]
    (connection,) = create_users(s, [alice], acls)
    worker = Worker(group, topic, to=connection)
    worker.receive(1)
    for acl in acls:
        delete_acls(s, [acl])
        worker.acknowledge((0, 0, [ACCEPT]))
        worker.fetch((0, 0, [ACCEPT]))
        worker.fetch(Topics=[], label="the session's partition")


# Administration


@case(slow=True)
def offset_administration(s: Session) -> None:
    topic, unread, group = create_topic(s, 2), create_topic(s, 1, "unread"), ShareGroup(s)
    s.produce(topic, numbered(5))
    unknown = s.name("unknown")
    named = [{"TopicName": name, "Partitions": [0]} for name in (topic.name, unread.name, unknown)]
    for topics in (None, [], named):
        group.describe_offsets(topics)
    group.delete_topic_offsets(topic.name, label="unknown group")
    group.alter_offsets(start_offsets(topic.name, 2, [0, 9]), start_offsets(unknown, 0), label="creates the group")
    group.listing()
    for topics in (None, named):
        group.describe_offsets(topics)
    for fields in ({"GroupId": ""}, {"to": group.other_broker}):
        group.alter_offsets(start_offsets(topic.name, 0), **fields)
        group.delete_topic_offsets(topic.name, **fields)
    group.alter_offsets(label="no topics")
    group.delete_topic_offsets(label="no topics")
    group.alter_offsets(start_offsets(topic.name, 1), start_offsets(unread.name, 0), label="rewind")
    group.describe_offsets()
    group.delete_topic_offsets(unread.name, unknown)
    group.delete_topic_offsets(unread.name, label="already deleted")
    group.describe_offsets()
    worker = Worker(group, topic)
    worker.receive(4, "from the new start offset")
    worker.acknowledge((2, 3, [ACCEPT, REJECT]))
    group.describe_offsets(named[:1])
    group.alter_offsets(start_offsets(topic.name, 0), label="with a member")
    group.delete_topic_offsets(topic.name, label="with a member")
    worker.close()
    worker.leave()
    group.delete()
    group.describe_offsets()


@case(slow=True)
def settings(s: Session) -> None:
    group = ShareGroup(s)
    valid = {
        LOCK_DURATION: "20000",
        DELIVERY_LIMIT: "10",
        RECORD_LOCKS: "100",
        RENEW_ENABLED: "false",
        OFFSET_RESET: "by_duration:PT1H",
        ISOLATION_LEVEL: "read_committed",
        SESSION_TIMEOUT: "50000",
        HEARTBEAT_INTERVAL: "6000",
    }

    def validate(label: str, name: str, value: str | None, operation: int = SET) -> None:
        changes = changes_of(GROUP, group.id, (name, operation, value))
        s.send("IncrementalAlterConfigs", label=f"{label}: {name}={value}", Resources=[changes], ValidateOnly=True)

    def own_group(response: Message) -> Fields:
        return {**response, "ConfigResources": [it for it in response.ConfigResources if it.ResourceName == group.id]}

    defaults = resource(GROUP, group.id, [*valid, DEAD_LETTER_TOPIC, COPY_DEAD_LETTERS])
    s.send("DescribeConfigs", label="defaults", view=values_and_types, Resources=[defaults])
    for name in [*valid, "no.such"]:
        for value in ("x", "-1", "", None):
            validate("invalid", name, value)
    validate("invalid", OFFSET_RESET, "by_duration:-PT1H")
    validate("invalid", HEARTBEAT_INTERVAL, "50000")
    validate("append", DELIVERY_LIMIT, "1", APPEND)
    validate("delete", DELIVERY_LIMIT, None, DELETE)
    for name, value in ((LOCK_DURATION, "3600000"), (DELIVERY_LIMIT, "1"), (DELIVERY_LIMIT, "1000"), (RECORD_LOCKS, "1")):
        validate("wider range", name, value)
    validate("backoff", "share.retry.backoff.ms", "1000")
    s.send("IncrementalAlterConfigs", label="empty id", Resources=[changes_of(GROUP, "", (DELIVERY_LIMIT, SET, "3"))])
    s.send("AlterConfigs", Resources=[settings_of(GROUP, group.id, (DELIVERY_LIMIT, "3"))], ValidateOnly=True)
    group.configure(valid)
    describe(s, "changed", resource(GROUP, group.id, list(valid)))
    s.send("ListConfigResources", view=own_group, ResourceTypes=[GROUP])
