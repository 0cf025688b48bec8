"""Kafka's command-line tools and Trimaran's scripts of the same names: their standard output and exit statuses."""

import re
import uuid

from harness import Message, Record, Session, Topic, batch, case, error_codes

from .group_clients import ConsumerMember, Group, offsets
from .scripts_runner import Scripts
from .security_setup import wait_for_broker


def wait_for_metadata(s: Session) -> None:
    """Waits until all brokers have applied the earlier changes, which precede a new topic in the metadata log."""
    s.create_topic(f"marker-{uuid.uuid4().hex}", replicas=[(1,)])


def sorted_lines(text: str) -> list[str]:
    """For output that Kafka prints in the order of a hash table."""
    return sorted(text.split("\n"))


def sorted_configs(text: str) -> list[str]:
    """Sorts the settings in the summary of each topic, and the lines."""
    return sorted_lines(re.sub(r"(?<=\tConfigs: ).*", lambda found: ",".join(sorted(found[0].split(","))), text))


def without_synonyms(text: str) -> list[str]:
    """Keeps the first synonym of each setting. The others are the broker's, which the suite `configs` compares."""
    return re.sub(r"(synonyms=\{.*?), [A-Z_]+:.*", r"\1}", text).split("\n")


def acl_entries(text: str) -> list[str]:
    """Prefixes each line with the headings above it, and sorts the lines, because Kafka prints sets."""
    lines, principal, resource = [], "", ""
    for line in text.split("\n"):
        if line.startswith("ACLs for principal"):
            principal = line
        elif "ACLs for resource" in line:
            resource = line
        lines.append(f"{principal} | {resource} | {line.strip()}" if "\t" in line else line)
    return sorted(lines)


def filled_topic(s: Session, suffix: str = "t", partitions: int = 2) -> Topic:
    """Creates a topic whose partition N has N + 2 records, one second apart."""
    topic = s.create_topic(suffix, replicas=[(1 + index % 3,) for index in range(partitions)])
    for index in range(partitions):
        records = [Record(b"v%d" % n, b"k%d" % n, [(b"h", b"%d" % n)], timestamp_delta=1000 * n) for n in range(index + 2)]
        s.produce(topic, records, index)
    return topic


def stored_batches(s: Session, topic: Topic, offset: int, count: int) -> list[Message]:
    """Returns the batches from `offset` on, or none while they have fewer than `count` records."""
    partitions = [{"Partition": 0, "FetchOffset": offset, "PartitionMaxBytes": 1 << 20}]
    response = s.call("Fetch", to=topic.leader(), Topics=[{"TopicId": topic.id, "Partitions": partitions}])
    batches = [] if any(error_codes(response)) else response.Responses[0].Partitions[0].Records
    return batches if sum(len(found.Entries) for found in batches) >= count else []


@case()
def topics(s: Session) -> None:
    scripts = Scripts(s)
    create = (
        "topics --create --topic @-a --replica-assignment 1:2,2:3 --config min.insync.replicas=2 --config retention.ms=9000000"
    )
    scripts.compare(create)
    scripts.compare(create, status=1)
    scripts.compare(f"{create} --if-not-exists")
    scripts.compare("topics --create --topic @-b.c --replica-assignment 3:1:2 --config min.insync.replicas=2")
    wait_for_metadata(s)
    scripts.compare("topics --alter --topic @-a --partitions 3 --replica-assignment 1:2,2:3,3:1")
    wait_for_metadata(s)
    scripts.compare("topics --list --topic '@-a, @-b.*'")
    for option in ["", "--topics-with-overrides", "--at-min-isr-partitions", "--under-min-isr-partitions"]:
        scripts.compare(f"topics --describe --topic '@-[ab].*' {option}", view=sorted_configs)
    output = scripts.compare("topics --describe --topic @-a --partition-size-limit-per-response 1", view=sorted_configs)
    topic_id = re.search(r"TopicId: (\S+)", output)[1]
    scripts.compare(f"topics --describe --topic-id={topic_id}", view=sorted_configs)
    scripts.compare("topics --delete --topic @-a")
    wait_for_metadata(s)
    scripts.compare("topics --describe --topic @-a", status=1)
    scripts.compare("topics --delete --topic @-a --if-exists")


