"""How ACLs combine into a decision, and how a change of the ACLs affects clients that are already connected."""

from collections.abc import Sequence

from harness import Connection, Login, Record, Session, batch, case

from . import secure_apis as requests
from .configs import TOPIC, own_values, settings_of
from .group_clients import ClassicMember, ConsumerMember, Group, join_fields, offsets, subscription, with_topic_ids
from .reads import EARLIEST, LATEST
from .secure_apis import DESCRIBE, MIXED, READ, REQUESTS, WRITE, C, Fixture, G, T, X
from .security_setup import (
    ALLOW,
    CLUSTER_NAME,
    DENY,
    LITERAL,
    PREFIXED,
    Acl,
    Operation,
    Resource,
    create_acls,
    create_users,
    delete_acls,
    principal,
    wait_for_broker,
)

# The suite connects from 127.0.0.1. These are only texts in ACLs.
HOSTS = ("127.0.0.1", "127.0.0.2", "127.0.0.0/8", "127.0.0.0/31", "127.0.0.2/31", "0.0.0.0/0", "::1", "::/0", "localhost")


def record_decisions(f: Fixture, to: Connection, label: str) -> None:
    """Records the authorised operations on topics, groups and the cluster, and decisions that have no such field."""
    names = [f.s.name(suffix) for suffix in MIXED]
    f.s.send("Metadata", 10, to=to, label=label, ignore=["Partitions"], **requests.metadata(f, names))
    f.s.send("DescribeGroups", to=to, label=label, **requests.describe_groups(f, names))
    f.s.send("DescribeTransactions", to=to, label=label, TransactionalIds=names)
    f.s.send("ListOffsets", to=to, label=label, **requests.list_offsets(f, names))
    f.s.send("Fetch", 12, to=to, label=label, ignore=["Records"], **requests.fetch(f, names))
    f.s.send("InitProducerId", to=to, label=label, TransactionalId=None)


def compare_users(s: Session, users: dict[str, Sequence[Acl]]) -> None:
    """Gives each list of ACLs to its own user, and records the decisions for that user."""
    fixture = Fixture(s)
    logins = {label: Login(s.name(f"user-{number}")) for number, label in enumerate(users)}
    acls = [acl._replace(principal=principal(logins[label])) for label in users for acl in users[label]]
    for label, connection in zip(users, create_users(s, list(logins.values()), acls), strict=True):
        record_decisions(fixture, connection, label)


def on_named(operation: Operation, name: str, pattern: int = LITERAL, permission: int = ALLOW, host: str = "*") -> list[Acl]:
    """The same ACL for topics, groups and transactional ids."""
    return [Acl(None, operation, resource, name, pattern, permission, host) for resource in (T, G, X)]


def on_all(s: Session, operation: Operation, permission: int = ALLOW, host: str = "*") -> list[Acl]:
    cluster = Acl(None, operation, C, permission=permission, host=host)
    return [cluster, *on_named(operation, s.name("own"), LITERAL, permission, host)]


@case(secure=True)
def implied_operations(s: Session) -> None:
    users = {}
    for operation in Operation:
        allow, deny = on_all(s, operation), on_all(s, operation, DENY)
        users[f"allow {operation.name}"] = allow
        users[f"allow and deny {operation.name}"] = allow + deny
        users[f"allow all, deny {operation.name}"] = on_all(s, Operation.ALL) + deny
    compare_users(s, users)


@case(secure=True)
def patterns(s: Session) -> None:
    shapes = {
        "wildcard": ("*", LITERAL),
        "asterisk as a prefix": ("*", PREFIXED),
        "literal": (s.name("own"), LITERAL),
        "literal that ends with an asterisk": (s.name("o*"), LITERAL),
        "literal in upper case": (s.name("OWN"), LITERAL),
        "short prefix": (s.name("o"), PREFIXED),
        "whole name as a prefix": (s.name("own"), PREFIXED),
        "prefix of a missing name": (s.name("own-"), PREFIXED),
    }
    users = {f"allow {label}": on_named(Operation.ALL, *shape) for label, shape in shapes.items()}
    for allowed in ("wildcard", "literal", "short prefix", "prefix of a missing name"):
        for denied, shape in shapes.items():
            users[f"allow {allowed}, deny {denied}"] = users[f"allow {allowed}"] + on_named(Operation.ALL, *shape, DENY)
    compare_users(s, users)


@case(secure=True)
def hosts(s: Session) -> None:
    users = {f"allow {host}": on_all(s, Operation.ALL, host=host) for host in HOSTS}
    users |= {f"deny {host}": on_all(s, Operation.ALL) + on_all(s, Operation.ALL, DENY, host) for host in HOSTS}
    compare_users(s, users)


