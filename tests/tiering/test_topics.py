"""The life of a tiered topic: its creation, new replicas, deletions, other clients, and a restore of it alone."""

import os
import subprocess
from functools import partial
from pathlib import Path

import pytest
from confluent_kafka import Producer

from chaos import records
from chaos.records import numbered, read_values, wait_for
from chaos.waiting import RECOVERY_SECONDS, retry
from launcher.programs import TIMEOUT_SECONDS
from tiering.cluster import (
    SEGMENT_BYTES,
    TIERED,
    Store,
    TieredCluster,
    base_offset,
    local_segments,
    new_store,
    restore,
    run_cluster,
)
from tiering.guide import PAGES, Guide, Section

# The topics of the guide.
ORDERS, PAYMENTS = "orders", "payments"


@pytest.mark.short
def test_every_command_of_the_guide_has_a_test(tmp_path: Path) -> None:
    assert {section for page in PAGES for section in page.scripts} == set(Section)
    tests = "".join(path.read_text() for path in Path(__file__).parent.glob("test_*.py"))
    assert [section for section in Section if f"Section.{section.name})" not in tests] == []
    # The short form runs only some sections, but it can parse the commands of all.
    for page in PAGES:
        page.parse_commands(tmp_path, OFFSET="0", TIME="0")


def test_existing_topic_enters_and_leaves_the_bucket(cluster: TieredCluster) -> None:
    cluster.create_topic(PAYMENTS, {"segment.bytes": SEGMENT_BYTES})
    values = cluster.fill(PAYMENTS, 200)
    Guide(cluster).run(Section.ENABLE)
    status = cluster.wait_for_backup([ORDERS, PAYMENTS])
    assert [topic["records"] for topic in status["topics"]] == ["tiered", "tiered"]
    cluster.cli("config", "set", "--topic", PAYMENTS, f"local.retention.bytes={SEGMENT_BYTES}")
    cluster.wait_until_trimmed(PAYMENTS)
    assert read_values(cluster.endpoints, PAYMENTS) == values

    Guide(cluster).run(Section.DISABLE)
    wait_for("the deletion of the objects", partial(cluster.remote_segments, PAYMENTS), {})
    local_start = min(local_segments(cluster.brokers[0], PAYMENTS))
    assert read_values(cluster.endpoints, PAYMENTS) == values[local_start:]


def test_only_objects_that_are_read_back_have_no_signed_digest(cluster: TieredCluster, store: Store) -> None:
    cluster.create_topic(ORDERS, TIERED)
    cluster.fill(ORDERS, 100)
    cluster.wait_for_backup([ORDERS])
    exchanges = list(store.proxy.exchanges)
    writes = [it for it in exchanges if it.method == "PUT"]
    assert {(it.path.endswith(".segment"), it.is_content_signed) for it in writes} == {(True, False), (False, True)}
    assert {it.path for it in writes if not it.is_content_signed} <= {it.path for it in exchanges if it.method == "GET"}


def test_many_small_segments_are_read_through_the_smallest_cache(tmp_path: Path, store: Store) -> None:
    # The segments of one full fetch response need more entries than this cache has.
    with run_cluster(tmp_path / "cluster", store, settings={"remote.log.cache.bytes": 4 << 20}) as cluster:
        cluster.create_topic(ORDERS, TIERED)
        values = cluster.fill(ORDERS, 3000)
        cluster.wait_until_trimmed(ORDERS)
        assert read_values(cluster.endpoints, ORDERS) == values


def test_new_replica_copies_only_the_local_tail(tmp_path: Path, store: Store) -> None:
    with run_cluster(tmp_path / "cluster", store, brokers=2) as cluster:
        cluster.create_topic(ORDERS, TIERED, replicas=1)
        values = cluster.fill(ORDERS, 1000)
        cluster.wait_until_trimmed(ORDERS)
        cluster.wait_for_backup([ORDERS])
        # From now on no broker deletes a segment, so the new replica keeps all that it has copied.
        cluster.cli("config", "set", "--topic", ORDERS, "local.retention.bytes=-2")
        old = cluster.leader(ORDERS)
        (new,) = (broker for broker in cluster.brokers if broker is not old)
        before = len(store.proxy.exchanges)
        cluster.cli("reassign", f"{ORDERS}-0", "--to", str(new.id))
        wait_for("the reassignment", partial(cluster.stable_replicas, ORDERS, 0), [new.id])
        assert 0 < sum(local_segments(new, ORDERS).values()) <= 3 * SEGMENT_BYTES
        assert [it for it in store.proxy.exchanges[before:] if it.path.endswith(".segment")] == []
        assert read_values(cluster.endpoints, ORDERS) == values


