"""OffsetCommit, OffsetFetch, OffsetDelete, and the group's checks of TxnOffsetCommit."""

from itertools import product
from typing import Any

from harness import RETRY_COORDINATOR, ZERO_UUID, Error, Session, case

from .group_clients import ClassicMember, ConsumerMember, Fields, Group, create_topic, offsets, subscription, with_topic_ids

# A version with topic names and one with topic ids: of OffsetCommit and OffsetFetch, and of TxnOffsetCommit.
BY_NAME_AND_ID = (9, 10)
TRANSACTIONAL_BY_NAME_AND_ID = (4, 6)


class Producer:
    """A transactional producer that has added the group to its transaction."""

    def __init__(self, group: Group) -> None:
        self.group, s = group, group.s
        transactional_id = f"{group.id}-producer"
        self.call = {"to": s.coordinator(transactional_id, transactional=True), "retry": RETRY_COORDINATOR}
        created = s.call("InitProducerId", 4, **self.call, TransactionalId=transactional_id, TransactionTimeoutMs=60_000)
        self.identity = {
            "TransactionalId": transactional_id,
            "ProducerId": created.ProducerId,
            "ProducerEpoch": created.ProducerEpoch,
        }
        s.call("AddOffsetsToTxn", 3, **self.call, **self.identity, GroupId=group.id)

    def commit(self, *topics: Fields, version: int = 4, epoch: int = -1, **fields: Any) -> None:
        request = {
            **self.identity,
            "GenerationIdOrMemberEpoch": epoch,
            "Topics": with_topic_ids(self.group.s, topics),
            **fields,
        }
        self.group.send("TxnOffsetCommit", version, retry=RETRY_COORDINATOR, **request)

    def end(self, *, committed: bool) -> None:
        self.group.s.call("EndTxn", 3, **self.call, **self.identity, Committed=committed)


def fetch(group: Group, version: int, topics: list[Fields] | None, **fields: Any) -> None:
    """Fetches in the layout of either the old or the batched versions."""
    groups = [{"GroupId": group.id, "Topics": topics and with_topic_ids(group.s, topics)}]
    group.send("OffsetFetch", version, Topics=topics, Groups=groups, **fields)


@case()
def every_version(s: Session) -> None:
    topic, group = create_topic(s, 2), Group(s)
    requested = [{"Name": topic.name, "PartitionIndexes": [0, 1, 2, -1]}, {"Name": "no#topic", "PartitionIndexes": [0]}]
    for version in s.versions("OffsetFetch"):
        fetch(group, version, requested)
    for version in s.versions("OffsetCommit"):
        group.commit(offsets(topic.name, [0], version, CommittedLeaderEpoch=3, CommittedMetadata="m"), version=version)
        group.commit(offsets(topic.name, [0, 5]), version=version, to=group.other_broker)
        group.fetch()
    for version in s.versions("OffsetFetch"):
        fetch(group, version, requested)
        fetch(group, version, [])
        fetch(group, version, [{"Name": topic.name, "PartitionIndexes": []}])
        fetch(group, version, requested, to=group.other_broker)
        if version >= 2:
            fetch(group, version, None)
    s.send("OffsetFetch", to=group.broker, Groups=[])
    s.send("OffsetFetch", to=group.broker, Groups=[{"GroupId": group.id, "Topics": None}] * 2)


@case()
def boundary_values(s: Session) -> None:
    topic, group = create_topic(s, 2), Group(s)
    for offset in (0, -1, -2, -(2**63), 2**63 - 1):
        group.commit(offsets(topic.name, [0], offset, CommittedMetadata="kept"))
        group.fetch()
    for epoch in (-1, -2, 2**31 - 1):
        group.commit(offsets(topic.name, CommittedLeaderEpoch=epoch))
        group.fetch()
    for metadata in (None, "", "x" * 4096, "x" * 4097, "é" * 4096, "😀" * 2048, "😀" * 2049):
        group.commit(offsets(topic.name, [0], CommittedMetadata=metadata))
        group.fetch()
    for retention_ms in (60_000, 2**62, -1):
        group.commit(offsets(topic.name, [1], retention_ms), version=2, RetentionTimeMs=retention_ms)
        group.fetch()
    repeated = offsets(topic.name, [0], 7)["Partitions"] + offsets(topic.name, [0], 6)["Partitions"]
    group.commit({"Name": topic.name, "Partitions": repeated})
    group.fetch()


