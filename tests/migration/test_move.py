"""An application moves from Kafka to Trimaran while brokers on both sides are killed, and its history is checked."""

import json
import logging
from collections.abc import Callable
from contextlib import closing
from functools import partial
from pathlib import Path

import pytest
from confluent_kafka import Consumer, KafkaException, TopicPartition

from chaos import records
from chaos.history import History, Json
from chaos.loopback import password
from chaos.read_back import read_offsets, read_replica, read_replicas
from chaos.topics import CLASSIC_GROUP, COPIES, EVENTS, PARTITIONS, TOPICS
from chaos.verdict import anomalies
from chaos.waiting import RECOVERY_SECONDS
from launcher import CommandError, Node
from migration import security
from migration.application import Application
from migration.guide import Guide, Section
from migration.kafka import KafkaCluster
from migration.trimaran import MIRROR, TrimaranCluster, run_trimaran

log = logging.getLogger(__name__)


@pytest.mark.parametrize(
    ("version", "size", "secured"),
    [
        pytest.param("4.4", 1, True, id="4.4-single-secured", marks=pytest.mark.short),
        pytest.param("2.8", 3, False, id="2.8"),
        pytest.param("3.9", 3, True, id="3.9-secured"),
        pytest.param("4.4", 3, False, id="4.4"),
    ],
)
def test_application_moves_while_brokers_are_killed(tmp_path: Path, version: str, size: int, secured: bool) -> None:
    with (
        KafkaCluster(tmp_path / "kafka", version, size, secured, separate_controller=size == 1) as kafka,
        run_trimaran(tmp_path / "trimaran", controllers=size, brokers=3, secured=secured) as trimaran,
    ):
        kafka.wait_until_ready()
        if secured:
            security.create_users(kafka)
            security.create_acls(kafka)
            security.write_source_config(kafka, trimaran.directory / "source.properties")
        move = Move(kafka, trimaran, Application(kafka, tmp_path))
        move.copy_under_load()
        move.cut_over()
        assert [it for it in anomalies(move.application.history) if not is_in_source(kafka, it)] == []


def test_checker_detects_the_loss_in_a_failover_of_a_lagging_mirror(tmp_path: Path, trimaran: TrimaranCluster) -> None:
    with KafkaCluster(tmp_path / "kafka", "4.4") as kafka:
        kafka.wait_until_ready()
        application = Application(kafka, tmp_path)
        with application.running(kafka.endpoints):
            trimaran.cli("mirror", "create", MIRROR, "--source", kafka.bootstrap_servers)
            wait_until_caught_up(trimaran, application)
            # The first round lowers the offsets to the end of the empty logs, which the checker would call phantom commits.
            records.wait_for("a copied commit", lambda: records.committed(trimaran.endpoints, CLASSIC_GROUP, EVENTS) > 0, True)
            trimaran.cli("mirror", "pause", MIRROR)
            trimaran.wait_for_state("paused")
            # The first of these operations may still be copied by a fetch that began before the pause.
            application.wait_for_progress()
            application.wait_for_progress()
    trimaran.cli("mirror", "failover", MIRROR, "--yes")
    trimaran.wait_for_mirror("writable topics", lambda status: all(it["state"] == "failed-over" for it in status["topics"]))
    read_leaders(trimaran, application.history, min_end=lambda *_: 0)
    read_offsets(application.client(trimaran.endpoints), application.groups)
    checks = {anomaly["check"] for anomaly in anomalies(application.history)}
    assert {"lost-write", "lost-commit"} <= checks
    assert not {"unproven", "hanging-transaction", "aborted-read"} & checks