def test_deleted_records_and_retention_reach_the_bucket(cluster: TieredCluster) -> None:
    cluster.create_topic(ORDERS, TIERED)
    values = cluster.fill(ORDERS, 500)
    cluster.wait_until_trimmed(ORDERS)
    cluster.wait_for_backup([ORDERS])
    keys = list(cluster.remote_segments(ORDERS))
    # The new start is inside the fourth segment, which must stay.
    start = base_offset(keys[3]) + 1
    cluster.cli("topic", "delete-records", ORDERS, "--partition=0", f"--before={start}")
    wait_for("the deletion of three objects", lambda: min(cluster.remote_segments(ORDERS)), keys[3])
    assert read_values(cluster.endpoints, ORDERS) == values[start:]

    limit = 10 * SEGMENT_BYTES
    cluster.cli("config", "set", "--topic", ORDERS, f"retention.bytes={limit}")
    wait_for("retention by size", lambda: sum(cluster.remote_segments(ORDERS).values()) < limit + 2 * SEGMENT_BYTES, True)
    assert sum(cluster.remote_segments(ORDERS).values()) >= limit
    assert read_values(cluster.endpoints, ORDERS) == values[cluster.offsets(ORDERS).start :]

    cluster.cli("config", "set", "--topic", ORDERS, "retention.ms=1")
    wait_for("retention by age", partial(cluster.remote_segments, ORDERS), {})
    wait_for("an empty log", lambda: cluster.offsets(ORDERS).start, len(values))


def test_objects_of_a_deleted_topic_stay_until_it_is_purged(cluster: TieredCluster, store: Store) -> None:
    cluster.create_topic(ORDERS, TIERED)
    values = cluster.fill(ORDERS, 200)
    cluster.wait_until_trimmed(ORDERS)
    cluster.wait_for_backup([ORDERS])
    folder = cluster.folder(ORDERS)
    cluster.cli("topic", "delete", ORDERS)
    assert [topic["state"] for topic in cluster.wait_for_backup([])["topics"]] == ["deleted"]
    cluster.cli("topic", "undelete", ORDERS)
    assert retry("the topic", RECOVERY_SECONDS, partial(read_values, cluster.endpoints, ORDERS)) == values

    cluster.cli("topic", "delete", ORDERS, "--purge")
    wait_for("the deletion of all objects", partial(store.bucket.sizes, folder), {})
    assert cluster.wait_for_backup([])["topics"] == []


def test_mirror_copies_a_tiered_topic_into_another_bucket(tmp_path: Path, cluster: TieredCluster, store: Store) -> None:
    cluster.create_topic(ORDERS, TIERED)
    cluster.create_topic(PAYMENTS, {"remote.storage.enable": "false"})
    values = cluster.fill(ORDERS, 200)
    cluster.fill(PAYMENTS, 10)
    cluster.wait_until_trimmed(ORDERS)
    source = ("--source", cluster.endpoints.bootstrap_servers)
    with new_store(store.bucket) as other, run_cluster(tmp_path / "standby", other) as standby:
        # The source reports only the size of its local segments.
        report = standby.json("mirror", "check", *source)
        orders, payments = report["topics"]
        assert (orders["bytes"], report["required_bytes"]) == (None, None)
        assert payments["bytes"] > 10_000
        assert [it.split(",")[0] for it in report["warnings"] if "tiered" in it] == [f"topic {ORDERS} is tiered"]

        standby.cli("mirror", "create", "standby", *source)
        wait_for("the copy", partial(standby.offsets, ORDERS), range(len(values)))
        standby.cli("config", "set", "--topic", ORDERS, "remote.storage.enable=true", f"local.retention.bytes={SEGMENT_BYTES}")
        standby.wait_until_trimmed(ORDERS)
        standby.cli("mirror", "verify", "standby")
        standby.cli("mirror", "promote", "standby", "--yes")
        assert read_values(standby.endpoints, ORDERS) == values


