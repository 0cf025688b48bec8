"""The offsets that a group has after a member's transactional commits, including those that a delayed request affects."""

from collections.abc import Iterator
from typing import Any

from harness import RETRY_COORDINATOR, Session, Topic, case

from .group_clients import ClassicMember, ConsumerMember, Fields, Group, create_topic, offsets, subscription, with_topic_ids
from .transactions import BEFORE_KIP_890, KIP_890, Identity, Producer

FIRST_VERSION_WITH_MEMBER, FIRST_VERSION_WITH_TOPIC_IDS = 3, 6
OFFSETS_TOPIC = "__consumer_offsets"


class Processor:
    """A group member that commits its offsets in transactions, with one version of TxnOffsetCommit."""

    def __init__(self, group: Group, member: Fields, topic: Topic, version: int) -> None:
        self.s, self.group, self.member, self.topic, self.version = group.s, group, member, topic, version
        protocol = KIP_890 if version >= KIP_890.commit_offsets else BEFORE_KIP_890
        self.producer = Producer(self.s, topic, f"{group.id.removeprefix(self.s.name(''))}-v{version}", protocol)
        self.producer.group = group.id
        self.identity = self.producer.init()

    def begin(self) -> None:
        self.producer.add_group(self.identity)

    def commit(self, label: str, offset: int, partition: int = 0, **fields: Any) -> None:
        topics = with_topic_ids(self.s, [offsets(self.topic.name, [partition], offset)])
        request = {"TransactionalId": self.producer.id, **self.identity.fields(), **self.member, "Topics": topics, **fields}
        self.group.send("TxnOffsetCommit", self.version, retry=RETRY_COORDINATOR, label=label, **request)

    def end(self, commit: bool = True) -> None:
        self.identity = self.producer.end(self.identity, commit)

    def fetch(self, label: str) -> None:
        """Records the committed offsets, and which of them have a pending change."""
        topics = [{"Name": self.topic.name, "PartitionIndexes": list(range(len(self.topic.replicas)))}]
        for stable in (False, True):
            groups = [{"GroupId": self.group.id, "Topics": topics}]
            self.s.send("OffsetFetch", 9, to=self.group.broker, label=label, Groups=groups, RequireStable=stable)

    def begin_second_transaction(self) -> Identity:
        """Commits one transaction, begins the next, and returns the identity that the first one used."""
        first = self.identity
        self.begin()
        self.commit("first transaction", 100 + self.version)
        self.end()
        self.begin()
        return first

    def write_commit_marker(self, label: str, identity: Identity) -> None:
        """Sends the marker that the transaction coordinator would send to the group's partition."""
        producer = self.producer
        response = self.s.call("DescribeTransactions", to=producer.coordinator, TransactionalIds=[producer.id])
        (enrolled,) = response.TransactionStates[0].Topics
        topics = [{"Name": OFFSETS_TOPIC, "PartitionIndexes": enrolled.Partitions}]
        # A marker with a higher coordinator epoch would fence the real coordinator.
        (partition,) = self.s.call("DescribeProducers", to=self.group.broker, Topics=topics).Topics[0].Partitions
        (epoch,) = (it.CoordinatorEpoch for it in partition.ActiveProducers if it.ProducerId == identity.id)
        marker = {"TransactionResult": True, "Topics": topics, "CoordinatorEpoch": epoch, **identity.fields()}
        marker["TransactionVersion"] = 2 if producer.protocol.bumps_epoch else 1
        self.s.send("WriteTxnMarkers", to=self.group.broker, label=label, Markers=[marker])


def processors(s: Session, first_version: int, partitions: int = 1) -> Iterator[Processor]:
    """Yields a processor for each version of TxnOffsetCommit from `first_version` on, with both group protocols."""
    topic, classic_group, consumer_group = create_topic(s, partitions), Group(s, "classic"), Group(s, "consumer")
    classic = ClassicMember(classic_group, subscription(topic.name)).join_alone()
    consumer = ConsumerMember(consumer_group, "a").join(topic.name)
    for group, member_id, epoch in (classic_group, classic.id, classic.generation), (consumer_group, "a", consumer.epoch):
        for version in s.versions("TxnOffsetCommit")[first_version:]:
            yield Processor(group, {"MemberId": member_id, "GenerationIdOrMemberEpoch": epoch}, topic, version)


@case()
def only_accepted_commits_take_effect(s: Session) -> None:
    """Each committer has its own partition, so one transaction shows the effect of all their commits."""
    committers: dict[str, Fields] = {
        "no member": {"MemberId": "", "GenerationIdOrMemberEpoch": -1},
        "member": {},
        "unknown member": {"MemberId": "stranger"},
        "future epoch": {"GenerationIdOrMemberEpoch": 100},
    }
    for processor in processors(s, first_version=0, partitions=len(committers)):
        offset = 100 + processor.version
        processor.begin()
        for partition, (label, fields) in enumerate(committers.items()):
            if partition == 0 or processor.version >= FIRST_VERSION_WITH_MEMBER:
                processor.commit(label, offset, partition, **fields)
        if processor.version >= FIRST_VERSION_WITH_TOPIC_IDS:
            processor.commit("unknown topic id", 0, Topics=with_topic_ids(s, [offsets(s.name("missing"))]))
        processor.fetch("before the end")
        processor.end()
        processor.fetch("after the end")


@case()
def delayed_commit(s: Session) -> None:
    """Only KIP-890 distinguishes a commit of the previous transaction from one of the current transaction."""
    for processor in processors(s, BEFORE_KIP_890.commit_offsets):
        previous = processor.begin_second_transaction()
        processor.commit("delayed", 200 + processor.version, **previous.fields())
        processor.fetch("before the end")
        processor.end()
        processor.fetch("after the end")


@case()
def delayed_marker(s: Session) -> None:
    """With KIP-890, a repeated marker of the previous transaction must not commit the offsets of the current one."""
    for processor in processors(s, BEFORE_KIP_890.commit_offsets):
        previous = processor.begin_second_transaction()
        processor.commit("second transaction", 200 + processor.version)
        processor.write_commit_marker("epoch of the previous transaction", previous)
        if processor.identity != previous:
            # The previous transaction's real marker has the bumped epoch, with which the current transaction runs.
            processor.write_commit_marker("epoch of the previous marker", processor.identity)
        processor.fetch("after the delayed marker")
        # KIP-890 has two versions, so one of its transactions aborts and the other commits.
        processor.end(commit=processor.version != KIP_890.commit_offsets)
        processor.fetch("after the end")
