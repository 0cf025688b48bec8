"""The APIs that manage ACLs, SCRAM credentials and quotas, and the effect of a quota."""

import math
from collections.abc import Sequence

from harness import Login, Message, Record, Session, batch, case
from harness.sasl import SCRAM_SHA_512

from .security_setup import (
    ANY,
    DENY,
    EVERY_ACL,
    LITERAL,
    MATCH,
    PREFIXED,
    Acl,
    Fields,
    Operation,
    Resource,
    create_acls,
    create_users,
    principal,
    require_success,
    upsertion,
    wait_for_broker,
)

Entity = Sequence[tuple[str, str | None]]
PRODUCE, FETCH, REQUEST = "producer_byte_rate", "consumer_byte_rate", "request_percentage"
CONNECTIONS = "connection_creation_rate"
# An address that is reserved for documentation, so that its quota affects no connection.
UNUSED_ADDRESS = "192.0.2.1"


def in_order(response: Message) -> Fields:
    """These results have no key, and belong to the request's items by their position."""
    return {name: tuple(value) if isinstance(value, list) else value for name, value in response.items()}


def describe_acls(s: Session, acl_filter: Acl, label: str, version: int | None = None) -> None:
    def own(response: Message) -> Fields:
        for resource in response.Resources:
            resource["Acls"] = [acl for acl in resource.Acls if s.prefix in resource.ResourceName + acl.Principal]
        return {**response, "Resources": [resource for resource in response.Resources if resource.Acls]}

    s.send("DescribeAcls", version, label=label, view=own, **acl_filter.filter())


@case(secure=True)
def acl_creation(s: Session) -> None:
    valid = Acl(f"User:{s.name('alice')}", Operation.READ, Resource.TOPIC, s.name("t"))
    changes: list[Fields] = [{"resource": code} for code in (-1, *range(9))]
    changes += [{"pattern": code} for code in range(6)] + [{"permission": code} for code in range(5)]
    changes += [{"operation": code} for code in range(17)]
    changes += [{"name": name} for name in ("", "*", " ", "a b", "é", "x" * 300)]
    changes += [{"name": name, "pattern": PREFIXED} for name in ("", "*")]
    changes += [{"resource": Resource.CLUSTER, "name": "kafka-cluster", "pattern": kind} for kind in (LITERAL, PREFIXED)]
    changes += [{"resource": Resource.CLUSTER, "name": "*"}]
    changes += [{"principal": text} for text in ("", "alice", "*", ":", "User:", ":alice", "Group:a", "User:a:b", "User: é")]
    hosts = ("", "localhost", "::1", "[::1]", "10.0.0.0/8", "10.0.0.1/8", "10.0.0.0/33", "10.0.0.0/", "10.0.0.0/-1", "a/8")
    changes += [{"host": host} for host in (*hosts, "/8", "10.0.0.0/8/8", "2001:db8::/32", "::/129", "::ffff:10.0.0.0/104")]
    for change in changes:
        s.send(
            "CreateAcls", label=str(change), view=in_order, Creations=[valid._replace(**change).creation(), valid.creation()]
        )
    for version in s.versions("CreateAcls"):
        acls = [
            valid,
            valid._replace(name=""),
            valid._replace(name=s.name(f"v{version}")),
            valid._replace(principal="a"),
            valid,
        ]
        s.send("CreateAcls", version, label="mixed", view=in_order, Creations=[acl.creation() for acl in acls])
        s.send("CreateAcls", version, label="empty")
    wait_for_broker(s)
    describe_acls(s, EVERY_ACL, "all")


def sample_acls(s: Session) -> list[Acl]:
    alice = Acl(f"User:{s.name('alice')}", Operation.READ, Resource.TOPIC, s.name("ab"))
    changes: list[Fields] = [{}, {"name": "*"}, {"name": s.name("a")}, {"pattern": PREFIXED}, {"permission": DENY}]
    changes += [{"name": name, "pattern": PREFIXED} for name in (s.name("a"), s.name("abc"), "*")]
    changes += [{"operation": operation} for operation in (Operation.ALL, Operation.DESCRIBE)]
    changes += [{"host": "10.0.0.1"}, {"host": "10.0.0.0/8"}, {"resource": Resource.GROUP}, {"principal": "User:*"}]
    return [alice._replace(**change) for change in changes] + [Acl(alice.principal, Operation.ALTER, Resource.CLUSTER)]


