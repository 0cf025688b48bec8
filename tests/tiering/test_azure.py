"""Tiered storage and restores with the Azure client, against Azurite."""

from functools import partial
from pathlib import Path

import pytest

from chaos.records import read_values, wait_for
from tiering.cluster import SEGMENT_BYTES, TIERED, Store, TieredCluster, restore, run_cluster

ORDERS = "orders"

pytestmark = pytest.mark.parametrize("store", ["azurite"], indirect=True)


def tier_records(cluster: TieredCluster) -> list[bytes]:
    """Writes records, waits until most of them are only in the store, and returns their values."""
    values = cluster.fill(ORDERS, 200)
    cluster.wait_until_trimmed(ORDERS)
    cluster.wait_for_backup([ORDERS])
    return values


def test_records_survive_a_restart_and_the_loss_of_all_disks(tmp_path: Path, store: Store) -> None:
    with run_cluster(tmp_path / "old", store) as old:
        old.create_topic(ORDERS, TIERED)
        values = tier_records(old)
        assert read_values(old.endpoints, ORDERS) == values

        broker = old.leader(ORDERS)
        broker.kill()
        broker.start()
        broker.wait_until_ready()
        values += tier_records(old)
        assert read_values(old.endpoints, ORDERS) == values
        old.destroy()

    with run_cluster(tmp_path / "new", store) as new:
        restore(partial(new.cli, "restore", "--from", new.location, "--yes"))
        assert read_values(new.endpoints, ORDERS) == values
        values += tier_records(new)
        assert read_values(new.endpoints, ORDERS) == values
        new.cli("backup", "verify")

        key = min(new.remote_segments(ORDERS))
        store.bucket.delete(key)
        new.wait_for_failure(f"{key} is missing", "backup", "verify")


def test_retention_deletes_objects(cluster: TieredCluster, store: Store) -> None:
    cluster.create_topic(ORDERS, TIERED)
    values = tier_records(cluster)
    limit = 5 * SEGMENT_BYTES
    cluster.cli("config", "set", "--topic", ORDERS, f"retention.bytes={limit}")
    wait_for("retention by size", lambda: sum(cluster.remote_segments(ORDERS).values()) < limit + 2 * SEGMENT_BYTES, True)
    start = cluster.offsets(ORDERS).start
    assert 0 < start < len(values)
    assert read_values(cluster.endpoints, ORDERS) == values[start:]

    cluster.cli("config", "set", "--topic", ORDERS, "retention.ms=1")
    wait_for("retention by age", partial(cluster.remote_segments, ORDERS), {})
    # Azure deletes in batches, whose requests and responses have a format of their own.
    assert {exchange.status for exchange in store.proxy.exchanges if "comp=batch" in exchange.path} == {202}
    cluster.cli("backup", "verify")
