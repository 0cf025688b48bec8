"""Elections of a leader for a partition that has lost all its in-sync replicas.

Broker 2 is the first leader of each partition, and broker 3 is the follower that falls behind. Broker 1 always runs.
"""

from collections.abc import Collection, Sequence

from harness import RETRY_LEADER, Message, Record, Session, Topic, batch, case

from .configs import BROKER, DELETE, SET, TOPIC, changes_of, resource
from .group_clients import Fields
from .reads import LATEST, at, of, offsets_of
from .security_setup import require_success

OBSERVER, LEADER, FOLLOWER, NO_LEADER = 1, 2, 3, -1
PREFERRED, UNCLEAN = 0, 1
ENABLE_UNCLEAN = "unclean.leader.election.enable"


class Partition:
    """One partition. Its state is read from broker 1."""

    def __init__(self, s: Session, topic: Topic, index: int = 0) -> None:
        self.s, self.topic, self.index = s, topic, index
        self.title = f"{topic.name.removeprefix(s.name(''))}-{index}"

    def state(self, broker: int = OBSERVER) -> Message:
        (topic,) = self.s.call("DescribeTopicPartitions", to=broker, Topics=[{"Name": self.topic.name}]).Topics
        return next(partition for partition in topic.Partitions if partition.PartitionIndex == self.index)

    def wait_for(self, leader: int, isr: Collection[int] | None = None) -> None:
        """Waits until broker 1 and the leader know this leader and, if given, this ISR."""

        def is_known_to(broker: int) -> bool:
            state = self.state(broker)
            return state.LeaderId == leader and (isr is None or set(state.IsrNodes) == set(isr))

        brokers = {OBSERVER, leader} - {NO_LEADER}
        self.s.until(f"leader {leader} and ISR {isr} of {self.title}", lambda: all(map(is_known_to, brokers)))

    def append(self, value: bytes, **options: object) -> None:
        data = [{"Index": self.index, "Records": batch([Record(value)], self.s.now)}]
        fields = {"to": self.state().LeaderId, "retry": RETRY_LEADER, "Acks": -1, "TimeoutMs": 30_000, **options}
        topics = [{"TopicId": self.topic.id, "PartitionData": data}]
        self.s.send("Produce", label=f"{self.title}: {value.decode()}", TopicData=topics, **fields)

    def read(self, label: str) -> None:
        """Records the end offset and all records."""
        fields = {"to": self.state().LeaderId, "retry": RETRY_LEADER, "label": f"{self.title}: {label}"}
        self.s.send("ListOffsets", ReplicaId=-1, Topics=offsets_of(self.topic, LATEST, self.index), **fields)
        self.s.send("Fetch", Topics=[of(self.topic, at(0, self.index))], **fields)

    def access_without_leader(self) -> None:
        """Sends the first requests of a producer and of a consumer to the outdated replica."""
        self.append(b"no leader", to=FOLLOWER, retry=())
        topics = offsets_of(self.topic, LATEST, self.index)
        self.s.send("ListOffsets", to=FOLLOWER, label=f"{self.title}: no leader", ReplicaId=-1, Topics=topics)

    def resume_lost_position(self, epoch: int) -> None:
        """Sends the requests with which a consumer that has read two records in `epoch` detects the truncation."""
        state = self.state()
        fields = {"to": state.LeaderId, "label": f"{self.title}: truncation"}
        wanted = {"Partition": self.index, "CurrentLeaderEpoch": state.LeaderEpoch, "LeaderEpoch": epoch}
        self.s.send("OffsetForLeaderEpoch", Topics=[{"Topic": self.topic.name, "Partitions": [wanted]}], **fields)
        for position in ({"CurrentLeaderEpoch": epoch}, {"CurrentLeaderEpoch": state.LeaderEpoch, "LastFetchedEpoch": epoch}):
            self.s.send("Fetch", Topics=[of(self.topic, at(2, self.index, **position))], **fields)


def create_partition(s: Session, suffix: str, unclean: str | None = None, min_isr: int = 1) -> Partition:
    """With the default `min_isr`, the leader commits records alone, so a stopped follower is not eligible to lead."""
    configs = {"min.insync.replicas": str(min_isr)} | ({ENABLE_UNCLEAN: unclean} if unclean else {})
    return Partition(s, s.create_topic(suffix, [(LEADER, FOLLOWER)], configs))


