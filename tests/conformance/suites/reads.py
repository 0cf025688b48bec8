"""Fetch, ListOffsets, OffsetForLeaderEpoch and DeleteRecords, at leaders, followers and brokers without a replica."""

import uuid
from typing import Any

from harness import RETRY_COORDINATOR, ZERO_UUID, Error, Message, Record, Session, Topic, batch, case, error_codes

MIB = 1 << 20
CONSUMER, DEBUGGING, FUTURE_REPLICA, UNKNOWN_BROKER = -1, -2, -3, 77
LATEST, EARLIEST, MAX_TIMESTAMP = -1, -2, -3
# Broker 1 leads, broker 2 follows, and broker 3 has no replica.
ROLES = {"leader": 1, "follower": 2, "no replica": 3}


def at(offset: int, partition: int = 0, **fields: Any) -> dict[str, Any]:
    return {"Partition": partition, "FetchOffset": offset, "PartitionMaxBytes": MIB, **fields}


def of(topic: Topic, *partitions: dict[str, Any]) -> dict[str, Any]:
    return {"Topic": topic.name, "TopicId": topic.id, "Partitions": list(partitions)}


def fetch(s: Session, topic: Topic, *partitions: dict[str, Any], version: int | None = None, **options: Any) -> Message:
    return s.send("Fetch", version, Topics=[of(topic, *partitions)], **options)


def offsets_of(topic: Topic, timestamp: int, partition: int = 0, epoch: int = -1) -> list[dict[str, Any]]:
    return [
        {"Name": topic.name, "Partitions": [{"PartitionIndex": partition, "Timestamp": timestamp, "CurrentLeaderEpoch": epoch}]}
    ]


def wait_for_replica(s: Session, topic: Topic, broker: int, high_watermark: int, log_start: int = 0) -> None:
    def has_caught_up() -> bool:
        (found,) = s.call("Fetch", to=broker, Topics=[of(topic, at(high_watermark))]).Responses[0].Partitions
        return (found.HighWatermark, found.LastStableOffset, found.LogStartOffset) == (
            high_watermark,
            high_watermark,
            log_start,
        )

    s.until(f"broker {broker} to reach offset {high_watermark}", has_caught_up)


def filled_topic(s: Session) -> Topic:
    """Creates a partition on brokers 1 and 2 with three batches of two records. Offset 3 has the largest timestamp."""
    topic = s.create_topic(replicas=[(1, 2)])
    for deltas in [(0, 10), (20, 90), (40, 50)]:
        s.produce(topic, [Record(timestamp_delta=delta) for delta in deltas])
    wait_for_replica(s, topic, 2, 6)
    return topic


def topic_with_two_epochs(s: Session) -> tuple[Topic, int]:
    """Moves the leadership of a filled topic to broker 2, and returns the new leader epoch, which has no records yet."""
    topic = filled_topic(s)
    move = {"Name": topic.name, "Partitions": [{"PartitionIndex": 0, "Replicas": [2, 1]}]}
    s.call("AlterPartitionReassignments", Topics=[move])

    def epoch_at(broker: int) -> int:
        s.call("ElectLeaders", TopicPartitions=[{"Topic": topic.name, "Partitions": [0]}])
        (state,) = s.call("Metadata", to=broker, Topics=[{"Name": topic.name}]).Topics[0].Partitions
        request = [of(topic, at(0, CurrentLeaderEpoch=state.LeaderEpoch))]
        has_switched = state.LeaderId == 2 and not any(error_codes(s.call("Fetch", to=broker, Topics=request)))
        return state.LeaderEpoch if has_switched else 0

    s.until("broker 1 to follow", lambda: epoch_at(1))
    epoch = s.until("broker 2 to lead", lambda: epoch_at(2))
    topic = Topic(topic.name, topic.id, [(2, 1)])
    s.wait_for_topic(topic)
    s.until(
        "broker 3 to know",
        lambda: s.call("Metadata", to=3, Topics=[{"Name": topic.name}]).Topics[0].Partitions[0].LeaderId == 2,
    )
    return topic, epoch


@case()
def fetch_by_role_and_replica_id(s: Session) -> None:
    topic = filled_topic(s)
    for version in s.versions("Fetch"):
        for role, broker in ROLES.items():
            for replica in (CONSUMER, DEBUGGING, FUTURE_REPLICA, UNKNOWN_BROKER):
                identity = {"ReplicaId": replica, "ReplicaState": {"ReplicaId": replica}}
                for epoch in (-1, 0):
                    label = f"{role}, replica id {replica}, epoch {epoch}"
                    fetch(s, topic, at(3, CurrentLeaderEpoch=epoch), version=version, to=broker, label=label, **identity)