@case()
def unknown_partitions(s: Session) -> None:
    topic = create_topic(s, 1)
    unknown = [offsets(s.name("missing")), offsets("no#topic"), offsets("")]
    for version in BY_NAME_AND_ID:
        group = Group(s, f"g{version}")
        group.commit(version=version)
        group.commit(offsets(topic.name, []), version=version)
        group.commit(*unknown, offsets(topic.name, [-1, 1]), version=version)
        group.describe_classic()
        group.commit(*unknown, offsets(topic.name, [0, 1]), version=version, epoch=3, MemberId="stranger")
        group.commit(*unknown, offsets(topic.name, [0, 1]), version=version)
        group.fetch()


@case()
def topic_ids(s: Session) -> None:
    topic, group = create_topic(s, 2), Group(s)
    producer = Producer(group)
    for label, topic_id in {"zero id": ZERO_UUID, "unknown id": s.topic_id("unknown"), "repeated id": topic.id}.items():
        topics = [{**offsets(topic.name, [0], 5), "TopicId": topic_id}, offsets(topic.name, [1], 6)]
        requested = [{"Name": "", "TopicId": topic_id, "PartitionIndexes": [0]}, {"Name": topic.name, "PartitionIndexes": [1]}]
        for broker in (group.broker, group.other_broker):
            group.commit(*topics, to=broker, label=label)
            fetch(group, 10, requested, to=broker, label=label)
        producer.commit(*topics, version=6, label=label)
    producer.end(committed=False)


@case()
def recreated_topic(s: Session) -> None:
    old, group = create_topic(s, 2), Group(s)
    group.commit(offsets(old.name, [0, 1], 5))
    s.call("DeleteTopics", 5, TopicNames=[old.name], TimeoutMs=30_000)
    everything = [{"GroupId": group.id, "Topics": None}]
    s.until(
        "the offsets to be deleted", lambda: not s.call("OffsetFetch", 9, to=group.broker, Groups=everything).Groups[0].Topics
    )
    new = create_topic(s, 2)
    for topic, label in ((old, "old id"), (new, "new id")):
        group.commit({**offsets(topic.name, [0], 6), "TopicId": topic.id}, label=label)
        fetch(group, 10, [{"Name": topic.name, "TopicId": topic.id, "PartitionIndexes": [0, 1]}], label=label)
        fetch(group, 10, None, label=label)


@case()
def unusual_group_ids(s: Session) -> None:
    topic = create_topic(s, 1)
    for group_id in ("", " ", s.name("grüße/😀")):
        group = Group(s, group_id=group_id)
        group.commit(offsets(topic.name, [0], 4))
        fetch(group, 7, [{"Name": topic.name, "PartitionIndexes": [0]}])
        group.describe_classic()
        group.listing()
        group.delete_offsets((topic.name, [0]))
        group.delete()
        group.delete()


def commit_as_everyone(group: Group, topic: str, member: str, epoch: int) -> None:
    """Commits with every combination of right, wrong and missing ids and epochs, with and without a transaction."""
    producer = Producer(group)
    for member_id, sent_epoch, instance in product(
        ("", "stranger", member), sorted({-1, 0, epoch - 1, epoch, epoch + 1}), (None, "static", "other")
    ):
        label = f"{'member' if member_id == member else repr(member_id)}, epoch {sent_epoch}, instance {instance}"
        fields = {"epoch": sent_epoch, "MemberId": member_id, "GroupInstanceId": instance, "label": label}
        for version in (8, *BY_NAME_AND_ID):
            group.commit(offsets(topic), version=version, **fields)
        for version in TRANSACTIONAL_BY_NAME_AND_ID:
            producer.commit(offsets(topic), version=version, **fields)
    for member_id, sent_epoch in product((None, "", "stranger", member), (-1, epoch - 1, epoch)):
        group.fetch(MemberId=member_id, MemberEpoch=sent_epoch)
    producer.end(committed=False)


@case()
def committers_of_a_group_without_members(s: Session) -> None:
    topic, group = create_topic(s, 1), Group(s)
    producer = Producer(group)
    for version in s.versions("OffsetCommit"):
        group.commit(offsets(topic.name), version=version, epoch=1, MemberId="stranger")
        group.commit(offsets(topic.name), version=version, epoch=0)
    for version in s.versions("TxnOffsetCommit")[3:]:
        producer.commit(offsets(topic.name), version=version, epoch=1, MemberId="stranger")
    group.fetch(MemberId="stranger", MemberEpoch=1)
    commit_as_everyone(group, topic.name, "former", 1)


