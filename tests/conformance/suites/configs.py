"""DescribeConfigs, AlterConfigs, IncrementalAlterConfigs and ListConfigResources."""

from collections.abc import Sequence
from typing import Any

from harness import Record, Session, case
from harness.wire import Message

TOPIC, BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP = 2, 4, 8, 16, 32
SET, DELETE, APPEND, SUBTRACT = range(4)
INT_MAX, LONG_MAX = 2**31 - 1, 2**63 - 1
Fields = dict[str, Any]
Change = tuple[str, int, str | None]

# Values at and beyond the bounds of every numeric type and range that a topic setting has.
NUMBERS = [
    *(-LONG_MAX - 1, -INT_MAX - 1, -131_073, -131_072, -3, -2, -1, 0, 1, 3, 4, 9, 10, 17, 18, 22, 23),
    *(1_048_576, INT_MAX - 8, INT_MAX - 7, INT_MAX, INT_MAX + 1, LONG_MAX, LONG_MAX + 1),
]
TEXTS = [
    *("", " ", " +07 ", "1.0", ".5", "0.5d", "1e-4", "1.1", "1s", "0x10", "true", " FALSE", "yes"),
    *("compact", "delete, compact", "delete,delete", "delete,", "Compact", "none", "producer", " lz4", "ZSTD"),
    *("uncompressed", "LogAppendTime", "createtime", "*", "*,", "*,0:1", "0:1, 1:2,", "0:1,0:1", "0:-1", "0 :1"),
]
# Broker settings that Trimaran has, and whose defaults are Kafka's.
BROKER_DEFAULTS = """auto.create.topics.enable broker.rack compression.gzip.level compression.lz4.level compression.type
    compression.zstd.level cordoned.log.dirs delete.topic.enable group.consumer.heartbeat.interval.ms
    group.consumer.session.timeout.ms group.max.session.timeout.ms group.min.session.timeout.ms
    initial.broker.registration.timeout.ms log.cleaner.backoff.ms log.cleaner.delete.retention.ms log.cleaner.enable
    log.cleaner.io.buffer.size log.cleaner.io.max.bytes.per.second log.cleaner.max.compaction.lag.ms
    log.cleaner.min.cleanable.ratio log.cleaner.min.compaction.lag.ms log.cleaner.threads log.cleanup.policy
    log.flush.interval.ms log.index.interval.bytes log.index.size.max.bytes log.local.retention.bytes
    log.local.retention.ms log.message.timestamp.after.max.ms log.message.timestamp.before.max.ms
    log.message.timestamp.type log.remote.copy.lag.bytes log.remote.copy.lag.ms log.retention.bytes log.retention.hours
    log.retention.minutes log.roll.hours log.roll.jitter.hours log.segment.bytes log.segment.delete.delay.ms
    max.decompressed.message.bytes min.insync.replicas node.id broker.id num.partitions default.replication.factor
    offset.metadata.max.bytes offsets.retention.minutes offsets.topic.num.partitions offsets.topic.replication.factor
    offsets.topic.segment.bytes producer.id.expiration.ms replica.fetch.wait.max.ms request.timeout.ms
    transaction.max.timeout.ms transaction.state.log.min.isr transaction.state.log.num.partitions
    transaction.state.log.replication.factor transaction.state.log.segment.bytes transactional.id.expiration.ms
    unclean.leader.election.enable""".split()  # noqa: SIM905
# A dynamic broker setting that no other case depends on.
HARMLESS, HARMLESS_ON_TOPIC = "log.segment.delete.delay.ms", "file.delete.delay.ms"


def resource(kind: int, name: str, keys: Sequence[str] | None = None) -> Fields:
    return {"ResourceType": kind, "ResourceName": name, "ConfigurationKeys": keys}


