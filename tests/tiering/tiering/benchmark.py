"""Measures tiered storage on SeaweedFS, each figure as a ratio to a baseline of the same run.

The figures mean something only with optimised programs (`make build`, and TRIMARAN_BIN_DIR) on an idle machine, and with sizes
that take several seconds. The store and its proxy share the machine's cores with the brokers.
"""

import argparse
import contextlib
import os
import random
import statistics
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from confluent_kafka import Consumer, Producer, TopicPartition

from chaos import records
from chaos.records import wait_for
from chaos.waiting import RECOVERY_SECONDS
from launcher import bin_directory, exit_on_sigterm, scratch_directory
from tiering.cluster import Store, TieredCluster, base_offset, local_segments, new_store, run_cluster
from tiering.s3 import BUCKET, REGION, Bucket
from tiering.servers import seaweedfs

MIB = 1 << 20
RECORD_BYTES = 16 << 10
RECORDS_PER_MIB = MIB // RECORD_BYTES
FIRST_BYTE_SECONDS = 0.1
ROUND_SECONDS = 10
PAGE_ENTRIES = 32
# The baseline downloads as many ranges of 1 MiB at once as a broker prefetches.
PARALLEL_DOWNLOADS = 32
# Unlike in the tests, only complete segments are uploaded.
SETTINGS: dict[str, object] = {"remote.log.upload.interval.ms": 300_000, "remote.log.backup.interval.ms": 60_000}
# The proxy shares an interpreter with the producer, so it would slow the producer down.
PRODUCE_URLS = {
    "SeaweedFS": f"s3://{BUCKET}/direct?endpoint=http://{{address}}&region={REGION}",
    "a directory": "file://{directory}/bucket",
}


@contextlib.contextmanager
def deployment(brokers: int = 1, url: str = "") -> Iterator[tuple[TieredCluster, Store]]:
    """Runs a new store and a new cluster, and deletes their data afterwards. A `url` bypasses the proxy."""
    with scratch_directory() as directory, seaweedfs(directory / "store") as bucket, new_store(bucket) as store:
        # This write waits for the end of the server's warm-up.
        bucket.put("warm", b"warm")
        own_url = {"remote.log.storage.url": url.format(address=bucket.address, directory=directory)} if url else {}
        with run_cluster(directory / "cluster", store, brokers, settings=SETTINGS | own_url) as cluster:
            yield cluster, store


def create_topic(cluster: TieredCluster, topic: str, segment_mib: int, is_tiered: bool = True) -> None:
    """Creates a topic of which the brokers keep one or two segments."""
    size = segment_mib * MIB
    retention = {"remote.storage.enable": "true", "local.retention.bytes": size} if is_tiered else {"retention.bytes": size}
    cluster.create_topic(topic, {"segment.bytes": size, **retention})


def produce(cluster: TieredCluster, topic: str, mib: int) -> float:
    """Writes to a topic, and returns the MiB per second."""
    producer = Producer(records.client_settings(cluster.endpoints, {"enable.idempotence": True}))
    record = {"value": random.randbytes(RECORD_BYTES)}
    # The first record waits for the connection and the producer id.
    records.send(producer, topic, [record])
    started = time.monotonic()
    for written in range(0, mib, 64):
        records.send(producer, topic, [record] * (min(64, mib - written) * RECORDS_PER_MIB))
    return mib / (time.monotonic() - started)


def consume(cluster: TieredCluster, topic: str, end: int) -> float:
    """Reads a topic up to the offset `end`, and returns the MiB per second."""
    # By default, librdkafka pauses for a second whenever its queue is full.
    settings = records.client_settings(cluster.endpoints, {"group.id": "unused", "fetch.queue.backoff.ms": 10})
    with contextlib.closing(Consumer(settings)) as consumer:
        consumer.list_topics(topic, RECOVERY_SECONDS)
        started = time.monotonic()
        consumer.assign([TopicPartition(topic, 0, 0)])
        # Each call competes with the proxy's threads for the interpreter, so it takes many records.
        for first in range(0, end, RECORDS_PER_MIB):
            count = min(RECORDS_PER_MIB, end - first)
            assert [it.error() for it in consumer.consume(count, RECOVERY_SECONDS)] == [None] * count
        return end / RECORDS_PER_MIB / (time.monotonic() - started)


def wait_until_trimmed(cluster: TieredCluster, topic: str, segment_mib: int) -> None:
    """Waits until the brokers have at most two segments of a topic, which means that its uploads have caught up."""
    cluster.wait_until_trimmed(topic, 2 * segment_mib * MIB)