@case()
def committers_of_a_classic_group(s: Session) -> None:
    topic, group = create_topic(s, 1), Group(s)
    member = ClassicMember(group, subscription(topic.name), "static").join_alone()
    commit_as_everyone(group, topic.name, member.id, member.generation)
    member.join()
    commit_as_everyone(group, topic.name, member.id, member.generation)


@case()
def committers_of_a_consumer_group(s: Session) -> None:
    topic, group = create_topic(s, 1), Group(s)
    member = ConsumerMember(group, "a", "static").join(topic.name)
    ConsumerMember(group, "b").join(s.name("missing"))
    member.acknowledge()
    commit_as_everyone(group, topic.name, member.id, member.epoch)


@case()
def committers_of_an_emptied_consumer_group(s: Session) -> None:
    topic, group = create_topic(s, 1), Group(s)
    member = ConsumerMember(group, "a").join(topic.name)
    member.send(MemberEpoch=-1)
    commit_as_everyone(group, topic.name, member.id, member.epoch)


@case()
def earlier_epoch(s: Session) -> None:
    topic, group = create_topic(s, 2), Group(s)
    producer = Producer(group)
    a = ConsumerMember(group, "a").join(topic.name)
    first = a.epoch
    b = ConsumerMember(group, "b").join(topic.name)
    # Partition 1 is pending revocation, then belongs to b, and then returns to a.
    for step in (a.heartbeat, a.acknowledge, b.heartbeat, lambda: b.send(MemberEpoch=-1), a.heartbeat):
        step()
        for epoch, partitions in product(range(first, a.epoch + 1), ([0], [1], [0, 1])):
            group.commit(offsets(topic.name, partitions, epoch), epoch=epoch, MemberId="a")
            for version in TRANSACTIONAL_BY_NAME_AND_ID:
                producer.commit(offsets(topic.name, partitions), version=version, epoch=epoch, MemberId="a")
        group.fetch()
    group.commit(offsets(topic.name, [1], CommittedMetadata="x" * 5000), epoch=first, MemberId="a")
    producer.end(committed=False)


@case()
def pending_transactional_offsets(s: Session) -> None:
    topic, group = create_topic(s, 3), Group(s)
    requested = [{"Name": topic.name, "PartitionIndexes": [0, 1, 2]}]
    producer = Producer(group)
    for version in TRANSACTIONAL_BY_NAME_AND_ID:
        producer.commit(offsets(topic.name, [0, 1, 2, 3], -2), offsets(s.name("missing")), version=version)
        producer.commit(offsets(topic.name, CommittedMetadata="x" * 4097), version=version)
    group.describe_classic()
    group.commit(offsets(topic.name, [1], 9))
    for version, stable, topics in product(BY_NAME_AND_ID, (False, True), (requested, None)):
        fetch(group, version, topics, RequireStable=stable)
    group.delete_offsets((topic.name, [2]))
    producer.end(committed=True)
    fetch(group, 9, requested, RequireStable=True, retry={Error.UNSTABLE_OFFSET_COMMIT})


@case()
def delete(s: Session) -> None:
    topic, other, group = create_topic(s, 2), create_topic(s, 1, "other"), Group(s)
    everything = [(topic.name, [0, 1, 2, -1]), (other.name, [0]), (s.name("missing"), [0]), ("no#topic", [0])]

    def commit_and_delete(**member: Any) -> None:
        group.commit(offsets(topic.name), offsets(other.name), **member)
        group.delete_offsets(*everything)
        group.fetch()

    group.delete_offsets(*everything)
    commit_and_delete()
    group.describe_classic()
    group.delete_offsets()
    group.delete_offsets((topic.name, []))
    group.delete_offsets(*everything, to=group.other_broker)
    for protocol_type in ("consumer", "connect"):
        classic = ClassicMember(group, subscription(topic.name), protocol_type=protocol_type)
        classic.join()
        group.delete_offsets(*everything)
        classic.start_sync()()
        commit_and_delete(epoch=classic.generation, MemberId=classic.id)
        classic.leave()
        commit_and_delete()
    consumer = ConsumerMember(group, "a").join(topic.name)
    commit_and_delete(epoch=consumer.epoch, MemberId="a")
