"""A Kafka client that produces numbered records until a file appears, and then reads the topic.

Arguments: the client's settings as JSON, the topic, and that file. It prints a line of JSON with the number of acknowledged
records from time to time, and a last one with the result.
"""

import json
import sys
from pathlib import Path
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Message, Producer, TopicPartition

MAX_PENDING = 20

Record = tuple[int | None, int | None, int]


def describe(message: Message) -> Record:
    """Returns the partition, the offset and the number of a record."""
    return message.partition(), message.offset(), int(message.value() or b"")


def produce(settings: dict[str, Any], topic: str, stop: Path) -> tuple[list[Record], list[str]]:
    """Returns the acknowledged records, and the errors of the others."""
    acknowledged: list[Record] = []
    errors: list[str] = []

    def on_delivery(error: KafkaError | None, message: Message) -> None:
        if error:
            errors.append(str(error))
        else:
            acknowledged.append(describe(message))
            if len(acknowledged) % 100 == 0:
                print(json.dumps({"count": len(acknowledged)}), flush=True)

    producer = Producer({**settings, "acks": "all", "enable.idempotence": True, "linger.ms": 50})
    number = 0
    while not stop.exists():
        while len(producer) < MAX_PENDING:
            producer.produce(topic, key=str(number), value=str(number), on_delivery=on_delivery)
            number += 1
        producer.poll(0.1)
    assert producer.flush(120) == 0
    return acknowledged, errors


def consume(settings: dict[str, Any], topic: str) -> list[Record]:
    """Returns all records of the topic."""
    consumer = Consumer({**settings, "group.id": "load", "enable.auto.commit": False, "enable.partition.eof": True})
    unfinished: set[int | None] = set(partitions := consumer.list_topics(topic, timeout=60).topics[topic].partitions)
    consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in partitions])
    records = []
    while unfinished:
        message = consumer.poll(120)
        assert message is not None, f"the partitions {unfinished} did not reach their end"
        if error := message.error():
            assert error.code() == KafkaError._PARTITION_EOF, error
            unfinished.discard(message.partition())
        else:
            records.append(describe(message))
    return records


def main() -> None:
    """Runs the client."""
    settings, topic = json.loads(sys.argv[1]), sys.argv[2]
    acknowledged, errors = produce(settings, topic, Path(sys.argv[3]))
    print(json.dumps({"acknowledged": acknowledged, "errors": errors, "stored": consume(settings, topic)}))


if __name__ == "__main__":
    main()