def describe(label: str, *partitions: Partition) -> None:
    """Records the leaders, the ISRs and the eligible leader replicas of the partitions' topics."""
    s, topics = partitions[0].s, [{"Name": name} for name in dict.fromkeys(it.topic.name for it in partitions)]
    # Whether the response still lists a stopped broker depends on the time since the stop.
    s.send("Metadata", label=label, ignore=["ControllerId", "Brokers"], Topics=topics)
    s.send("DescribeTopicPartitions", label=label, Topics=topics)


def elect(s: Session, label: str, partitions: Sequence[Partition], election: int = UNCLEAN, version: int | None = None) -> None:
    topics: dict[str, list[int]] = {}
    for partition in partitions:
        topics.setdefault(partition.topic.name, []).append(partition.index)
    request = [{"Topic": name, "Partitions": indexes} for name, indexes in topics.items()]
    s.send("ElectLeaders", version, label=label, ElectionType=election, TopicPartitions=request)


def elect_all(s: Session, label: str) -> None:
    def own_topics(response: Message) -> Fields:
        return {**response, "ReplicaElectionResults": [it for it in response.ReplicaElectionResults if s.prefix in it.Topic]}

    s.send("ElectLeaders", label=label, view=own_topics, ElectionType=UNCLEAN, TopicPartitions=None)


def configure_unclean(s: Session, kind: int, name: str, value: str | None) -> None:
    """Sets or deletes the setting of a topic, or the cluster's default, and waits until broker 1 has applied that."""
    change = (ENABLE_UNCLEAN, DELETE if value is None else SET, value)
    require_success(s.call("IncrementalAlterConfigs", Resources=[changes_of(kind, name, change)]))

    def current() -> str | None:
        (result,) = s.call("DescribeConfigs", Resources=[resource(kind, name, [ENABLE_UNCLEAN])]).Results
        return next((config.Value for config in result.Configs), None)

    s.until(f"{ENABLE_UNCLEAN}={value}", lambda: current() == value)


def lose_in_sync_replicas(s: Session, *partitions: Partition, crash: bool = False) -> None:
    """Stops both brokers, so that only the former leader has the second record of each partition."""
    for partition in partitions:
        partition.append(b"replicated")
    s.stop_broker(FOLLOWER, crash=crash)
    for partition in partitions:
        partition.wait_for(LEADER, isr=[LEADER])
        partition.append(b"only on the first leader")
        partition.read("before the outage")
    describe("follower stopped", *partitions)
    s.stop_broker(LEADER, crash=crash)
    for partition in partitions:
        partition.wait_for(NO_LEADER)
    describe("both replicas stopped", *partitions)


def continue_on_follower(*partitions: Partition) -> None:
    """Waits for unclean elections, and writes a record at the offset of the lost one."""
    for partition in partitions:
        partition.wait_for(FOLLOWER, isr=[FOLLOWER])
        partition.append(b"after the election")
        partition.read("after the election")
    describe("after the election", *partitions)


@case(restarts=True)
def unclean_election_on_request(s: Session) -> None:
    replicas = [(LEADER, FOLLOWER)] * 6 + [(LEADER, OBSERVER)]
    topic = s.create_topic("t", replicas, {"min.insync.replicas": "1"})
    *offline, online = (Partition(s, topic, index) for index in range(len(replicas)))
    alone, first_of_two, second_of_two, with_others, *remaining = offline
    unknown = [Partition(s, topic, len(replicas)), Partition(s, Topic(s.name("unknown"), topic.id, []))]
    first_epoch = alone.state().LeaderEpoch
    lose_in_sync_replicas(s, *offline)
    for version in s.versions("ElectLeaders")[1:]:
        elect(s, "no replica runs", [alone, online], version=version)
    elect_all(s, "no replica runs")

    s.start_broker(FOLLOWER)
    for version in s.versions("ElectLeaders"):
        elect(s, "the preferred replica is stopped", [alone, online], PREFERRED, version)
    elect(s, "one partition", [alone], version=1)
    elect(s, "two partitions", [first_of_two, second_of_two])
    elect(s, "with partitions that need none or do not exist", [with_others, online, *unknown])
    continue_on_follower(alone, first_of_two, second_of_two, with_others)
    elect_all(s, "all partitions")
    continue_on_follower(*remaining)
    alone.resume_lost_position(first_epoch)

    s.start_broker(LEADER)
    for partition in offline:
        partition.wait_for(FOLLOWER, isr=[LEADER, FOLLOWER])
    online.wait_for(OBSERVER, isr=[LEADER, OBSERVER])
    elect(s, "the first leader is back", [alone, online])
    elect(s, "the first leader is back", [alone], PREFERRED)
    alone.wait_for(LEADER)
    alone.read("the first leader has truncated its log")


