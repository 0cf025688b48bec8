"""`Application`: the chaos test's Kafka clients, which can stop on one cluster and start on another with the same history."""

import contextlib
import json
import random
import threading
from collections.abc import Iterator
from pathlib import Path

from chaos.client import Client, Endpoints
from chaos.history import History, Operation
from chaos.kafka_clients import RecordingConsumer
from chaos.topics import CLASSIC_GROUP, COMPACTED, CONSUMER_GROUP, COPY_GROUP, EVENTS, PARTITIONS, TOPICS
from chaos.waiting import RECOVERY_SECONDS, retry
from chaos.workloads import Workloads, running
from migration.kafka import KafkaCluster

# Each client of the chaos test that the application has, and the operation that proves its progress.
CLIENTS = {
    "kafka-producer-0": Operation.KAFKA_PRODUCE,
    "compacted-producer": Operation.COMPACTED_PRODUCE,
    "copier": Operation.TRANSACTION_COMMIT,
    "copy-reader": Operation.KAFKA_READ,
    "classic-member-0": Operation.CLASSIC_COMMIT,
}
COMPACTION = {"cleanup.policy": "compact", "segment.ms": "2000", "min.cleanable.dirty.ratio": "0.01"}


class Application:
    """Idempotent producers, consumer groups, and a copier that commits and aborts transactions. Creates its topics in Kafka."""

    def __init__(self, kafka: KafkaCluster, directory: Path) -> None:
        self.history = History(directory / "history.jsonl")
        self.member_groups = [CLASSIC_GROUP]
        self._clients = dict(CLIENTS)
        if kafka.version.startswith("4."):
            self.member_groups.append(CONSUMER_GROUP)
            self._clients["consumer-member-0"] = Operation.CONSUMER_COMMIT
        self.groups = [*self.member_groups, COPY_GROUP]
        self._rng = random.Random(1)
        for topic in TOPICS:
            kafka.create_topic(topic, PARTITIONS, COMPACTION if topic == COMPACTED else {})
            self.history.record("topic", topic=topic, compacted=topic == COMPACTED)

    @contextlib.contextmanager
    def running(self, endpoints: Endpoints) -> Iterator[None]:
        """Runs the clients during the block, which begins when they have committed and aborted a transaction."""
        self._workloads = Workloads(endpoints, self.history, self._rng, self._clients)
        with running(self._workloads):
            self._workloads.wait_for_progress([*self._clients.values(), Operation.TRANSACTION_ABORT])
            yield

    def wait_for_progress(self) -> None:
        """Waits until every client has completed a new operation."""
        self._workloads.wait_for_progress(self._clients.values())

    def client(self, endpoints: Endpoints) -> Client:
        """Returns the context for a further client."""
        return Client(endpoints, self.history, self._rng, threading.Event())

    def offsets(self, endpoints: Endpoints) -> dict[str, dict[int, int]]:
        """Returns the committed offsets by group and partition, and adds them to the history."""
        offsets = {}
        for group in self.groups:
            with contextlib.closing(RecordingConsumer(self.client(endpoints), EVENTS, group)) as consumer:
                offsets[group] = retry(f"the offsets of {group}", RECOVERY_SECONDS, consumer.fetch_offsets)
        return offsets

    def first_reads(self, group: str, since: int) -> dict[int, int]:
        """Returns the offset of the first record that a group has received from each partition after a time."""
        first: dict[int, int] = {}
        # The last line may be incomplete.
        for event in map(json.loads, self.history.path.read_text().split("\n")[:-1]):
            if event["type"] == "read" and event.get("group") == group and event["completed"] > since:
                first.setdefault(event["partition"], event["records"][0]["offset"])
        return first
