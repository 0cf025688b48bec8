"""Requests that describe or administer the cluster and its partitions. No case changes a broker, a voter or a feature level."""

import socket
import uuid
from functools import partial
from typing import Any

from harness import ZERO_UUID, Message, Record, Session, Topic, case

# Kafka names a random broker as the controller.
CONTROLLER = ["ControllerId"]
UNKNOWN_BROKER = 77
UNKNOWN_ID = uuid.UUID(int=7)
ILLEGAL_NAMES = ("", ".", "..", "a b", "x" * 250)


def partitions_of(s: Session, topic: Topic, broker: int = 1) -> list[Message]:
    partitions = s.call("Metadata", to=broker, Topics=[{"Name": topic.name}]).Topics[0].Partitions
    return sorted(partitions, key=lambda partition: partition.PartitionIndex)


def own_topics(s: Session, response: Message) -> list[Message]:
    return [topic for topic in response.Topics if topic.Name.startswith(s.prefix)]


@case()
def metadata(s: Session) -> None:
    topic, other = s.create_topic(replicas=[(1, 2, 3), (3, 1, 2)]), s.create_topic("other", [(2,)])
    send = partial(s.send, "Metadata", ignore=CONTROLLER, AllowAutoTopicCreation=False)
    operations = {"IncludeClusterAuthorizedOperations": True, "IncludeTopicAuthorizedOperations": True}
    for version in s.versions("Metadata"):
        send(version, Topics=[{"Name": topic.name}, {"Name": other.name}, {"Name": topic.name}], label="duplicate name")
        send(version, Topics=[{"Name": name} for name in (topic.name, *ILLEGAL_NAMES)], label="illegal names", **operations)
        send(version, Topics=None if version else [], view=partial(own_topics, s), label="all topics")
        if version >= 1:
            send(version, Topics=[], label="no topics", **operations)
        if version >= 4:
            send(version, Topics=[{"Name": s.name("unknown")}], label="unknown topic", **operations)
        if version < 10:
            continue
        for label, topics in {
            "by id": [(topic.id, None), (topic.id, None)],
            "unknown id": [(UNKNOWN_ID, None)],
            "id and another topic's name": [(topic.id, other.name)],
            "id and empty name": [(topic.id, "")],
            "ids and names": [(topic.id, None), (ZERO_UUID, other.name)],
            "neither id nor name": [(ZERO_UUID, None)],
        }.items():
            send(version, Topics=[{"TopicId": topic_id, "Name": name} for topic_id, name in topics], label=label, **operations)
    send(Topics=[{"Name": "__consumer_offsets"}], view=lambda response: response.Topics[0].IsInternal, label="internal")


@case()
def metadata_creates_topics(s: Session) -> None:
    topic = Topic(s.name("automatic"), ZERO_UUID, [])
    s.send(
        "Metadata", Topics=[{"Name": topic.name}], view=lambda it: {"ErrorCode": it.Topics[0].ErrorCode}, label="first request"
    )
    s.observe("partitions", len(s.until("the topic", lambda: partitions_of(s, topic))))


@case()
def describe_topic_partitions(s: Session) -> None:
    a, b = s.create_topic("a", [(1, 2), (2, 3), (3, 1)]), s.create_topic("b", [(1,)])
    unknown = s.name("ab")

    def describe(
        label: str, names: list[str], limit: int = 2000, cursor: tuple[str, int] | None = None, **options: Any
    ) -> None:
        position = cursor and {"TopicName": cursor[0], "PartitionIndex": cursor[1]}
        topics = [{"Name": name} for name in names]
        s.send("DescribeTopicPartitions", Topics=topics, ResponsePartitionLimit=limit, Cursor=position, label=label, **options)

    for limit in (-1, 0, 1, 3, 4, 5):
        describe(f"limit {limit}", [b.name, unknown, a.name, a.name], limit)
    for cursor in [(a.name, 2), (a.name, 3), (a.name, 99), (a.name, -1), (b.name, 0), (unknown, 0), (s.name("absent"), 0)]:
        describe("cursor", [a.name, unknown, b.name], cursor=cursor)
    describe("illegal names", [name for name in ILLEGAL_NAMES if name])
    describe("empty name", [""])
    describe("all topics", [], 2, (a.name, 0))
    describe("all topics from an unknown one", [], 1, (unknown, 0), ignore=["NextCursor"])
    describe("all topics, negative cursor", [], cursor=(a.name, -1))


