"""The main scenario: a tiered topic survives kills and an outage of the store, and then the loss of all disks."""

import gc
import json
import logging
import os
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import KafkaException

from chaos import records
from chaos.client import Client
from chaos.history import History, Operation, observed_record
from chaos.kafka_clients import RecordingConsumer, RecordingProducer
from chaos.read_back import read_offsets, read_replica, read_replicas
from chaos.records import Record, numbered
from chaos.topics import CLASSIC_GROUP, COMPACTED, COPIES, COPY_GROUP, EVENTS, PARTITIONS, QUEUE_GROUP, TOPICS
from chaos.verdict import anomalies
from chaos.waiting import RECOVERY_SECONDS, retry
from chaos.workloads import Workloads, running
from tiering.cluster import SEGMENT_BYTES, TIERED, Store, TieredCluster, local_segments, restore, run_cluster
from tiering.guide import Guide, Section

CLIENTS = {
    "kafka-producer-0": Operation.KAFKA_PRODUCE,
    "compacted-producer": Operation.COMPACTED_PRODUCE,
    "copier": Operation.TRANSACTION_COMMIT,
    "classic-member-0": Operation.CLASSIC_COMMIT,
}
WRITES = [Operation.KAFKA_PRODUCE, Operation.COMPACTED_PRODUCE]
GROUPS = [CLASSIC_GROUP, COPY_GROUP]
# A topic without tiered storage, whose records the backup lacks.
LOCAL = "local"
TOPIC_SETTINGS: dict[str, Any] = {
    EVENTS: TIERED,
    # Transactions span the small segments of this topic, which leave the brokers by their age.
    COPIES: {"remote.storage.enable": "true", "segment.ms": 1000, "segment.bytes": 32768, "local.retention.ms": 1000},
    COMPACTED: {"cleanup.policy": "compact", "segment.ms": 2000, "min.cleanable.dirty.ratio": 0.01},
}
# The records that one burst adds to each partition of `EVENTS`. Three bursts are more than ten times its local retention.
BURST_RECORDS = 550
USER = "billing"

log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Contents:
    """What clients see in a cluster."""

    # The records by topic, partition and isolation level.
    logs: dict[tuple[str, int, str], list[Record]]
    compacted: dict[bytes | None, bytes]
    group_offsets: dict[str, dict[int, int]]
    queue_offsets: dict[int, int]
    metadata: dict[str, Any]


@pytest.mark.parametrize("store", [pytest.param("seaweedfs", marks=pytest.mark.short), "minio"], indirect=True)
def test_records_survive_kills_an_outage_and_the_loss_of_all_disks(tmp_path: Path, store: Store) -> None:
    history = History(tmp_path / "history.jsonl")
    with run_cluster(tmp_path / "old", store, brokers=3, secured=True) as old:
        client = Client(old.endpoints, history, random.Random(1), threading.Event())
        set_up(old, history)
        run_through_faults(old, store, client)
        # Replaced producers are in reference cycles, and would keep reconnecting until they are collected.
        gc.collect()
        check_local_segments_are_deleted(old)
        log.info("reading everything back")
        old.cli("queue", "receive", QUEUE_GROUP, EVENTS, "--max-records=25", "--acknowledge")
        # A complete backup also means that no transaction is open.
        status = old.wait_for_backup(TOPICS)
        before = read_contents(old)
        check_history(old, client, before)
        check_status(status, before)
        assert EVENTS in Guide(old).run(Section.CHECK)
        # These records are acknowledged, but the backup never gets them.
        store.proxy.is_down = True
        records.write(old.endpoints, EVENTS, numbered("lost", 10))
        old.destroy()
    store.proxy.is_down = False

    with run_cluster(tmp_path / "new", store, brokers=2, secured=True) as new:
        new.wait_for_problem(f"belongs to cluster {status['contents']['cluster']}")
        downloads = len(store.proxy.exchanges)
        restore(partial(Guide(new).run, Section.RESTORE))
        folder = new.folder(EVENTS)
        # The restore does not download the history. The queue may read its oldest records.
        downloaded = sum(
            it.response_bytes for it in store.proxy.exchanges[downloads:] if it.path.endswith(".segment") and folder in it.path
        )
        assert downloaded < sum(new.remote_segments(EVENTS).values()) / 2
        assert read_contents(new) == before
        assert records.read(new.endpoints, LOCAL) == []
        check_restored_cluster_works(new, before)


