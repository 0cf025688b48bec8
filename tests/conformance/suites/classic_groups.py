"""FindCoordinator, JoinGroup, SyncGroup, Heartbeat, LeaveGroup, DescribeGroups, ListGroups and DeleteGroups."""

from collections.abc import Callable

from harness import RETRY_COORDINATOR, Error, Message, Session, case

from .group_clients import ClassicMember, Fields, Group, create_topic, offsets, subscription

METADATA = subscription("orders")


@case()
def find_coordinator(s: Session) -> None:
    def hide_placement(response: Message) -> Fields:
        """Each cluster places the partitions of its internal topics differently."""
        found = [{**entry, "NodeId": min(entry.NodeId, 1)} for entry in response.get("Coordinators", [response])]
        return {"Coordinators": found}

    def find(version: int, key_type: int, *keys: str) -> None:
        request = {"Key": "".join(keys[:1]), "KeyType": key_type, "CoordinatorKeys": list(keys)}
        s.send("FindCoordinator", version, retry=RETRY_COORDINATOR, view=hide_placement, **request)

    for version in s.versions("FindCoordinator"):
        for key_type in (0, 1, 2, 3, -1) if version else (0,):
            find(version, key_type, s.name("a"), s.name("b"), s.name("a"))
            find(version, key_type, "")
    find(4, 0)
    find(4, 0, "x" * 32_767)


@case()
def every_version(s: Session) -> None:
    for step in s.versions("JoinGroup"):

        def version(api: str, step: int = step) -> int:
            return min(step, s.versions(api)[-1])

        group = Group(s, f"g{step}")
        member = ClassicMember(group, METADATA)
        group.describe_classic(version("DescribeGroups"))
        member.join(step)
        # Kafka describes a new group only after its record is committed, which the join does not wait for.
        group.wait_for_state("CompletingRebalance")
        group.describe_classic(version("DescribeGroups"))
        member.start_sync({member.id: b"mine", "stranger": b"other"}, version("SyncGroup"))()
        member.heartbeat(version("Heartbeat"))
        group.describe_classic(version("DescribeGroups"), IncludeAuthorizedOperations=step % 2 == 1)
        group.listing(version("ListGroups"))
        group.delete(version("DeleteGroups"))
        member.leave(version("LeaveGroup"))
        member.leave(version("LeaveGroup"))
        group.describe_classic(version("DescribeGroups"))
        group.delete(version("DeleteGroups"))
        group.listing(version("ListGroups"))


@case()
def wrong_coordinator_and_unknown_group(s: Session) -> None:
    group = Group(s)
    member = ClassicMember(group, METADATA)
    member.id = "stranger"
    for target in ({}, {"to": group.other_broker}, {"GroupId": ""}):
        for version in (0, 9):
            group.send("JoinGroup", version, **{**member.join_fields(), **target})
        for version in (0, 5):
            group.send("SyncGroup", version, **{**member.sync_fields(), **target})
            group.send("LeaveGroup", version, MemberId="stranger", Members=[{"MemberId": "stranger"}], **target)
        group.send("LeaveGroup", Members=[], **target)
        member.heartbeat(**target)
    for broker in (group.broker, group.other_broker):
        # Version 6 reports an unknown group as an error.
        for version in (5, 6):
            s.send("DescribeGroups", version, to=broker, Groups=[group.id] * 2, IncludeAuthorizedOperations=True)
        s.send("DeleteGroups", to=broker, GroupsNames=[group.id] * 2)
    s.send("DescribeGroups", Groups=[])
    s.send("DeleteGroups", GroupsNames=[])