def configs_by_name(response: Message) -> Fields:
    """Keys each resource's settings by name, so that a mismatch names the setting."""
    results = []
    for result in response.Results:
        configs = {config.Name: dict(config) for config in result.Configs}
        # The harness configures this default on Kafka, so its sources differ.
        for field in ("ConfigSource", "Synonyms"):
            configs.get("min.insync.replicas", {}).pop(field, None)
        results.append({**result, "Configs": configs})
    return {**response, "Results": results}


def describe(s: Session, label: str, *resources: Fields, version: int | None = None, **fields: Any) -> None:
    s.send("DescribeConfigs", version, label=label, view=configs_by_name, Resources=resources, **fields)


def own_values(s: Session, topic: str) -> dict[str, str]:
    (result,) = s.call("DescribeConfigs", Resources=[resource(TOPIC, topic)]).Results
    return {config.Name: config.Value for config in result.Configs if config.ConfigSource == 1}


def changes_of(kind: int, name: str, *changes: Change) -> Fields:
    configs = [{"Name": key, "ConfigOperation": operation, "Value": value} for key, operation, value in changes]
    return {"ResourceType": kind, "ResourceName": name, "Configs": configs}


def settings_of(kind: int, name: str, *settings: tuple[str, str | None]) -> Fields:
    return {"ResourceType": kind, "ResourceName": name, "Configs": [{"Name": k, "Value": v} for k, v in settings]}


def observe_own_values(s: Session, label: str, topic: str) -> None:
    """Records the topic's own settings once the earlier changes have reached the broker."""
    marker = str(1_000_000 + len(s.steps))
    s.call("IncrementalAlterConfigs", Resources=[changes_of(TOPIC, topic, ("segment.ms", SET, marker))])
    s.until("the change", lambda: own_values(s, topic).get("segment.ms") == marker)
    s.observe(label, own_values(s, topic))


@case()
def describe_topic(s: Session) -> None:
    topic = s.create_topic(replicas=[[1]], configs={"retention.bytes": "5000", "remote.log.copy.disable": "TRUE"}).name
    for version in s.versions("DescribeConfigs"):
        describe(s, "all", resource(TOPIC, topic), version=version)
        keys = ["retention.bytes", "no.such.setting", "segment.bytes", "segment.bytes"]
        describe(s, "some", resource(TOPIC, topic, keys), version=version, IncludeSynonyms=True)
    describe(s, "synonyms", resource(TOPIC, topic, []), IncludeSynonyms=True, IncludeDocumentation=True)
    describe(s, "twice", resource(TOPIC, topic, ["retention.ms"]), resource(TOPIC, topic, ["retention.ms"]))


@case()
def describe_invalid_resources(s: Session) -> None:
    describe(s, "no resources")
    describe(s, "topics", *(resource(TOPIC, name) for name in (s.name("unknown"), "", "a b")))
    describe(s, "brokers", *(resource(BROKER, name) for name in ("99", "-1", "one")))
    describe(s, "empty names", *(resource(kind, "") for kind in (BROKER_LOGGER, CLIENT_METRICS, GROUP)))
    for kind in (0, 99):
        describe(s, "unknown type", resource(kind, "name"), ignore=["ResourceType"])


def values_and_types(response: Message) -> Fields:
    (result,) = response.Results
    return {"ErrorCode": result.ErrorCode, **{it.Name: {"Value": it.Value, "Type": it.ConfigType} for it in result.Configs}}


@case(exclusive=True)
def describe_broker_and_group(s: Session) -> None:
    for broker in (1, 2):
        s.send("DescribeConfigs", to=broker, view=values_and_types, Resources=[resource(BROKER, str(broker), BROKER_DEFAULTS)])
    (result,) = s.call("DescribeConfigs", Resources=[resource(BROKER, "1", ["listeners", "advertised.listeners"])]).Results
    (node,) = (it for it in s.call("Metadata", Topics=[]).Brokers if it.NodeId == 1)
    s.observe("listeners", {it.Name: it.Value == f"PLAINTEXT://{node.Host}:{node.Port}" for it in result.Configs})
    s.send("DescribeConfigs", label="other broker", view=values_and_types, Resources=[resource(BROKER, "2", ["no.such"])])
    keys = ["consumer.session.timeout.ms", "consumer.heartbeat.interval.ms"]
    s.send("DescribeConfigs", label="group", view=values_and_types, Resources=[resource(GROUP, s.name("group"), keys)])