@case(slow=True)
def topics_errors(s: Session) -> None:
    scripts = Scripts(s)
    s.create_topic("a")
    scripts.compare("topics --describe --topic-id=bm8tc3VjaC10b3BpYy1pZA", status=1)
    scripts.compare("topics --describe --topic-id=bm8tc3VjaC10b3BpYy1pZA --if-exists")
    scripts.compare("topics --list --topic @-missing")
    scripts.compare("topics --alter --topic @-missing --partitions 2", status=1)
    scripts.rejects(
        "topics --describe --if-exists",
        "topics --describe --topics-with-overrides --at-min-isr-partitions",
        "topics --list --topics-with-overrides",
        "topics --alter --topic @-a --partitions 1",
        "topics --alter --topic @-a --partitions 3 --replica-assignment 1:2:3,2:3:1",
        "topics --alter --topic @-a --partitions 2 --config retention.ms=9000000",
        "topics --create --topic @-b --replication-factor 4",
        "topics --create --topic @-b --partitions 1 --replica-assignment 1",
        "topics --create --topic @-b --replica-assignment 1:1",
        "topics --create --topic @-b --config unknown=1",
    )


@case()
def get_offsets(s: Session) -> None:
    scripts = Scripts(s)
    filled_topic(s, "a", 3)
    filled_topic(s, "b", 1)
    for options in [
        "--topic '@-.*'",
        "--topic @-a --time earliest --partitions 0,2",
        "--topic-partitions @-a:1-,@-b:0",
    ]:
        scripts.compare(f"get-offsets {options}")
    # Partition 0 has no record that is this recent.
    s.observe("at a timestamp", scripts.run(f"get-offsets --topic @-a --time {s.now + 1500}"))
    scripts.rejects("get-offsets --topic @-missing")


@case(slow=True)
def get_offsets_selection(s: Session) -> None:
    scripts = Scripts(s)
    filled_topic(s, "a", 11)
    for time in [
        "latest",
        "-1",
        "-2",
        "max-timestamp",
        "-3",
        "earliest-local",
        "latest-tiered",
        "earliest-pending-upload",
        "0",
    ]:
        scripts.compare(f"get-offsets --topic @-a --time {time}")
    for selection in ["@-a", "@-a:", "@-a:-2", "@-a:2-4,@-a:3", "@-a:10,"]:
        scripts.compare(f"get-offsets --topic-partitions {selection} --exclude-internal-topics")
    scripts.compare("get-offsets --topic __consumer_offsets --partitions 0", view=lambda text: text.split(":")[:2])
    scripts.rejects(
        "get-offsets --topic __consumer_offsets --exclude-internal-topics",
        "get-offsets --topic @-a --partitions 11",
        "get-offsets --topic @-a --partitions x",
        "get-offsets --topic @-a --time yesterday",
        "get-offsets --topic @-a --topic-partitions @-a",
        "get-offsets --topic-partitions @-a:x",
        "get-offsets --topic '('",
    )


@case()
def configs(s: Session) -> None:
    scripts = Scripts(s)
    s.create_topic("t")
    scripts.compare("configs --alter --topic @-t --add-config 'cleanup.policy=[compact,delete],retention.ms=9000000'")
    scripts.compare("configs --alter --entity-type groups --entity-name @-g --add-config consumer.session.timeout.ms=50000")
    wait_for_metadata(s)
    for entity in ["--entity-type topics --entity-name @-t", "--topic @-missing", "--group @-g", "--group @-missing"]:
        scripts.compare(f"configs --describe {entity}", view=without_synonyms)
    own_group = re.compile(rf"^.* {s.prefix}-g are:\n(?:  .*\n)*", re.MULTILINE)
    scripts.compare("configs --describe --entity-type groups", view=lambda text: without_synonyms(own_group.search(text)[0]))
    scripts.compare("configs --alter --group @-g --delete-config consumer.session.timeout.ms")


