"""Scripted members and share sessions for the suites about share groups. This module has no cases."""

from collections.abc import Sequence
from functools import partial
from typing import Any

from harness import RETRY_COORDINATOR, Connection, Error, Message, Record, Session, Topic, error_codes

from .configs import GROUP, SET, changes_of, resource
from .group_clients import Fields, Group

GAP, ACCEPT, RELEASE, REJECT, RENEW = range(5)
OPEN, CLOSE = 0, -1
RECORD_LIMIT_MODE = 1
CONTROL_BATCH = 0x20
# Kafka also increases the epochs when it has initialised a partition, which it does in the background.
EPOCHS = ["GroupEpoch", "AssignmentEpoch", "MemberEpoch"]
FETCH_LIMITS = {"MaxWaitMs": 100, "MinBytes": 1, "MaxBytes": 1 << 20, "MaxRecords": 500, "BatchSize": 500}
RENEW_ONLY = {"IsRenewAck": True, "MaxWaitMs": 0, "MinBytes": 0, "MaxBytes": 0, "MaxRecords": 0}
# The first offset, the last offset, and either one type for all of them or one for each.
Acknowledgement = tuple[int, int, Sequence[int]]


def numbered(count: int) -> list[Record]:
    return [Record(b"%d" % number) for number in range(count)]


def start_offsets(name: str, offset: int, partitions: Sequence[int] = (0,)) -> Fields:
    """One element of `Topics` in AlterShareGroupOffsets."""
    return {"TopicName": name, "Partitions": [{"PartitionIndex": index, "StartOffset": offset} for index in partitions]}


def deliveries(partition: Message) -> list[tuple[int, int, bytes | None]]:
    """The offset, delivery count and value of each record that a client would pass to its application."""
    batches = [batch for batch in partition.Records or [] if not batch.Attributes & CONTROL_BATCH]
    return [
        (entry.Offset, acquired.DeliveryCount, entry.Value)
        for acquired in partition.AcquiredRecords
        for batch in batches
        for entry in batch.Entries
        if acquired.FirstOffset <= entry.Offset <= acquired.LastOffset
    ]


def fetch_view(response: Message, keeps_empty: bool = False) -> Fields:
    """Hides how acquired ranges are split, surplus batches, and the empty partitions that a broker may list or omit."""
    partitions = []
    for topic in response.Responses:
        for partition in topic.Partitions:
            fields = {name: value for name, value in partition.items() if name not in ("Records", "AcquiredRecords")}
            if keeps_empty or partition.AcquiredRecords or any(error_codes(partition)):
                partitions.append({"TopicId": topic.TopicId, **fields, "Deliveries": tuple(deliveries(partition))})
    return {**response, "Responses": partitions}


class ShareGroup(Group):
    """A share group. Only the methods that say so leave their responses out of the comparison."""

    def configure(self, settings: dict[str, str]) -> ShareGroup:
        """Changes settings without recording, and waits until every broker has them."""
        changes = changes_of(GROUP, self.id, *((name, SET, value) for name, value in settings.items()))
        if any(error_codes(response := self.s.call("IncrementalAlterConfigs", Resources=[changes]))):
            raise RuntimeError(f"IncrementalAlterConfigs failed: {response}")

        def is_known_to(broker: int) -> bool:
            (result,) = self.s.call("DescribeConfigs", to=broker, Resources=[resource(GROUP, self.id, list(settings))]).Results
            return {config.Name: config.Value for config in result.Configs} == settings

        self.s.until("the group's settings", lambda: all(map(is_known_to, (1, 2, 3))))
        return self

    def start_at(self, *topics: Fields) -> ShareGroup:
        """Sets start offsets without recording. Unlike a heartbeat, this returns once Kafka has initialised them."""
        request = partial(self.s.call, "AlterShareGroupOffsets", to=self.broker, GroupId=self.id, Topics=topics)
        self.s.until("the start offsets", lambda: not any(error_codes(request())))
        return self

    def describe(self, **fields: Any) -> None:
        self.s.send("ShareGroupDescribe", **{"to": self.broker, "GroupIds": [self.id], "ignore": EPOCHS, **fields})

    def describe_offsets(
        self, topics: Sequence[Fields] | None = None, version: int | None = None, ignore: Sequence[str] = ()
    ) -> None:
        """Kafka's `LeaderEpoch` is that of its last write of the partition's state, so it depends on timing."""
        fields = {"Groups": [{"GroupId": self.id, "Topics": topics}], "ignore": ["LeaderEpoch", *ignore]}
        self.s.send("DescribeShareGroupOffsets", version, to=self.broker, retry=RETRY_COORDINATOR, **fields)

    def alter_offsets(self, *topics: Fields, **fields: Any) -> None:
        self.send("AlterShareGroupOffsets", Topics=topics, **fields)

    def delete_topic_offsets(self, *names: str, **fields: Any) -> None:
        self.send("DeleteShareGroupOffsets", Topics=[{"TopicName": name} for name in names], **fields)