def test_java_client_reads_and_searches_the_bucket(cluster: TieredCluster) -> None:
    cluster.create_topic(ORDERS, {**TIERED, "retention.ms": -1})
    values = [value.ljust(1000) for value in numbered("order", 200)]
    producer = Producer(records.client_settings(cluster.endpoints, {"batch.size": SEGMENT_BYTES // 4}))
    records.send(producer, ORDERS, ({"value": value, "timestamp": 1000 * (1 + index)} for index, value in enumerate(values)))
    cluster.wait_until_trimmed(ORDERS)
    cluster.wait_for_backup([ORDERS])
    # Without further uploads, the last tiered offset differs from the last offset.
    cluster.cli("config", "set", "--topic", ORDERS, "local.retention.bytes=-2", "remote.log.copy.disable=true")
    cluster.wait_for_backup([ORDERS])
    records.write(cluster.endpoints, ORDERS, [b"local"])

    source = Path(__file__).with_name("RemoteReader.java")
    command = ["java", "-cp", f"{os.environ['KAFKA_JARS']}/*", str(source), cluster.endpoints.bootstrap_servers, ORDERS, "7500"]
    lines = subprocess.check_output(command, text=True, timeout=TIMEOUT_SECONDS).splitlines()
    local_start = min(local_segments(cluster.brokers[0], ORDERS))
    assert lines[:5] == ["earliest 0", f"earliest-local {local_start}", "latest-tiered 199", "latest 201", "by-time 7"]
    assert [line.encode() for line in lines[5:]] == [*values, b"local"]


def test_single_topic_is_restored_with_a_commit_behind_an_open_transaction(tmp_path: Path, store: Store) -> None:
    with run_cluster(tmp_path / "old", store) as old:
        for topic in (ORDERS, PAYMENTS):
            old.create_topic(topic, TIERED)
        orders, payments = old.fill(ORDERS, 100), old.fill(PAYMENTS, 100)
        # The second transaction stays open, so only the checkpoints get the marker of the first.
        first, _second = (begin_transaction(old, name) for name in ("first", "second"))
        first.commit_transaction(RECOVERY_SECONDS)
        records.commit(old.endpoints, "billing", ORDERS, 103)
        old.wait_for_backup([ORDERS, PAYMENTS])
        (saved,) = old.json("backup", "status", "--latest")["topics"][0]["partitions"]
        assert [it["first_offset"] for it in saved["open_transactions"]] == [101]
        old.destroy()

    with new_store(store.bucket) as other, run_cluster(tmp_path / "copy", other) as copy:
        Guide(copy, URL=old.location).run(Section.RESTORE_TOPIC)
        assert read_values(copy.endpoints, ORDERS) == [*orders, b"first"]
        assert records.committed(copy.endpoints, "billing", ORDERS) == 103

    with run_cluster(tmp_path / "new", store) as new:
        report = restore(partial(new.cli, "restore", "--from", new.location, "--topic", ORDERS, "--latest", "--yes"))
        assert f"{ORDERS}-0: producer {saved['open_transactions'][0]['producer_id']}, from offset 101" in report
        assert [topic for topic in new.get("/topics") if not topic.startswith("__")] == [ORDERS]
        assert records.committed(new.endpoints, "billing", ORDERS) == new.offsets(ORDERS).stop - 1 == 103
        begin_transaction(new, "first").commit_transaction(RECOVERY_SECONDS)
        wait_for("the new transaction", partial(read_values, new.endpoints, ORDERS), [*orders, b"first", b"first"])
        new.wait_for_backup([ORDERS])
        new.cli("restore", "--from", new.location, "--topic", PAYMENTS, "--yes")
        assert read_values(new.endpoints, PAYMENTS) == payments


def begin_transaction(cluster: TieredCluster, name: str) -> Producer:
    """Returns a producer whose open transaction has written its name to `ORDERS`."""
    producer = Producer(
        records.client_settings(cluster.endpoints, {"transactional.id": name, "transaction.timeout.ms": 900_000})
    )
    producer.init_transactions(RECOVERY_SECONDS)
    producer.begin_transaction()
    records.send(producer, ORDERS, [{"value": name.encode()}])
    return producer
