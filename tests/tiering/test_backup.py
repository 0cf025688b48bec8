"""A drill beside a running cluster, an undone mistake, a repair, and the limits on rates."""

import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from confluent_kafka import Consumer, KafkaException, Producer

from chaos import records
from chaos.records import read_values, wait_for
from launcher import bin_directory
from launcher.programs import TIMEOUT_SECONDS, isolated_environment
from tiering.cluster import TIERED, Store, TieredCluster, new_store, run_cluster
from tiering.guide import Guide, Section, rehearsal_steps
from tiering.s3 import ACCESS_KEY, REGION, SECRET_KEY

ORDERS, PAYMENTS = "orders", "payments"
RETENTION = "remote.log.backup.retention.ms=3600000"


@pytest.mark.short
def test_drill_only_reads_the_backup_of_a_running_cluster(tmp_path: Path, cluster: TieredCluster, store: Store) -> None:
    cluster.cli("config", "set", RETENTION)
    cluster.create_topic(ORDERS, TIERED)
    cluster.create_topic(PAYMENTS, {})
    # So many segments need a page.
    orders, payments = cluster.fill(ORDERS, 600), cluster.fill(PAYMENTS, 50)
    records.commit(cluster.endpoints, "billing", PAYMENTS, 20)
    Guide(cluster).run(Section.ALL_TOPICS)
    with new_store(store.bucket) as other, run_cluster(tmp_path / "drill", other) as drill:
        Guide(drill, URL=cluster.location).run(Section.RESTORE)
        requests = [exchange for exchange in other.proxy.exchanges if store.prefix in exchange.path]
        assert {request.method for request in requests} == {"GET"}
        assert any(request.path.endswith(".page") for request in requests)
        assert read_values(drill.endpoints, ORDERS) == orders
        assert read_values(drill.endpoints, PAYMENTS) == payments
        assert records.committed(drill.endpoints, "billing", PAYMENTS) == 20
        assert [exchange for exchange in other.proxy.exchanges if store.prefix in exchange.path] == requests
    orders += cluster.fill(ORDERS, 10)
    cluster.wait_for_backup([ORDERS])
    assert read_values(cluster.endpoints, ORDERS) == orders


