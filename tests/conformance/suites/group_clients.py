"""Scripted group members for the suites about groups and offsets. This module has no cases."""

import struct
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

from harness import RETRY_COORDINATOR, Error, Message, Session, Topic

# Long enough that no member expires during a case.
TIMEOUT_MS = 120_000
Fields = dict[str, Any]


def create_topic(s: Session, partitions: int, suffix: str = "t") -> Topic:
    """These suites write no records, so one replica is enough."""
    return s.create_topic(suffix, [(1,)] * partitions)


def subscription(*topics: str, version: int = 0) -> bytes:
    """A `ConsumerProtocolSubscription` of version 0 or 1 without owned partitions."""
    names = b"".join(struct.pack(">h", len(name)) + name.encode() for name in topics)
    return struct.pack(">hi", version, len(topics)) + names + struct.pack(">i", -1) + bytes(4 * version)


def assignment(topic: str, partitions: Sequence[int], user_data: bytes = b"") -> bytes:
    """A `ConsumerProtocolAssignment` of version 0."""
    numbers = struct.pack(f">i{len(partitions)}i", len(partitions), *partitions)
    return struct.pack(">hih", 0, 1, len(topic)) + topic.encode() + numbers + struct.pack(">i", len(user_data)) + user_data


def offsets(topic: str, partitions: Sequence[int] = (0,), offset: int = 1, **fields: Any) -> Fields:
    """One element of `Topics` in a commit."""
    return {"Name": topic, "Partitions": [{"PartitionIndex": p, "CommittedOffset": offset, **fields} for p in partitions]}


def with_topic_ids(s: Session, topics: Sequence[Fields]) -> list[Fields]:
    """Adds the id to each topic that has only a name, so that the same request works in every version."""
    return [{"TopicId": s.topic_id(topic["Name"]), **topic} for topic in topics]


class Group:
    """A group id with its coordinator, and the requests that need no membership."""

    def __init__(self, s: Session, suffix: str = "g", *, group_id: str | None = None) -> None:
        self.s = s
        self.id = s.name(suffix) if group_id is None else group_id
        self.broker = s.coordinator(self.id)
        self.other_broker = self.broker % 3 + 1
        # Waits until the coordinator has loaded its partition.
        s.call("OffsetFetch", 7, to=self.broker, retry=RETRY_COORDINATOR, GroupId=self.id, Topics=None)

    def send(self, api: str, version: int | None = None, **fields: Any) -> Message:
        return self.s.send(api, version, **{"to": self.broker, "GroupId": self.id, **fields})

    def commit(self, *topics: Fields, version: int | None = None, epoch: int = -1, **fields: Any) -> Message:
        return self.send(
            "OffsetCommit", version, GenerationIdOrMemberEpoch=epoch, Topics=with_topic_ids(self.s, topics), **fields
        )

    def fetch(self, **fields: Any) -> Message:
        """Fetches all offsets of the group."""
        return self.s.send("OffsetFetch", 9, to=self.broker, Groups=[{"GroupId": self.id, "Topics": None, **fields}])

    def delete_offsets(self, *topics: tuple[str, Sequence[int]], **fields: Any) -> Message:
        request = [{"Name": name, "Partitions": [{"PartitionIndex": p} for p in numbers]} for name, numbers in topics]
        return self.send("OffsetDelete", Topics=request, **fields)

    def delete(self, version: int | None = None) -> Message:
        return self.s.send("DeleteGroups", version, to=self.broker, GroupsNames=[self.id])

    def describe_classic(self, version: int | None = None, **fields: Any) -> Message:
        return self.s.send("DescribeGroups", version, to=self.broker, Groups=[self.id], **fields)

    def describe_consumer(self, version: int | None = None, **fields: Any) -> Message:
        return self.s.send("ConsumerGroupDescribe", version, to=self.broker, GroupIds=[self.id], **fields)

    def listing(self, version: int | None = None, **fields: Any) -> Message:
        def own_group(response: Message) -> Fields:
            return {**response, "Groups": [group for group in response.Groups if group.GroupId == self.id]}

        return self.s.send("ListGroups", version, to=self.broker, retry=RETRY_COORDINATOR, view=own_group, **fields)

    def wait_for_state(self, state: str) -> None:
        """Waits until a classic group is in this state."""

        def has_state() -> bool:
            return bool(self.s.call("DescribeGroups", to=self.broker, Groups=[self.id]).Groups[0].GroupState == state)

        self.s.until(f"the state {state}", has_state)


