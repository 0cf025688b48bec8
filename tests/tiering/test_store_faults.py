"""A store that is misconfigured, slow or damaged loses nothing, and the error says what is wrong."""

import time
from collections.abc import Callable
from contextlib import closing
from functools import partial
from pathlib import Path

import pytest
from confluent_kafka import Consumer, TopicPartition

from chaos import records, rest
from chaos.records import read_values, wait_for
from chaos.waiting import RECOVERY_SECONDS, Unavailable, retry
from launcher import CommandError
from tiering.cluster import TIERED, Store, TieredCluster, base_offset, local_segments, run_cluster
from tiering.guide import Guide, Section
from tiering.s3 import BUCKET, SECRET_KEY, Bucket

ORDERS = "orders"


def test_wrong_credentials_are_reported_and_uploads_follow_their_correction(tmp_path: Path, store: Store) -> None:
    wrong_key = "not-the-secret-key"
    with run_cluster(tmp_path / "cluster", store, secret_key=wrong_key) as cluster:
        cluster.create_topic(ORDERS, TIERED)
        values = cluster.fill(ORDERS, 200)
        report = cluster.wait_for_problem(f"denies access to {cluster.location}.*credentials.*SignatureDoesNotMatch")
        cluster.wait_for_failure("denies access", "backup", "status")
        (broker,) = cluster.brokers
        assert wrong_key not in report + broker.read_log()
        assert 0 in local_segments(broker, ORDERS)

        broker.terminate()
        cluster.set_secret_key(SECRET_KEY)
        broker.start()
        broker.wait_until_ready()
        cluster.wait_until_trimmed(ORDERS)
        assert read_values(cluster.endpoints, ORDERS) == values
        cluster.wait_until_healthy()


# SeaweedFS would create the bucket.
@pytest.mark.parametrize("store", ["minio"], indirect=True)
def test_missing_bucket_is_reported(tmp_path: Path, store: Store) -> None:
    with run_cluster(tmp_path / "cluster", store, bucket="absent") as cluster:
        cluster.wait_for_problem(f"cannot use s3://absent/{store.prefix}.*NoSuchBucket")


def test_second_cluster_neither_writes_to_the_prefix_nor_restores_its_running_owner(tmp_path: Path, store: Store) -> None:
    # With this interval, the owner's backup stays recent however slow the test is.
    settings = {"remote.log.backup.interval.ms": 600_000}
    with run_cluster(tmp_path / "owner", store, settings=settings) as owner:
        owner.create_topic(ORDERS, TIERED)
        values = owner.fill(ORDERS, 200)
        owner.wait_until_trimmed(ORDERS)
        identity = retry("a backup", RECOVERY_SECONDS, partial(owner.json, "backup", "status"))["contents"]["cluster"]
        with run_cluster(tmp_path / "second", store) as second:
            with pytest.raises(CommandError, match="may still be running"):
                Guide(second).run(Section.RESTORE)
            second.create_topic(ORDERS, TIERED)
            second.fill(ORDERS, 200)
            second.wait_for_problem(f"falls behind with its uploads.*{second.location} belongs to cluster {identity}")
            assert store.bucket.sizes(second.folder(ORDERS)) == {}
            assert list(store.bucket.sizes(f"{store.prefix}/backups/")) == [f"{store.prefix}/backups/{identity}"]
            assert 0 in local_segments(second.brokers[0], ORDERS)
        assert read_values(owner.endpoints, ORDERS) == values
        owner.wait_until_healthy()


def test_large_segments_pass_through_a_slow_and_throttling_store(cluster: TieredCluster, store: Store) -> None:
    proxy, segment_bytes = store.proxy, 40 << 20
    proxy.delay_seconds, proxy.throttled_fraction = 0.2, 0.3
    cluster.create_topic(ORDERS, {**TIERED, "segment.bytes": segment_bytes})
    values = cluster.fill(ORDERS, 45_000, batch_bytes=300_000)
    cluster.wait_until_trimmed(ORDERS, segment_bytes)
    uploaded = len(proxy.exchanges)
    assert read_values(cluster.endpoints, ORDERS) == values
    for phase in (proxy.exchanges[:uploaded], proxy.exchanges[uploaded:]):
        assert any(it.status == 503 for it in phase)
    proxy.throttled_fraction = 0
    cluster.wait_until_healthy()


def test_writes_whose_responses_are_lost_leave_no_gap_and_no_orphan(cluster: TieredCluster, store: Store) -> None:
    cluster.create_topic(ORDERS, TIERED)
    store.proxy.lost_response_fraction = 0.3
    values = []
    while store.proxy.lost_responses < 20:
        values += cluster.fill(ORDERS, 100)
        cluster.wait_until_trimmed(ORDERS)
    store.proxy.lost_response_fraction = 0
    (topic,) = cluster.wait_for_backup([ORDERS])["topics"]
    assert read_values(cluster.endpoints, ORDERS) == values
    wait_for("the sweep of orphans", lambda: len(cluster.remote_segments(ORDERS)), topic["partitions"][0]["segments"])