def report(name: str, value: float, baseline: float, unit: str, target: str) -> None:
    """Prints one ratio."""
    figures = f"{value:.1f} against {baseline:.1f} {unit}; target {target}; load average {os.getloadavg()[0]:.1f}"
    print(f"{name}: {value / baseline:.2f} ({figures})", flush=True)


def machine_cpu_seconds() -> float:
    """Returns the time that all cores have been busy."""
    user, nice, system, _idle, _io_wait, interrupts, soft_interrupts = map(int, Path("/proc/stat").read_text().split()[1:8])
    return (user + nice + system + interrupts + soft_interrupts) / os.sysconf("SC_CLK_TCK")


def measure_produce(store: str, mib: int, segment_mib: int, rounds: int) -> None:
    """Compares the median produce throughput with and without tiering, in alternating rounds, and prints their costs."""
    samples: dict[str, list[tuple[float, float, float]]] = {"tiered": [], "plain": []}
    with deployment(url=PRODUCE_URLS[store]) as (cluster, _):
        (broker,) = cluster.brokers
        for topic in samples:
            create_topic(cluster, topic, segment_mib, is_tiered=topic == "tiered")
        for _ in range(rounds):
            for topic, results in samples.items():
                broker_before, machine_before = broker.cpu_seconds(), machine_cpu_seconds()
                rate = produce(cluster, topic, mib)
                wait_until_trimmed(cluster, topic, segment_mib)
                own, total = broker.cpu_seconds() - broker_before, machine_cpu_seconds() - machine_before
                results.append((rate, own * 1024 / mib, (total - own) * 1024 / mib))
    tiered, plain = ([statistics.median(column) for column in zip(*it, strict=True)] for it in samples.values())
    report(f"produce, with tiering in {store} to without", tiered[0], plain[0], "MiB/s", "at least 0.90")
    print(f"  CPU-seconds per GiB: the broker {tiered[1]:.1f} against {plain[1]:.1f}", end="")
    print(f", the client and the store {tiered[2]:.1f} against {plain[2]:.1f}", flush=True)


def measure_read(mib: int, segment_mib: int) -> None:
    """Compares one consumer with a parallel download of the same objects through the same proxy."""
    with deployment() as (cluster, store):
        create_topic(cluster, "history", segment_mib)
        produce(cluster, "history", mib + 2 * segment_mib)
        wait_until_trimmed(cluster, "history", segment_mib)
        end = min(local_segments(cluster.brokers[0], "history"))
        sizes = {key: size for key, size in cluster.remote_segments("history").items() if base_offset(key) < end}
        ranges = [(key, range(start, min(start + MIB, size))) for key, size in sizes.items() for start in range(0, size, MIB)]
        store.proxy.delay_seconds, bucket = FIRST_BYTE_SECONDS, Bucket(store.proxy.address)
        started = time.monotonic()
        with ThreadPoolExecutor(PARALLEL_DOWNLOADS) as pool:
            downloaded = sum(pool.map(lambda it: len(bucket.get(*it)), ranges))
        baseline = downloaded / MIB / (time.monotonic() - started)
        report("one consumer to a parallel download", consume(cluster, "history", end), baseline, "MiB/s", "at least 0.70")


def measure_replacement(mib: int, segment_mib: int, rounds: int) -> tuple[float, float]:
    """Returns the median MB of a restarted leader that serves this history, and the median ms to replace a broker's disk."""
    memory, times = [], []
    with deployment(brokers=2) as (cluster, _):
        create_topic(cluster, "history", segment_mib)
        produce(cluster, "history", mib)
        wait_until_trimmed(cluster, "history", segment_mib)
        for _ in range(rounds):
            leader = cluster.leader("history")
            (replaced,) = (broker for broker in cluster.brokers if broker is not leader)
            replaced.terminate()
            replaced.wipe()
            started = time.monotonic()
            replaced.start()
            replaced.wait_until_ready()
            replaced.wait_until("in sync", lambda: len(cluster.partition("history", 0)["isr"]) == 2)
            times.append((time.monotonic() - started) * 1000)
            # Only a leader holds the manifest. The new process has no buffers left from producing.
            leader.terminate()
            assert cluster.leader("history") is replaced and cluster.offsets("history").start == 0
            memory.append(replaced.anonymous_megabytes())
            leader.start()
            leader.wait_until_ready()
            cluster.wait_until_healthy()
    return statistics.median(memory), statistics.median(times)


