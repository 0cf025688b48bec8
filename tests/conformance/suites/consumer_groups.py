"""ConsumerGroupHeartbeat and ConsumerGroupDescribe, and groups whose members use both protocols."""

from harness import Error, Message, Session, case

from .group_clients import (
    ClassicMember,
    ConsumerMember,
    Fields,
    Group,
    assignment,
    create_topic,
    join_fields,
    offsets,
    subscription,
)


@case()
def every_version(s: Session) -> None:
    topic = create_topic(s, 3)
    for version in s.versions("ConsumerGroupHeartbeat"):
        group = Group(s, f"g{version}")
        group.describe_consumer(version)
        member = ConsumerMember(group, "a" * version).join(topic.name, version=version, RackId="r", ServerAssignor=None)
        member.heartbeat(version)
        group.describe_consumer(version, IncludeAuthorizedOperations=bool(version))
        group.listing(TypesFilter=["consumer"])
        group.delete()
        member.heartbeat(version, ServerAssignor="range")
        member.send(version, MemberEpoch=-1)
        member.send(version, MemberEpoch=-1)
        group.describe_consumer(version)
        group.listing()
        group.delete()
        group.describe_consumer(version)


@case()
def invalid_requests(s: Session) -> None:
    topic, group = create_topic(s, 1), Group(s)
    member = ConsumerMember(group, "a")
    invalid: list[Fields] = [{name: blank} for name in ("GroupId", "MemberId", "InstanceId", "RackId") for blank in ("", " ")]
    invalid += [{"MemberEpoch": epoch} for epoch in (-3, -2, 77)]
    invalid += [{"ServerAssignor": name} for name in ("", "Range", "sticky")]
    invalid += [{"to": group.other_broker}, {"to": group.other_broker, "MemberEpoch": -3}]
    invalid_joins: list[Fields] = [{"RebalanceTimeoutMs": -1}, {"SubscribedTopicNames": None}, {"TopicPartitions": None}]
    invalid_joins += [{"TopicPartitions": [{"TopicId": topic.id, "Partitions": numbers}]} for numbers in ([0], [], [-1])]
    for change in [*invalid, *invalid_joins, {"MemberEpoch": -1}]:
        member.send(**{**join_fields(topic.name), **change})
    group.describe_consumer()
    member.join(topic.name)
    for change in [*invalid, {"MemberId": "stranger"}, {"InstanceId": "unknown"}, {"MemberEpoch": member.epoch - 1}]:
        member.send(**change)
    for change in invalid_joins:
        member.send(**{**join_fields(topic.name), **change})
    s.send("ConsumerGroupDescribe", to=group.other_broker, GroupIds=[group.id, ""], IncludeAuthorizedOperations=True)
    s.send("ConsumerGroupDescribe", GroupIds=[])


@case()
def when_the_assignment_is_sent(s: Session) -> None:
    topic = create_topic(s, 1)
    member = ConsumerMember(Group(s), "a").join(topic.name)
    full = {**join_fields(topic.name), "MemberEpoch": member.epoch, "TopicPartitions": member.assigned}
    member.send(**full)
    for name, absent in (("RebalanceTimeoutMs", -1), ("SubscribedTopicNames", None), ("TopicPartitions", None)):
        member.send(**{**full, name: absent})
    member.send(**{**full, "SubscribedTopicNames": None, "SubscribedTopicRegex": ""})
    member.send(**join_fields(topic.name))


@case()
def illegal_topic_names(s: Session) -> None:
    topic, group = create_topic(s, 1), Group(s)
    illegal = ["no#topic", "", ".", "x" * 250, "grüße"]
    ConsumerMember(group, "a", "static").join(topic.name, *illegal).acknowledge()
    ConsumerMember(group, "b").join(*illegal).acknowledge()
    classic = ClassicMember(group, subscription(topic.name, "no#topic"))
    classic.join()
    classic.heartbeat()
    group.describe_consumer()