@case()
def describe_cluster(s: Session) -> None:
    for version in s.versions("DescribeCluster"):
        for include in (False, True):
            for endpoint_type in (0, 1, 2, 3):
                flags = {"IncludeClusterAuthorizedOperations": include, "IncludeFencedBrokers": include}
                response = s.send("DescribeCluster", version, EndpointType=endpoint_type, ignore=CONTROLLER, **flags)
                s.observe("has a controller", response.ControllerId in (1, 2, 3))


@case()
def describe_log_dirs(s: Session) -> None:
    topic = s.create_topic(replicas=[(1,), (1,), (2,)])
    s.produce(topic, [Record()])

    def view(response: Message) -> Message:
        for directory in response.Results:
            directory["Topics"] = own_topics(s, directory)
            directory["HasSpace"] = directory.pop("TotalBytes", 0) >= directory.pop("UsableBytes", 0) > 0
            directory["IsAbsolute"] = directory.LogDir.startswith("/")
        return response

    for version in s.versions("DescribeLogDirs"):
        s.send("DescribeLogDirs", version, Topics=None, view=view, label="all")
        s.send("DescribeLogDirs", version, Topics=[], view=view, label="none")
        for name, partitions in [(topic.name, [0, 0, 2, 9, -1]), (topic.name, []), (s.name("unknown"), [0])]:
            s.send("DescribeLogDirs", version, Topics=[{"Topic": name, "Partitions": partitions}], view=view)


@case()
def alter_replica_log_dirs(s: Session) -> None:
    topic = s.create_topic(replicas=[(1, 2), (2, 1), (2, 3)])
    own = s.call("DescribeLogDirs", Topics=None).Results[0].LogDir

    def directory(path: str, *partitions: int, name: str = topic.name) -> dict[str, Any]:
        return {"Path": path, "Topics": [{"Name": name, "Partitions": partitions}]}

    for version in s.versions("AlterReplicaLogDirs"):
        for label, directories in {
            "current directory": [directory(own, 0, 1)],
            "replica on another broker": [directory(own, 2)],
            "unknown partitions": [directory(own, 9, -1)],
            "unknown topic": [directory(own, 0, name=s.name("unknown"))],
            "illegal topic name": [directory(own, 0, name="a b")],
            "unknown directory": [directory(own + "-unknown", 0, 2, 9)],
            "trailing slash": [directory(own + "/", 0)],
            "relative path": [directory("any", 0)],
            "empty path": [directory("", 0)],
            "repeated partition": [directory(own, 0, 0)],
            "partition in two directories": [directory(own + "-unknown", 0, 1), directory(own, 0)],
            "no partitions": [directory(own)],
            "no directories": [],
        }.items():
            s.send("AlterReplicaLogDirs", version, Dirs=directories, label=label)
    s.send("DescribeLogDirs", Topics=None, view=lambda response: own_topics(s, response.Results[0]))


@case()
def describe_quorum(s: Session) -> None:
    def view(response: Message) -> dict[str, Any]:
        """The clusters have different controllers, so this compares only whether the fields are consistent."""
        (partition,) = response.Topics[0].Partitions
        voters = {voter.ReplicaId: voter for voter in partition.CurrentVoters}
        leader = voters[partition.LeaderId]
        return {
            "ErrorCode": response.ErrorCode or partition.ErrorCode,
            "HasLog": partition.LeaderEpoch > 0 and 0 < partition.HighWatermark <= leader.LogEndOffset,
            "LeaderTimes": (leader.get("LastFetchTimestamp"), leader.get("LastCaughtUpTimestamp")),
            "NodesAreVoters": {node.NodeId for node in response.get("Nodes", []) if node.Listeners} == set(voters),
        }

    def topic(name: str, *indexes: int) -> dict[str, Any]:
        return {"TopicName": name, "Partitions": [{"PartitionIndex": index} for index in indexes]}

    log = "__cluster_metadata"
    for version in s.versions("DescribeQuorum"):
        s.send("DescribeQuorum", version, Topics=[topic(log, 0)], view=view)
        for topics in ([], [topic(log)], [topic(log, 1)], [topic(log, 0, 1)], [topic("other", 0)], [topic(log, 0)] * 2):
            s.send("DescribeQuorum", version, Topics=topics, label="not the metadata partition")


