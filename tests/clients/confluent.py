"""confluent-kafka, the Python face of librdkafka. Called as `check` says."""

import json
import os
import sys

from confluent_kafka import AcknowledgeType, Consumer, KafkaError, Producer, ShareConsumer, TopicPartition
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewPartitions,
    NewTopic,
)


def exit_on_failed_login(error: KafkaError) -> None:
    """librdkafka retries a failed login indefinitely, and reports it only to this callback."""
    if error.code() == KafkaError._AUTHENTICATION:
        print(repr(error), file=sys.stderr, flush=True)
        # An exception would not end `flush`.
        os._exit(1)


step, servers, topic = sys.argv[1:4]
count = int(sys.argv[4]) if len(sys.argv) > 4 else 0
common = {"bootstrap.servers": servers}
if "CLIENT_SETTINGS" in os.environ:
    common |= json.loads(os.environ["CLIENT_SETTINGS"]) | {"error_cb": exit_on_failed_login}
copy = f"{topic}-copy"


def topics():
    admin = AdminClient(common)
    admin.create_topics([NewTopic(topic, num_partitions=3)])[topic].result()
    assert len(admin.list_topics(timeout=10).topics[topic].partitions) == 3


def settings():
    admin = AdminClient(common)
    resource = ConfigResource(ConfigResource.Type.TOPIC, topic)

    def retention():
        return admin.describe_configs([resource])[resource].result()["retention.ms"]

    assert retention().is_default, retention()
    change = ConfigEntry("retention.ms", "86400000", incremental_operation=AlterConfigOpType.SET)
    wanted = ConfigResource(ConfigResource.Type.TOPIC, topic, incremental_configs=[change])
    admin.incremental_alter_configs([wanted])[wanted].result()
    # The next broker that is asked may hear of the change a little later.
    while (retention().value, retention().is_default) != ("86400000", False):
        pass
    admin.create_partitions([NewPartitions(topic, 4)])[topic].result()
    while len(admin.list_topics(timeout=10).topics[topic].partitions) != 4:
        pass
    assert len(admin.describe_cluster().result().nodes) == 3
    first = TopicPartition(topic, 0, 1)
    assert admin.delete_records([first])[first].result().low_watermark == 1


def produce():
    refused = []
    producer = Producer(common | {"acks": "all"})
    for line in sys.stdin:
        value = line.strip()
        answer = lambda error, _: refused.append(error) if error else None
        producer.produce(topic, value, key=value, on_delivery=answer)
        producer.poll(0)
    producer.flush()
    assert not refused, refused[0]


def read(consumer):
    left = count
    while left > 0:
        message = consumer.poll(1)
        if message is None:
            continue
        assert not message.error(), message.error()
        print(message.value().decode(), flush=True)
        left -= 1


def consume():
    consumer = Consumer(common | {"group.id": "none", "enable.auto.commit": False})
    partitions = consumer.list_topics(topic, timeout=10).topics[topic].partitions
    consumer.assign([TopicPartition(topic, number, 0) for number in partitions])
    read(consumer)
    consumer.close()


def group():
    consumer = Consumer(
        common
        | {"group.id": topic, "enable.auto.commit": False, "auto.offset.reset": "earliest"}
    )
    consumer.subscribe([topic])
    read(consumer)
    consumer.commit(asynchronous=False)
    consumer.close()


def transactions():
    settings = {"group.id": copy, "enable.auto.commit": False, "auto.offset.reset": "earliest"}
    consumer = Consumer(common | settings)
    consumer.subscribe([topic])
    producer = Producer(common | {"transactional.id": copy})
    producer.init_transactions()
    left = count
    while left > 0:
        messages = consumer.consume(min(left, 100), 1)
        if not messages:
            continue
        producer.begin_transaction()
        producer.produce(copy, b"aborted")
        producer.flush()
        producer.abort_transaction()
        producer.begin_transaction()
        for message in messages:
            producer.produce(copy, message.value(), key=message.key())
        positions = consumer.position(consumer.assignment())
        producer.send_offsets_to_transaction(positions, consumer.consumer_group_metadata())
        producer.commit_transaction()
        left -= len(messages)
    consumer.close()


def share() -> None:
    settings = {"group.id": topic, "share.acknowledgement.mode": "explicit"}
    with ShareConsumer(common | settings) as consumer:
        consumer.subscribe([topic])
        left = count
        while left > 0:
            for message in consumer.poll(1):
                assert not message.error(), message.error()
                value, delivery_count = message.value().decode(), message.delivery_count()
                print(value, delivery_count, flush=True)
                if value.endswith("1") and delivery_count == 1:
                    consumer.acknowledge(message, AcknowledgeType.RELEASE)
                else:
                    consumer.acknowledge(message, AcknowledgeType.REJECT if value.endswith("2") else AcknowledgeType.ACCEPT)
                left -= 1
            results = consumer.commit_sync()
            assert not any(results.values()), results


globals()[step]()