@case(secure=True, exclusive=True)
def principals(s: Session) -> None:
    fixture, alice = Fixture(s), Login(s.name("alice"))
    (connection,) = create_users(s, [alice])
    own, everyone = principal(alice), "User:*"
    others = [own.upper(), own[:-1], own[:-1] + "*", f"user:{alice.user}", f"Group:{alice.user}", "Group:*", "*:*"]
    for label, (allowed, denied) in {
        "everyone": ([everyone], []),
        "everyone but the user": ([everyone], [own]),
        "the user but not everyone": ([own], [everyone]),
        "similar principals": (others, []),
        "the user but not similar principals": ([own], others),
    }.items():
        acls = [acl._replace(principal=name) for name in allowed for acl in on_all(s, Operation.ALL)]
        acls += [acl._replace(principal=name) for name in denied for acl in on_all(s, Operation.ALL, DENY)]
        try:
            create_acls(s, acls)
            record_decisions(fixture, connection, label)
            record_decisions(fixture, s.connect(), f"{label}, as a super user")
        finally:
            delete_acls(s, acls)


@case(secure=True)
def internal_topics(s: Session) -> None:
    fixture, names = Fixture(s), ["__consumer_offsets", "__transaction_state", "__cluster_metadata"]
    nobody, owner = Login(s.name("nobody")), Login(s.name("owner"))
    acls = [acl._replace(principal=principal(owner)) for acl in on_named(Operation.ALL, "*")]
    for label, to in zip(("nothing", "all topics"), create_users(s, [nobody, owner], acls), strict=True):
        s.send("Metadata", to=to, label=label, ignore=["Partitions"], **requests.metadata(fixture, names))
        s.send("Produce", 12, to=to, label=label, **requests.produce(fixture, names))
        s.send("AddPartitionsToTxn", 3, to=to, label=label, **requests.add_partitions_to_txn(fixture, names))


@case(secure=True)
def denied_produce_without_acks_closes_the_connection(s: Session) -> None:
    fixture, alice = Fixture(s), Login(s.name("alice"))
    (connection,) = create_users(s, [alice], [Acl(principal(alice), WRITE, T, s.name("own"))])
    for names in (fixture.names[:1], fixture.names[1:], fixture.names):
        topics = requests.produce_fields(fixture, dict.fromkeys(names, batch([Record()], s.now)))["TopicData"]
        connection.write("Produce", 13, {"Acks": 0, "TopicData": topics})
        s.send("DescribeCluster", to=connection, label=f"after {len(names)} topics")
    s.send("ListOffsets", **requests.list_offsets(fixture, fixture.names[1:]))


@case(secure=True)
def fetch_session_follows_the_acls(s: Session) -> None:
    fixture, alice = Fixture(s), Login(s.name("alice"))
    own, other = (Acl(principal(alice), READ, T, name) for name in fixture.names)
    (connection,) = create_users(s, [alice])
    for version in (7, 12, 18):
        create_acls(s, [own])
        session = s.send("Fetch", version, to=connection, SessionEpoch=0, **requests.fetch(fixture, fixture.names)).SessionId
        changes = {"unchanged": ([], []), "granted": ([other], []), "revoked": ([], [own, other])}
        for epoch, (label, (created, deleted)) in enumerate(changes.items(), 1):
            create_acls(s, created)
            delete_acls(s, deleted)
            s.send("Fetch", version, to=connection, label=label, SessionId=session, SessionEpoch=epoch)


@case(secure=True)
def classic_member_loses_its_permission(s: Session) -> None:
    alice, group = Login(s.name("alice")), Group(s)
    acl = Acl(principal(alice), READ, G, group.id)
    member = ClassicMember(group, subscription(s.name("forbidden")))
    (member.connection,) = create_users(s, [alice], [acl])
    member.join_alone()
    member.heartbeat(to=member.connection)
    s.send("DescribeGroups", to=member.connection, Groups=[group.id])
    delete_acls(s, [acl])
    member.heartbeat(to=member.connection)
    member.join()
    group.describe_classic()