@case()
def invalid_joins(s: Session) -> None:
    group = Group(s)
    member = ClassicMember(group, METADATA)
    new_member = member.join_fields()
    invalid: list[Fields] = [{"SessionTimeoutMs": ms} for ms in (-1, 0, 5_999, 1_800_001)]
    invalid += [{"SessionTimeoutMs": 1, "MemberId": "stranger"}, {"MemberId": "stranger"}]
    invalid += [{"Protocols": []}, {"ProtocolType": ""}, {"MemberId": "stranger", "GroupInstanceId": "unknown"}]
    for change in invalid:
        group.send("JoinGroup", **{**new_member, **change})
    group.wait_for_state("Empty")
    group.describe_classic()
    member.join_alone()
    invalid += [{"ProtocolType": "connect"}, {"Protocols": [{"Name": "sticky", "Metadata": b""}]}]
    for change in invalid:
        group.send("JoinGroup", **{**new_member, **change})
        group.send("JoinGroup", **{**member.join_fields(), **change})
    for timeout_ms in (6_000, 1_800_000):
        group.send("JoinGroup", **{**member.join_fields(), "SessionTimeoutMs": timeout_ms})


@case()
def invalid_syncs(s: Session) -> None:
    member = ClassicMember(Group(s), METADATA).join_alone()
    for name in ("ProtocolType", "ProtocolName"):
        for value in (None, "", "other"):
            member.group.send("SyncGroup", **{**member.sync_fields(), name: value})
    member.start_sync({member.id: b"too late"})()


@case()
def issued_member_id(s: Session) -> None:
    group = Group(s)
    member = ClassicMember(group, METADATA)
    member.id = group.send("JoinGroup", **member.join_fields()).MemberId
    group.wait_for_state("Empty")
    group.describe_classic()
    member.heartbeat()
    member.leave()
    member.join()
    group.delete()


@case()
def static_member_restarts(s: Session) -> None:
    group = Group(s)
    member = ClassicMember(group, METADATA, "static").join_alone()
    s.observe("the id starts with the instance id", member.id.startswith("static-"))
    for version in (5, 8, 9):
        previous, member = member, ClassicMember(group, subscription("orders", version=1), "static")
        member.join(version)
        member.start_sync()()
        previous.heartbeat()
        previous.start_sync()()
        previous.join()
        previous.leave()
        group.describe_classic()
    group.send("JoinGroup", **{**member.join_fields(), "GroupInstanceId": None})
    group.describe_classic()
    leavers = [("", None), ("", "unknown"), ("", ""), ("stranger", "static"), ("", "static")]
    group.send("LeaveGroup", Members=[{"MemberId": name, "GroupInstanceId": instance} for name, instance in leavers])
    group.describe_classic()


@case()
def deliberate_differences(s: Session) -> None:
    group = Group(s)
    member = ClassicMember(group, METADATA, "static").join_alone()
    restarted = {**member.join_fields(), "MemberId": "", "Protocols": [{"Name": "range", "Metadata": subscription("new")}]}
    s.observe("generation after a restart with other topics", s.call("JoinGroup", to=group.broker, **restarted).GenerationId)

    group = Group(s, "unused-id")
    member = ClassicMember(group, METADATA).join_alone()
    unused = group.send("JoinGroup", **{**member.join_fields(), "MemberId": ""}).MemberId
    group.send("LeaveGroup", Members=[{"MemberId": unused}])
    member.heartbeat(label="after an unused id was given back")

    for name, group, instance in (("long", Group(s, "x" * 17_000), None), ("empty", Group(s, "empty"), "")):
        response = s.call("JoinGroup", to=group.broker, **ClassicMember(group, METADATA, instance).join_fields())
        s.observe(f"{name} id is rejected", response.ErrorCode not in (Error.NONE, Error.MEMBER_ID_REQUIRED))


@case()
def list_filters(s: Session) -> None:
    group = Group(s)
    ClassicMember(group, METADATA, protocol_type="connect").join_alone()
    for states in (["Stable"], ["sTABLE"], [" stable "], ["Empty"], ["Empty", "Stable"], ["nonsense"], [""]):
        group.listing(StatesFilter=states)
    for types in (["classic"], ["CLASSIC"], [" classic"], ["consumer"], ["share", "classic"], ["nonsense"]):
        group.listing(TypesFilter=types)


