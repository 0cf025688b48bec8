"""The soak test: a long trial with many threads, many partitions and little memory, in which no node restarts."""

import json
import logging
import subprocess
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial

from chaos import bulk_clients, resources, topics
from chaos.bulk_clients import BulkTopic
from chaos.client import Client
from chaos.cluster import BROKERS, REPLICATION_FACTOR, Node
from chaos.history import SECOND
from chaos.options import Options
from chaos.read_back import read_replica
from chaos.trial import Trial, main
from chaos.verdict import Verdict
from chaos.waiting import RECOVERY_SECONDS, Unavailable, retry

# The nodes size their caches for this much memory. Nothing enforces it.
MEMORY_KIB = 128 * 1024
NETWORK_THREADS = 16
WIDE = BulkTopic("wide", partitions=2000, record_bytes=8192, records_per_second=45)
ARCHIVE = BulkTopic("archive", partitions=BROKERS, record_bytes=32768, records_per_second=5)
# Reads of this topic are large and miss the tail cache, so they use the read buffers.
LONG = BulkTopic("long", partitions=1, record_bytes=32768, records_per_second=3)
BULK_TOPICS = [WIDE, ARCHIVE, LONG]
# Each record has a request of its own, whose buffer is much larger than the record.
SMALL = BulkTopic("small", partitions=12, record_bytes=16, records_per_second=120)
TIERING = ["remote.storage.enable=true", "local.retention.ms=30000", "file.delete.delay.ms=1000"]
BROKER_SETTINGS = {
    "num.network.threads": NETWORK_THREADS,
    "broker.session.timeout.ms": 30_000,
    "replica.lag.time.max.ms": 30_000,
    "log.journal.bytes": "16MiB",
    "group.consumer.heartbeat.interval.ms": 3000,
    "group.consumer.session.timeout.ms": 15_000,
    "log.scrub.interval.ms": 300_000,
    "log.retention.check.interval.ms": 10_000,
    "log.dir.min.free.percent": 0,
    "remote.log.cache.bytes": "4MiB",
    "remote.log.upload.interval.ms": 10_000,
}
# Each of these counters must rise during the measurement.
REQUIRED_ACTIVITY = [
    *(f'cache_evictions_total{{cache="{cache}"}}' for cache in ("tails", "open_files", "read_buffers", "remote")),
    "remote_uploaded_bytes_total",
    "remote_downloaded_bytes_total",
    "log_cleaner_passes",
]
SAMPLE_SECONDS = 3
SECONDS_BETWEEN_FAULTS = 15

log = logging.getLogger(__name__)