class ShareMember:
    """The membership of one client."""

    def __init__(self, group: ShareGroup, member_id: str = "a") -> None:
        self.group, self.id, self.epoch = group, member_id, 0

    def send(self, **fields: Any) -> Message:
        """Sends a heartbeat without acting on the response. Of a member's epoch, only the sign is compared."""
        request = {"MemberId": self.id, "MemberEpoch": self.epoch, **fields}
        return self.group.send("ShareGroupHeartbeat", view=lambda it: {**it, "MemberEpoch": min(it.MemberEpoch, 1)}, **request)

    def join(self, *topics: str, **fields: Any) -> list[Message]:
        """Sends heartbeats without recording until the member has partitions, and returns them."""
        request = {"GroupId": self.group.id, "MemberId": self.id, "SubscribedTopicNames": topics, **fields}

        def assignment() -> list[Message]:
            response = self.group.s.call("ShareGroupHeartbeat", to=self.group.broker, MemberEpoch=self.epoch, **request)
            if response.ErrorCode:
                raise RuntimeError(f"ShareGroupHeartbeat failed: {response}")
            self.epoch = response.MemberEpoch
            return response.Assignment.TopicPartitions if response.Assignment else []

        return self.group.s.until("an assignment", assignment)

    def leave(self) -> None:
        self.send(MemberEpoch=-1)


class Worker(ShareMember):
    """A member with a share session for partition 0 of a topic, on its own connection."""

    def __init__(
        self, group: ShareGroup, topic: Topic, member_id: str = "a", version: int | None = None, to: Connection | None = None
    ) -> None:
        super().__init__(group, member_id)
        self.s, self.topic, self.version = group.s, topic, version
        self.connection = to or self.s.connect(topic.leader())
        self.session_epoch = OPEN
        self.join(topic.name)
        # The session starts without partitions, so that its first response does not depend on timing.
        self.fetch(Topics=[], MaxWaitMs=0, label="open")

    def fetch(self, *batches: Acknowledgement, **fields: Any) -> Message:
        """Sends one ShareFetch. A response must list a partition that has acknowledgements, even without records."""
        view = partial(fetch_view, keeps_empty=bool(batches))
        request = {**FETCH_LIMITS, **self._request(batches), **fields}
        return self._advance(self.s.send("ShareFetch", self.version, view=view, **request))

    def acknowledge(self, *batches: Acknowledgement, **fields: Any) -> Message:
        return self._advance(self.s.send("ShareAcknowledge", self.version, **{**self._request(batches), **fields}))

    def receive(self, count: int, label: str = "", **fields: Any) -> None:
        """Fetches until it has at least `count` records, and records them as `offset:delivery count`."""
        received: list[tuple[int, int, bytes | None]] = []

        def has_enough() -> bool:
            response = self._advance(self.s.call("ShareFetch", self.version, **{**FETCH_LIMITS, **self._request(()), **fields}))
            if response.ErrorCode:
                raise RuntimeError(f"ShareFetch failed: {response}")
            received.extend(it for topic in response.Responses for part in topic.Partitions for it in deliveries(part))
            return len(received) >= count

        self.s.until(f"{count} records ({label})", has_enough)
        self.s.observe(label, " ".join(f"{offset}:{attempt}" for offset, attempt, _ in sorted(received)))

    def receive_new_record(self, label: str = "only the new record", **fields: Any) -> None:
        """Appends a record and receives it. Any earlier record that is available arrives with it or before it."""
        self.s.produce(self.topic, [Record()])
        self.receive(1, label, **fields)

    def close(self, *batches: Acknowledgement) -> None:
        self.acknowledge(*batches, ShareSessionEpoch=CLOSE, label="close", **({} if batches else {"Topics": []}))

    def _request(self, batches: Sequence[Acknowledgement]) -> Fields:
        encoded = [{"FirstOffset": first, "LastOffset": last, "AcknowledgeTypes": types} for first, last, types in batches]
        return {
            "to": self.connection,
            "GroupId": self.group.id,
            "MemberId": self.id,
            "ShareSessionEpoch": self.session_epoch,
            "Topics": [{"TopicId": self.topic.id, "Partitions": [{"PartitionIndex": 0, "AcknowledgementBatches": encoded}]}],
        }

    def _advance(self, response: Message) -> Message:
        self.session_epoch += response.ErrorCode == Error.NONE
        return response


def create_queue(
    s: Session, records: int, settings: dict[str, str] | None = None, suffix: str = ""
) -> tuple[ShareGroup, Topic]:
    """A topic with one batch of `records` records, and a group that starts at its first offset."""
    topic, group = s.create_topic(f"t{suffix}", [(1,)]), ShareGroup(s, f"g{suffix}")
    if records:
        s.produce(topic, numbered(records))
    if settings:
        group.configure(settings)
    return group.start_at(start_offsets(topic.name, 0)), topic
