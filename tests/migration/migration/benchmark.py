"""Measures a mirror and MirrorMaker 2 in one run. Both copy from one Kafka broker to one Trimaran broker.
With --rebalances, compares the cost of a streams group's rebalance on those two brokers instead.

The figures mean something only with optimised programs (`make build`, and TRIMARAN_BIN_DIR) on an idle machine.
"""

import argparse
import contextlib
import os
import random
import re
import statistics
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

from chaos import records
from launcher import Process, bin_directory, exit_on_sigterm, properties, scratch_directory
from migration.kafka import KafkaCluster, java
from migration.rebalance import measure_rebalances
from migration.trimaran import MIRROR, TrimaranCluster, run_trimaran

JVM = ("-Xmx1g",)
RECORD_BYTES = 1000
RECORDS_PER_MEGABYTE = 1_000_000 // RECORD_BYTES
LAG_SAMPLES = 500
MIRROR_MAKER_SETTINGS = {
    "clusters": "kafka,trimaran",
    "kafka->trimaran.enabled": "true",
    "replication.policy.class": "org.apache.kafka.connect.mirror.IdentityReplicationPolicy",
    "replication.factor": 1,
    **{f"{topic}.topic.replication.factor": 1 for topic in ("checkpoints", "heartbeats", "offset-syncs")},
    **{f"{topic}.storage.replication.factor": 1 for topic in ("config", "offset", "status")},
}

# Starts copying the topics that match a pattern, and yields the processes that it needs besides the two clusters.
Copier = Callable[[KafkaCluster, TrimaranCluster, str], contextlib.AbstractContextManager[Sequence[Process]]]


@contextlib.contextmanager
def mirror(kafka: KafkaCluster, trimaran: TrimaranCluster, pattern: str) -> Iterator[Sequence[Process]]:
    """A `Copier` that creates a mirror."""
    trimaran.cli("mirror", "create", MIRROR, "--source", kafka.bootstrap_servers, "--topics", pattern)
    yield []


@contextlib.contextmanager
def mirror_maker(kafka: KafkaCluster, trimaran: TrimaranCluster, pattern: str) -> Iterator[Sequence[Process]]:
    """A `Copier` that runs MirrorMaker 2 with its default batching."""
    config = trimaran.directory / "mm2.properties"
    servers = {
        "kafka.bootstrap.servers": kafka.bootstrap_servers,
        "trimaran.bootstrap.servers": trimaran.endpoints.bootstrap_servers,
    }
    config.write_text(properties({**MIRROR_MAKER_SETTINGS, **servers, "topics": pattern}))
    main_class = "org.apache.kafka.connect.mirror.MirrorMaker"
    command = java("mirror-maker", main_class, config, "--clusters", "trimaran", options=JVM)
    with Process(command, config.with_suffix(".log")) as process:
        process.wait_until("copying", lambda: any(re.fullmatch(pattern, topic) for topic in trimaran.get("/topics")))
        yield [process]