@case()
def accepted_topic_values(s: Session) -> None:
    """Tries every value on every setting that the cluster lists, so that a missing setting is a mismatch too."""
    topic = s.create_topic(replicas=[[1]]).name
    (result,) = s.call("DescribeConfigs", Resources=[resource(TOPIC, topic)]).Results
    values = [*map(str, NUMBERS), *TEXTS]
    for name in sorted([config.Name for config in result.Configs] + ["internal.segment.bytes"]):
        topics = [
            {"Name": s.name(str(index)), "NumPartitions": 1, "ReplicationFactor": 1, "Configs": [{"Name": name, "Value": it}]}
            for index, it in enumerate(values)
        ]
        response = s.call("CreateTopics", 4, Topics=topics, timeoutMs=30_000, validateOnly=True)
        codes = {created.Name: created.ErrorCode for created in response.Topics}
        s.observe(name, {f"'{value}'": codes[s.name(str(index))] for index, value in enumerate(values)})


@case()
def values_that_only_one_side_accepts(s: Session) -> None:
    topic = s.create_topic(replicas=[[1]]).name
    for label, name, value in (
        ("small segment", "segment.bytes", "8192"),
        ("removed setting", "message.downconversion.enable", "true"),
        ("not a decimal", "min.cleanable.dirty.ratio", "NaN"),
        ("not a decimal", "min.cleanable.dirty.ratio", "0x1p-1"),
    ):
        changes = changes_of(TOPIC, topic, (name, SET, value))
        s.send("IncrementalAlterConfigs", label=label, Resources=[changes], ValidateOnly=True)


@case()
def values_are_normalised(s: Session) -> None:
    topic = s.create_topic(replicas=[[1]]).name
    for name, values in {
        "cleanup.policy": ["", " delete , compact", "compact,compact"],
        "compression.gzip.level": ["+05"],
        "leader.replication.throttled.replicas": ["0:1, 0:1,", " * ", ""],
        "min.cleanable.dirty.ratio": ["1", "0", ".25f", "0.0001", "0.00025", "1e-3"],
        "preallocate": [" True"],
        "retention.ms": [" 007 "],
    }.items():
        for value in values:
            s.send("IncrementalAlterConfigs", Resources=[changes_of(TOPIC, topic, (name, SET, value))])
            observe_own_values(s, f"{name}={value}", topic)


@case()
def empty_cleanup_policy(s: Session) -> None:
    topic = s.create_topic(replicas=[[1]], configs={"cleanup.policy": ""})
    s.produce(topic, [Record(b"no key"), Record(b"no key")])
    s.send("DeleteRecords", Topics=[{"Name": topic.name, "Partitions": [{"Offset": 1}]}], TimeoutMs=30_000)


@case()
def alter_replaces_all_settings(s: Session) -> None:
    topic = s.create_topic(replicas=[[1]], configs={"retention.ms": "5000"}).name
    for version in s.versions("AlterConfigs"):
        valid = settings_of(TOPIC, topic, ("retention.bytes", str(version)), ("local.retention.ms", "1"))
        # Kafka never responds to an AlterConfigs request that lists a resource twice, so no request does.
        requests = {
            "valid": [valid],
            "invalid value": [settings_of(TOPIC, topic, ("flush.ms", "1"), ("retention.ms", "-2"))],
            "unknown setting": [settings_of(TOPIC, topic, ("no.such", "1"))],
            "null": [settings_of(TOPIC, topic, ("retention.ms", None)), settings_of(TOPIC, s.name("u"), ("flush.ms", None))],
            "duplicate setting": [settings_of(TOPIC, topic, ("flush.ms", "1"), ("flush.ms", "1"))],
            "invalid topics": [settings_of(TOPIC, name) for name in (s.name("unknown"), "", "a b")],
            "invalid brokers": [settings_of(BROKER, name) for name in ("99", "one")],
            "invalid types": [settings_of(kind, "1") for kind in (BROKER_LOGGER, 99)],
            "no resources": [],
        }
        for label, resources in requests.items():
            s.send("AlterConfigs", version, label=label, Resources=resources)
        s.send("AlterConfigs", version, label="validate only", Resources=[settings_of(TOPIC, topic)], ValidateOnly=True)
        observe_own_values(s, "replaced", topic)
    s.send("AlterConfigs", label="reset", Resources=[settings_of(TOPIC, topic)])
    observe_own_values(s, "reset", topic)


