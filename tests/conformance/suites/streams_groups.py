"""The APIs of streams groups, and how such groups appear to the other APIs."""

from collections.abc import Sequence
from typing import Any

from harness import Message, Session, case

from .group_clients import TIMEOUT_MS, ClassicMember, Fields, Group, create_topic, join_fields, offsets, subscription

ROLES = ("ActiveTasks", "StandbyTasks", "WarmupTasks")


def part(number: int, sources: Sequence[str], **fields: Any) -> Fields:
    return {"SubtopologyId": str(number), "SourceTopics": list(sources), **fields}


def joining(*parts: Fields) -> Fields:
    """The fields of a first heartbeat, apart from the ids of the group and the member."""
    topology = {"Epoch": 0, "Subtopologies": list(parts)}
    return {"RebalanceTimeoutMs": TIMEOUT_MS, "Topology": topology, "ProcessId": "process", **{role: [] for role in ROLES}}


def describe(group: Group, version: int | None = None, **fields: Any) -> Message:
    return group.s.send("StreamsGroupDescribe", version, to=group.broker, GroupIds=[group.id], **fields)


class Member:
    """A member that takes the tasks that it is given, and reports them with its next heartbeat."""

    def __init__(self, group: Group, name: str) -> None:
        self.group, self.id, self.epoch = group, name, 0
        self.tasks: Fields = {role: [] for role in ROLES}

    def send(self, version: int | None = None, **fields: Any) -> Message:
        return self.group.send("StreamsGroupHeartbeat", version, **{"MemberId": self.id, "MemberEpoch": self.epoch, **fields})

    def join(self, *parts: Fields, version: int | None = None, **fields: Any) -> Message:
        self.epoch = 0
        return self._apply(self.send(version, **{**joining(*parts), "ProcessId": self.id, **fields}))

    def heartbeat(self, version: int | None = None, **fields: Any) -> Message:
        return self._apply(self.send(version, **{**self.tasks, **fields}))

    def wait_for_tasks(self) -> None:
        """Sends heartbeats, which are not compared, until the member has an active task."""

        def has_tasks() -> bool:
            fields = {"GroupId": self.group.id, "MemberId": self.id, "MemberEpoch": self.epoch, **self.tasks}
            self._apply(self.group.s.call("StreamsGroupHeartbeat", to=self.group.broker, **fields))
            return bool(self.tasks["ActiveTasks"])

        self.group.s.until("the member's tasks", has_tasks)

    def _apply(self, response: Message) -> Message:
        if not response.ErrorCode:
            self.epoch = response.MemberEpoch
        if response.ActiveTasks is not None:
            self.tasks = {role: response[role] for role in ROLES}
        return response


@case()
def every_version(s: Session) -> None:
    topic = create_topic(s, 3)
    for version in s.versions("StreamsGroupHeartbeat"):
        group = Group(s, f"g{version}")
        describe(group, version)
        member = Member(group, "a")
        member.join(part(0, [topic.name]), version=version, RackId="r", ClientTags=[{"Key": "zone", "Value": "1"}])
        member.heartbeat(version, TaskOffsets=[{"SubtopologyId": "0", "Partition": 1, "Offset": 5}])
        describe(group, version, IncludeAuthorizedOperations=True, IncludeTopologyDescription=bool(version))
        group.send("StreamsGroupTopologyDescriptionUpdate", MemberId="a")
        group.listing(TypesFilter=["streams"])
        group.delete()
        member.send(version, MemberEpoch=-1)
        member.send(version, MemberEpoch=-1)
        describe(group, version)
        group.listing()
        group.delete()
        describe(group, version)


@case()
def invalid_requests(s: Session) -> None:
    topic, group = create_topic(s, 1), Group(s)
    member, source = Member(group, "a"), part(0, [topic.name])
    invalid: list[Fields] = [{name: " "} for name in ("GroupId", "MemberId", "InstanceId", "RackId")]
    invalid += [{"MemberEpoch": epoch} for epoch in (-3, -2, 77)]
    invalid += [{"to": group.other_broker}]
    invalid_joins: list[Fields] = [{"RebalanceTimeoutMs": -1}, {"Topology": None}, *({role: None} for role in ROLES)]
    invalid_joins += [joining(part(0, [name])) for name in ("a b", "__consumer_offsets")]
    invalid_joins += [joining({**source, "SourceTopicRegex": ["a.*"]})]
    invalid_joins += [joining({**source, "StateChangelogTopics": [{"Name": s.name("store"), "Partitions": 1}]})]
    for change in [*invalid, *invalid_joins]:
        member.send(**{**joining(source), **change})
    describe(group)
    member.join(source)
    unknown_tasks = [{"SubtopologyId": number, "Partitions": [1]} for number in "01"]
    invalid += [{**member.tasks, "ActiveTasks": [tasks]} for tasks in unknown_tasks]
    for change in [*invalid, {"MemberId": "stranger"}, {"InstanceId": "unknown"}, {"ActiveTasks": []}, joining(source)]:
        member.send(**change)
    Member(group, "b").join(source, part(1, [topic.name]))
    s.send("StreamsGroupDescribe", to=group.other_broker, GroupIds=[group.id, ""])