def quorum_voters(s: Session) -> dict[int, uuid.UUID]:
    """The directory id of each voter."""
    response = s.call("DescribeQuorum", Topics=[{"TopicName": "__cluster_metadata", "Partitions": [{"PartitionIndex": 0}]}])
    return {voter.ReplicaId: voter.ReplicaDirectoryId for voter in response.Topics[0].Partitions[0].CurrentVoters}


# A controller accepts only one change of the voters at a time, so the next two cases are exclusive.
@case(exclusive=True)
def rejected_add_raft_voter(s: Session) -> None:
    voters, cluster_id = quorum_voters(s), s.call("DescribeCluster").ClusterId
    voter = min(voters)
    # The socket is bound but does not listen, so connections to the new voter are refused.
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        listener = {"Name": "CONTROLLER", "Host": "127.0.0.1", "Port": reserved.getsockname()[1]}
        new = {"ClusterId": cluster_id, "VoterId": UNKNOWN_BROKER, "VoterDirectoryId": UNKNOWN_ID, "Listeners": [listener]}
        existing = {"VoterId": voter, "VoterDirectoryId": voters[voter]}
        for version in s.versions("AddRaftVoter"):
            for label, change in {
                "existing voter": existing,
                "existing voter, no cluster id": {**existing, "ClusterId": None},
                "existing voter, no wait for the commit": {**existing, "AckWhenCommitted": False},
                "existing voter, other directory": {"VoterId": voter},
                "other cluster": {"ClusterId": "other"},
                "other cluster and negative id": {"ClusterId": "other", "VoterId": -1},
                "negative id": {"VoterId": -1},
                "zero directory id": {"VoterDirectoryId": ZERO_UUID},
                "no listeners": {"Listeners": []},
            }.items():
                s.send("AddRaftVoter", version, TimeoutMs=30_000, label=label, **{**new, **change})
        s.send("AddRaftVoter", TimeoutMs=500, label="unreachable controller", **new)
    s.observe("the voters are unchanged", quorum_voters(s) == voters)


@case(exclusive=True)
def rejected_remove_raft_voter(s: Session) -> None:
    voters, cluster_id = quorum_voters(s), s.call("DescribeCluster").ClusterId
    voter = min(voters)
    unknown = {"ClusterId": cluster_id, "VoterId": UNKNOWN_BROKER, "VoterDirectoryId": UNKNOWN_ID}
    for label, change in {
        "unknown voter": {},
        "unknown voter, no cluster id": {"ClusterId": None},
        "other cluster": {"ClusterId": "other", "VoterId": voter, "VoterDirectoryId": voters[voter]},
        "negative id": {"VoterId": -1},
        "zero directory id": {"VoterDirectoryId": ZERO_UUID},
        "existing voter, other directory": {"VoterId": voter},
    }.items():
        s.send("RemoveRaftVoter", label=label, **{**unknown, **change})
    s.observe("the voters are unchanged", quorum_voters(s) == voters)


