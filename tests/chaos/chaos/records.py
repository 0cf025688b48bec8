"""Writes and reads the records and group offsets of one partition, through the Kafka protocol of any cluster."""

import time
from collections.abc import Callable, Iterable, Mapping
from contextlib import closing
from typing import Any, NamedTuple

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

from chaos.client import Endpoints
from chaos.waiting import RECOVERY_SECONDS, Unavailable, retry


class Record(NamedTuple):
    """Everything that a consumer sees of a record."""

    offset: int | None
    key: bytes | None
    value: bytes | None
    timestamp: tuple[int, int]
    headers: Any


def client_settings(endpoints: Endpoints, settings: Mapping[str, Any]) -> dict[str, Any]:
    """Adds the address and the login to a client's settings."""
    return {"bootstrap.servers": endpoints.bootstrap_servers, "log_level": 0, **endpoints.kafka_login, **settings}


def numbered(prefix: str, count: int) -> list[bytes]:
    """Returns distinct values."""
    return [f"{prefix}-{number}".encode() for number in range(count)]


def send(producer: Producer, topic: str, records: Iterable[Mapping[str, Any]], partition: int = 0) -> None:
    """Writes records, given as arguments of `Producer.produce`. Raises `KafkaException` unless all are acknowledged."""
    errors: list[KafkaError | None] = []

    def delivered(error: KafkaError | None, _: Message) -> None:
        errors.append(error)

    for record in records:
        producer.produce(topic, partition=partition, on_delivery=delivered, **record)
    assert producer.flush(RECOVERY_SECONDS) == 0, f"records for {topic} were not acknowledged in time"
    if error := next(filter(None, errors), None):
        raise KafkaException(error)


def write(endpoints: Endpoints, topic: str, values: Iterable[bytes], partition: int = 0, idempotent: bool = False) -> None:
    """Writes values with a new producer. Raises `KafkaException` unless all are acknowledged."""
    producer = Producer(client_settings(endpoints, {"enable.idempotence": idempotent}))
    send(producer, topic, ({"value": value} for value in values), partition)


def read(endpoints: Endpoints, topic: str, partition: int = 0, isolation: str = "read_committed") -> list[Record]:
    """Returns all records of a partition. Raises `Unavailable` if it does not exist."""
    settings = {"group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True, "check.crcs": True}
    records, deadline = [], time.monotonic() + RECOVERY_SECONDS
    with closing(Consumer(client_settings(endpoints, {**settings, "isolation.level": isolation}))) as consumer:
        if partition not in consumer.list_topics(topic, RECOVERY_SECONDS).topics[topic].partitions:
            raise Unavailable(f"{topic}-{partition} does not exist")
        consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING)])
        while (message := poll(consumer, deadline)) is not None:
            records.append(Record(message.offset(), message.key(), message.value(), message.timestamp(), message.headers()))
    return records


def poll(consumer: Consumer, deadline: float) -> Message | None:
    """Returns the next record, or None at the end of the partition."""
    message = consumer.poll(max(deadline - time.monotonic(), 0))
    assert message is not None, "the consumer did not reach the end of the partition in time"
    if (error := message.error()) and error.code() != KafkaError._PARTITION_EOF:
        raise KafkaException(error)
    return None if error else message


def read_values(endpoints: Endpoints, topic: str, partition: int = 0) -> list[bytes | None]:
    """Returns the committed values of a partition."""
    return [record.value for record in read(endpoints, topic, partition)]


def commit(endpoints: Endpoints, group: str, topic: str, offset: int) -> None:
    """Commits a group's offset for the first partition."""

    def attempt() -> None:
        try:
            consumer.commit(offsets=[TopicPartition(topic, 0, offset)], asynchronous=False)
        except KafkaException as error:
            raise Unavailable(str(error)) from error

    with closing(Consumer(client_settings(endpoints, {"group.id": group}))) as consumer:
        retry(f"a commit of {group}", RECOVERY_SECONDS, attempt)


def committed(endpoints: Endpoints, group: str, topic: str) -> int:
    """Returns a group's offset for the first partition, which is negative if there is none."""
    with closing(Consumer(client_settings(endpoints, {"group.id": group}))) as consumer:
        return consumer.committed([TopicPartition(topic, 0)], RECOVERY_SECONDS)[0].offset


def wait_for(goal: str, observe: Callable[[], object], expected: object) -> None:
    """Waits until `observe` returns the expected value."""

    def probe() -> None:
        if (found := observe()) != expected:
            raise Unavailable(f"found {found!r}, expected {expected!r}")

    retry(goal, RECOVERY_SECONDS, probe)