class Move:
    """The steps of one migration. With a secured source, they are the guide's commands."""

    def __init__(self, kafka: KafkaCluster, trimaran: TrimaranCluster, application: Application) -> None:
        self.kafka = kafka
        self.trimaran = trimaran
        self.application = application
        self.guide = Guide(trimaran, {"KAFKA": kafka.bootstrap_servers})
        self.source = security.application_endpoints(kafka)

    def copy_under_load(self) -> None:
        """Creates the mirror while the application runs on Kafka, and kills every broker of Kafka with one of Trimaran."""
        kafka, trimaran, application = self.kafka, self.trimaran, self.application
        with application.running(self.source):
            if kafka.secured:
                assert security.APPLICATION in self.guide.run(Section.CHECK)
                self.guide.run(Section.CREATE)
            else:
                trimaran.cli("mirror", "create", MIRROR, "--source", kafka.bootstrap_servers)
            wait_until_caught_up(trimaran, application)
            with pytest.raises(CommandError, match="written"):
                trimaran.cli("mirror", "promote", MIRROR, "--yes")
            with pytest.raises(KafkaException, match="POLICY_VIOLATION"):
                records.write(trimaran.endpoints, EVENTS, [b"too early"])
            for node, broker in zip(kafka.brokers, trimaran.brokers, strict=False):
                self._kill(node, broker)
                if len(kafka.brokers) > 1:
                    application.wait_for_progress()
                    wait_until_caught_up(trimaran, application)
                self._restart(node, broker)
                application.wait_for_progress()
            self.guide.run(Section.VERIFY)

    def cut_over(self) -> None:
        """Promotes the mirror while a broker is down, and restarts the application on Trimaran."""
        kafka, trimaran, application = self.kafka, self.trimaran, self.application
        wait_for_transactions(kafka)
        offsets = application.offsets(self.source)
        assert all(offset > 0 for partitions in offsets.values() for offset in partitions.values())
        destination = trimaran.create_user(security.APPLICATION)
        victim = trimaran.brokers[trimaran.partition(EVENTS, 0)["leader"] - 1]
        log.info("killing %s, and promoting", victim.name)
        victim.kill()
        if kafka.secured:
            self.guide.run(Section.CUT_OVER)
        else:
            trimaran.cli("mirror", "promote", MIRROR, "--yes")
        trimaran.wait_for_state("promoted")
        victim.start()
        assert application.offsets(destination) == offsets
        moved_at = application.history.now()
        with application.running(destination):
            for group in application.member_groups:
                records.wait_for(f"{group} to resume", partial(application.first_reads, group, moved_at), offsets[group])
            if kafka.secured:
                self._check_access()
            victim.wait_until_ready()
        log.info("reading the topics back")
        # The short form saves the elections that reading every replica takes.
        if len(kafka.brokers) > 1:
            read_replicas(trimaran, application.history, TOPICS)
        else:
            read_leaders(trimaran, application.history, application.history.acked_end)
        read_offsets(application.client(destination), application.groups)
        self.guide.run(Section.FINISH)

    def _kill(self, node: int, broker: Node) -> None:
        log.info("killing Kafka's broker %d and Trimaran's %s", node, broker.name)
        self.kafka.brokers[node].kill()
        broker.kill()

    def _restart(self, node: int, broker: Node) -> None:
        self.kafka.restart(node)
        broker.start()
        self.kafka.wait_until_ready()
        broker.wait_until_ready()

    def _check_access(self) -> None:
        """The application works through the copied ACLs. The fence stops it in Kafka, and other users have no access."""
        for endpoints in (self.source, self.trimaran.create_user("stranger")):
            with pytest.raises(KafkaException, match="TOPIC_AUTHORIZATION_FAILED"):
                records.write(endpoints, EVENTS, [b"denied"])
        for node in self.trimaran.nodes:
            assert password(security.MIRROR) not in node.read_log()


def wait_until_caught_up(trimaran: TrimaranCluster, application: Application) -> None:
    """Waits until the mirror has every record that has been acknowledged so far."""
    partitions = [(topic, partition) for topic in TOPICS for partition in range(PARTITIONS)]
    for (topic, partition), end in {it: application.history.acked_end(*it) for it in partitions}.items():
        trimaran.wait_until_copied(topic, end, partition)


def is_in_source(kafka: KafkaCluster, anomaly: Json) -> bool:
    """Returns whether Kafka itself serves the same anomaly at the same offsets, which a mirror must then have too.

    During a change of Kafka's leader, librdkafka can send a stored record again with a new epoch. After a restart, a
    late write of an aborted transaction can join the next one, because librdkafka keeps its epoch (KIP-890).
    """
    if anomaly["check"] not in {"duplicate", "aborted-read"}:
        return False
    topic, _, partition = anomaly["subject"].rpartition("-")
    stored = {record.offset: record.value for record in records.read(kafka.endpoints, topic, int(partition))}
    if anomaly["check"] == "aborted-read":
        return int(anomaly["evidence"].split()[1]) in stored
    offsets = json.loads(anomaly["evidence"].partition(" is at offsets ")[2])
    return all(offset in stored and stored[offset] == stored[offsets[0]] for offset in offsets)


def read_leaders(trimaran: TrimaranCluster, history: History, min_end: Callable[[str, int], int]) -> None:
    """Adds the records of every partition to the history, when its end has reached `min_end`."""
    for topic in TOPICS:
        for partition in range(PARTITIONS):
            read_replica(history, trimaran.brokers[0], topic, partition, min_end(topic, partition))


def wait_for_transactions(kafka: KafkaCluster) -> None:
    """Waits for the markers of the last transactions, which a promotion without a fence would count as writes."""

    def ends(isolation: str) -> list[int]:
        settings = records.client_settings(kafka.endpoints, {"group.id": "unused", "isolation.level": isolation})
        with closing(Consumer(settings)) as consumer:
            partitions = [TopicPartition(COPIES, partition) for partition in range(PARTITIONS)]
            return [consumer.get_watermark_offsets(it, RECOVERY_SECONDS)[1] for it in partitions]

    records.wait_for("the end of all transactions", lambda: ends("read_committed") == ends("read_uncommitted"), True)
