"""kafka-python, version 3 and the old 2.0.2. Called as `check` says."""

import json
import logging
import os
import sys
import types

# Version 2.0.2 imports `range` from its copy of six, whose import hook Python no longer calls.
sys.modules["kafka.vendor.six.moves"] = types.SimpleNamespace(range=range)

import kafka
from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer, TopicPartition
from kafka.admin import ConfigResource, ConfigResourceType, NewPartitions, NewTopic


class ExitOnRejection(logging.Handler):
    """The client only logs a failed login during bootstrap and a subscription to a denied topic, and retries both."""

    def emit(self, record: logging.LogRecord) -> None:
        text = self.format(record)
        if "SaslAuthenticationFailedError" in text or "is not authorized for this client" in text:
            print(text, file=sys.stderr, flush=True)
            os._exit(1)


if "CLIENT_SETTINGS" in os.environ:
    logging.getLogger("kafka").addHandler(ExitOnRejection(logging.WARNING))

step, servers, topic = sys.argv[1:4]
count = int(sys.argv[4]) if len(sys.argv) > 4 else 0
common = {"bootstrap_servers": servers.split(",")} | json.loads(os.environ.get("CLIENT_SETTINGS", "{}"))
if token := common.pop("token", None):
    from kafka.net.sasl.oauth import AbstractTokenProvider

    class FixedToken(AbstractTokenProvider):
        def token(self) -> str:
            return token

    common["sasl_oauth_token_provider"] = FixedToken()
copy = f"{topic}-copy"
is_old = kafka.__version__.startswith("2.0.")


def topics():
    admin = KafkaAdminClient(**common)
    admin.create_topics([NewTopic(topic, num_partitions=3, replication_factor=3)])
    assert topic in admin.list_topics()


def retention(admin):
    """Value of the topic's setting."""
    resource = ConfigResource(ConfigResourceType.TOPIC, topic)
    if is_old:
        (answer,) = admin.describe_configs([resource])
        (_, _, _, _, entries) = answer.resources[0]
        return {entry[0]: entry[1] for entry in entries}["retention.ms"]
    answer = admin.describe_configs([resource], config_filter="all")
    (settings,) = next(iter(answer.values())).values()
    return settings["retention.ms"]["value"]


def settings():
    admin = KafkaAdminClient(**common)
    assert retention(admin) == "604800000", retention(admin)
    change = {"retention.ms": "86400000"}
    admin.alter_configs([ConfigResource(ConfigResourceType.TOPIC, topic, change)])
    # The next broker that is asked may hear of the change a little later.
    while retention(admin) != "86400000":
        pass
    admin.create_partitions({topic: NewPartitions(4)})
    assert len(admin.describe_cluster()["brokers"]) == 3
    while len(admin.describe_topics([topic])[0]["partitions"]) != 4:
        pass


def produce():
    # Version 2 gives up with the first broken connection, unless it is told to try again.
    producer = KafkaProducer(acks="all", linger_ms=5, retries=100, **common)
    sent = []
    for line in sys.stdin:
        value = line.strip().encode()
        sent.append(producer.send(topic, value, key=value))
    producer.flush()
    for each in sent:
        each.get(timeout=10)


def read(consumer):
    left = count
    while left > 0:
        for records in consumer.poll(timeout_ms=1000).values():
            for record in records:
                print(record.value.decode(), flush=True)
                left -= 1


def consume():
    consumer = KafkaConsumer(auto_offset_reset="earliest", **common)
    numbers = consumer.partitions_for_topic(topic)
    consumer.assign([TopicPartition(topic, number) for number in numbers])
    read(consumer)
    consumer.close()


def group():
    consumer = KafkaConsumer(
        topic,
        group_id=topic,
        enable_auto_commit=False,
        auto_offset_reset="earliest",
        **common,
    )
    read(consumer)
    consumer.commit()
    consumer.close()


def transactions():
    from kafka import OffsetAndMetadata

    consumer = KafkaConsumer(
        topic, group_id=copy, enable_auto_commit=False, auto_offset_reset="earliest", **common
    )
    producer = KafkaProducer(transactional_id=copy, **common)
    producer.init_transactions()
    left = count
    while left > 0:
        found = consumer.poll(timeout_ms=1000, max_records=min(left, 100))
        records = [record for of_partition in found.values() for record in of_partition]
        if not records:
            continue
        producer.begin_transaction()
        producer.send(copy, b"aborted").get(timeout=10)
        producer.abort_transaction()
        producer.begin_transaction()
        for record in records:
            producer.send(copy, record.value, key=record.key)
        positions = {place: OffsetAndMetadata(consumer.position(place), "", -1) for place in found}
        producer.send_offsets_to_transaction(positions, consumer.group_metadata())
        producer.commit_transaction()
        left -= len(records)
    producer.close()
    consumer.close()


globals()[step]()