@case()
def fetch_boundaries(s: Session) -> None:
    topic = filled_topic(s)
    for version in (4, 12, s.versions("Fetch")[-1]):
        for isolation in (0, 1):
            for offset in (-2, -1, 0, 5, 6, 7, 2**63 - 1):
                fetch(s, topic, at(offset), version=version, IsolationLevel=isolation, label=f"offset {offset}")
            for name in (s.name("unknown"), "", "illegal name"):
                unknown = Topic(name, uuid.UUID(int=7), [])
                fetch(s, unknown, at(0), version=version, IsolationLevel=isolation, label="unknown topic")
            fetch(s, topic, at(0, 1), at(0, -1), version=version, IsolationLevel=isolation, label="unknown partitions")
        fetch(s, topic, at(0), version=version, IsolationLevel=2, label="unknown isolation level")
        fetch(s, Topic(topic.name, ZERO_UUID, []), at(0), version=version, label="zero topic id")
        fetch(s, topic, at(0), at(4), version=version, label="duplicate partition")
        fetch(s, topic, version=version, MaxWaitMs=30_000, MinBytes=1, label="no partitions")
        s.send("Fetch", version, MaxWaitMs=30_000, MinBytes=1, label="no topics")
        for limit in (0, 1, 100, 180):
            fetch(s, topic, at(0, PartitionMaxBytes=limit), version=version, label=f"partition limit {limit}")
            fetch(s, topic, at(0), version=version, MaxBytes=limit, label=f"response limit {limit}")
        fetch(s, topic, at(0), version=version, MinBytes=MIB, MaxWaitMs=20, label="fewer bytes than the minimum")
        fetch(s, topic, at(6), version=version, MinBytes=-1, MaxWaitMs=-1, label="negative minimum and wait")
    for epoch in (-7, 0, 1):
        fetch(s, topic, at(7, CurrentLeaderEpoch=epoch), label=f"beyond the end, epoch {epoch}")
    fetch(s, topic, at(7, CurrentLeaderEpoch=0), to=2, label="beyond a follower's end, with epoch")
    fetch(s, topic, at(7), to=2, ReplicaState={"ReplicaId": DEBUGGING}, label="beyond a follower's end, debugging")
    fetch(s, topic, at(7), version=12, to=2, label="beyond a follower's end, no epoch")


@case()
def fetch_waits_for_records(s: Session) -> None:
    topic = filled_topic(s)
    request = {"Topics": [of(topic, at(6))], "MinBytes": 1, "MaxWaitMs": 30_000}
    pending = {role: s.start("Fetch", to=s.connect(ROLES[role]), **request) for role in ("leader", "follower")}
    s.produce(topic, [Record(b"late")])
    for role, finish in pending.items():
        finish(role)


@case()
def response_limit_spans_partitions(s: Session) -> None:
    topic = s.create_topic(replicas=[(1,), (1,), (1,)])
    for partition in (1, 2):
        s.produce(topic, [Record(b"x" * 100)], partition)
    for limit in (1, 200, 400):
        fetch(s, topic, at(0, 0), at(0, 2), at(0, 1), MaxBytes=limit, label=f"limit {limit}")
    fetch(s, topic, at(0, 1, PartitionMaxBytes=10), at(0, 2, PartitionMaxBytes=10), label="small partition limits")


@case()
def fetch_sessions(s: Session) -> None:
    topic = s.create_topic(replicas=[(1,), (1,)])
    for end, version in enumerate((7, 12, s.versions("Fetch")[-1])):
        run_session(s, topic, version, end)


def run_session(s: Session, topic: Topic, version: int, end: int) -> None:
    """Partition 0 of the topic is empty, and partition 1 has `end` records."""
    session = 0

    def step(label: str, epoch: int, *partitions: dict[str, Any], forget: tuple[int, ...] = (), **fields: Any) -> int:
        forgotten = [{"Topic": topic.name, "TopicId": topic.id, "Partitions": forget}] if forget else []
        fields = {"SessionId": session, "version": version, **fields}
        return int(
            fetch(s, topic, *partitions, SessionEpoch=epoch, ForgottenTopicsData=forgotten, label=label, **fields).SessionId
        )

    session = step("open", 0, at(0, 0), at(end, 1))
    step("nothing new", 1)
    s.produce(topic, [Record()], 1)
    step("new record", 2)
    step("advance", 3, at(end + 1, 1))
    step("repeated epoch", 3)
    step("future epoch", 9)
    step("negative epoch", -2)
    step("other form of topics", 4, version=13 if version < 13 else 12)
    step("unknown session", 4, SessionId=session ^ 1)
    step("no session with an epoch", 4, SessionId=0)
    step("sessionless in between", -1, at(0, 0), SessionId=0)
    step("add an unknown partition", 4, at(0, 9))
    step("the error repeats", 5)
    step("forget", 6, forget=(9, 0))
    step("add again", 7, at(0, 0))
    step("forget everything", 8, forget=(0, 1))
    step("after the last partition", 9)
    session = step("reopen", 0, at(0, 0))
    step("close", -1, at(0, 0))
    step("after closing", 1)
    session = step("open without partitions", 0)
    session = step("open once more", 0, at(0, 0))
    step("another connection", 1, to=s.connect(1), view=lambda response: {"ErrorCode": response.ErrorCode})
    step("close", -1)