@case(restarts=True)
def unclean_election_by_topic_setting(s: Session) -> None:
    enabled, enabled_later = create_partition(s, "enabled", "true"), create_partition(s, "enabled-later")
    default = create_partition(s, "default")
    for value in ("true", "false"):
        configure_unclean(s, TOPIC, enabled_later.topic.name, value)
        describe(f"set to {value} while the leader runs", enabled_later)
    lose_in_sync_replicas(s, enabled, enabled_later, default)

    s.start_broker(FOLLOWER)
    # This election shows that the controller has had the opportunity to elect a leader for the other topics too.
    continue_on_follower(enabled)
    describe("only the outdated replica runs", enabled_later, default)
    enabled_later.access_without_leader()
    configure_unclean(s, TOPIC, enabled_later.topic.name, "true")
    continue_on_follower(enabled_later)
    describe("another topic has changed its setting", default)

    s.start_broker(LEADER)
    default.wait_for(LEADER, isr=[LEADER, FOLLOWER])
    default.append(b"after the leader's return")
    enabled.wait_for(FOLLOWER, isr=[LEADER, FOLLOWER])
    s.stop_broker(LEADER)
    default.wait_for(FOLLOWER)
    default.read("after a clean election")
    describe("after a clean election", default, enabled)


@case(restarts=True)
def unclean_election_by_cluster_default(s: Session) -> None:
    default, disabled = create_partition(s, "default"), create_partition(s, "disabled", "false")
    configure_unclean(s, BROKER, "", "true")
    try:
        lose_in_sync_replicas(s, default, disabled)
        s.start_broker(FOLLOWER)
        continue_on_follower(default)
        describe("only the outdated replica runs", disabled)
        disabled.access_without_leader()
        s.start_broker(LEADER)
        disabled.wait_for(LEADER, isr=[LEADER, FOLLOWER])
        disabled.read("after the leader's return")
    finally:
        configure_unclean(s, BROKER, "", None)


@case(restarts=True)
def crashed_replicas(s: Session) -> None:
    """The follower is an eligible leader replica (KIP-966) of one partition, and lacks a committed record of the others."""
    eligible, outdated = create_partition(s, "eligible", min_isr=2), create_partition(s, "outdated")
    enabled = create_partition(s, "enabled", "true")
    eligible.append(b"replicated")
    lose_in_sync_replicas(s, outdated, enabled, crash=True)
    eligible.wait_for(NO_LEADER)
    describe("both replicas crashed", eligible)

    s.start_broker(FOLLOWER)
    # This election shows that the controller has had the opportunity to elect a leader for the other topics too.
    continue_on_follower(enabled)
    state = eligible.state()
    s.observe("a crashed replica may lead", FOLLOWER in (state.LeaderId, *state.EligibleLeaderReplicas))
    describe("only the outdated replica runs", outdated)

    s.start_broker(LEADER)
    outdated.wait_for(LEADER, isr=[LEADER, FOLLOWER])
    describe("the last known leader is back", outdated)
    outdated.read("the last known leader is back")
    # This partition has another leader on each cluster, so only its records are compared.
    s.until("a complete ISR", lambda: len(eligible.state().IsrNodes) == 2)
    eligible.read("both replicas are back")


@case(restarts=True)
def stopped_broker_in_metadata(s: Session) -> None:
    s.stop_broker(FOLLOWER)
    s.send("Metadata", label="after a controlled shutdown", ignore=["ControllerId"], Topics=[])


@case(restarts=True)
def fetch_without_a_leader(s: Session) -> None:
    """Only the error is compared, because Kafka serves records up to a high watermark that depends on timing."""
    partition = create_partition(s, "t")
    lose_in_sync_replicas(s, partition)
    s.start_broker(FOLLOWER)

    def error(response: Message) -> Fields:
        return {"ErrorCode": response.Responses[0].Partitions[0].ErrorCode}

    s.send("Fetch", to=FOLLOWER, label="no leader", view=error, Topics=[of(partition.topic, at(0))])