@case(slow=True)
def configs_of_other_entities(s: Session) -> None:
    scripts = Scripts(s)
    scripts.compare("configs --alter --client-metrics @-m --add-config-file " + scripts.file("interval.ms=5000\n"))
    wait_for_metadata(s)
    for entity in ["--client-metrics @-m", "--client-metrics @-missing", "--broker 9", "--broker-logger 9"]:
        scripts.compare(f"configs --describe {entity}", view=without_synonyms)
    scripts.compare("configs --describe --broker-logger 2", view=lambda text: re.findall(r"^\S.*|(?<=\n)  root=", text))
    scripts.compare("configs --alter --client-metrics @-m --delete-config interval.ms")
    scripts.rejects(
        "configs --describe --all --topic @-missing",
        "configs --describe --entity-type topics --entity-default",
        "configs --describe --entity-type broker-loggers",
        "configs --describe --entity-type users --entity-type users",
        "configs --describe --entity-type users --client c",
        "configs --describe --broker one",
        "configs --describe",
        "configs --alter --topic @-missing --add-config retention.ms=9000000",
        "configs --alter --entity-type topics --add-config retention.ms=9000000",
        "configs --alter --broker-logger 1 --add-config no.such.logger=DEBUG",
    )


@case(slow=True, secure=True, exclusive=True)
def quotas_and_users(s: Session) -> None:
    scripts = Scripts(s)
    for entity, setting in [
        ("--user @-u", "producer_byte_rate=10485760"),
        ("--user @-u", "SCRAM-SHA-512=[iterations=8192,password=secret]"),
        ("--user @-u --client @-c", "consumer_byte_rate=1024"),
        ("--user @-u --client-defaults", "request_percentage=12.5"),
        ("--entity-type clients --entity-name @-c", "consumer_byte_rate=1024"),
        ("--ip 192.0.2.1", "connection_creation_rate=10"),
        ("--entity-type ips --entity-default", "connection_creation_rate=100000"),
    ]:
        scripts.compare(f"configs --alter {entity} --add-config {setting}")
        wait_for_broker(s)
        scripts.compare(f"configs --describe {entity}")
        delete = f"configs --alter {entity} --delete-config {setting.partition('=')[0]}"
        scripts.compare(delete)
        wait_for_broker(s)
        scripts.rejects(delete)


@case(secure=True)
def acls(s: Session) -> None:
    scripts = Scripts(s)
    for options in [
        "--allow-principal User:@-a --producer --consumer --topic @-orders --group @-g",
        "--deny-principal User:@-b --deny-host 192.0.2.1 --operation Read --topic @-ord --resource-pattern-type prefixed",
    ]:
        scripts.compare(f"acls --add {options}", view=acl_entries)
    wait_for_broker(s)

    def own_entries(text: str) -> list[str]:
        """A match also finds the wildcard ACLs of other cases."""
        return [line for line in acl_entries(text) if s.prefix in line]

    match = "--topic @-orders --resource-pattern-type match"
    scripts.compare("acls --list --topic @-orders", view=acl_entries)
    scripts.compare("acls --list --principal User:@-a --principal User:@-b", view=acl_entries)
    scripts.compare(f"acls --list {match}", view=own_entries)
    scripts.compare("acls --list --topic @-ord --resource-pattern-type any", view=acl_entries)
    scripts.compare(f"acls --remove --force --deny-principal User:@-b --deny-host 192.0.2.1 --operation Read {match}")
    scripts.compare("acls --remove --force --topic @-orders --group @-g --resource-pattern-type any")
    wait_for_broker(s)
    scripts.compare("acls --list --principal User:@-a --principal User:@-b", view=acl_entries)


@case(slow=True, secure=True)
def acls_repeated_and_invalid(s: Session) -> None:
    scripts = Scripts(s)
    rule = "--allow-principal User:@-a --producer --idempotent --topic @-t --transactional-id @-x"
    for action in ["--add", "--add", "--remove --force"]:
        scripts.compare(f"acls {action} {rule}", view=acl_entries)
        wait_for_broker(s)
        scripts.compare("acls --list --principal User:@-a", view=acl_entries)
    scripts.rejects(
        "acls --add --allow-principal User:@-a --topic @-t --resource-pattern-type match",
        "acls --add --allow-principal User:@-a --topic @-t --principal User:@-a",
        "acls --add --allow-principal User:@-a --group @-g --operation Write",
        "acls --add --allow-principal User:@-a --consumer --topic @-t --group @-g --cluster",
        "acls --add --allow-principal nobody --topic @-t",
        "acls --add --topic @-t",
        "acls --list --principal nobody",
        "acls --list --idempotent",
    )