def transaction_rate(cluster: TieredCluster, seconds: float) -> float:
    """Returns the transactions per second of one producer, each with one record."""
    producer = Producer(records.client_settings(cluster.endpoints, {"transactional.id": "rate", "linger.ms": 0}))
    producer.init_transactions(RECOVERY_SECONDS)
    producer.list_topics("ledger", RECOVERY_SECONDS)
    started = time.monotonic()
    count = 0
    while time.monotonic() < started + seconds:
        producer.begin_transaction()
        producer.produce("ledger", b"entry")
        producer.commit_transaction(RECOVERY_SECONDS)
        count += 1
    return count / (time.monotonic() - started)


def measure_checkpoints(rounds: int) -> None:
    """Compares the transaction rate with one checkpoint in each round and with none, in alternating rounds."""
    with_one, without = [], []
    with deployment(3, PRODUCE_URLS["a directory"]) as (cluster, _), ThreadPoolExecutor(1) as pool:
        cluster.create_topic("ledger", {"remote.storage.enable": "true"}, partitions=12)
        transaction_rate(cluster, ROUND_SECONDS)
        for _ in range(rounds):
            checkpoint = pool.submit(cluster.cli, "backup", "checkpoint")
            with_one.append(transaction_rate(cluster, ROUND_SECONDS))
            assert checkpoint.done() and checkpoint.result()
            without.append(transaction_rate(cluster, ROUND_SECONDS))
    name = f"transactions, with a checkpoint every {ROUND_SECONDS} s to none"
    report(name, statistics.median(with_one), statistics.median(without), "per second", "at least 0.95")


def measure_manifest(segments: int) -> tuple[float, float]:
    """Returns the mean KB of manifest and pages that a further segment causes, and the MB of a restarted leader."""
    with deployment(url=PRODUCE_URLS["a directory"]) as (cluster, _):
        (broker,) = cluster.brokers
        cluster.create_topic("history", {"remote.storage.enable": "true", "segment.bytes": 2000, "local.retention.bytes": 1})
        for _ in range(0, segments, PAGE_ENTRIES):
            cluster.fill("history", PAGE_ENTRIES, batch_bytes=1)
        cluster.cli("backup", "checkpoint")
        (manifest,) = cluster.directory.parent.glob("bucket/topics/*/0/manifest")
        pages = set(manifest.parent.glob("*.page"))
        cluster.fill("history", 1)
        written = 0
        for _ in range(PAGE_ENTRIES):
            before = manifest.read_bytes()
            cluster.fill("history", 1)
            wait_for("the upload", partial(has_changed, manifest, before), True)
            written += manifest.stat().st_size
        written += sum(page.stat().st_size for page in set(manifest.parent.glob("*.page")) - pages)
        cluster.wait_until_trimmed("history")
        broker.terminate()
        broker.start()
        broker.wait_until_ready()
        cluster.cli("backup", "checkpoint")
        return written / PAGE_ENTRIES / 1000, broker.anonymous_megabytes()


def has_changed(path: Path, content: bytes) -> bool:
    """Returns whether a file no longer has this content."""
    return path.read_bytes() != content


def main() -> None:
    parser = argparse.ArgumentParser("tests/tiering/bench", description=__doc__)
    parser.add_argument("--mib", type=int, default=512, help="the MiB of each write and read; default: %(default)s")
    parser.add_argument("--history-mib", type=int, default=128, help="the smaller history; default: %(default)s")
    parser.add_argument("--segment-mib", type=int, default=32, help="segment.bytes and local retention; default: %(default)s")
    parser.add_argument("--rounds", type=int, default=3, help="the samples of each median; default: %(default)s")
    parser.add_argument("--backup", action="store_true", help="measure checkpoints and manifests instead")
    options = parser.parse_args()
    if min(options.mib, options.history_mib) <= 2 * options.segment_mib:
        parser.error("--mib and --history-mib must exceed two segments")
    exit_on_sigterm()
    print(f"Programs in {bin_directory()}, {os.cpu_count()} cores, load average {os.getloadavg()[0]:.1f}", flush=True)
    if options.backup:
        measure_checkpoints(options.rounds)
        few, many = (measure_manifest(segments) for segments in (PAGE_ENTRIES, 100 * PAGE_ENTRIES))
        report("an upload's manifest, 100 times the segments to once", many[0], few[0], "KB", "at most 2")
        report("a leader's memory, 100 times the segments to once", many[1], few[1], "MB", "at most 2")
        return
    for store in PRODUCE_URLS:
        measure_produce(store, options.mib, options.segment_mib, options.rounds)
    measure_read(options.mib, options.segment_mib)
    small, large = (measure_replacement(it * options.history_mib, options.segment_mib, options.rounds) for it in (1, 10))
    report("memory, ten times the history to once", large[0], small[0], "MB", "at most 1.20")
    report("replacement, ten times the history to once", large[1], small[1], "ms", "at most 1.20")


if __name__ == "__main__":
    main()