def test_denied_deletions_are_reported_and_repeated_while_uploads_continue(cluster: TieredCluster, store: Store) -> None:
    cluster.create_topic(ORDERS, {"remote.storage.enable": "true"})
    store.proxy.denies_deletions = True
    for _ in range(3):
        cluster.fill(ORDERS, 1)
        cluster.wait_for_backup([ORDERS])
    cluster.wait_for_problem("denies deletions.*The object is protected")
    store.proxy.denies_deletions = False
    wait_for("the deletion of the replaced segments", lambda: len(cluster.remote_segments(ORDERS)), 1)
    cluster.wait_until_healthy()


def test_reader_of_the_bucket_waits_for_the_store_without_delaying_the_end_of_the_log(
    cluster: TieredCluster, store: Store
) -> None:
    cluster.create_topic(ORDERS, TIERED)
    values = cluster.fill(ORDERS, 200)
    cluster.wait_until_trimmed(ORDERS)
    store.proxy.is_down = True
    with closing(consumer_at(cluster, 0)) as oldest, closing(consumer_at(cluster, len(values))) as newest:
        for _ in range(5):
            assert oldest.poll(1) is None
            values += cluster.fill(ORDERS, 1)
            assert next_values(newest, 1) == values[-1:]
        store.proxy.is_down = False
        assert next_values(oldest, len(values)) == values


def flip_bit(bucket: Bucket, key: str) -> None:
    """Corrupts the first batch of a segment."""
    content = bytearray(bucket.get(key))
    content[100] ^= 1
    bucket.put(key, bytes(content))


def truncate(bucket: Bucket, key: str) -> None:
    """Cuts a segment's index off."""
    bucket.put(key, bucket.get(key)[:100])


@pytest.mark.parametrize(
    ("damage", "word", "has_copy"),
    [
        pytest.param(Bucket.delete, "missing", True, id="missing-repaired"),
        pytest.param(Bucket.delete, "missing", False, id="missing-given-up"),
        pytest.param(flip_bit, "corrupt", True, id="flipped-repaired"),
        pytest.param(truncate, "corrupt", False, id="truncated-given-up"),
    ],
)
def test_damaged_object_is_named_and_never_skipped(
    cluster: TieredCluster, store: Store, damage: Callable[[Bucket, str], None], word: str, has_copy: bool
) -> None:
    cluster.create_topic(ORDERS, TIERED)
    values = cluster.fill(ORDERS, 200)
    cluster.wait_until_trimmed(ORDERS)
    cluster.wait_for_backup([ORDERS])
    key, next_key = list(cluster.remote_segments(ORDERS))[2:4]
    start, end = base_offset(key), base_offset(next_key)
    original, message = store.bucket.get(key), f"s3://{BUCKET}/{key} is {word}"
    damage(store.bucket, key)

    def read_over_http() -> None:
        path = f"/topics/{ORDERS}/partitions/0/records?offset={start}&timeout=1000"
        response = rest.request(cluster.brokers[0].http_address, "GET", path, timeout=RECOVERY_SECONDS)
        # An empty response means that the download has not ended yet.
        if response.body == []:
            raise Unavailable("no records yet")
        assert response.status >= 500 and message in response.body["message"]

    retry("an error over HTTP", RECOVERY_SECONDS, read_over_http)
    cluster.wait_for_problem(message)
    cluster.wait_for_failure(message, "backup", "verify")
    with closing(consumer_at(cluster, 0)) as consumer:
        assert next_values(consumer, start) == values[:start]
        assert [it.offset() for it in consumer.consume(len(values), 2) if not it.error()] == []
        if has_copy:
            store.bucket.put(key, original)
            assert next_values(consumer, len(values) - start) == values[start:]
        else:
            Guide(cluster, OFFSET=str(end)).run(Section.ACCEPT_LOSS)
            assert read_values(cluster.endpoints, ORDERS) == values[end:]
    Guide(cluster).run(Section.CHECK)
    cluster.wait_until_healthy()


def consumer_at(cluster: TieredCluster, offset: int) -> Consumer:
    """Returns a consumer of `ORDERS` that reports an offset out of range instead of skipping it."""
    settings = {"group.id": "unused", "enable.auto.commit": False, "auto.offset.reset": "error"}
    consumer = Consumer(records.client_settings(cluster.endpoints, settings))
    consumer.assign([TopicPartition(ORDERS, 0, offset)])
    return consumer


def next_values(consumer: Consumer, count: int) -> list[bytes | None]:
    """Returns the next values, and ignores errors in between."""
    values: list[bytes | None] = []
    deadline = time.monotonic() + RECOVERY_SECONDS
    while len(values) < count:
        assert time.monotonic() < deadline, f"only {len(values)} of {count} records have arrived"
        values += [it.value() for it in consumer.consume(count - len(values), 0.2) if not it.error()]
    return values