@case()
def incremental_changes(s: Session) -> None:
    topic = s.create_topic(replicas=[[1]], configs={"retention.ms": "5000"}).name
    replicas = "follower.replication.throttled.replicas"
    steps: list[list[Change]] = [
        [("flush.ms", SET, "7"), ("retention.ms", DELETE, "ignored")],
        [("no.such", DELETE, None), ("log.retention.ms", DELETE, None)],
        [("cleanup.policy", APPEND, "compact,")],
        [("cleanup.policy", APPEND, "delete,compact")],
        [("cleanup.policy", APPEND, "other")],
        [("cleanup.policy", SUBTRACT, "compact,other,delete")],
        [("cleanup.policy", APPEND, "compact"), ("retention.ms", SET, "x")],
        [("cleanup.policy", DELETE, None), (replicas, APPEND, "0:1,0:2,0:1")],
        [("cleanup.policy", SUBTRACT, "delete"), (replicas, SUBTRACT, "0:1")],
        [("min.compaction.lag.ms", SET, "9")],
        [("max.compaction.lag.ms", SET, "8")],
    ]
    for number, changes in enumerate(steps):
        version = s.versions("IncrementalAlterConfigs")[number % 2]
        s.send("IncrementalAlterConfigs", version, label=f"step {number}", Resources=[changes_of(TOPIC, topic, *changes)])
        observe_own_values(s, f"step {number}", topic)
    s.send("IncrementalAlterConfigs", Resources=[changes_of(TOPIC, topic, ("flush.ms", SET, "9"))], ValidateOnly=True)
    observe_own_values(s, "validate only", topic)


@case()
def invalid_incremental_changes(s: Session) -> None:
    topic = s.create_topic(replicas=[[1]]).name
    valid: Change = ("flush.ms", SET, "1")
    replicas = "leader.replication.throttled.replicas"
    longest = ("0:1," * 8192)[:-1]
    full = s.create_topic("full", [[1]], {replicas: longest}).name
    requests = {
        "no changes": [changes_of(TOPIC, topic)],
        "append to a number": [changes_of(TOPIC, topic, ("retention.ms", APPEND, "1"))],
        "subtract from an unknown setting": [changes_of(TOPIC, topic, ("no.such", SUBTRACT, "1"))],
        "set null": [changes_of(TOPIC, topic, ("flush.ms", SET, None))],
        "append null": [changes_of(TOPIC, topic, ("cleanup.policy", APPEND, None))],
        "longest value": [changes_of(TOPIC, topic, (replicas, SET, longest))],
        "duplicate setting": [changes_of(TOPIC, topic, valid, ("flush.ms", DELETE, None))],
        "duplicate resource": [changes_of(TOPIC, topic, valid)] * 2,
        "invalid topics": [changes_of(TOPIC, name, valid) for name in (s.name("unknown"), "", "a b")],
        "invalid brokers": [changes_of(BROKER, name, (HARMLESS, SET, "1")) for name in ("99", "-1", "one")],
        "invalid types": [changes_of(kind, "name", valid) for kind in (0, 99)],
        "group": [changes_of(GROUP, s.name("group"), ("consumer.session.timeout.ms", SET, "50000"))],
        "logger": [changes_of(BROKER_LOGGER, "1", ("root", SET, "INFO"))],
    }
    broker_changes: dict[str, Change] = {
        "invalid broker value": (HARMLESS, SET, "soon"),
        "read-only": ("auto.create.topics.enable", SET, "false"),
        "append to a broker number": (HARMLESS, APPEND, "1"),
        "append to a broker list": ("log.cleanup.policy", APPEND, "compact"),
        "unknown operation": (HARMLESS, 9, "1"),
        "delete what is not set": ("retention.ms", DELETE, None),
        "unlimited rate": ("log.cleaner.io.max.bytes.per.second", SET, "1.7976931348623157E308"),
        "local retention": ("log.local.retention.ms", SET, "1000"),
        "unknown broker setting": ("no.such", SET, "1"),
    }
    for label, change in broker_changes.items():
        requests[f"cluster: {label}"] = [changes_of(BROKER, "", change)]
        requests[f"broker: {label}"] = [changes_of(BROKER, "1", change)]
    requests["appended value is too long"] = [changes_of(TOPIC, full, (replicas, APPEND, "0:2"))]
    requests["broker: minimum ISR"] = [changes_of(BROKER, "1", ("min.insync.replicas", SET, "1"))]
    for label, resources in requests.items():
        s.send("IncrementalAlterConfigs", label=label, Resources=resources, ValidateOnly=True)