def compare_production(s: Session, scripts: Scripts, topic: Topic, options: str, lines: list[str], status: int = 0) -> None:
    """Records what the producer has appended. How Kafka splits it into batches depends on timing, unless their size is 1."""
    request = [{"Name": topic.name, "Partitions": [{"PartitionIndex": 0, "Timestamp": -1}]}]
    start = s.call("ListOffsets", to=topic.leader(), ReplicaId=-1, Topics=request).Topics[0].Partitions[0].Offset
    scripts.compare(f"console-producer --topic {topic.name} {options}", "".join(f"{line}\n" for line in lines), status=status)
    # A failing producer sends only its first line.
    batches = s.until("the records", lambda: stored_batches(s, topic, start, 1 if status else len(lines)))
    stored = {
        "Entries": [(entry.Key, entry.Value, tuple(entry.Headers)) for found in batches for entry in found.Entries],
        "Attributes": {found.Attributes for found in batches},
        "IsIdempotent": {found.ProducerId >= 0 for found in batches},
        "Batches": len(batches) if "--batch-size 1" in options else None,
    }
    s.observe("stored", stored)


@case()
def console_producer(s: Session) -> None:
    scripts, topic = Scripts(s), s.create_topic(replicas=[(1,)])
    parse = "--property parse.headers=true --property parse.key=true --property null.marker=NULL"
    compare_production(s, scripts, topic, parse, ["a:1,b:NULL\tkey\tvalue", "NULL\tNULL\tNULL", "a:1:2,\t\té\tx"])
    compare_production(s, scripts, topic, "--compression-codec --batch-size 1 --request-required-acks 1", ["a" * 99, "b" * 99])


@case(slow=True)
def console_producer_options(s: Session) -> None:
    scripts, topic = Scripts(s), s.create_topic(replicas=[(1,)])
    for options in [
        *(f"--compression-codec {codec}" for codec in ["none", "gzip", "snappy", "lz4", "zstd"]),
        "--command-property compression.type=gzip",
        "--producer-property enable.idempotence=false",
        "--request-required-acks 0",
        "--command-property acks=1 --request-required-acks all",
        "--message-send-max-retries 0",
        "--sync --timeout 5 --request-timeout-ms 9000 --metadata-expiry-ms 9000 --socket-buffer-size 65536",
    ]:
        compare_production(s, scripts, topic, options, ["value"])
    reader = scripts.file("parse.headers=true\nheaders.delimiter=#\nheaders.separator=[;|]\nheaders.key.separator=>\n")
    compare_production(s, scripts, topic, f"--reader-config {reader} --reader-property ignore.error=true", ["a>1;b|c>#v", "w"])
    for invalid in ["no delimiter", "no separator#v"]:
        compare_production(s, scripts, topic, f"--reader-config {reader}", ["a>1#sent", invalid, "a>1#not sent"], status=1)
    small = s.create_topic("small", replicas=[(1,)], configs={"max.message.bytes": "100"})
    for options, status in [("", 0), ("--sync", 1), ("--sync --request-required-acks 0", 0)]:
        scripts.compare(f"console-producer --topic {small.name} {options}", "x" * 200, status=status)
    invalid_options = [
        "--compression-codec brotli",
        "--batch-size -1",
        "--request-required-acks 2",
        "--request-required-acks 1 --command-property enable.idempotence=true",
        "--reader-property headers.separator=:",
    ]
    scripts.rejects(*(f"console-producer --topic @-t {options}" for options in invalid_options))


@case()
def consumer_and_groups(s: Session) -> None:
    scripts = Scripts(s)
    filled_topic(s)
    columns = " ".join(f"--property print.{name}=true" for name in ["key", "headers", "partition", "offset"])
    scripts.compare(f"console-consumer --topic @-t --group @-g --from-beginning --max-messages 5 {columns}", view=sorted_lines)
    scripts.compare("console-consumer --topic @-t --partition 1 --offset 1 --max-messages 2")
    groups = "consumer-groups --group @-g"
    scripts.compare(f"{groups} --reset-offsets --topic @-t:1 --shift-by -2 --execute")
    scripts.compare(f"{groups} --describe", view=sorted_lines)
    scripts.compare(f"{groups} --delete")


