"""A worker of `/v1/groups` shares its group with a Kafka consumer."""

import contextlib
from typing import Any

import httpx
import pytest
from confluent_kafka import Consumer, KafkaException, TopicPartition

from launcher import DevCluster
from support.wait import wait_until

pytestmark = pytest.mark.short


def test_worker_continues_after_a_late_commit_of_a_kafka_consumer(cluster: DevCluster, topic: str) -> None:
    def receive(receipt: str | None) -> Any:
        body = {"topic": topic, "member": "worker", "acknowledge": receipt, "max_records": 2, "lease_ms": 600_000}
        response = httpx.post(f"{cluster.urls[0]}/v1/groups/{topic}/receive", json=body, timeout=60, trust_env=False)
        assert response.is_success, response.text
        return response.json()

    def commit() -> object:
        # The commit fails if a heartbeat changes the member's epoch at the same time.
        with contextlib.suppress(KafkaException):
            return consumer.commit(offsets=[TopicPartition(topic, 0, 6)], asynchronous=False)
        return None

    cluster.cli("topic", "create", f"{topic}-other", "--partitions=1")
    cluster.cli("produce", topic, stdin="\n".join(map(str, range(10))))
    settings = {"group.id": topic, "group.protocol": "consumer", "enable.auto.commit": False}
    consumer = Consumer({"bootstrap.servers": cluster.bootstrap_servers, **settings})
    consumer.subscribe([f"{topic}-other"])
    wait_until("the consumer has joined", lambda: consumer.poll(0.1) or consumer.assignment())
    first = receive(None)
    assert [record["value"] for record in first["records"]] == [0, 1]
    # As in Kafka, a member may commit an offset in a partition that it does not have.
    wait_until("the commit succeeds", commit)
    assert [record["value"] for record in receive(first["receipt"])["records"]] == [6, 7]
    consumer.close()