@case()
def internal_topics_are_created(s: Session) -> None:
    words, table, group = create_topic(s, 3), create_topic(s, 2, "table"), Group(s)
    keyed, store = s.name("keyed"), s.name("store")
    changelog = {"Name": store, "ReplicationFactor": 2, "TopicConfigs": [{"Key": "cleanup.policy", "Value": "compact"}]}
    join = {
        "RepartitionSourceTopics": [{"Name": keyed, "ReplicationFactor": 1}],
        "StateChangelogTopics": [changelog],
        "CopartitionGroups": [{"SourceTopics": [0], "RepartitionSourceTopics": [0]}],
    }
    member = Member(group, "a")
    # Kafka names the missing topics in the order of a hash table.
    member.join(part(0, [words.name], RepartitionSinkTopics=[keyed]), part(1, [table.name], **join), ignore=["StatusDetail"])
    member.wait_for_tasks()
    # Kafka's coordinator may see the two topics appear one after the other.
    describe(group, ignore=["GroupEpoch", "AssignmentEpoch", "MemberEpoch"])
    topics = s.call("Metadata", to=group.broker, Topics=[{"Name": keyed}, {"Name": store}]).Topics
    s.observe("replicas", {topic.Name: [len(partition.ReplicaNodes) for partition in topic.Partitions] for topic in topics})


@case()
def topics_that_are_not_ready(s: Session) -> None:
    one, two = create_topic(s, 1), create_topic(s, 2, "two")
    topologies = [
        part(0, [one.name, s.name("missing")]),
        part(0, [one.name, two.name], CopartitionGroups=[{"SourceTopics": [0, 1]}]),
        part(0, [one.name], StateChangelogTopics=[{"Name": two.name}]),
        part(0, [], RepartitionSourceTopics=[{"Name": s.name("unwritten")}]),
    ]
    for number, topology in enumerate(topologies):
        group = Group(s, f"g{number}")
        Member(group, "a").join(topology)
        describe(group)
        group.listing()


@case()
def tasks_move_after_they_are_released(s: Session) -> None:
    topic, group = create_topic(s, 1), Group(s)
    source, first, second = part(0, [topic.name]), Member(group, "a"), Member(group, "b")
    first.join(source, UserEndpoint={"Host": "a", "Port": 8080})
    second.join(source)
    first.heartbeat()
    for member in (first, second):
        for epoch in (member.epoch - 1, member.epoch, member.epoch + 1):
            group.commit(offsets(topic.name), MemberId=member.id, epoch=epoch)
    group.commit(offsets(topic.name))
    group.delete_offsets((topic.name, [0]))
    first.send(MemberEpoch=-1, ShutdownApplication=True)
    second.heartbeat()
    describe(group)
    group.fetch()


@case()
def heartbeat_interval_while_a_task_moves(s: Session) -> None:
    """Only the interval is compared, because either task may move."""
    topic, group = create_topic(s, 2), Group(s)
    source = part(0, [topic.name])

    def interval(response: Message) -> Fields:
        return {"HeartbeatIntervalMs": response.HeartbeatIntervalMs}

    for name in ("a", "b"):
        Member(group, name).join(source, view=interval)


@case()
def static_member_keeps_its_tasks(s: Session) -> None:
    topic, group = create_topic(s, 2), Group(s)
    source, first, successor = part(0, [topic.name]), Member(group, "a"), Member(group, "b")
    first.join(source, InstanceId="i")
    successor.join(source, InstanceId="i")
    first.send(MemberEpoch=-2, InstanceId="i")
    describe(group, label="after a temporary leave")
    successor.join(source, InstanceId="i", ProcessId="a")
    first.send(InstanceId="i")
    describe(group)


@case()
def other_types_of_groups(s: Session) -> None:
    topic, group, classic = create_topic(s, 1), Group(s), Group(s, "classic")
    source, member = part(0, [topic.name]), Member(group, "a")
    group.commit(offsets(topic.name))
    member.join(source)
    for _ in ("with a member", "empty"):
        group.describe_classic()
        group.describe_consumer()
        group.send("ConsumerGroupHeartbeat", MemberId="b", **join_fields(topic.name))
        group.fetch()
        member.send(MemberEpoch=-1)
    group.commit(offsets(topic.name, offset=2))
    ClassicMember(group, subscription(topic.name)).join()
    group.listing()
    ClassicMember(classic, subscription(topic.name)).join()
    Member(classic, "a").join(source)
    describe(classic)