@case(exclusive=True)
def precedence_of_defaults(s: Session) -> None:
    topic = s.create_topic(replicas=[[1]]).name
    resources = [resource(TOPIC, topic, [HARMLESS_ON_TOPIC]), *(resource(BROKER, name, [HARMLESS]) for name in ("1", ""))]

    def change(kind: int, name: str, key: str, value: str | None, expected: str) -> None:
        s.send("IncrementalAlterConfigs", Resources=[changes_of(kind, name, (key, SET if value else DELETE, value))])
        s.until(
            "the change", lambda: s.call("DescribeConfigs", Resources=resources[:1]).Results[0].Configs[0].Value == expected
        )
        describe(s, f"{name}: {value}", *resources, IncludeSynonyms=True)

    try:
        change(BROKER, "", HARMLESS, "60001", "60001")
        inheriting = {"Name": s.name("new"), "NumPartitions": 1, "ReplicationFactor": 1}
        (created,) = s.call("CreateTopics", Topics=[inheriting], timeoutMs=30_000, validateOnly=True).Topics
        s.observe("inherited by a new topic", [it for it in created.Configs if it.Name == HARMLESS_ON_TOPIC])
        change(BROKER, "1", HARMLESS, "60002", "60002")
        change(TOPIC, topic, HARMLESS_ON_TOPIC, "60003", "60003")
        change(TOPIC, topic, HARMLESS_ON_TOPIC, None, "60002")
        change(BROKER, "1", HARMLESS, None, "60001")
        change(BROKER, "", HARMLESS, None, "60000")
    finally:
        s.call("IncrementalAlterConfigs", Resources=[changes_of(BROKER, it, (HARMLESS, DELETE, None)) for it in ("", "1")])


@case()
def list_resources(s: Session) -> None:
    s.create_topic(replicas=[[1]])

    def of_this_case(response: Message) -> Fields:
        listed = [it for it in response.ConfigResources if s.prefix in it.ResourceName or it.ResourceName.isdigit()]
        return {**response, "ConfigResources": listed}

    s.send("ListConfigResources", 0, view=of_this_case)
    for types in ([TOPIC], [BROKER], [BROKER, TOPIC, TOPIC], [GROUP, CLIENT_METRICS], [TOPIC, 99], [0]):
        s.send("ListConfigResources", 1, label=str(types), view=of_this_case, ResourceTypes=types)
    for types in ([], [BROKER_LOGGER]):
        s.send("ListConfigResources", 1, label="logger", view=of_this_case, ResourceTypes=types)