class ClassicMember:
    """A member that uses the classic protocol. It has its own connection, because its requests can block."""

    def __init__(self, group: Group, metadata: bytes, instance: str | None = None, protocol_type: str = "consumer") -> None:
        self.group, self.instance, self.protocol_type = group, instance, protocol_type
        self.protocols = [{"Name": "range", "Metadata": metadata}]
        self.id, self.generation, self.is_leader = "", -1, False
        self.connection = group.s.connect(group.broker)

    def join_fields(self) -> Fields:
        return {
            "GroupId": self.group.id,
            "SessionTimeoutMs": TIMEOUT_MS,
            "RebalanceTimeoutMs": TIMEOUT_MS,
            "MemberId": self.id,
            "GroupInstanceId": self.instance,
            "ProtocolType": self.protocol_type,
            "Protocols": self.protocols,
        }

    def identity(self) -> Fields:
        return {"GenerationId": self.generation, "MemberId": self.id, "GroupInstanceId": self.instance}

    def sync_fields(self) -> Fields:
        return {"GroupId": self.group.id, **self.identity(), "ProtocolType": self.protocol_type, "ProtocolName": "range"}

    def start_join(self, version: int = 9) -> Callable[[], Message]:
        """Obtains a member id if the version requires one, and starts the join that may block."""
        if version >= 4 and not self.id and self.instance is None:
            self.id = self.group.send("JoinGroup", version, **self.join_fields()).MemberId
        pending = self.group.s.start("JoinGroup", version, to=self.connection, **self.join_fields())

        def finish() -> Message:
            response = pending()
            if response.ErrorCode == Error.NONE:
                self.id, self.generation = response.MemberId, response.GenerationId
                self.is_leader = response.Leader == self.id
            return response

        return finish

    def join(self, version: int = 9) -> Message:
        return self.start_join(version)()

    def start_sync(self, assignments: dict[str, bytes] | None = None, version: int | None = None) -> Callable[..., Message]:
        request = [{"MemberId": member, "Assignment": value} for member, value in (assignments or {}).items()]
        return self.group.s.start("SyncGroup", version, to=self.connection, Assignments=request, **self.sync_fields())

    def join_alone(self, assigned: bytes = b"assigned") -> ClassicMember:
        self.join()
        self.start_sync({self.id: assigned})()
        return self

    def heartbeat(self, version: int | None = None, **fields: Any) -> Message:
        return self.group.send("Heartbeat", version, **{**self.identity(), **fields})

    def leave(self, version: int | None = None) -> Message:
        members = [{"MemberId": self.id, "GroupInstanceId": self.instance}]
        return self.group.send("LeaveGroup", version, MemberId=self.id, Members=members)


@dataclass
class ConsumerMember:
    """A member that uses the consumer protocol. It asks for `range`, whose result is the same on both clusters."""

    group: Group
    id: str
    instance: str | None = None
    epoch: int = 0
    # The assignment of the last response that had one.
    assigned: list[Fields] = field(default_factory=list)

    def send(self, version: int | None = None, **fields: Any) -> Message:
        """Sends a heartbeat without acting on the response."""
        request = {"MemberId": self.id, "MemberEpoch": self.epoch, "InstanceId": self.instance, **fields}
        return self.group.send("ConsumerGroupHeartbeat", version, **request)

    def heartbeat(self, version: int | None = None, **fields: Any) -> Message:
        response = self.send(version, **fields)
        if response.ErrorCode == Error.NONE:
            self.id, self.epoch = response.MemberId, response.MemberEpoch
            if response.Assignment is not None:
                self.assigned = response.Assignment.TopicPartitions
        return response

    def join(self, *topics: str, version: int | None = None, **fields: Any) -> ConsumerMember:
        self.heartbeat(version, **{**join_fields(*topics), **fields})
        return self

    def acknowledge(self) -> Message:
        """Reports that the member owns exactly what it was last assigned."""
        return self.heartbeat(TopicPartitions=self.assigned)


def join_fields(*topics: str) -> Fields:
    """The fields of a `ConsumerGroupHeartbeat` that joins."""
    return {
        "MemberEpoch": 0,
        "RebalanceTimeoutMs": TIMEOUT_MS,
        "SubscribedTopicNames": list(topics),
        "ServerAssignor": "range",
        "TopicPartitions": [],
    }