@case()
def transactions_at_leader_and_follower(s: Session) -> None:
    topic, name = filled_topic(s), s.name("txn")
    call = {"to": s.coordinator(name, transactional=True), "retry": [*RETRY_COORDINATOR, Error.CONCURRENT_TRANSACTIONS]}
    producer = s.call("InitProducerId", 4, TransactionalId=name, TransactionTimeoutMs=60_000, **call)
    producer_id, epoch = producer.ProducerId, producer.ProducerEpoch
    identity = {"V3AndBelowTransactionalId": name, "V3AndBelowProducerId": producer_id, "V3AndBelowProducerEpoch": epoch}
    s.call("AddPartitionsToTxn", 3, V3AndBelowTopics=[{"Name": topic.name, "Partitions": [0]}], **identity, **call)
    data = batch([Record()], s.now + 500, producer_id=producer_id, producer_epoch=epoch, sequence=0, transactional=True)
    topics = [{"Name": topic.name, "PartitionData": [{"Index": 0, "Records": data}]}]
    s.call("Produce", 9, TransactionalId=name, Acks=-1, TimeoutMs=30_000, TopicData=topics)
    s.until("the follower", lambda: s.call("Fetch", to=2, Topics=[of(topic, at(6))]).Responses[0].Partitions[0].Records)
    for isolation in (0, 1):
        for replica in (CONSUMER, DEBUGGING):
            options = {"IsolationLevel": isolation, "label": f"open, isolation {isolation}, replica id {replica}"}
            for timestamp in (LATEST, MAX_TIMESTAMP, s.now + 500):
                s.send("ListOffsets", ReplicaId=replica, Topics=offsets_of(topic, timestamp), **options)
            for broker in (1, 2):
                fetch(s, topic, at(4), to=broker, ReplicaState={"ReplicaId": replica}, **options)
    s.call("EndTxn", 3, TransactionalId=name, ProducerId=producer_id, ProducerEpoch=epoch, Committed=False, **call)
    for broker in (1, 2):
        wait_for_replica(s, topic, broker, 8)
        # The marker's value holds the coordinator's epoch.
        fetch(s, topic, at(4), to=broker, IsolationLevel=1, ignore=["Value"], label="aborted")


@case()
def list_offsets_by_role_and_replica_id(s: Session) -> None:
    topic = filled_topic(s)
    for version in s.versions("ListOffsets"):
        for role, broker in ROLES.items():
            for replica in (CONSUMER, DEBUGGING, UNKNOWN_BROKER):
                for timestamp in (LATEST, EARLIEST, s.now + 15):
                    label = f"{role}, replica id {replica}"
                    s.send(
                        "ListOffsets", version, to=broker, ReplicaId=replica, Topics=offsets_of(topic, timestamp), label=label
                    )


@case()
def list_offsets_boundaries(s: Session) -> None:
    topic, empty = filled_topic(s), s.create_topic("empty")
    for version in s.versions("ListOffsets"):
        for timestamp in (*range(-7, 1), s.now + 50, s.now + 90, s.now + 91, 2**63 - 1):
            topics = offsets_of(topic, timestamp) + offsets_of(empty, timestamp)
            s.send("ListOffsets", version, ReplicaId=CONSUMER, Topics=topics, label=f"timestamp {timestamp}")
    unknown = Topic(s.name("unknown"), ZERO_UUID, [])
    for label, topics in {
        "unknown topic": offsets_of(unknown, LATEST) + offsets_of(Topic("illegal name", ZERO_UUID, []), LATEST),
        "unknown topic and timestamp": offsets_of(unknown, -9),
        "unknown partitions": offsets_of(topic, LATEST, 1) + offsets_of(topic, LATEST, -1),
        "duplicate partition": offsets_of(topic, LATEST) + offsets_of(topic, EARLIEST) + offsets_of(empty, LATEST),
        "no partitions": [{"Name": topic.name}],
        "no topics": [],
    }.items():
        s.send("ListOffsets", ReplicaId=CONSUMER, Topics=topics, label=label)
    s.send(
        "ListOffsets", ReplicaId=CONSUMER, IsolationLevel=2, Topics=offsets_of(topic, LATEST), label="unknown isolation level"
    )