@case()
def create_partitions(s: Session) -> None:
    topic, other = s.create_topic(replicas=[(1, 2)]), s.create_topic("other", [(1,)])

    def grow(name: str, count: int, assignments: list[list[int]] | None = None) -> dict[str, Any]:
        return {"Name": name, "Count": count, "Assignments": assignments and [{"BrokerIds": ids} for ids in assignments]}

    send = partial(s.send, "CreatePartitions", TimeoutMs=30_000)
    for count in (-1, 0, 1, 2, 10_002, 2**31 - 1):
        send(Topics=[grow(topic.name, count)], ValidateOnly=True, label=f"count {count}")
    for assignments in ([], [[]], [[1]], [[1, 1]], [[1, 2, 3]], [[1, UNKNOWN_BROKER]], [[1, -1]], [[1, 2], [2, 3]], [[3, 2]]):
        send(Topics=[grow(topic.name, 2, assignments)], ValidateOnly=True, label=f"assignments {assignments}")
    for label, topics in {
        "unknown topics": [grow(s.name("unknown"), 2), grow("a b", 2), grow("", 2)],
        "unknown topic and negative broker": [grow(s.name("unknown"), 2, [[-1]])],
        "no increase and negative broker": [grow(topic.name, 1, [[-1]])],
        "duplicate topic": [grow(topic.name, 2), grow(topic.name, 3), grow(other.name, 2)],
        "too many in total": [grow(topic.name, 6000), grow(other.name, 6000)],
        "no topics": [],
        "internal topic": [grow("__consumer_offsets", 99)],
    }.items():
        send(Topics=topics, ValidateOnly=True, label=label)
    for count, version in enumerate(s.versions("CreatePartitions"), 2):
        send(version, Topics=[grow(topic.name, count, [[3, 1]]), grow(other.name, 1)])
    s.wait_for_topic(Topic(topic.name, topic.id, [(1, 2)] + [(3, 1)] * len(s.versions("CreatePartitions"))))
    s.send("Metadata", Topics=[{"Name": topic.name}, {"Name": other.name}], ignore=CONTROLLER)


def reassign(s: Session, name: str, *moves: tuple[int, list[int] | None], **options: Any) -> None:
    partitions = [{"PartitionIndex": index, "Replicas": replicas} for index, replicas in moves]
    s.send("AlterPartitionReassignments", Topics=[{"Name": name, "Partitions": partitions}], **options)


def wait_for_replicas(s: Session, topic: Topic, replicas: list[int]) -> None:
    s.until(f"the replicas {replicas}", lambda: partitions_of(s, topic)[0].ReplicaNodes == replicas)


@case()
def reassignments(s: Session) -> None:
    topic = s.create_topic(replicas=[(1, 2), (1, 2)], configs={"min.insync.replicas": "2"})
    for version in s.versions("AlterPartitionReassignments"):
        for allow in (True, False):
            options = {"version": version, "AllowReplicationFactorChange": allow}
            for replicas in (None, [], [1, 2], [1, 1], [1, 2, 2], [1, UNKNOWN_BROKER], [UNKNOWN_BROKER], [-1]):
                reassign(s, topic.name, (0, replicas), label=f"replicas {replicas}", **options)
            reassign(s, topic.name, (9, [1]), (-1, None), (0, [1, 2]), (0, [1, 2]), label="unknown and duplicate", **options)
            reassign(s, s.name("unknown"), (0, [1]), label="unknown topic", **options)
            reassign(s, topic.name, label="no partitions", **options)
            s.send("AlterPartitionReassignments", label="no topics", **options)
    reassign(s, topic.name, (0, [1, 2, 3]), AllowReplicationFactorChange=False, label="forbidden change of the factor")
    reassign(s, topic.name, (0, [1, 3]), (9, [1, 3]), AllowReplicationFactorChange=False, label="move")
    wait_for_replicas(s, topic, [1, 3])
    reassign(s, topic.name, (0, [1, 3, 2]), label="grow")
    s.until("the ISR", lambda: len(partitions_of(s, topic)[0].IsrNodes) == 3)
    s.send("Metadata", Topics=[{"Name": topic.name}], ignore=[*CONTROLLER, "LeaderEpoch"])
    for topics in ([], [{"Name": topic.name, "PartitionIndexes": [0, 9, -1]}], [{"Name": "a b", "PartitionIndexes": [0]}]):
        s.send("ListPartitionReassignments", Topics=topics)
    s.send("ListPartitionReassignments", Topics=None, view=partial(own_topics, s), label="all")
    reassign(s, topic.name, (1, [1]), label="fewer replicas than min.insync.replicas")


