"""Clients that keep the brokers' caches full. Most of their records are large and few, so that the history stays small."""

import itertools
import time
from contextlib import closing, suppress
from dataclasses import dataclass

from chaos.client import Client
from chaos.history import SECOND
from chaos.http_clients import read_page
from chaos.kafka_clients import RecordingConsumer, RecordingProducer
from chaos.waiting import RECOVERY_SECONDS, Unavailable, Violation

BURST_SECONDS_MAX = 40
ASSIGNED_PARTITIONS = 8
RECORDS_PER_ASSIGNMENT = 40
PRODUCER_SETTINGS = {
    "delivery.timeout.ms": 0,
    "topic.metadata.refresh.interval.ms": 30_000,
    "request.timeout.ms": 30_000,
    "socket.timeout.ms": 30_000,
}


@dataclass(frozen=True)
class BulkTopic:
    """A topic, and the size and rate of its records."""

    name: str
    partitions: int
    record_bytes: int
    records_per_second: int


def produce(client: Client, topic: BulkTopic) -> None:
    """Writes to each partition in turn.

    A slow cluster gets fewer and larger bursts. At a lower rate brokers would close idle files, and their return would look
    like a leak.
    """
    partitions = itertools.cycle(range(topic.partitions))
    with closing(RecordingProducer(client, PRODUCER_SETTINGS)) as producer:
        burst_records = topic.partitions
        while not client.stop.is_set():
            began = time.monotonic()
            for partition in itertools.islice(partitions, burst_records):
                producer.send(topic.name, partition, padding=client.rng.randbytes(topic.record_bytes))
            if not producer.flush(RECOVERY_SECONDS):
                raise Violation(f"records for {topic.name} were not acknowledged within {RECOVERY_SECONDS} s")
            client.pause(1)
            burst_records = round(min(time.monotonic() - began, BURST_SECONDS_MAX) * topic.records_per_second)


def produce_singly(client: Client, topic: BulkTopic) -> None:
    """Writes one record to each partition, and waits for them. Every batch therefore has a single record."""
    with closing(RecordingProducer(client, {**PRODUCER_SETTINGS, "linger.ms": 0})) as producer:
        while client.pause(topic.partitions / topic.records_per_second):
            for partition in range(topic.partitions):
                producer.send(topic.name, partition, padding=client.rng.randbytes(topic.record_bytes))
            if not producer.flush(RECOVERY_SECONDS):
                raise Violation(f"records for {topic.name} were not acknowledged within {RECOVERY_SECONDS} s")


def draw_positions(client: Client, topic: BulkTopic, count: int) -> dict[int, int]:
    """Returns the offset of a random acknowledged record for each of at most `count` partitions."""
    partitions = client.rng.choices(range(topic.partitions), k=count)
    ends = {partition: client.history.acked_end(topic.name, partition) for partition in partitions}
    return {partition: client.rng.randrange(end) for partition, end in ends.items() if end > 0}


def read_over_http(client: Client, topic: BulkTopic) -> None:
    """Reads single pages at random positions."""
    history = client.history
    while client.pause(1):
        for partition, offset in draw_positions(client, topic, 1).items():
            with suppress(Unavailable):
                records, _ = read_page(client.rng.choice(client.endpoints.http_servers), topic.name, partition, offset)
                history.record_read(topic.name, partition, offset, records, consumer=history.new_id(), read_committed=True)


def read_over_kafka(client: Client, topic: BulkTopic) -> None:
    """Reads a few records at random positions, each time with a new consumer and another fetch size."""
    history = client.history
    while client.pause(5):
        settings = {"max.partition.fetch.bytes": client.rng.randrange(100_000, 1_000_000), "queued.max.messages.kbytes": 1024}
        with closing(RecordingConsumer(client, topic.name, "readers", settings)) as consumer:
            consumer.assign(draw_positions(client, topic, ASSIGNED_PARTITIONS))
            deadline = history.now() + 5 * SECOND
            remaining = RECORDS_PER_ASSIGNMENT
            while remaining and history.now() < deadline:
                if consumer.poll(0.2):
                    remaining -= 1