@case()
def patterns(s: Session) -> None:
    names = {create_topic(s, 1, suffix).id: suffix for suffix in ("a.b", "axb", "A-1")}
    hidden = {"Name": f"__{s.name('hidden')}", "NumPartitions": 1, "ReplicationFactor": 1}
    names[s.call("CreateTopics", Topics=[hidden], timeoutMs=30_000).Topics[0].TopicId] = "hidden"
    names[s.call("Metadata", Topics=[{"Name": "__consumer_offsets"}]).Topics[0].TopicId] = "internal"
    own = s.name("")
    valid = [rf"\Q{own}a.b\E", rf"{own}a.b", rf"(?i){own}[[:alpha:]]\-\d", rf"{own}a[[\56]b|a{{,2}}", f"__{own}.*"]
    for number, pattern in enumerate([*valid, "__consumer_off.*"]):
        group = Group(s, f"g{number}")
        request = {**join_fields(), "GroupId": group.id, "MemberId": "a", "SubscribedTopicRegex": pattern}

        def assigned(group: Group = group, request: Fields = request) -> list[str]:
            """Kafka resolves a pattern in the background, so the member rejoins until it has partitions."""
            response = s.call("ConsumerGroupHeartbeat", to=group.broker, **request)
            if response.ErrorCode:
                return [Error(response.ErrorCode).name]
            return sorted(names[topic.TopicId] for topic in response.Assignment.TopicPartitions)

        s.observe(f"the topics of pattern {number}", s.until("an assignment", assigned))
        s.call("ConsumerGroupHeartbeat", to=group.broker, **{**request, "MemberEpoch": -1})
    member = ConsumerMember(Group(s), "a")
    for pattern in ("(", "a)", "[a", "*", "a**", "a{1001}", "(?x)a", "(?=a)", r"\1", r"\u0041", r"\p{Letter}", "\\"):
        member.send(**join_fields(), SubscribedTopicRegex=pattern, label=pattern)


@case()
def static_member_restarts(s: Session) -> None:
    topic, group = create_topic(s, 2), Group(s)
    first = ConsumerMember(group, "a", "static").join(topic.name)
    second = ConsumerMember(group, "b", "static").join(topic.name)
    second.send(MemberEpoch=-2)
    first.send(MemberEpoch=-2)
    first.send()
    group.describe_consumer(label="static member is away")
    second.join(topic.name)
    first.send()
    first.send(MemberEpoch=-1)
    group.describe_consumer()
    second.send(MemberEpoch=-2)
    second.join(topic.name)
    repeated = s.call(
        "ConsumerGroupHeartbeat",
        to=group.broker,
        GroupId=group.id,
        MemberId="b",
        InstanceId="static",
        **join_fields(topic.name),
    )
    s.observe("repeated static join", {"ErrorCode": repeated.ErrorCode})
    group.send("LeaveGroup", Members=[{"MemberId": "", "GroupInstanceId": "static"}, {"MemberId": "stranger"}])
    group.describe_consumer()


@case()
def requests_of_the_other_protocol(s: Session) -> None:
    topic, group = create_topic(s, 1), Group(s)
    consumer = ConsumerMember(group, "a").join(topic.name)
    for version in (5, 6):
        group.describe_classic(
            version, label="consumer group", view=lambda it: {key: it.Groups[0][key] for key in ("ErrorCode", "GroupState")}
        )
    classic = ClassicMember(group, subscription(topic.name))
    for change in ({"ProtocolType": "connect"}, {"Protocols": []}):
        group.send("JoinGroup", **{**classic.join_fields(), **change})
    group.send("JoinGroup", 3, **{**classic.join_fields(), "Protocols": [{"Name": "range", "Metadata": b"?"}]})
    classic.id, classic.generation = consumer.id, consumer.epoch
    classic.heartbeat()
    classic.start_sync()()
    classic.leave()
    group.describe_consumer()

    for name, protocol_type, user_data in (("connect", "connect", b""), ("custom", "consumer", b"state")):
        group = Group(s, name)
        classic = ClassicMember(group, subscription(topic.name), protocol_type=protocol_type)
        classic.join_alone(assignment(topic.name, [0], user_data))
        consumer = ConsumerMember(group, "a").join(topic.name)
        consumer.send(MemberEpoch=1)
        consumer.send(MemberEpoch=-1)
        group.describe_consumer()
        classic.leave()
        consumer.join(topic.name)