def fill(kafka: KafkaCluster, topic: str, megabytes: int) -> None:
    """Writes records that LZ4 compresses to about half their size."""
    rng = random.Random(1)
    producer = Producer(records.client_settings(kafka.endpoints, {"compression.type": "lz4", "linger.ms": 20}))
    for _ in range(megabytes):
        values = (rng.randbytes(RECORD_BYTES // 2).ljust(RECORD_BYTES) for _ in range(RECORDS_PER_MEGABYTE))
        records.send(producer, topic, ({"value": value} for value in values))


def wait_for_end(trimaran: TrimaranCluster, topic: str, end: int, on_poll: Callable[[], object] = lambda: None) -> None:
    """Waits until the copy has `end` records, for as long as it makes progress."""
    reached = 0

    def has_grown() -> bool:
        nonlocal reached
        on_poll()
        previous, reached = reached, trimaran.get(f"/topics/{topic}/partitions/0/offsets")["end_offset"]
        return bool(reached > previous)

    while reached < end:
        records.wait_for(f"the copy of {topic}", has_grown, True)


def lag_milliseconds(kafka: KafkaCluster, trimaran: TrimaranCluster, topic: str) -> list[float]:
    """Returns the times from a write to Kafka until a consumer of Trimaran has the record, one record at a time."""
    producer = Producer(records.client_settings(kafka.endpoints, {"linger.ms": 0}))
    samples = []
    with contextlib.closing(Consumer(records.client_settings(trimaran.endpoints, {"group.id": "unused"}))) as consumer:
        consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
        records.poll(consumer, time.monotonic() + 60)
        for _ in range(LAG_SAMPLES):
            sent = time.monotonic()
            records.send(producer, topic, [{"value": bytes(RECORD_BYTES)}])
            records.poll(consumer, sent + 60)
            samples.append((time.monotonic() - sent) * 1000)
    return samples


def measure_copy(directory: Path, kafka: KafkaCluster, name: str, copier: Copier, megabytes: int) -> None:
    """Prints the throughput per CPU-second and the lag, after a warm-up of the same size."""
    bulk, trickle = f"{name}-bulk", f"{name}-trickle"
    for topic in (bulk, trickle):
        kafka.create_topic(topic)
    records.write(kafka.endpoints, trickle, [b"first"])
    with run_trimaran(directory / name) as trimaran, copier(kafka, trimaran, f"{name}-.*") as own_processes:
        fill(kafka, bulk, megabytes)
        wait_for_end(trimaran, bulk, megabytes * RECORDS_PER_MEGABYTE)
        processes = [*trimaran.nodes, *own_processes]
        before = sum(it.cpu_seconds() for it in processes)
        fill(kafka, bulk, megabytes)
        wait_for_end(trimaran, bulk, 2 * megabytes * RECORDS_PER_MEGABYTE)
        rate = megabytes / (sum(it.cpu_seconds() for it in processes) - before)
        percentiles = statistics.quantiles(lag_milliseconds(kafka, trimaran, trickle), n=100)
    print(f"{name}: {rate:.1f} MB of values per CPU-second, including the destination's", flush=True)
    print(f"{name}: lag {percentiles[49]:.1f} ms at the median, {percentiles[98]:.1f} ms at the 99th percentile", flush=True)


def measure_memory(directory: Path, kafka: KafkaCluster, megabytes: int) -> None:
    """Prints the broker's peak memory while it copies a backlog."""
    topic = f"backlog-{megabytes}"
    kafka.create_topic(topic)
    fill(kafka, topic, megabytes)
    samples = []
    with run_trimaran(directory / topic) as trimaran, mirror(kafka, trimaran, topic):
        sample = trimaran.brokers[0].anonymous_megabytes
        wait_for_end(trimaran, topic, megabytes * RECORDS_PER_MEGABYTE, lambda: samples.append(sample()))
    print(f"mirror: at most {max(samples):.0f} MB of memory in {len(samples)} samples, backlog {megabytes} MB", flush=True)


def measure_promotion(directory: Path, kafka: KafkaCluster, partitions: int) -> None:
    """Prints the time until idle partitions are writable, which includes the default quiet period."""
    kafka.create_topic("idle", partitions)
    with run_trimaran(directory / "promotion") as trimaran, mirror(kafka, trimaran, "idle"):
        trimaran.wait_for_mirror("a known lag", lambda status: status["topics"] and status["lag_records"] == 0)
        started = time.monotonic()
        trimaran.cli("mirror", "promote", MIRROR, "--yes")
        trimaran.wait_for_state("promoted")
        print(f"mirror: {time.monotonic() - started:.1f} s to promote {partitions} idle partitions", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser("tests/migration/check --benchmark", description=__doc__)
    parser.add_argument("--megabytes", type=int, default=1000, help="the size of the measured copy; default: %(default)s")
    parser.add_argument("--partitions", type=int, default=1000, help="the partitions to promote; default: %(default)s")
    parser.add_argument("--rebalances", action="store_true", help="measure streams groups instead of mirrors")
    options = parser.parse_args()
    exit_on_sigterm()
    print(f"Programs in {bin_directory()}, {os.cpu_count()} cores, load average {os.getloadavg()[0]:.1f}", flush=True)
    with scratch_directory() as directory, KafkaCluster(directory / "kafka", "4.4", jvm=JVM) as kafka:
        kafka.wait_until_ready()
        if options.rebalances:
            measure_rebalances(directory, kafka)
            return
        measure_copy(directory, kafka, "mirror", mirror, options.megabytes)
        measure_copy(directory, kafka, "MirrorMaker", mirror_maker, options.megabytes)
        for megabytes in (options.megabytes, 4 * options.megabytes):
            measure_memory(directory, kafka, megabytes)
        measure_promotion(directory, kafka, options.partitions)


if __name__ == "__main__":
    main()