def end_of_epoch(s: Session, name: str, epoch: int, current: int = -1, partition: int = 0, **options: Any) -> None:
    partitions = [{"Partition": partition, "CurrentLeaderEpoch": current, "LeaderEpoch": epoch}]
    s.send("OffsetForLeaderEpoch", Topics=[{"Topic": name, "Partitions": partitions}], **options)


@case()
def offset_for_leader_epoch(s: Session) -> None:
    topic = filled_topic(s)
    for version in s.versions("OffsetForLeaderEpoch"):
        for role, broker in ROLES.items():
            for replica in (CONSUMER, DEBUGGING, UNKNOWN_BROKER):
                end_of_epoch(
                    s, topic.name, 0, version=version, to=broker, ReplicaId=replica, label=f"{role}, replica id {replica}"
                )
    for name, partition in [(topic.name, 1), (topic.name, -1), (s.name("unknown"), 0), ("", 0)]:
        end_of_epoch(s, name, 0, partition=partition, label="unknown partition")
    s.send("OffsetForLeaderEpoch", label="no topics")


@case()
def epochs_after_a_leader_change(s: Session) -> None:
    topic, epoch = topic_with_two_epochs(s)
    s.observe("leader epoch", epoch)
    for broker in (1, 2, 3):
        for current in (-2, 0, epoch, epoch + 1):
            label = f"broker {broker}, current epoch {current}"
            end_of_epoch(s, topic.name, 0, current, to=broker, label=label)
            s.send("ListOffsets", to=broker, ReplicaId=CONSUMER, Topics=offsets_of(topic, LATEST, epoch=current), label=label)
            for version in (10, 15, 16):
                fetch(s, topic, at(4, CurrentLeaderEpoch=current), version=version, to=broker, label=label)
    for stage in ("empty epoch", "epoch with a record"):
        for queried in range(-2, epoch + 2):
            end_of_epoch(s, topic.name, queried, to=2, label=f"{stage}, epoch {queried}")
            for offset in (4, 6, 7, 9):
                partition = at(offset, CurrentLeaderEpoch=epoch, LastFetchedEpoch=queried)
                fetch(s, topic, partition, to=2, label=f"{stage}, offset {offset}, last fetched epoch {queried}")
        for timestamp in (LATEST, EARLIEST, MAX_TIMESTAMP, s.now + 15, s.now + 200):
            s.send("ListOffsets", to=2, ReplicaId=CONSUMER, Topics=offsets_of(topic, timestamp), label=stage)
        s.produce(topic, [Record(timestamp_delta=200)])
    diverged = at(7, CurrentLeaderEpoch=epoch, LastFetchedEpoch=0)
    fetch(s, topic, diverged, to=2, IsolationLevel=1, MinBytes=1, MaxWaitMs=30_000, label="divergence does not wait")


def delete(s: Session, name: str, *offsets: int, partition: int = 0, **options: Any) -> None:
    partitions = [{"PartitionIndex": partition, "Offset": offset} for offset in offsets]
    s.send("DeleteRecords", Topics=[{"Name": name, "Partitions": partitions}], TimeoutMs=30_000, **options)


@case()
def delete_records(s: Session) -> None:
    topic, compacted = filled_topic(s), s.create_topic("compacted", configs={"cleanup.policy": "compact"})
    for version in s.versions("DeleteRecords"):
        for role, broker in ROLES.items():
            for offset in (-2, 7, 1):
                delete(s, topic.name, offset, version=version, to=broker, label=f"{role}, offset {offset}")
    for offset in (-2, -1, 0, 5):
        delete(s, compacted.name, offset, label="compacted")
    for name, partition in [(topic.name, 1), (topic.name, -1), (s.name("unknown"), 0), ("", 0), ("__consumer_offsets", 0)]:
        delete(s, name, 0, partition=partition, label=f"partition {partition} of {name.removeprefix(s.prefix)}")
    delete(s, topic.name, label="no partitions")
    delete(s, topic.name, 5, 3, label="duplicate partition")
    delete(s, topic.name, 0, label="below the log start")
    for start in (3, 6):
        wait_for_replica(s, topic, 2, 6, log_start=start)
        for broker in (1, 2):
            for offset in (start - 1, start):
                fetch(s, topic, at(offset, CurrentLeaderEpoch=0), to=broker, label=f"log start {start}")
            for timestamp in (EARLIEST, LATEST, 0):
                s.send(
                    "ListOffsets",
                    to=broker,
                    ReplicaId=DEBUGGING,
                    Topics=offsets_of(topic, timestamp),
                    label=f"log start {start}",
                )
        end_of_epoch(s, topic.name, 0, label=f"log start {start}")
        delete(s, topic.name, -1, label="up to the high watermark")