def filter_changes(s: Session) -> list[Fields]:
    names = (None, "", "*", s.name("a"), s.name("ab"), s.name("abz"))
    changes: list[Fields] = [{"name": name, "pattern": kind} for name in names for kind in (ANY, MATCH, LITERAL, PREFIXED)]
    changes += [{"resource": code} for code in (0, 2, 3, 4, 5, 6, 7, 99)] + [{"pattern": code} for code in (0, 99)]
    changes += [{"operation": code} for code in (0, 2, 3, 8, 15, 99)] + [{"permission": code} for code in (0, 2, 3, 99)]
    return changes + [{"host": host} for host in ("", "*", "10.0.0.1", "10.0.0.0/8", "10.0.0.2")]


@case(secure=True)
def acl_filters(s: Session) -> None:
    acls = sample_acls(s)
    create_acls(s, acls)
    for change in filter_changes(s) + [{"principal": text} for text in ("", "*", "User:*", "alice", acls[0].principal)]:
        describe_acls(s, EVERY_ACL._replace(**change), str(change))
    for version in s.versions("DescribeAcls"):
        describe_acls(s, EVERY_ACL, "all", version)
        describe_acls(s, acls[0], "exact", version)


@case(secure=True)
def acl_deletion(s: Session) -> None:
    acls = sample_acls(s)
    own = EVERY_ACL._replace(principal=acls[0].principal)

    def delete(label: str, *filters: Acl, version: int | None = None) -> None:
        require_success(s.call("CreateAcls", Creations=[acl.creation() for acl in acls]))
        s.send("DeleteAcls", version, label=label, view=in_order, Filters=[acl.filter() for acl in filters])

    for change in filter_changes(s):
        delete(str(change), own._replace(**change))
    for version in s.versions("DeleteAcls"):
        delete("no filters", version=version)
        delete("overlapping", acls[0], own._replace(host="a"), own._replace(pattern=LITERAL), acls[0], version=version)
    wait_for_broker(s)
    describe_acls(s, EVERY_ACL, "remaining")


def describe_users(s: Session, label: str, names: Sequence[str] | None) -> None:
    def own(response: Message) -> Fields:
        return {**response, "Results": [user for user in response.Results if names or s.prefix in user.User]}

    users = None if names is None else [{"Name": name} for name in names]
    s.send("DescribeUserScramCredentials", label=label, view=own, Users=users)


@case(secure=True)
def credentials(s: Session) -> None:
    alice, bob, unknown = s.name("alice"), s.name("bob"), s.name("unknown")
    first, second = upsertion(Login(alice)), upsertion(Login(alice, mechanism=SCRAM_SHA_512), 8192)
    other = upsertion(Login(bob))

    def alter(label: str, upsertions: Sequence[Fields] = (), deletions: Sequence[tuple[str, int]] = ()) -> None:
        removed = [{"Name": name, "Mechanism": mechanism} for name, mechanism in deletions]
        s.send("AlterUserScramCredentials", label=label, Upsertions=upsertions, Deletions=removed)

    changes: list[Fields] = [{"Iterations": count} for count in (-1, 0, 4095, 16_384, 16_385)]
    changes += [{"Mechanism": code} for code in (-1, 0, 3)] + [{"Mechanism": 0, "Iterations": 0}, {"Mechanism": 0, "Name": ""}]
    changes += [{"Name": name} for name in ("", s.name("é ,="), s.name("x" * 1000))] + [{"Salt": b""}, {"SaltedPassword": b"x"}]
    for change in changes:
        alter(str(change)[:60].replace(s.prefix, ""), [{**first, **change}, other])
    alter("nothing")
    alter("same credential twice", [first, first, other])
    alter("both mechanisms", [first, second])
    alter("valid and invalid", [first, {**second, "Iterations": 1}])
    alter("invalid and valid", [{**second, "Iterations": 1}, first])
    alter("update and deletion", [second], [(alice, 1)])
    alter("update and deletion of a missing credential", [first], [(alice, 2)])
    alter("invalid deletions", deletions=[(unknown, 1), (alice, 2), (bob, 0), ("", 1)])
    alter("same deletion twice", deletions=[(alice, 1), (alice, 1)])
    alter("second mechanism", [second])
    alter("deletion of both mechanisms", deletions=[(alice, 1), (alice, 2)])
    wait_for_broker(s)
    for label, names in {
        "null": None,
        "empty": [],
        "known and unknown": [alice, unknown, bob, ""],
        "duplicates": [alice, alice, bob, unknown, unknown],
    }.items():
        describe_users(s, label, names)
    alter("deletions", deletions=[(alice, 1), (bob, 1)])
    wait_for_broker(s)
    describe_users(s, "after the deletions", [alice, bob])