@case()
def elect_leaders(s: Session) -> None:
    topic = s.create_topic(replicas=[(1, 2), (1, 2)])
    for version in s.versions("ElectLeaders"):
        for election in (0, 1, 2):
            for topics in ([(topic.name, [0, 0, 9, -1])], [(topic.name, [])], [(s.name("unknown"), [0]), ("", [0])], []):
                partitions = [{"Topic": name, "Partitions": indexes} for name, indexes in topics]
                s.send("ElectLeaders", version, ElectionType=election, TopicPartitions=partitions, label=f"type {election}")
    reassign(s, topic.name, (0, [2, 1]))
    wait_for_replicas(s, topic, [2, 1])
    s.send("ElectLeaders", TopicPartitions=[{"Topic": topic.name, "Partitions": [0, 1]}], label="new preferred replica")
    s.until("the new leader", lambda: partitions_of(s, topic)[0].LeaderId == 2)
    s.send("Metadata", Topics=[{"Name": topic.name}], ignore=CONTROLLER)
    # Every partition has a leader, so an unclean election of all partitions changes nothing.
    s.send(
        "ElectLeaders",
        ElectionType=1,
        TopicPartitions=None,
        view=lambda response: [result for result in response.ReplicaElectionResults if result.Topic == topic.name],
        label="all partitions",
    )


@case()
def update_features(s: Session) -> None:
    impossible = [
        ("transaction.version", 99, 1),
        ("transaction.version", -1, 2),
        ("metadata.version", 999, 1),
        ("metadata.version", 0, 1),
        ("metadata.version", -1, 1),
        ("share.version", 99, 1),
        ("unknown.feature", 0, 1),
        ("unknown.feature", 1, 1),
        ("", 1, 1),
    ]
    possible = [("group.version", 1, 1), ("transaction.version", 1, 1)]
    possible += [("transaction.version", 2, upgrade_type) for upgrade_type in (0, 1, 2, 9)]
    for version in s.versions("UpdateFeatures"):
        send = partial(s.send, "UpdateFeatures", version, ValidateOnly=True)
        send(label="no updates")
        # Version 0 cannot validate without applying, so it gets only levels that do not exist.
        for feature, level, upgrade_type in impossible + (possible if version >= 1 else []):
            update = {"Feature": feature, "MaxVersionLevel": level, "UpgradeType": upgrade_type}
            send(FeatureUpdates=[update], label=f"{feature} {level}, type {upgrade_type}")
    updates = [{"Feature": "transaction.version", "MaxVersionLevel": 2}, {"Feature": "unknown", "MaxVersionLevel": 1}]
    s.send("UpdateFeatures", FeatureUpdates=updates, ValidateOnly=True, label="one valid and one invalid")


@case()
def unregister_unknown_broker(s: Session) -> None:
    for broker in (UNKNOWN_BROKER, -1, 2**31 - 1):
        s.send("UnregisterBroker", BrokerId=broker)


@case()
def acls_without_an_authorizer(s: Session) -> None:
    for version in s.versions("DescribeAcls"):
        # Code 0 means "unknown" in each enumeration, and 99 is not assigned.
        for resource, pattern, operation, permission in [(2, 3, 3, 3), (1, 1, 1, 1), (99, 3, 3, 3), (0, 3, 3, 3), (2, 3, 3, 0)]:
            access = {"Operation": operation, "PermissionType": permission}
            names = {"ResourceNameFilter": None, "PrincipalFilter": "User:a", "HostFilter": None}
            acl_filter = {"ResourceTypeFilter": resource, "PatternTypeFilter": pattern, **names, **access}
            acl = {
                "ResourceType": resource,
                "ResourceName": "t",
                "ResourcePatternType": pattern,
                "Principal": "User:a",
                "Host": "*",
            }
            s.send("DescribeAcls", version, **acl_filter)
            s.send("CreateAcls", version, Creations=[{**acl, **access}] * 2)
            s.send("DeleteAcls", version, Filters=[acl_filter] * 2)
        s.send("CreateAcls", version, label="empty")
        s.send("DeleteAcls", version, label="empty")


@case()
def describe_client_quotas(s: Session) -> None:
    for version in s.versions("DescribeClientQuotas"):
        for components in [
            [],
            [("user", 0, "a"), ("client-id", 1, None)],
            [("ip", 2, None)],
            [("user", 0, None)],
            [("user", 1, "a")],
            [("user", 2, "a")],
            [("user", 3, None)],
            [("", 1, None)],
            [("group", 1, None)],
            [("user", 1, None), ("user", 2, None)],
            [("ip", 1, None), ("user", 1, None)],
        ]:
            fields = [{"EntityType": entity, "MatchType": kind, "Match": name} for entity, kind, name in components]
            s.send("DescribeClientQuotas", version, Components=fields, Strict=len(components) == 1, label=str(components))