def test_rehearsal_of_the_guide_only_reads_the_bucket(tmp_path: Path, cluster: TieredCluster, store: Store) -> None:
    create_data, _name_backup, *steps = rehearsal_steps()
    environment = isolated_environment(tmp_path)
    environment["PATH"] = f"{bin_directory()}:{environment['PATH']}"
    # The rehearsal must not follow this variable to the running cluster.
    environment |= {"TRIMARAN_SERVER": cluster.urls, "AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY}
    # A proxy of its own separates the rehearsal's requests from those of the running cluster.
    with new_store(store.bucket) as other:
        environment["URL"] = f"{cluster.location}?endpoint=http://{other.proxy.address}&region={REGION}"
        environment["PRODUCTION"] = cluster.endpoints.bootstrap_servers
        script = "".join(["trap 'jobs -p | xargs -r kill' EXIT\n", create_data, *steps])
        command = ["timeout", str(TIMEOUT_SECONDS), "bash", "-euxc", script]
        result = subprocess.run(
            command, cwd=tmp_path, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True
        )
        assert result.returncode == 0, result.stdout + result.stderr
        assert {exchange.method for exchange in other.proxy.exchanges} == {"GET"}
    assert "no topics yet" in result.stdout
    assert "Lag: 600 records" in result.stdout
    assert not (tmp_path / "rehearsal").exists()
    cluster.cli("backup", "verify")


def test_deleted_records_are_restored_from_a_repaired_backup(cluster: TieredCluster, store: Store) -> None:
    cluster.cli("config", "set", RETENTION)
    cluster.create_topic(ORDERS, TIERED)
    values = cluster.fill(ORDERS, 600)
    cluster.wait_until_trimmed(ORDERS)
    cluster.wait_for_backup([ORDERS])
    for key in store.bucket.sizes(cluster.folder(ORDERS)):
        if key.endswith((".page", "manifest")):
            store.bucket.delete(key)
    Guide(cluster).run(Section.REPAIR)
    before = cluster.json("backup", "checkpoint")["at"]
    cluster.cli("topic", "delete-records", ORDERS, "--partition=0", "--before=600")
    cluster.cli("backup", "checkpoint")
    Guide(cluster, TIME=str(before)).run(Section.UNDO)
    assert read_values(cluster.endpoints, "orders-restored") == values


def test_uploads_wait_for_the_copy_rate(cluster: TieredCluster) -> None:
    rate = "remote.log.manager.copy.max.bytes.per.second"
    cluster.cli("config", "set", f"{rate}=1")
    cluster.create_topic(ORDERS, TIERED)
    cluster.fill(ORDERS, 200)
    cluster.wait_for_failure("not written yet", "backup", "checkpoint", "--wait=5s")
    assert len(cluster.remote_segments(ORDERS)) <= 1
    cluster.cli("config", "unset", rate)
    cluster.wait_for_backup([ORDERS])


def test_restore_turns_off_a_retention_that_would_delete_most_of_a_page(cluster: TieredCluster) -> None:
    cluster.cli("config", "set", RETENTION)
    cluster.create_topic(ORDERS, {**TIERED, "retention.ms": 3_600_000})
    producer = Producer(records.client_settings(cluster.endpoints, {"batch.size": 4096}))
    # These records expire in 30 seconds, and share their page with newer ones.
    records.send(producer, ORDERS, [{"value": bytes(1000), "timestamp": int(time.time() - 3570) * 1000}] * 350)
    cluster.fill(ORDERS, 250)
    before = cluster.json("backup", "checkpoint")["at"]
    wait_for("the expiry", lambda: cluster.offsets(ORDERS).start > 300, True)
    assert "so it is turned off" in Guide(cluster, TIME=str(before)).run(Section.UNDO)
    assert len(read_values(cluster.endpoints, "orders-restored")) == 600


@pytest.mark.short
def test_running_producer_writes_to_a_restored_copy(cluster: TieredCluster) -> None:
    cluster.cli("config", "set", RETENTION, "remote.log.backup.all.topics=true")
    cluster.create_topic(PAYMENTS, {})
    producer = Producer({"bootstrap.servers": cluster.endpoints.bootstrap_servers, "enable.idempotence": True})

    def write(topic: str, values: list[bytes]) -> None:
        for value in values:
            producer.produce(topic, value, partition=0)
            assert producer.flush(TIMEOUT_SECONDS) == 0

    write(PAYMENTS, [b"1", b"2"])
    cluster.cli("backup", "checkpoint")
    cluster.cli("restore", "--topic", PAYMENTS, "--as", "copy", "--yes")
    write("copy", [b"3", b"4"])
    assert cluster.cli("consume", "copy", "--from", "earliest").split() == ["1", "2", "3", "4"]


@pytest.mark.short
def test_restore_detaches_the_clients_of_the_deleted_topic(cluster: TieredCluster) -> None:
    cluster.cli("config", "set", RETENTION, "remote.log.backup.all.topics=true")
    cluster.create_topic(ORDERS, {})
    cluster.create_topic(PAYMENTS, {})
    old, new = records.numbered("old", 20), records.numbered("new", 30)
    records.write(cluster.endpoints, ORDERS, old[:10])
    consumers = []
    for protocol in "classic", "consumer":
        records.commit(cluster.endpoints, protocol, ORDERS, 5)
        settings = {"group.id": protocol, "group.protocol": protocol, "topic.metadata.refresh.interval.ms": 1000}
        consumers.append(Consumer(records.client_settings(cluster.endpoints, settings)))
    before = cluster.json("backup", "checkpoint")["at"]
    records.write(cluster.endpoints, ORDERS, old[10:])

    def read(consumer: Consumer, values: list[bytes]) -> None:
        missing, deadline = set(values), time.monotonic() + TIMEOUT_SECONDS
        while missing:
            assert time.monotonic() < deadline, missing
            if (message := consumer.poll(0.1)) is not None:
                assert message.value() not in old[:5]
                missing.discard(message.value())

    for consumer in consumers:
        consumer.subscribe([ORDERS])
        read(consumer, old[5:])
    producer = Producer({"bootstrap.servers": cluster.endpoints.bootstrap_servers, "transactional.id": "bank"})
    producer.init_transactions(TIMEOUT_SECONDS)
    producer.begin_transaction()
    for topic in ORDERS, PAYMENTS:
        records.send(producer, topic, [{"value": b"transfer"}])

    cluster.cli("topic", "delete", ORDERS, "--yes")
    # The members join again while the topic is closed.
    with ThreadPoolExecutor(1) as pool:
        restore = pool.submit(cluster.cli, "restore", "--topic", ORDERS, "--at", str(before), "--yes")
        early: list[list[bytes | None]] = [[] for _ in consumers]
        while not restore.done():
            for consumer, values in zip(consumers, early, strict=True):
                values += [message.value() for message in consumer.consume(100, 0.1) if not message.error()]
    output = restore.result()
    assert "transactions are aborted" in output and "'bank'" in output
    with pytest.raises(KafkaException):
        producer.commit_transaction(TIMEOUT_SECONDS)
    assert read_values(cluster.endpoints, PAYMENTS) == []
    records.write(cluster.endpoints, ORDERS, new)
    for consumer, values in zip(consumers, early, strict=True):
        assert set(values) <= set(old[5:10]) | {b"transfer"}
        read(consumer, [value for value in old[5:10] + new if value not in values])
        consumer.close()


def test_compare_reads_the_records_that_production_has_only_in_its_bucket(cluster: TieredCluster) -> None:
    cluster.create_topic(ORDERS, TIERED)
    cluster.fill(ORDERS, 200)
    cluster.wait_until_trimmed(ORDERS)
    cluster.cli("backup", "checkpoint")
    cluster.cli("restore", "--topic", ORDERS, "--as", "copy", "--yes")
    compared = cluster.json("backup", "compare", "--source", cluster.endpoints.bootstrap_servers, "--topic", "copy")
    assert compared["equal_records"] == 200