def set_up(cluster: TieredCluster, history: History) -> None:
    """Creates the topics, and one of everything else that a backup contains."""
    for topic, settings in TOPIC_SETTINGS.items():
        cluster.create_topic(topic, settings, PARTITIONS)
        history.record("topic", topic=topic, compacted=topic == COMPACTED)
    cluster.create_topic(LOCAL, {})
    records.write(cluster.endpoints, LOCAL, [b"local"])
    cluster.create_user(USER)
    cluster.cli("acl", "add", "--principal", USER, "--consumer", "--topic", EVENTS, "--group", "*")
    cluster.cli("quota", "set", "--for-user", USER, "--fetch", "100MB")
    cluster.cli("queue", "settings", QUEUE_GROUP, "share.auto.offset.reset=earliest")
    for subject, kind in (("first-value", "int"), ("second-value", "string")):
        cluster.cli("schema", "register", subject, "-", "--type=avro", stdin=json.dumps({"type": kind}))


def burst(client: Client) -> None:
    """Writes `BURST_RECORDS` to each partition of `EVENTS`, in batches that are much smaller than a segment."""
    settings = {"compression.type": "none", "batch.size": SEGMENT_BYTES // 4, "delivery.timeout.ms": 0}
    with closing(RecordingProducer(client, settings)) as producer:
        for partition in list(range(PARTITIONS)) * BURST_RECORDS:
            producer.send(EVENTS, partition)
        assert producer.flush(RECOVERY_SECONDS)


def run_through_faults(cluster: TieredCluster, store: Store, client: Client) -> None:
    """Runs the clients while one leader is killed after some uploads, and another during an outage of the store."""
    workloads = Workloads(cluster.endpoints, client.history, client.rng, CLIENTS)
    with closing(RecordingConsumer(client, EVENTS, "readers")) as reader, running(workloads):
        workloads.wait_for_progress([*CLIENTS.values(), Operation.TRANSACTION_ABORT])
        burst(client)
        cluster.wait_until_trimmed(EVENTS)

        log.info("killing a leader")
        (first := cluster.leader(EVENTS)).kill()
        burst(client)
        cluster.wait_until_trimmed(EVENTS)
        first.start()
        first.wait_until_ready()

        log.info("stopping the store")
        store.proxy.is_down = True
        outage_start = cluster.offsets(EVENTS).stop
        # This consumer needs the bucket from its first record on, and loses its leader while it waits.
        reader.assign(dict.fromkeys(range(PARTITIONS), 0))
        burst(client)
        (second := cluster.leader(EVENTS)).kill()
        cluster.leader(EVENTS)
        second.start()
        cluster.wait_for_problem(r"falls behind with its uploads.*[1-9]\d* records are not uploaded")
        workloads.wait_for_progress(WRITES)
        second.wait_until_ready()
        for broker in cluster.brokers:
            assert min(local_segments(broker, EVENTS)) <= outage_start, f"{broker.name} has deleted records without an upload"

        log.info("starting the store")
        store.proxy.is_down = False
        read_acknowledged_records(reader, client.history)
        workloads.wait_for_progress([*CLIENTS.values(), Operation.TRANSACTION_ABORT])
    cluster.wait_until_healthy()


def read_acknowledged_records(reader: RecordingConsumer, history: History) -> None:
    """Polls until the consumer has all records of `EVENTS` that were acknowledged before the call."""
    ends = {partition: history.acked_end(EVENTS, partition) for partition in range(PARTITIONS)}
    deadline = time.monotonic() + RECOVERY_SECONDS
    while any(reader.positions[partition] < end for partition, end in ends.items()):
        assert time.monotonic() < deadline, f"the consumer is at {reader.positions}, not at {ends}"
        reader.poll(0.2)


def check_local_segments_are_deleted(cluster: TieredCluster) -> None:
    """Waits until the disks have little of the tiered topics, so that the following reads must use the bucket."""
    for partition in range(PARTITIONS):
        cluster.wait_until_trimmed(EVENTS, partition=partition)
        cluster.wait_until_trimmed(COPIES, partition=partition)


def read_contents(cluster: TieredCluster) -> Contents:
    """Reads everything from a cluster without running clients."""
    endpoints, partitions = cluster.endpoints, range(PARTITIONS)
    views = [(EVENTS, "read_committed"), (COPIES, "read_committed"), (COPIES, "read_uncommitted")]
    keys = [(topic, partition, isolation) for topic, isolation in views for partition in partitions]
    with ThreadPoolExecutor(len(keys) + PARTITIONS) as pool:
        compacted = pool.map(partial(records.read, endpoints, COMPACTED), partitions)
        logs = dict(zip(keys, pool.map(lambda key: records.read(endpoints, *key), keys), strict=True))
    latest = {record.key: record.value for found in compacted for record in found}
    client = Client(endpoints, History(Path(os.devnull)), random.Random(1), threading.Event())
    group_offsets = {}
    for group in GROUPS:
        with closing(RecordingConsumer(client, EVENTS, group)) as consumer:
            group_offsets[group] = retry(f"the offsets of {group}", RECOVERY_SECONDS, consumer.fetch_offsets)
    commands = ["user list", "acl list", "quota list", "schema list", f"queue settings {QUEUE_GROUP}"]
    return Contents(
        logs=logs,
        compacted={key: value for key, value in latest.items() if value is not None},
        group_offsets=group_offsets,
        queue_offsets={
            it["partition"]: it["start_offset"] for it in cluster.json("queue", "describe", QUEUE_GROUP)["partitions"]
        },
        metadata={
            **{command: cluster.json(*command.split()) for command in commands},
            **{path: cluster.get(path) for path in ("/schemas/ids/1", "/schemas/ids/2")},
            **{topic: cluster.get(f"/v1/topics/{topic}")["topic_id"] for topic in [*TOPICS, LOCAL]},
        },
    )


def check_history(cluster: TieredCluster, client: Client, contents: Contents) -> None:
    """Checks the Kafka reads in `contents`, and HTTP reads of all partitions, against everything that the clients did."""
    history = client.history
    for (topic, partition, isolation), found in contents.logs.items():
        if isolation == "read_committed":
            observed = [observed_record(it.offset or 0, None, json.loads(it.value or "null")) for it in found]
            history.record_read(topic, partition, 0, observed, consumer=history.new_id(), read_committed=True)
    if os.environ.get("TRIMARAN_LONG"):
        read_replicas(cluster, history, TOPICS)
    else:
        for topic in TOPICS:
            for partition in range(PARTITIONS):
                read_replica(history, cluster.leader(topic, partition), topic, partition, history.acked_end(topic, partition))
    read_offsets(client, GROUPS)
    assert anomalies(history) == []
    for partition in range(PARTITIONS):
        offsets = [record.offset for record in contents.logs[EVENTS, partition, "read_committed"]]
        assert offsets == list(range(cluster.offsets(EVENTS, partition).stop))


def check_status(status: Any, contents: Contents) -> None:
    """Checks that `backup status` reports everything, and that no part of `contents` is trivial."""
    topics = {topic["name"]: topic for topic in status["topics"]}
    kinds = {EVENTS: "tiered", COPIES: "tiered", COMPACTED: "copied", LOCAL: "none"}
    assert {name: topic["records"] for name, topic in topics.items()} == kinds
    for it in topics[EVENTS]["partitions"]:
        assert (it["start_offset"], it["end_offset"]) == (0, len(contents.logs[EVENTS, it["partition"], "read_committed"]))
        assert it["bytes"] >= 10 * SEGMENT_BYTES
    counts = {"users": 1, "acls": 3, "quotas": 1, "schemas": 2, "groups": 2, "queues": 1}
    assert {name: status["contents"][name] for name in counts} == counts
    committed, written = (
        sum(len(contents.logs[COPIES, partition, isolation]) for partition in range(PARTITIONS))
        for isolation in ("read_committed", "read_uncommitted")
    )
    assert 0 < committed < written
    assert contents.compacted and sum(contents.queue_offsets.values()) > 0
    assert all(sum(offsets.values()) > 0 for offsets in contents.group_offsets.values())


def check_restored_cluster_works(cluster: TieredCluster, before: Contents) -> None:
    """Checks the old password and ACLs, and that new records follow the restored ones into the bucket."""
    user = cluster.endpoints_of(USER)
    with pytest.raises(KafkaException, match="TOPIC_AUTHORIZATION_FAILED"):
        records.write(user, EVENTS, [b"denied"])
    expected = [record.value for record in before.logs[EVENTS, 0, "read_committed"]]
    expected += cluster.fill(EVENTS, 100)
    cluster.wait_until_trimmed(EVENTS)
    assert records.read_values(user, EVENTS) == expected
    cluster.wait_for_backup(TOPICS)
    Guide(cluster).run(Section.CHECK)