def quota(entity: Entity, *changes: tuple[str, float | None]) -> Fields:
    """One entry of AlterClientQuotas. The value None removes a quota."""
    operations = [{"Key": key, "Value": value or 0, "Remove": value is None} for key, value in changes]
    return {"Entity": [{"EntityType": kind, "EntityName": name} for kind, name in entity], "Ops": operations}


@case(secure=True)
def quota_validation(s: Session) -> None:
    user, client, address = ("user", s.name("alice")), ("client-id", s.name("client")), ("ip", UNUSED_ADDRESS)

    def validate(label: str, *entries: Fields, version: int | None = None) -> None:
        s.send("AlterClientQuotas", version, label=label.replace(s.prefix, ""), Entries=entries, ValidateOnly=True)

    for entity in (
        *([], [user], [client], [client, user], [user, user], [user, ("user", None)], [user, address], [client, address]),
        *([(kind, name)] for kind in ("user", "client-id", "ip", "group", "") for name in (None, "")),
        *([("ip", name)] for name in (UNUSED_ADDRESS, "2001:db8::1")),
    ):
        for key in (PRODUCE, CONNECTIONS):
            validate(f"{key} of {entity}", quota(entity, (key, 1000)))
    for key, entity in (
        (PRODUCE, user),
        (FETCH, client),
        (REQUEST, user),
        (CONNECTIONS, address),
        ("unknown", user),
        ("", user),
    ):
        for value in (None, -1, 0, 0.5, 1, 1.5, 2**31 - 1, 2**31, 2**62, 1e19, math.inf, math.nan):
            validate(f"{key} = {value}", quota([entity], (key, value)))
    for version in s.versions("AlterClientQuotas"):
        validate("no entries", version=version)
        validate("no changes", quota([user]), version=version)
        validate("same key twice", quota([user], (PRODUCE, 1), (PRODUCE, 2)), version=version)
        validate("same entity twice", quota([user, client], (PRODUCE, 1)), quota([client, user], (FETCH, 1)), version=version)
        validate("mixed", quota([user], (PRODUCE, 1), (FETCH, -1)), quota([client], (FETCH, 1)), version=version)


@case(secure=True, exclusive=True)
def quota_filters(s: Session) -> None:
    user, client = ("user", s.name("alice")), ("client-id", s.name("client"))
    any_user, any_client = ("user", None), ("client-id", None)
    entities: list[Entity] = [[user], [client], [any_user], [any_client], [("ip", UNUSED_ADDRESS)], [("ip", None)]]
    entities += [[first, second] for first in (user, any_user) for second in (client, any_client)]
    keys = [CONNECTIONS if entity[0][0] == "ip" else PRODUCE for entity in entities]

    def own(response: Message) -> Fields:
        def is_own(entry: Message) -> bool:
            return all(part.EntityName in (None, UNUSED_ADDRESS) or s.prefix in part.EntityName for part in entry.Entity)

        return {**response, "Entries": response.Entries and list(filter(is_own, response.Entries))}

    def describe(*components: tuple[str, int, str | None]) -> None:
        fields = [{"EntityType": kind, "MatchType": match, "Match": name} for kind, match, name in components]
        for version in s.versions("DescribeClientQuotas"):
            for strict in (False, True):
                label = f"{components}, strict {strict}".replace(s.prefix, "")
                s.send("DescribeClientQuotas", version, label=label, view=own, Components=fields, Strict=strict)

    try:
        s.send("AlterClientQuotas", Entries=[quota(entity, (key, 1e9)) for entity, key in zip(entities, keys, strict=True)])
        s.send("AlterClientQuotas", Entries=[quota([user], (FETCH, 2e9), (REQUEST, 150.5), (PRODUCE, None))])
        s.send("AlterClientQuotas", Entries=[quota([client], (FETCH, 1), (REQUEST, -1))], label="partly invalid")
        s.send("AlterClientQuotas", Entries=[quota([client], (FETCH, 1))], ValidateOnly=True)
        wait_for_broker(s)
        users, clients, addresses = (
            [(kind, 0, name), (kind, 0, "unknown"), (kind, 0, ""), (kind, 1, None), (kind, 2, None)]
            for kind, name in (user, client, ("ip", UNUSED_ADDRESS))
        )
        describe()
        for component in users + clients + addresses:
            describe(component)
        for pair in ((first, second) for first in users for second in clients):
            describe(*pair)
    finally:
        s.send("AlterClientQuotas", Entries=[quota(entity, (key, None)) for entity, key in zip(entities, keys, strict=True)])
    wait_for_broker(s)
    describe()