@case()
def migration(s: Session) -> None:
    topic, group = create_topic(s, 2), Group(s)
    classic = ClassicMember(group, subscription(topic.name, version=1), "one").join_alone(assignment(topic.name, [0, 1]))
    consumer = ConsumerMember(group, "a", "two").join(topic.name)
    first = classic.generation
    group.describe_consumer()
    classic.heartbeat()
    classic.start_sync()()
    classic.join()
    group.send("SyncGroup", **{**classic.sync_fields(), "ProtocolName": "other"})
    classic.start_sync()()
    classic.heartbeat()
    consumer.heartbeat()
    for generation in (first, classic.generation, classic.generation + 1):
        for partition in (0, 1):
            group.commit(offsets(topic.name, [partition]), version=7, epoch=generation, MemberId=classic.id)
    group.describe_consumer()
    consumer.send(MemberEpoch=-1)
    group.listing()
    classic.heartbeat()
    classic.join_alone(assignment(topic.name, [0, 1]))
    # A static classic member does not leave when it shuts down, so its successor replaces it directly.
    ConsumerMember(group, "b", "one").join(topic.name)
    classic.heartbeat()
    group.describe_consumer()


@case()
def state_after_a_member_has_left(s: Session) -> None:
    topic, group = create_topic(s, 2), Group(s)
    remaining = ConsumerMember(group, "a").join(topic.name)
    ConsumerMember(group, "b").join(topic.name).send(MemberEpoch=-1)
    group.describe_consumer(label="before the next heartbeat", view=lambda response: response.Groups[0].GroupState)
    remaining.heartbeat()
    group.describe_consumer()


def random_request(s: Session, members: list[ConsumerMember], topics: list[str]) -> Message:
    """Sends a request of one member, which may be out of date or lose the response."""
    member = s.random.choice(members)
    group, choice = member.group, s.random.choice
    subscribed = s.random.sample(topics, s.random.randint(1, len(topics)))
    epoch = max(1, member.epoch + choice((0, 0, -1, -1, -2, 1)))
    match s.random.randrange(16) if member.epoch else 0:
        case 0:
            return member.heartbeat(**join_fields(*subscribed))
        case 1 | 2 | 3 | 4:
            return member.acknowledge()
        case 5:
            return member.heartbeat()
        case 6:
            return member.send(TopicPartitions=member.assigned)
        case 7:
            return member.heartbeat(MemberEpoch=epoch, TopicPartitions=choice((None, [], member.assigned)))
        case 8:
            return member.heartbeat(SubscribedTopicNames=subscribed, TopicPartitions=choice((None, member.assigned)))
        case 9:
            member.epoch, member.assigned = 0, []
            response = member.send(MemberEpoch=-1)
            # Kafka computes the new target assignment only at the next heartbeat that it accepts.
            for other in members:
                if other.epoch and other.heartbeat().ErrorCode:
                    other.heartbeat(**join_fields(*subscribed))
            return response
        case 10 | 11 | 12:
            committed = offsets(choice(topics), s.random.sample(range(3), choice((1, 1, 2))), s.random.randint(-2, 99))
            return group.commit(committed, epoch=choice((epoch, epoch, epoch, -1)), MemberId=member.id)
        case 13:
            return group.fetch(MemberId=member.id, MemberEpoch=epoch)
        case 14:
            return group.delete_offsets((choice(topics), [0]))
        case _:
            return group.describe_consumer()


@case(seeds=20)
def random_sequence(s: Session) -> None:
    topics, group = [create_topic(s, 3, "x").name, create_topic(s, 2, "y").name], Group(s)
    members = [ConsumerMember(group, name) for name in "abc"]
    for _ in range(150):
        random_request(s, members, topics)
    group.describe_consumer()
    group.fetch()
    group.delete()