@case(slow=True)
def console_consumer_options(s: Session) -> None:
    scripts = Scripts(s)
    topic = s.create_topic(replicas=[(1,)])
    s.produce(
        topic, batch([Record((-7).to_bytes(8, signed=True), b"key"), Record(b"short"), Record(bytes(8))], s.now, codec="lz4")
    )
    consume = "console-consumer --topic @-t --partition 0 --from-beginning"
    numbers = "--value-deserializer org.apache.kafka.common.serialization.LongDeserializer"
    scripts.compare(f"{consume} --max-messages 3 {numbers}", status=1)
    scripts.compare(f"{consume} --max-messages 3 {numbers} --skip-message-on-error")
    formatter = scripts.file("print.timestamp=true\nprint.key=true\nprint.value=false\nkey.separator=|\nnull.literal=-\n")
    scripts.compare(f"{consume} --max-messages 3 --formatter-config {formatter} --isolation-level read_committed")
    scripts.compare("console-consumer --include '@-[t]' --from-beginning --max-messages 2")
    scripts.compare("console-consumer --topic @-t --partition 0 --timeout-ms 500")
    scripts.rejects(
        "console-consumer --topic @-t --offset 1",
        "console-consumer --topic @-t --partition 0 --group @-g",
        "console-consumer --topic @-t --from-beginning --command-property auto.offset.reset=latest",
        "console-consumer --topic @-t --include @-t",
    )


@case(slow=True)
def consumer_groups_options(s: Session) -> None:
    scripts = Scripts(s)
    filled_topic(s)
    groups = "consumer-groups --group @-g"
    scripts.compare(f"{groups} --reset-offsets --topic @-t --to-offset 1 --execute", view=sorted_lines)
    for destination in [
        "--to-earliest",
        "--to-latest --dry-run",
        "--to-current",
        "--to-offset 99",
        "--by-duration PT1H",
        "--to-datetime 2020-01-01T00:00:00.000",
        "--to-latest --export",
    ]:
        scripts.compare(f"{groups} --reset-offsets --all-topics {destination}", view=sorted_lines)
    scripts.compare(f"{groups} --reset-offsets --execute --from-file " + scripts.file("@-t,1,2\n"))
    for options in ["--offsets", "--verbose", "--members", "--state", "--state --verbose"]:
        scripts.compare(f"{groups} --describe {options}", view=sorted_lines)
    for options in ["", "--state", "--state empty --type classic", "--state stable"]:
        # The width of the columns depends on the groups of other cases.
        own_rows = re.compile(rf"^(?:GROUP|{s.prefix}).*", re.MULTILINE)
        scripts.compare(
            f"consumer-groups --list {options}", view=lambda text, rows=own_rows: " ".join(rows.findall(text)).split()
        )
    scripts.compare(f"{groups} --delete-offsets --topic @-t:0")
    scripts.compare(f"{groups} --describe")
    scripts.compare(f"{groups} --delete")
    scripts.compare(f"{groups} --describe", view=lambda text: text.split("due to")[:1])
    scripts.compare(f"{groups} --delete", view=lambda text: text.split("due to")[:1])
    scripts.rejects(
        "consumer-groups --list --members",
        "consumer-groups --list --state sleeping",
        "consumer-groups --describe",
        f"{groups} --describe --state stable",
        f"{groups} --describe --type",
        f"{groups} --reset-offsets --topic @-t --to-latest --to-earliest",
    )


@case(slow=True)
def consumer_groups_with_a_member(s: Session) -> None:
    scripts, topic, group = Scripts(s), filled_topic(s), Group(s)
    member = ConsumerMember(group, "member", "instance").join(topic.name)
    member.acknowledge()
    group.commit(offsets(topic.name, [1]), epoch=member.epoch, MemberId=member.id, GroupInstanceId=member.instance)
    groups = "consumer-groups --group @-g"
    for options in ["", "--verbose", "--members", "--members --verbose", "--state", "--state --verbose"]:
        scripts.compare(f"{groups} --describe {options}", view=sorted_lines)
    scripts.compare(f"{groups} --reset-offsets --all-topics --to-earliest --execute")
    scripts.compare(f"{groups} --delete", view=lambda text: text.split("due to")[:1])