@case(secure=True)
def denied_changes_have_no_effect(s: Session) -> None:
    """The suite about APIs only validates these changes, or repeats them. Here the state shows whether one was applied."""
    fixture, alice = Fixture(s), Login(s.name("alice"))
    name = fixture.names[0]
    (connection,) = create_users(s, [alice], [acl._replace(principal=principal(alice)) for acl in on_all(s, DESCRIBE)])
    settings = {"AlterConfigs": "retention.bytes", "IncrementalAlterConfigs": "retention.ms"}
    changes = {
        "Produce": requests.produce(fixture, [name]),
        "DeleteRecords": {"Topics": requests.partitions([name], item={"PartitionIndex": 0, "Offset": 1}), "TimeoutMs": 30_000},
        "OffsetCommit": {"GroupId": name, "Topics": with_topic_ids(s, [offsets(name, offset=2)])},
        "CreatePartitions": {**requests.create_partitions(fixture, [name]), "ValidateOnly": False},
        **{api: {"Resources": [settings_of(TOPIC, name, (key, "1000000000"))]} for api, key in settings.items()},
    }
    for label in ("may only describe", "may do everything"):
        for api, fields in changes.items():
            s.send(api, to=connection, label=label, **fields)
        wait_for_broker(s)
        s.observe(f"settings: {label}", own_values(s, name))
        s.observe(f"partitions: {label}", len(s.call("Metadata", Topics=[{"Name": name}]).Topics[0].Partitions))
        for timestamp in (EARLIEST, LATEST):
            topics = requests.partitions([name], item={"PartitionIndex": 0, "Timestamp": timestamp})
            s.send("ListOffsets", label=label, ReplicaId=-1, Topics=topics)
        s.send("OffsetFetch", label=label, **requests.offset_fetch(fixture, [name]))
        create_acls(s, [acl._replace(principal=principal(alice)) for acl in on_all(s, Operation.ALL)])


@case(secure=True)
def pattern_subscription_omits_hidden_topics(s: Session) -> None:
    fixture, alice, group = Fixture(s), Login(s.name("alice")), Group(s)
    visible = Acl(principal(alice), DESCRIBE, T, fixture.names[0])
    (connection,) = create_users(s, [alice], [Acl(principal(alice), READ, G, group.id), visible])
    request = {"GroupId": group.id, "MemberId": "member", **join_fields(), "SubscribedTopicRegex": s.name(".*")}

    def assignment() -> list[object]:
        """Kafka resolves the pattern in the background."""
        assigned = s.call("ConsumerGroupHeartbeat", to=connection, **request).Assignment
        return assigned and assigned.TopicPartitions

    s.send("Metadata", **requests.metadata(fixture, fixture.names))
    s.observe("assignment", s.until("an assignment", assignment))
    epochs = ["GroupEpoch", "AssignmentEpoch", "MemberEpoch"]
    s.send("ConsumerGroupDescribe", to=connection, GroupIds=[group.id], ignore=epochs)


@case(secure=True)
def consumer_member_loses_its_permissions(s: Session) -> None:
    topic, alice, group = s.create_topic(replicas=[(1,)]), Login(s.name("alice")), Group(s)
    acls = [Acl(principal(alice), DESCRIBE, T, topic.name), Acl(principal(alice), READ, G, group.id)]
    (connection,) = create_users(s, [alice], acls)
    member = ConsumerMember(group, "member").join(topic.name, to=connection)
    for acl in acls:
        delete_acls(s, [acl])
        member.heartbeat(to=connection, label="unchanged subscription")
        member.heartbeat(to=connection, label="repeated subscription", SubscribedTopicNames=[topic.name])
        s.send("ConsumerGroupDescribe", to=connection, GroupIds=[group.id])
    member.heartbeat(to=connection, label="leave", MemberEpoch=-1)


def random_acl(s: Session, users: Sequence[Login]) -> Acl:
    choose = s.random.choice
    resource = choose([T, *Resource])
    shapes = [(s.name(suffix), LITERAL) for suffix in MIXED]
    shapes += [(s.name(suffix), PREFIXED) for suffix in ("", "o", "own", "own-", "ot")] + [("*", LITERAL)]
    name, pattern = (CLUSTER_NAME, LITERAL) if resource == C else choose(shapes)
    operation = choose(list(Operation))
    # An ACL for everyone must not affect other cases. Write on any topic would allow their idempotent producers.
    is_isolated = name.startswith(s.prefix) and not (resource == T and operation in (WRITE, Operation.ALL))
    owners = [principal(user) for user in users] + ["User:*"] * is_isolated
    permission, host = choose([ALLOW, ALLOW, ALLOW, DENY]), choose(["*"] * 2 * len(HOSTS) + list(HOSTS))
    return Acl(choose(owners), operation, resource, name, pattern, permission, host)


@case(secure=True, seeds=20)
def random_acls(s: Session) -> None:
    fixture, users = Fixture(s), [Login(s.name(f"user-{number}")) for number in range(2)]
    connections, harmless = create_users(s, users), [request for request in REQUESTS if request.harmless]
    acls: list[Acl] = []
    for _ in range(4):
        removed = s.random.sample(acls, len(acls) // 3)
        delete_acls(s, removed)
        acls = [acl for acl in acls if acl not in removed] + [random_acl(s, users) for _ in range(30)]
        create_acls(s, acls)
        for user, connection in enumerate(connections):
            record_decisions(fixture, connection, f"user {user}")
            for request in s.random.sample(harmless, 25):
                suffixes = s.random.sample(MIXED, s.random.randint(1, 4))
                version = s.random.choice(request.versions_in(s))
                request.send(fixture, version, suffixes, connection, f"user {user}")
