"""Measures the broker's CPU time for a rebalance of a streams group, in Kafka and in Trimaran."""

import contextlib
import statistics
import subprocess
from collections.abc import Mapping
from pathlib import Path

from confluent_kafka import Consumer, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, ResourceType

from chaos import records
from chaos.client import Endpoints
from launcher import Process
from migration.kafka import REQUEST_SECONDS, KafkaCluster, complete, java
from migration.trimaran import run_trimaran

DRIVER = Path(__file__).with_name("Rebalance.java")
TOPIC = "tasks"
PARTITIONS = 200
GROUP_SIZES = (10, 100)
# Each round lasts long enough for the clock of CPU time, which advances in steps of 10 ms.
MEMBERS_TIMES_REPLACEMENTS = 2_000
WARM_UP_ROUNDS = 3
MEASURED_ROUNDS = 3
# Without these delays, the number of heartbeats does not depend on the broker's speed.
GROUP_SETTINGS = {"streams.assignment.interval.ms": "0", "streams.initial.rebalance.delay.ms": "0"}
# Kafka would otherwise assign tasks on another thread, and need further heartbeats to deliver them.
KAFKA_GROUP_SETTINGS = {**GROUP_SETTINGS, "streams.assignor.offload.enable": "false"}


def milliseconds_per_rebalance(endpoints: Endpoints, broker: Process, members: int, settings: Mapping[str, str]) -> float:
    """Returns the median of the rounds after the warm-up."""
    group = f"members-{members}"
    admin = AdminClient({"bootstrap.servers": endpoints.bootstrap_servers})
    entries = [ConfigEntry(name, value, incremental_operation=AlterConfigOpType.SET) for name, value in settings.items()]
    complete(admin.incremental_alter_configs([ConfigResource(ResourceType.GROUP, group, incremental_configs=entries)]))
    # This request returns when the group's coordinator is ready.
    with contextlib.closing(Consumer(records.client_settings(endpoints, {"group.id": group}))) as consumer:
        consumer.committed([TopicPartition(TOPIC, 0)], REQUEST_SECONDS)
    numbers = (PARTITIONS, members, MEMBERS_TIMES_REPLACEMENTS // members, broker.pid)
    command = java("4.4", DRIVER, endpoints.bootstrap_servers, group, TOPIC, *map(str, numbers))
    rounds = [float(subprocess.check_output(command)) for _ in range(WARM_UP_ROUNDS + MEASURED_ROUNDS)]
    return statistics.median(rounds[WARM_UP_ROUNDS:])


def measure_rebalances(directory: Path, kafka: KafkaCluster) -> None:
    """Prints the figures of both systems for each size of group."""
    kafka.create_topic(TOPIC, PARTITIONS)
    with run_trimaran(directory / "rebalances") as trimaran:
        trimaran.cli("topic", "create", TOPIC, "--partitions", str(PARTITIONS))
        for members in GROUP_SIZES:
            theirs = milliseconds_per_rebalance(kafka.endpoints, kafka.brokers[1], members, KAFKA_GROUP_SETTINGS)
            ours = milliseconds_per_rebalance(trimaran.endpoints, trimaran.brokers[0], members, GROUP_SETTINGS)
            print(f"rebalance of {members} members: {ours:.2f} ms of CPU time, and {theirs:.2f} ms in Kafka", flush=True)