class RandomGroup:
    """Drives a group through random rebalances, and sends random requests in every phase of them."""

    def __init__(self, s: Session) -> None:
        self.s, self.random = s, s.random
        self.topic, self.group = create_topic(s, 1).name, Group(s)
        self.members: list[ClassicMember] = []
        self.former: list[ClassicMember] = []

    def new_member(self, instance: str | None) -> ClassicMember:
        return ClassicMember(self.group, subscription(self.topic), instance)

    def probe(self) -> None:
        """Sends requests that do not block and do not change the membership."""
        group, choice = self.group, self.random.choice
        for _ in range(self.random.randint(1, 5)):
            sender = choice(self.members * 3 + self.former[-2:])
            generation = sender.generation + choice((0, 0, 0, -1, 1))
            ids = {
                "MemberId": choice((sender.id, sender.id, sender.id, "")),
                "GroupInstanceId": choice((sender.instance, sender.instance, None, "s0")),
            }
            match self.random.randrange(8):
                case 0 | 1:
                    group.send("Heartbeat", GenerationId=generation, **ids)
                case 2 | 3:
                    offset = offsets(self.topic, offset=self.random.randint(-2, 99))
                    group.commit(offset, version=choice((7, 8, 9)), epoch=generation, **ids)
                case 4:
                    group.send("SyncGroup", 3, GenerationId=sender.generation + 9, **ids)
                case 5:
                    group.describe_classic()
                case 6:
                    group.fetch()
                case _:
                    group.delete_offsets((self.topic, [0]))

    def rebalance(self, pending: dict[ClassicMember, Callable[[], Message]]) -> None:
        """Completes a rebalance that has been triggered. `pending` has the joins that are already in flight."""
        if len(pending) < len(self.members):
            self.group.wait_for_state("PreparingRebalance")
            self.probe()
        for finish in [pending.get(member) or member.start_join() for member in self.members]:
            finish()
        self.group.wait_for_state("CompletingRebalance")
        self.probe()
        assigned = [member for member in self.members if self.random.random() < 0.8]
        assignments = {member.id: self.random.randbytes(3) for member in assigned}
        for finish in [member.start_sync(assignments if member.is_leader else None) for member in self.members]:
            finish()

    def add(self) -> None:
        number = len(self.members) + len(self.former)
        member = self.new_member(self.random.choice((None, f"s{number}")))
        self.members.append(member)
        self.rebalance({member: member.start_join(9 if member.instance else self.random.choice((3, 5, 9)))})

    def remove(self) -> None:
        # Kafka picks an arbitrary successor for a leader, so the leader leaves only if there is no choice.
        candidates = [member for member in self.members if not member.is_leader or len(self.members) <= 2]
        leaving = self.random.sample(candidates, self.random.randint(1, min(2, len(candidates))))
        self.group.send("LeaveGroup", Members=[{"MemberId": m.id, "GroupInstanceId": m.instance} for m in leaving])
        self.members = [member for member in self.members if member not in leaving]
        self.former += leaving
        if self.members:
            self.rebalance({})

    def rejoin(self) -> None:
        member = self.random.choice(self.members)
        if member.instance and self.random.random() < 0.5:
            restarted = self.members[self.members.index(member)] = self.new_member(member.instance)
            self.former.append(member)
            restarted.join()
            restarted.start_sync()()
            return
        before = member.protocols
        member.protocols = [{"Name": "range", "Metadata": subscription(self.topic, version=self.random.randint(0, 1))}]
        if member.is_leader or member.protocols != before:
            self.rebalance({member: member.start_join()})
        else:
            member.join()


@case(seeds=12)
def random_sequence(s: Session) -> None:
    driver = RandomGroup(s)
    for _ in range(14):
        steps = [driver.add] * (len(driver.members) < 4) * 2 + [driver.remove, driver.rejoin] * bool(driver.members)
        s.random.choice(steps)()
        driver.probe()
    driver.group.delete()
