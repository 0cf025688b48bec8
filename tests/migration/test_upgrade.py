"""Rolling upgrades under the chaos test's load, from the latest release and from one without mirrors."""

import logging
import random
import threading
from contextlib import closing
from pathlib import Path

import pytest

from chaos import queues, topics
from chaos.client import Client, Endpoints
from chaos.history import History
from chaos.kafka_clients import RecordingProducer
from chaos.read_back import read_back, read_replicas
from chaos.verdict import anomalies
from chaos.waiting import RECOVERY_SECONDS
from chaos.workloads import Workloads, running
from launcher import CommandError, Node, bin_directory
from migration.kafka import KafkaCluster
from migration.trimaran import MIRROR, TrimaranCluster, build_latest_release, build_previous, run_trimaran

RELEASE_WITHOUT_MIRRORS = "128e2f41fcfbc030f7b4c3b1cfe2881fabebb9d6"
MIRRORED = "mirrored"

log = logging.getLogger(__name__)


def test_rolling_upgrade_and_rollback_under_load_lose_nothing(tmp_path: Path) -> None:
    previous = build_latest_release()
    history = History(tmp_path / "history.jsonl")
    rng = random.Random(1)
    with run_trimaran(tmp_path / "trimaran", controllers=3, brokers=3, programs=previous) as trimaran:
        client = Client(trimaran.endpoints, history, rng, threading.Event())
        queues.configure(client)
        topics.create(trimaran, history, rng)
        workloads = Workloads(trimaran.endpoints, history, rng)
        with running(workloads):
            workloads.wait_for_progress()
            upgrade_nodes(trimaran, workloads, metadata_version=12)
            for node in trimaran.nodes:
                replace_program(trimaran, workloads, node, previous)
            upgrade_nodes(trimaran, workloads, metadata_version=12)
            trimaran.cli("features", "upgrade", "--metadata-version", "12")
            workloads.wait_for_progress()
        read_back(trimaran, client)
    assert anomalies(history) == []


def test_rolling_upgrade_under_load_enables_mirrors(tmp_path: Path) -> None:
    previous = build_previous(RELEASE_WITHOUT_MIRRORS, "trimaran-broker", "trimaran-controller")
    history, rng = History(tmp_path / "history.jsonl"), random.Random(1)

    def client(endpoints: Endpoints) -> Client:
        return Client(endpoints, history, rng, threading.Event())

    with (
        KafkaCluster(tmp_path / "kafka", "4.4") as kafka,
        run_trimaran(tmp_path / "trimaran", controllers=3, brokers=3, programs=previous) as trimaran,
    ):
        kafka.wait_until_ready()
        kafka.create_topic(MIRRORED, topics.PARTITIONS)
        history.record("topic", topic=MIRRORED)
        write_transaction(client(kafka.endpoints))
        write_mirrored(client(kafka.endpoints))
        queues.configure(client(trimaran.endpoints))
        topics.create(trimaran, history, rng)
        workloads = Workloads(trimaran.endpoints, history, rng)
        create_mirror = ("mirror", "create", MIRROR, "--source", kafka.bootstrap_servers)
        with running(workloads):
            workloads.wait_for_progress()
            upgrade_nodes(trimaran, workloads, metadata_version=10)
            with pytest.raises(CommandError, match="trimaran features upgrade"):
                trimaran.cli(*create_mirror)
            trimaran.cli("features", "upgrade")
            trimaran.cli(*create_mirror)
            write_mirrored(client(kafka.endpoints))
            trimaran.wait_until_copied(MIRRORED, history.acked_end(MIRRORED, 0))
            trimaran.cli("mirror", "promote", MIRROR, "--yes")
            trimaran.wait_for_state("promoted")
            write_mirrored(client(trimaran.endpoints))
            workloads.wait_for_progress()
        read_replicas(trimaran, history, [MIRRORED])
        read_back(trimaran, client(trimaran.endpoints))
    assert anomalies(history) == []


def upgrade_nodes(trimaran: TrimaranCluster, workloads: Workloads, metadata_version: int) -> None:
    """Follows docs/operate/upgrade.md. The roles alternate, so that each works with both releases of the other."""
    for pair in zip(trimaran.brokers, trimaran.controllers, strict=True):
        for node in pair:
            with pytest.raises(CommandError, match="support"):
                trimaran.cli("features", "upgrade", "--metadata-version", str(metadata_version))
            replace_program(trimaran, workloads, node, bin_directory())


def replace_program(trimaran: TrimaranCluster, workloads: Workloads, node: Node, programs: Path) -> None:
    log.info("restarting %s with the programs in %s", node.name, programs)
    node.terminate()
    node.install(programs)
    node.start()
    node.wait_until_ready()
    trimaran.cli("health", "--wait", f"{RECOVERY_SECONDS}s")
    workloads.wait_for_progress()


def write_transaction(client: Client) -> None:
    """Commits a record to every partition of the mirrored topic. The promotion adds further markers in an upgraded cluster."""
    history, transaction = client.history, client.history.new_id()
    with closing(RecordingProducer(client, {"transactional.id": MIRRORED})) as producer:
        producer.producer.init_transactions(RECOVERY_SECONDS)
        producer.producer.begin_transaction()
        for partition in range(topics.PARTITIONS):
            producer.send(MIRRORED, partition, transaction=transaction)
        assert producer.flush(RECOVERY_SECONDS)
        invoked = history.now()
        producer.producer.commit_transaction(RECOVERY_SECONDS)
        fields = {"id": transaction, "instance": producer.id, "outcome": "committed", "shared_epoch": True}
        history.record("transaction", **fields, invoked=invoked, completed=history.now())


def write_mirrored(client: Client) -> None:
    """Writes to every partition of the mirrored topic with a new idempotent producer."""
    ends = [client.history.acked_end(MIRRORED, partition) for partition in range(topics.PARTITIONS)]
    with closing(RecordingProducer(client, {})) as producer:
        for partition in list(range(topics.PARTITIONS)) * 20:
            producer.send(MIRRORED, partition)
        assert producer.flush(RECOVERY_SECONDS)
    assert all(client.history.acked_end(MIRRORED, partition) >= end + 20 for partition, end in enumerate(ends))
