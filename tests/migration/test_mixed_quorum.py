"""A quorum whose controllers belong to two releases."""

import uuid
from collections.abc import Iterator
from pathlib import Path

import pytest

from chaos import rest
from chaos.waiting import RECOVERY_SECONDS, Unavailable, retry
from launcher import Node, PortBlock, bin_directory
from migration.trimaran import TrimaranCluster, build_latest_release

SHORT_LOG = "metadata.log.entries.between.snapshots=10\nmetadata.log.entries.kept=5\n"


@pytest.fixture(params=[[1], [2, 3]], ids=["one-upgraded", "two-upgraded"])
def cluster(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[TrimaranCluster]:
    """A cluster in which controller 1 has another release than the other two."""
    previous = build_latest_release()
    with PortBlock() as ports:
        cluster = TrimaranCluster(tmp_path, ports, controllers=3, brokers=1, secured=False)
        for node in cluster.controllers:
            node.install(previous)
            node.config.write_text(node.config.read_text() + SHORT_LOG)
        with cluster.running():
            for number in request.param:
                node = cluster.controllers[number - 1]
                node.terminate()
                node.install(bin_directory())
                restart(node)
            yield cluster


def restart(node: Node) -> None:
    node.start()
    node.wait_until_ready()


def quorum_field(node: Node, name: str) -> int:
    return int(rest.request(node.http_address, "GET", "/v1/quorum").success()[name] or 0)


def transfer(cluster: TrimaranCluster, target: Node) -> None:
    def attempt() -> None:
        if quorum_field(target, "leader_id") != target.id:
            cluster.run("quorum", "transfer", "--to", str(target.id))
            raise Unavailable("the new leader is not confirmed")

    retry(f"the transfer to {target.name}", RECOVERY_SECONDS, attempt)


def create_topic(cluster: TrimaranCluster) -> str:
    def attempt() -> str:
        name = uuid.uuid4().hex
        cluster.run("topic", "create", name, "--partitions", "1")
        return name

    return retry("a new topic", RECOVERY_SECONDS, attempt)


def test_transfer_takes_one_election_in_both_directions(cluster: TrimaranCluster) -> None:
    first, second, third = cluster.controllers
    transfer(cluster, first)
    # Every majority now needs both releases.
    third.terminate()
    for target in (second, first):
        create_topic(cluster)
        term = quorum_field(target, "leader_epoch")
        transfer(cluster, target)
        assert quorum_field(target, "leader_epoch") == term + 1


def test_survivors_elect_a_leader_and_keep_the_metadata(cluster: TrimaranCluster) -> None:
    topics = []
    for leader in cluster.controllers:
        transfer(cluster, leader)
        topics.append(create_topic(cluster))
        leader.kill()
        topics.append(create_topic(cluster))
        restart(leader)
    assert set(topics) <= set(cluster.get("/topics"))


def test_follower_installs_a_snapshot_of_the_other_release(cluster: TrimaranCluster) -> None:
    first, second, _ = cluster.controllers
    for leader, follower in ((first, second), (second, first)):
        transfer(cluster, leader)
        follower.terminate()
        missed_topic = create_topic(cluster)
        missed_index = quorum_field(leader, "high_watermark")
        while quorum_field(leader, "log_start") <= missed_index:
            create_topic(cluster)
        restart(follower)
        assert "received a snapshot" in follower.read_log()
        transfer(cluster, follower)
        cluster.cli("topic", "delete", missed_topic)