class Soak(Trial):
    """A trial that also checks that the caches evict, and that the nodes' resources level off."""

    def __init__(self, settings: Options) -> None:
        bucket = settings.directory / "data/bucket"
        bucket.mkdir(parents=True)
        # This fails outside the trial's own namespaces, so the mount below cannot affect the machine.
        super().__init__(settings, {**BROKER_SETTINGS, "remote.log.storage.url": bucket.as_uri()})
        meminfo = settings.directory / "config/meminfo"
        meminfo.write_text(f"MemTotal: {MEMORY_KIB} kB\n")
        subprocess.run(["mount", "--no-mtab", "--bind", meminfo, "/proc/meminfo"], check=True)
        self._is_measuring = False
        self._usage: dict[str, list[resources.Usage]] = {node.name: [] for node in self._cluster.nodes}
        self._metrics: dict[str, dict[str, float]] = {node.name: {} for node in self._cluster.nodes}
        self._activity: Counter[str] = Counter()
        for topic in BULK_TOPICS:
            for body in (bulk_clients.produce, bulk_clients.read_over_http, bulk_clients.read_over_kafka):
                self._workloads.add(f"{topic.name}-{body.__name__}", partial(body, topic=topic))
        self._workloads.add(f"{SMALL.name}-produce", partial(bulk_clients.produce_singly, topic=SMALL))
        for node in self._cluster.nodes:
            self._workloads.add(f"{node.name}-monitor", partial(self._monitor, node))

    def _monitor(self, node: Node, client: Client) -> None:
        with (self._options.directory / f"logs/{node.name}.usage.jsonl").open("w", buffering=1) as output:
            while client.pause(SAMPLE_SECONDS):
                with suppress(Unavailable):
                    self._metrics[node.name] = resources.read_metrics(node.http_address)
                    usage = resources.measure(node, node.role, self._metrics[node.name])
                    print(json.dumps({"second": client.history.now() // SECOND, **usage}), file=output)
                    if self._is_measuring:
                        self._usage[node.name].append(usage)

    def _total_activity(self) -> Counter[str]:
        totals: Counter[str] = Counter()
        for metrics in self._metrics.values():
            totals.update({name: int(metrics.get(f"trimaran_broker_{name}", 0)) for name in REQUIRED_ACTIVITY})
        return totals

    def _create_topics(self) -> None:
        create = partial(topics.create_topic, self._cluster, self._history)
        for topic in [*topics.TOPICS, topics.DEAD_LETTERS]:
            cleanup = topics.COMPACTION if topic == topics.COMPACTED else TIERING
            create(topic, topics.PARTITIONS, ["segment.ms=10000", *cleanup])
        create(ARCHIVE.name, ARCHIVE.partitions, ["segment.ms=10000", *TIERING])
        create(LONG.name, LONG.partitions, ["segment.bytes=1048576"])
        create(SMALL.name, SMALL.partitions, [])
        create(WIDE.name, WIDE.partitions, [])
        self._cluster.wait_until_healthy()

    def _check_warm(self) -> None:
        self._cluster.check_alive()
        if self._workloads.failures:
            return
        if not all(self._history.acked_end(WIDE.name, partition) for partition in range(WIDE.partitions)):
            raise Unavailable(f"some partitions of {WIDE.name} are empty")
        if idle := [name for name, count in self._total_activity().items() if not count]:
            raise Unavailable(f"these counters are zero: {', '.join(idle)}")

    def _inject_faults(self) -> None:
        log.info("waiting for the caches to fill")
        retry("the caches to fill", 2 * RECOVERY_SECONDS, self._check_warm)
        log.info("measuring from second %d", self._history.now() // SECOND)
        before = self._total_activity()
        self._is_measuring = True
        super()._inject_faults()
        self._is_measuring = False
        self._activity = self._total_activity() - before

    def _run_round(self) -> None:
        super()._run_round()
        time.sleep(SECONDS_BETWEEN_FAULTS)

    def _read_back(self) -> None:
        super()._read_back()
        log.info("reading the bulk topics")
        with ThreadPoolExecutor(BROKERS) as pool:
            for topic in [*BULK_TOPICS, SMALL]:
                list(pool.map(partial(self._read_partition, topic), range(topic.partitions)))
        for partition in range(WIDE.partitions):
            retry("identical replicas", RECOVERY_SECONDS, partial(self._compare_replicas, f"{WIDE.name}-{partition}"))

    def _read_partition(self, topic: BulkTopic, partition: int) -> None:
        broker = self._cluster.brokers[partition % BROKERS]
        read_replica(self._history, broker, topic.name, partition, self._history.acked_end(topic.name, partition))

    def _compare_replicas(self, name: str) -> None:
        """Compares the files of a partition with one segment. Electing thousands of replicas in turn would take hours."""
        segments = [segment for broker in self._cluster.brokers for segment in broker.data.glob(f"logs/{name}/*.log")]
        # A segment may end with preallocated zeros.
        contents = {segment.read_bytes().rstrip(b"\0") for segment in segments}
        if len(segments) < REPLICATION_FACTOR or len(contents) > 1:
            raise Unavailable(f"{name} has {len(segments)} segments with {len(contents)} different contents")

    def _judge(self, verdict: Verdict) -> None:
        super()._judge(verdict)
        for name in REQUIRED_ACTIVITY:
            verdict.measurements.append(f"{name} rose by {self._activity[name]}")
            if not self._activity[name]:
                verdict.shortfalls.append(f"{name} did not rise")
        for broker in self._cluster.brokers:
            threads = sum("network_thread_busy_seconds" in name for name in self._metrics[broker.name])
            if threads != NETWORK_THREADS:
                verdict.shortfalls.append(f"{broker.name} reported {threads} network threads")
        if (count := min(map(len, self._usage.values()))) < resources.SAMPLES_MIN:
            verdict.shortfalls.append(f"a node was measured only {count} times")
            return
        trends = {name: resources.trends(samples) for name, samples in self._usage.items()}
        # The active controller holds more than the others, and a fault can move that role.
        of_controllers = [trend for node in self._cluster.controllers for trend in trends[node.name]]
        for node in self._cluster.nodes:
            peers = of_controllers if node.role == "controller" else []
            verdict.measurements.append(f"{node.name}, by quarter: {'; '.join(map(str, trends[node.name]))}")
            verdict.failures += [
                f"{node.name} keeps growing: {trend}" for trend in trends[node.name] if trend.is_growing(peers)
            ]


if __name__ == "__main__":
    main(Soak)