@case(secure=True)
def deliberate_differences(s: Session) -> None:
    user = [("user", s.name("alice"))]
    for label, entry in {
        "host name": quota([("ip", "localhost")], (CONNECTIONS, 10)),
        "address in brackets": quota([("ip", "[2001:db8::1]")], (CONNECTIONS, 10)),
    }.items():
        s.send("AlterClientQuotas", label=f"rejected quota: {label}", Entries=[entry], ValidateOnly=True)
    mutations = quota(user, ("controller_mutation_rate", 0.5))
    s.send("AlterClientQuotas", label="partition changes", Entries=[mutations], ValidateOnly=True)
    s.send("AlterClientQuotas", Entries=[quota(user, (PRODUCE, 1e9)), quota(user, (FETCH, 1e9))])
    wait_for_broker(s)
    s.send("DescribeClientQuotas", label="repeated entity", Components=[{"EntityType": "user", "Match": s.name("alice")}])
    for label, change in {
        "ANONYMOUS": {"Name": "ANONYMOUS"},
        "control character": {"Name": s.name("a\nb")},
        "empty salted password": {"SaltedPassword": b""},
        "long salt": {"Salt": bytes(1025)},
    }.items():
        upsertions = [{**upsertion(Login(s.name("alice"))), **change}]
        s.send("AlterUserScramCredentials", label=f"rejected credential: {label}", Upsertions=upsertions)


def exceed_quota(s: Session, limit: tuple[str, float], api: str, version: int, **fields: object) -> None:
    """Gives a new user the quota, and records the first response with a throttle time, and the next one."""
    login = Login(s.name(f"{api}-{version}-{limit[0]}"))
    require_success(s.call("AlterClientQuotas", Entries=[quota([("user", login.user)], limit)]))
    (connection,) = create_users(s, [login], [Acl(principal(login), Operation.ALL, Resource.TOPIC, s.prefix, PREFIXED)])

    def throttled() -> Message | None:
        response = s.call(api, version, to=connection, **fields)
        return response if response.ThrottleTimeMs > 0 else None

    responses = {"first": s.until(f"a throttle time in {api}", throttled)}
    if api != "Metadata":
        # The broker does not read from the first connection now. A wait for request time is too short to test this.
        responses["next"] = s.call(api, version, to=s.connect_as(login), **fields)
    for label, response in responses.items():
        presence = {**response, "ThrottleTimeMs": response.ThrottleTimeMs > 0}
        s.observe(f"{label} throttled {api} v{version}", presence, ignore=["BaseOffset"])


@case(secure=True)
def quotas_throttle(s: Session) -> None:
    topic = s.create_topic(replicas=[(1,)])
    # One batch fits into ten seconds of the quota, and two exceed it by several seconds.
    records = batch([Record(bytes(9000))], s.now)
    produced = [{"Name": topic.name, "TopicId": topic.id, "PartitionData": [{"Index": 0, "Records": records}]}]
    fetched = [{"Topic": topic.name, "TopicId": topic.id, "Partitions": [{"Partition": 0, "PartitionMaxBytes": 5000}]}]
    for limit, api, version, fields in [
        *(((PRODUCE, 1000), "Produce", v, {"Acks": -1, "TimeoutMs": 30_000, "TopicData": produced}) for v in (3, 13)),
        *(((FETCH, 1000), "Fetch", v, {"Topics": fetched}) for v in (4, 12, 18)),
        ((REQUEST, 0.0001), "Metadata", 13, {"Topics": [{"Name": topic.name}]}),
    ]:
        exceed_quota(s, limit, api, version, **fields)
