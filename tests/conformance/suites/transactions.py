"""The transaction coordinator's APIs and transactional Produce, before and after KIP-890."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from harness import RETRY_COORDINATOR, Connection, Error, Message, Record, Session, Topic, batch, case, error_codes

# Kafka reports a coordinator that is loading or writing markers as NOT_ENOUGH_REPLICAS in a produce response.
RETRY_PRODUCE = {Error.NOT_ENOUGH_REPLICAS, Error.CONCURRENT_TRANSACTIONS}
# Only Kafka's brokers send the later versions of AddPartitionsToTxn.
LAST_CLIENT_ADD_PARTITIONS = 3
INTERNAL_TOPICS = ("__consumer_offsets", "__transaction_state")


class Identity(NamedTuple):
    id: int
    epoch: int

    def plus(self, epochs: int) -> Identity:
        return Identity(self.id, self.epoch + epochs)

    def fields(self) -> dict[str, int]:
        return {"ProducerId": self.id, "ProducerEpoch": self.epoch}


NO_PRODUCER = Identity(-1, -1)


@dataclass(frozen=True)
class Protocol:
    """The request versions that a client uses."""

    produce: int
    commit_offsets: int
    end: int

    @property
    def bumps_epoch(self) -> bool:
        return self.end >= 5


BEFORE_KIP_890 = Protocol(produce=11, commit_offsets=4, end=4)
KIP_890 = Protocol(produce=12, commit_offsets=5, end=5)
PROTOCOLS = (BEFORE_KIP_890, KIP_890)


class Producer:
    """Sends and records the requests of one transactional id. Each method takes the identity that the request claims."""

    def __init__(self, s: Session, topic: Topic, suffix: str = "tx", protocol: Protocol = BEFORE_KIP_890) -> None:
        self.s, self.topic, self.protocol = s, topic, protocol
        self.id, self.group = s.name(suffix), s.name(f"{suffix}-group")
        self.coordinator: int | Connection = s.coordinator(self.id, transactional=True)

    def send(self, api: str, version: int | None, label: str, **fields: Any) -> Message:
        return self.s.send(api, version, to=self.coordinator, retry=RETRY_COORDINATOR, label=label, **fields)

    def init(
        self, current: Identity = NO_PRODUCER, timeout_ms: int = 120_000, version: int | None = None, label: str = ""
    ) -> Identity:
        fields = {"TransactionalId": self.id, "TransactionTimeoutMs": timeout_ms, **current.fields()}
        response = self.send("InitProducerId", version, label, **fields)
        return Identity(response.ProducerId, response.ProducerEpoch)

    def add(self, identity: Identity, partitions: Sequence[int] = (0,), version: int | None = None) -> None:
        self.add_topics(identity, [(self.topic.name, partitions)], version)

    def add_topics(self, identity: Identity, topics: Sequence[tuple[str, Sequence[int]]], version: int | None = None) -> None:
        transaction = self.transaction(identity, topics)
        version = LAST_CLIENT_ADD_PARTITIONS if version is None else version
        unbatched = {f"V3AndBelow{name}": value for name, value in transaction.items()}
        self.send("AddPartitionsToTxn", version, "", Transactions=[transaction], **unbatched)

    def transaction(self, identity: Identity, topics: Sequence[tuple[str, Sequence[int]]]) -> dict[str, Any]:
        """One element of `Transactions` in AddPartitionsToTxn."""
        partitions = [{"Name": name, "Partitions": list(indexes)} for name, indexes in topics]
        return {"TransactionalId": self.id, **identity.fields(), "Topics": partitions}

    def add_group(self, identity: Identity, version: int | None = None) -> None:
        self.s.coordinator(self.group)
        self.send("AddOffsetsToTxn", version, "", TransactionalId=self.id, GroupId=self.group, **identity.fields())

    def commit_offset(self, identity: Identity, offset: int, version: int | None = None) -> None:
        partitions = [{"PartitionIndex": 0, "CommittedOffset": offset}]
        self.s.send(
            "TxnOffsetCommit",
            self.protocol.commit_offsets if version is None else version,
            to=self.s.coordinator(self.group),
            retry=RETRY_COORDINATOR,
            TransactionalId=self.id,
            GroupId=self.group,
            Topics=[{"Name": self.topic.name, "TopicId": self.topic.id, "Partitions": partitions}],
            **identity.fields(),
        )

    def records(self, identity: Identity, sequence: int, transactional: bool = True) -> bytes:
        producer = {"producer_id": identity.id, "producer_epoch": identity.epoch}
        return batch([Record()], self.s.now, sequence=sequence, transactional=transactional, **producer)

    def produce(self, identity: Identity, sequence: int, partition: int = 0, version: int | None = None) -> bool:
        return self.produce_batches({partition: self.records(identity, sequence)}, self.id, version)

    def produce_batches(self, batches: dict[int, bytes], transactional_id: str | None, version: int | None = None) -> bool:
        data = [{"Index": index, "Records": records} for index, records in batches.items()]
        response = self.s.send(
            "Produce",
            self.protocol.produce if version is None else version,
            to=self.topic.leader(min(batches)),
            retry=RETRY_PRODUCE,
            # The produce suite compares these fields.
            ignore=["LogStartOffset", "LogAppendTimeMs"],
            TransactionalId=transactional_id,
            Acks=-1,
            TimeoutMs=30_000,
            TopicData=[{"Name": self.topic.name, "TopicId": self.topic.id, "PartitionData": data}],
        )
        return not any(error_codes(response))

    def begin(self, identity: Identity, sequence: int = 0) -> None:
        if not self.protocol.bumps_epoch:
            self.add(identity)
        self.produce(identity, sequence)

    def end(self, identity: Identity, commit: bool, version: int | None = None, label: str = "") -> Identity:
        """Ends the transaction, waits for its markers, and returns the identity with which a client continues."""
        version = self.protocol.end if version is None else version
        response = self.send("EndTxn", version, label, TransactionalId=self.id, Committed=commit, **identity.fields())
        self.s.until("the markers", lambda: not self.state().startswith("Prepare"))
        return Identity(response.ProducerId, response.ProducerEpoch) if version >= 5 and not response.ErrorCode else identity

    def state(self) -> str:
        response = self.s.call("DescribeTransactions", to=self.coordinator, retry=RETRY_COORDINATOR, TransactionalIds=[self.id])
        return str(response.TransactionStates[0].TransactionState)

    def describe(self) -> None:
        self.send("DescribeTransactions", None, "", TransactionalIds=[self.id])

    def observe_results(self) -> None:
        """Records what `read_committed` consumers and the group see."""
        for partition in range(len(self.topic.replicas)):
            request = {"Topic": self.topic.name, "Partitions": [{"Partition": partition, "PartitionMaxBytes": 1 << 20}]}
            fields = {"IsolationLevel": 1, "MaxBytes": 1 << 20, "Topics": [request]}
            # Markers contain the coordinator's epoch and the current time.
            self.s.send("Fetch", 11, to=self.topic.leader(partition), ignore=["Records"], **fields)
            describe_producers(self.s, self.topic.leader(partition), self.topic.name, [partition])
        topics = [{"Name": self.topic.name, "PartitionIndexes": [0]}]
        fields = {"GroupId": self.group, "Topics": topics, "RequireStable": True}
        self.s.send("OffsetFetch", 7, to=self.s.coordinator(self.group), retry=RETRY_COORDINATOR, **fields)


def describe_producers(s: Session, broker: int, topic: str, partitions: Sequence[int]) -> None:
    topics = [{"Name": topic, "PartitionIndexes": list(partitions)}]
    # The coordinator's epoch is the leader epoch of its partition, which depends on the history of the cluster.
    s.send("DescribeProducers", to=broker, ignore=["CoordinatorEpoch"], Topics=topics)


@case()
def init_producer_id(s: Session) -> None:
    producer = Producer(s, s.create_topic())
    for version in s.versions("InitProducerId"):
        s.send("InitProducerId", version, retry=RETRY_COORDINATOR, TransactionalId=None, TransactionTimeoutMs=-1)
        s.send("InitProducerId", version, TransactionalId="", TransactionTimeoutMs=1000)
        # No case uses the lower bound of 1 ms, because Kafka also applies the timeout to its own log write.
        for timeout_ms in (-1, 0, 900_001, 900_000):
            identity = producer.init(timeout_ms=timeout_ms, version=version)
    for version in s.versions("InitProducerId")[3:]:
        bumped = producer.init(identity, version=version)
        producer.init(identity, timeout_ms=5000, version=version, label="retry")
        producer.describe()
        for invalid in (identity.plus(-1), bumped.plus(1), Identity(identity.id + 10**9, bumped.epoch), Identity(-2, 0)):
            producer.init(invalid, version=version)
        for partial in (Identity(-1, 0), Identity(identity.id, -1), identity):
            s.send("InitProducerId", version, retry=RETRY_COORDINATOR, TransactionalId=None, **partial.fields())
            producer.init(partial, version=version)
        identity = bumped
    Producer(s, producer.topic, "unknown").init(Identity(12345, 6), label="an identity for an unknown id")


@case()
def requests_to_another_broker(s: Session) -> None:
    producer = Producer(s, s.create_topic())
    identity = producer.init()
    other = s.coordinator(producer.id, transactional=True) % 3 + 1
    fields = {"TransactionalId": producer.id, **identity.fields()}
    s.send("InitProducerId", to=other, TransactionTimeoutMs=1000, **fields)
    s.send("AddOffsetsToTxn", to=other, GroupId=producer.group, **fields)
    s.send("EndTxn", to=other, **fields)
    s.send("DescribeTransactions", to=other, TransactionalIds=[producer.id])
    transaction = producer.transaction(identity, [(producer.topic.name, [0])])
    unbatched = {f"V3AndBelow{name}": value for name, value in transaction.items()}
    for version in s.versions("AddPartitionsToTxn"):
        s.send("AddPartitionsToTxn", version, to=other, Transactions=[transaction], **unbatched)


@case()
def empty_and_unknown_transactional_ids(s: Session) -> None:
    producer = Producer(s, s.create_topic())
    identity = Identity(7, 0)
    for transactional_id in (s.name("tx"), ""):
        producer.id = transactional_id
        producer.add(identity)
        producer.add_group(identity)
        producer.describe()
        for protocol in PROTOCOLS:
            producer.protocol = protocol
            producer.produce(identity, 0)
            producer.commit_offset(identity, 1)
            producer.end(identity, commit=False)


@case()
def add_partitions_and_offsets(s: Session) -> None:
    topic = s.create_topic(replicas=[(1, 2, 3), (2, 3, 1)])
    producer = Producer(s, topic)
    zombie, identity = producer.init(), producer.init()
    invalid_identities = (zombie, identity.plus(1), Identity(identity.id + 10**9, identity.epoch), NO_PRODUCER)
    for version in s.versions("AddPartitionsToTxn"):
        for invalid in invalid_identities:
            producer.add(invalid, version=version)
        producer.add(identity, [0, 2, -1], version)
        # The versions for brokers accept internal topics. `batched_add_partitions` covers that without writing markers there.
        internal = INTERNAL_TOPICS if version <= LAST_CLIENT_ADD_PARTITIONS else ()
        for name in (s.name("unknown"), "illegal name", "", *internal):
            producer.add_topics(identity, [(topic.name, [0]), (name, [0])], version)
    producer.describe()
    producer.add_topics(identity, [])
    producer.describe()
    producer.add_topics(identity, [(topic.name, [])])
    producer.add(identity, [1, 1])
    for version in s.versions("AddPartitionsToTxn"):
        producer.add(identity, [0, 1], version)
    for version in s.versions("AddOffsetsToTxn"):
        for sender in (*invalid_identities, identity):
            producer.add_group(sender, version)
    producer.send("AddOffsetsToTxn", None, "empty group", TransactionalId=producer.id, GroupId="", **identity.fields())
    producer.describe()
    producer.end(identity, commit=False)


@case()
def batched_add_partitions(s: Session) -> None:
    topic = s.create_topic(replicas=[(1, 2, 3), (2, 3, 1)])

    def run(version: int) -> None:
        producer, unknown = Producer(s, topic, f"v{version}"), Producer(s, topic, "unknown")
        zombie, identity = producer.init(), producer.init()

        def send(label: str, *transactions: dict[str, Any]) -> None:
            s.send("AddPartitionsToTxn", version, to=producer.coordinator, Transactions=transactions, label=label)

        def verify(label: str, sender: Identity = identity, partitions: Sequence[int] = (0, 1)) -> None:
            send(f"verify {label}", {**producer.transaction(sender, [(topic.name, partitions)]), "VerifyOnly": True})

        # Kafka never responds to a request without transactions, so the case sends none.
        verify("without a transaction")
        producer.describe()
        producer.add(identity, [0], version)
        verify("one of two partitions")
        verify("an added partition", partitions=[0])
        verify("an unknown partition", partitions=[0, 2])
        verify("no partitions", partitions=[])
        for invalid in (zombie, identity.plus(1), Identity(identity.id + 10**9, identity.epoch)):
            verify("an invalid identity", invalid)
        for name in INTERNAL_TOPICS:
            send(f"verify {name}", {**producer.transaction(identity, [(name, [0])]), "VerifyOnly": True})
        valid = producer.transaction(identity, [(topic.name, [1])])
        send("two transactions", unknown.transaction(identity, [(s.name("unknown"), [0])]), valid)
        for verify_only in (False, True):
            send("empty id", {**valid, "TransactionalId": "", "VerifyOnly": verify_only})
        producer.describe()
        producer.end(identity, commit=True)
        verify("after the commit")

    for version in s.versions("AddPartitionsToTxn")[LAST_CLIENT_ADD_PARTITIONS + 1 :]:
        run(version)


@case()
def end_txn_in_every_state(s: Session) -> None:
    topic = s.create_topic()
    for version in s.versions("EndTxn"):
        producer = Producer(s, topic, f"v{version}")
        producer.init()
        identity = producer.init()
        producer.end(identity, True, version, "nothing to commit")
        for commit in (True, False):
            for is_ongoing in (False, True):
                if is_ongoing:
                    producer.add(identity)
                for invalid in (identity.plus(-1), identity.plus(1), Identity(identity.id + 10**9, identity.epoch)):
                    producer.end(invalid, commit, version, "invalid identity")
            following = producer.end(identity, commit, version)
            producer.end(identity, commit, version, "retry")
            producer.end(identity, not commit, version, "opposite result")
            producer.describe()
            producer.end(following, True, version, "commit without partitions")
            identity = producer.end(following, False, version, "abort without partitions")
            producer.describe()


@case()
def takeover_fences_the_previous_producer(s: Session) -> None:
    topic = s.create_topic()
    for protocol in PROTOCOLS:
        producer = Producer(s, topic, f"v{protocol.end}", protocol)
        zombie = producer.init()
        producer.begin(zombie)
        producer.add_group(zombie)
        producer.commit_offset(zombie, 5)
        identity = producer.init()
        for version in s.versions("Produce"):
            producer.produce(zombie, 1, version=version)
        for version in s.versions("TxnOffsetCommit"):
            producer.commit_offset(zombie, 6, version)
        producer.end(zombie, commit=True)
        producer.end(zombie, commit=False)
        producer.init(zombie)
        producer.begin(identity)
        identity = producer.init(identity, label="aborts its own transaction")
        producer.describe()
        producer.observe_results()


@case()
def stale_init_producer_id_during_a_transaction(s: Session) -> None:
    producer = Producer(s, s.create_topic())
    zombie, identity = producer.init(), producer.init()
    producer.begin(identity)
    producer.init(zombie)
    s.observe("state after a stale InitProducerId", producer.state())


@case()
def recovery_after_a_timeout(s: Session) -> None:
    topic = s.create_topic()
    recoveries = [(protocol, how) for protocol in PROTOCOLS for how in ("init", "abort", "takeover")]
    producers = [Producer(s, topic, f"v{protocol.end}-{how}", protocol) for protocol, how in recoveries]
    identities = [producer.init(timeout_ms=1000) for producer in producers]
    for producer, identity in zip(producers, identities, strict=True):
        producer.add(identity)
    for producer, identity, (_, how) in zip(producers, identities, recoveries, strict=True):
        s.until("the timeout", lambda producer=producer: producer.state() == "CompleteAbort")
        producer.describe()
        producer.add(identity)
        producer.produce(identity, 0)
        producer.commit_offset(identity, 1)
        producer.end(identity, commit=True, label="commit after a timeout")
        if how == "abort":
            producer.end(identity, commit=False)
        elif how == "takeover":
            producer.init()
        producer.init(identity)
        producer.init(identity, label="retry")
        producer.describe()


@case()
def end_txn_on_an_older_connection(s: Session) -> None:
    producer = Producer(s, s.create_topic())
    broker = s.coordinator(producer.id, transactional=True)
    older = producer.coordinator = s.connect(broker)
    identity = producer.init()
    producer.coordinator = s.connect(broker)
    for sequence, label in enumerate(("first transaction", "possibly delayed")):
        producer.begin(identity, sequence)
        fields = {"TransactionalId": producer.id, "Committed": True, **identity.fields()}
        s.send("EndTxn", 4, to=older, label=label, **fields)
        s.send("EndTxn", 4, to=older, retry=RETRY_COORDINATOR, label="retry", **fields)
        s.until("the markers", lambda: producer.state() == "CompleteCommit")
    producer.observe_results()


@case()
def produce_outside_the_transaction(s: Session) -> None:
    producer = Producer(s, s.create_topic(replicas=[(1, 2, 3), (1, 3, 2)]))
    identity = producer.init()
    for version in s.versions("Produce"):
        if version < KIP_890.produce:
            producer.produce(identity, 0, version=version)
        producer.produce_batches({0: producer.records(identity, 0)}, None, version)
        producer.produce(Identity(identity.id + 10**9, 0), 0, version=version)
    producer.add(identity, [0, 1])
    producer.produce_batches({0: producer.records(identity, 0), 1: producer.records(identity.plus(1), 0)}, producer.id)
    producer.produce(identity, 0)
    producer.produce_batches({0: producer.records(identity, 1, transactional=False)}, producer.id)
    producer.end(identity, commit=True)
    producer.produce(identity, 1)
    producer.observe_results()


@case()
def sequence_of_the_first_batch(s: Session) -> None:
    topic = s.create_topic(replicas=[(1, 2, 3), (2, 3, 1), (3, 1, 2)], configs={"max.message.bytes": "500"})
    for protocol in PROTOCOLS:
        producer = Producer(s, topic, f"v{protocol.end}", protocol)
        identity = producer.init()
        producer.produce(identity, 0, version=BEFORE_KIP_890.produce)
        producer.add(identity, [0, 1, 2])
        large = batch([Record(b"x" * 600)], s.now, producer_id=identity.id, producer_epoch=0, sequence=0, transactional=True)
        producer.produce_batches({1: large}, producer.id)
        for partition in (0, 1):
            for sequence in (1, 0, 0, 2, 1):
                producer.produce(identity, sequence, partition)
        producer.produce(identity, 57, 2)
        identity = producer.end(identity, commit=True)
        producer.add(identity)
        for sequence in (5, 2, 0):
            producer.produce(identity, sequence)
        producer.end(identity, commit=False)
        producer.observe_results()


@case()
def offsets_in_transactions(s: Session) -> None:
    topic = s.create_topic()
    for version in s.versions("TxnOffsetCommit"):
        protocol = KIP_890 if version >= KIP_890.commit_offsets else BEFORE_KIP_890
        producer = Producer(s, topic, f"v{version}", protocol)
        zombie, identity = producer.init(), producer.init()
        for offset, commit in ((10, True), (20, False)):
            producer.commit_offset(identity, offset, version)
            producer.add_group(identity)
            producer.commit_offset(identity, offset + 1, version)
            for invalid in (zombie, identity.plus(1), Identity(identity.id + 10**9, 0)):
                producer.commit_offset(invalid, 99, version)
            producer.observe_results()
            identity = producer.end(identity, commit)
        producer.observe_results()


@case()
def describe_producers_on_every_broker(s: Session) -> None:
    topic = s.create_topic(replicas=[(1, 2)])
    producer = Producer(s, topic)
    describe_producers(s, 1, topic.name, [0, 0, 1, -1])
    for name in (s.name("unknown"), "illegal name", ""):
        describe_producers(s, 1, name, [0])
    describe_producers(s, 1, topic.name, [])
    s.send("DescribeProducers", Topics=[])
    identity = producer.init()
    producer.begin(identity)
    for broker in (1, 2, 3):
        describe_producers(s, broker, topic.name, [0])
    producer.end(identity, commit=True)
    for broker in (1, 2):
        describe_producers(s, broker, topic.name, [0])


@case()
def write_txn_markers(s: Session) -> None:
    topic = s.create_topic(replicas=[(1, 2), (1, 2)])
    producer = Producer(s, topic)
    producer.init()
    identity = producer.init()
    producer.begin(identity)

    def marker(sender: Identity, partitions: Sequence[int], epoch: int = 5, name: str = topic.name) -> dict[str, Any]:
        topics = [{"Name": name, "PartitionIndexes": list(partitions)}]
        return {"TransactionResult": False, "Topics": topics, "CoordinatorEpoch": epoch, **sender.fields()}

    for version in s.versions("WriteTxnMarkers"):
        for broker in (2, 3):
            s.send("WriteTxnMarkers", version, to=broker, Markers=[marker(identity, [0])])
        for markers in (
            [],
            [marker(identity, [])],
            [marker(identity, [2, -1]), marker(identity, [0], name=s.name("unknown"))],
            [marker(identity.plus(-1), [0])],
            [marker(identity, [0]), marker(identity, [1])],
            [marker(identity, [0], epoch=4)],
            [marker(identity, [0])],
            [marker(Identity(identity.id + 10**9, 3), [1])],
        ):
            s.send("WriteTxnMarkers", version, to=1, Markers=markers)
    s.send("DescribeProducers", to=1, Topics=[{"Name": topic.name, "PartitionIndexes": [0]}])
    producer.observe_results()


@case()
def marker_epochs_by_transaction_version(s: Session) -> None:
    topic = s.create_topic(replicas=[(1, 2)])
    for transaction_version in (0, 1, 2, 3):
        producer = Producer(s, topic, f"v{transaction_version}")
        producer.init()
        identity = producer.init()
        producer.begin(identity)
        for label, epochs in (("lower epoch", -1), ("same epoch", 0), ("higher epoch", 1), ("retry", 1)):
            marker = {"Topics": [{"Name": topic.name, "PartitionIndexes": [0]}], **identity.plus(epochs).fields()}
            markers = [{**marker, "CoordinatorEpoch": 5, "TransactionVersion": transaction_version}]
            s.send("WriteTxnMarkers", to=1, Markers=markers, label=f"transaction version {transaction_version}, {label}")
    describe_producers(s, 1, topic.name, [0])


@case()
def list_transactions(s: Session) -> None:
    topic = s.create_topic()
    producers = [Producer(s, topic, name) for name in ("empty", "ongoing", "committed", "aborted")]
    identities = [producer.init() for producer in producers]
    for producer, identity in zip(producers[1:], identities[1:], strict=True):
        producer.begin(identity)
    producers[2].end(identities[2], commit=True)
    producers[3].end(identities[3], commit=False)

    def list_all(version: int, label: str, **filters: Any) -> None:
        responses = [s.call("ListTransactions", version, to=broker, retry=RETRY_COORDINATOR, **filters) for broker in (1, 2, 3)]
        own = [state for response in responses for state in response.TransactionStates if s.prefix in state.TransactionalId]
        s.send(
            "ListTransactions", version, label=label, view=lambda response: {**response, "TransactionStates": own}, **filters
        )

    for version in s.versions("ListTransactions"):
        for states in (
            [],
            ["Ongoing"],
            ["Empty", "CompleteAbort", "Dead"],
            ["ongoing", "Odd", "Odd"],
            ["Odd", "CompleteCommit"],
        ):
            list_all(version, f"states {states}", StateFilters=states)
        list_all(version, "producers", ProducerIdFilters=[identities[0].id, identities[2].id, -1])
        for duration in (-5, 0, 3_600_000, 2**62) if version >= 1 else ():
            list_all(version, f"duration {duration}", DurationFilter=duration)
        for pattern in ("", ".*-ongoing", "ongoing", ".*(ted|ty)", "(", "(?=a)") if version >= 2 else ():
            list_all(version, f"pattern {pattern}", TransactionalIdPattern=pattern)
    s.send("DescribeTransactions", TransactionalIds=[])
    producers[1].send("DescribeTransactions", None, "twice", TransactionalIds=[producers[1].id] * 2)
    producers[1].end(identities[1], commit=False)


class RandomProducer:
    """Sends random requests for one transactional id, mostly with its current identity."""

    def __init__(self, s: Session, protocol: Protocol) -> None:
        self.random = s.random
        self.producer = Producer(s, s.create_topic(replicas=[(1, 2, 3), (2, 3, 1)]), protocol=protocol)
        self.identities = [self.producer.init()]
        self.next_sequences: dict[tuple[Identity, int], int] = {}

    def run(self, steps: int) -> None:
        weights = {self.init: 2, self.add: 4, self.produce: 8, self.commit_offset: 3, self.end: 5}
        for action in self.random.choices(list(weights), list(weights.values()), k=steps):
            action(self.identities[-1] if self.random.random() < 0.8 else self.random.choice(self.identities[-3:]))
            self.producer.describe()
        self.init(NO_PRODUCER)
        self.producer.observe_results()

    def adopt(self, identity: Identity) -> None:
        if identity.epoch > self.identities[-1].epoch:
            self.identities.append(identity)

    def init(self, identity: Identity) -> None:
        # A stale identity during a transaction is a deliberate difference, which has a case of its own.
        is_stale = identity != self.identities[-1] and self.producer.state() == "Ongoing"
        self.adopt(self.producer.init(NO_PRODUCER if is_stale or self.random.random() < 0.4 else identity))

    def add(self, identity: Identity) -> None:
        self.producer.add(identity, self.random.choice([[0], [1], [0, 1]]))

    def produce(self, identity: Identity) -> None:
        partition = self.random.randrange(2)
        sequence = self.next_sequences.get((identity, partition), 0) + self.random.choice([0, 0, 0, 0, 1])
        if self.producer.produce(identity, sequence, partition):
            self.next_sequences[identity, partition] = sequence + 1
            if self.random.random() < 0.2:
                self.producer.produce(identity, sequence, partition)

    def commit_offset(self, identity: Identity) -> None:
        if not self.producer.protocol.bumps_epoch and self.random.random() < 0.7:
            self.producer.add_group(identity)
        self.producer.commit_offset(identity, self.random.randrange(1000))

    def end(self, identity: Identity) -> None:
        self.adopt(self.producer.end(identity, commit=self.random.random() < 0.6))


@case(seeds=10)
def random_requests_before_kip_890(s: Session) -> None:
    RandomProducer(s, BEFORE_KIP_890).run(steps=50)


@case(seeds=10)
def random_requests_with_kip_890(s: Session) -> None:
    RandomProducer(s, KIP_890).run(steps=50)
