"""Where groups continue after a failover that follows other faults, and what a verification reports of an archive."""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from chaos.records import commit, committed, numbered, wait_for, write
from migration.trimaran import RECOVERY, TrimaranCluster, run_trimaran

TOPIC, GROUP = "orders", "billing"


@contextmanager
def stopped(cluster: TrimaranCluster) -> Iterator[None]:
    for node in reversed(cluster.nodes):
        node.kill()
    yield
    for node in cluster.nodes:
        node.start()
    for node in cluster.nodes:
        node.wait_until_ready()


@pytest.fixture
def main(tmp_path: Path, trimaran: TrimaranCluster) -> Iterator[TrimaranCluster]:
    """The source of the standby `trimaran`, with five records and a group at offset 3."""
    with run_trimaran(tmp_path / "main") as cluster:
        cluster.cli("topic", "create", TOPIC, "--partitions", "1")
        write(cluster.endpoints, TOPIC, numbered("first", 5))
        commit(cluster.endpoints, GROUP, TOPIC, 3)
        trimaran.cli("mirror", "create", RECOVERY, "--source", cluster.endpoints.bootstrap_servers, "--standby")
        trimaran.wait_for_new_cut()
        yield cluster


@pytest.mark.usefixtures("main")
def test_failover_leaves_no_offset_beyond_the_log(trimaran: TrimaranCluster) -> None:
    trimaran.cli("mirror", "pause", RECOVERY)
    commit(trimaran.endpoints, "reader", TOPIC, 1000)
    trimaran.cli("mirror", "failover", RECOVERY, "--yes")
    assert committed(trimaran.endpoints, "reader", TOPIC) == 5


def test_offsets_of_a_rewritten_source_are_not_copied(main: TrimaranCluster, trimaran: TrimaranCluster, tmp_path: Path) -> None:
    with stopped(main):
        for node in main.nodes:
            shutil.copytree(node.data, tmp_path / "snapshot" / node.role)
    write(main.endpoints, TOPIC, numbered("lost", 5))
    trimaran.wait_until_copied(TOPIC, 10, name=RECOVERY)
    with stopped(trimaran):
        with stopped(main):
            for node in main.nodes:
                shutil.rmtree(node.data)
                shutil.copytree(tmp_path / "snapshot" / node.role, node.data)
        write(main.endpoints, TOPIC, numbered("other", 5))
        commit(main.endpoints, GROUP, TOPIC, 10)
    earlier = trimaran.wait_for_state("stopped", RECOVERY)["synced_at"]
    trimaran.wait_for_mirror("another sync", lambda status: status["synced_at"] != earlier, RECOVERY)
    trimaran.cli("mirror", "failover", RECOVERY, "--yes")
    assert committed(trimaran.endpoints, GROUP, TOPIC) == 3


def test_copied_offsets_outlast_their_retention(main: TrimaranCluster, trimaran: TrimaranCluster) -> None:
    with stopped(main):
        with stopped(trimaran), trimaran.nodes[-1].config.open("a") as settings:
            settings.write("\noffsets.retention.minutes=1\noffsets.retention.check.interval.ms=1000\n")
        trimaran.cli("topic", "create", "local", "--partitions", "1")
        commit(trimaran.endpoints, GROUP, "local", 0)
        wait_for("a later offset to expire", lambda: committed(trimaran.endpoints, GROUP, "local") < 0, True)
        assert committed(trimaran.endpoints, GROUP, TOPIC) == 3


def test_verification_lists_the_oldest_records_that_an_archive_lacks(main: TrimaranCluster, trimaran: TrimaranCluster) -> None:
    trimaran.cli("mirror", "update", RECOVERY, "--keep-deleted-records")
    trimaran.cli("mirror", "promote", RECOVERY, "--yes")
    main.cli("topic", "delete-records", TOPIC, "--partition", "0", "--before", "2")
    source = trimaran.endpoints.bootstrap_servers
    main.cli("mirror", "reverse", RECOVERY, "--source", source, "--source-url", trimaran.urls, "--yes")
    assert "begins at offset 2 here, and at 0 in the source" in main.cli("mirror", "verify", RECOVERY)
