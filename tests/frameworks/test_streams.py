"""Counts with Kafka Streams in a streams group that has standby tasks, while the brokers and the instances are killed."""

import contextlib
import subprocess
from pathlib import Path

import pytest

from chaos import records
from chaos.loopback import LoopbackCluster
from chaos.waiting import Unavailable, retry
from frameworks import JARS, JAVA, PATIENCE_SECONDS
from frameworks.faults import PARTITIONS, Load, committed_values, kill_each_broker, wait_for_count
from launcher import CommandError, Process

SOURCE = Path(__file__).parent / "frameworks/Totals.java"
STREAMS = [*JAVA, "-cp", f"{JARS}/streams/*"]
GROUPS_TOOL = "org.apache.kafka.tools.streams.StreamsGroupCommand"
SETTINGS = "streams.num.standby.replicas=1,streams.session.timeout.ms=10000,streams.heartbeat.interval.ms=1000"


def tool(cluster: LoopbackCluster, name: str, *arguments: str) -> str:
    command = [*STREAMS, name, "--bootstrap-server", cluster.endpoints.bootstrap_servers, *arguments]
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout


def instance(cluster: LoopbackCluster, name: str) -> Process:
    state = cluster.directory / name
    arguments = [cluster.endpoints.bootstrap_servers, "input", "output", str(state)]
    return Process([*STREAMS, f"-Djava.io.tmpdir={cluster.directory}", SOURCE, *arguments], state.with_suffix(".log"))


def wait_for_standbys(cluster: LoopbackCluster, members: int) -> None:
    def probe() -> None:
        listing = tool(cluster, GROUPS_TOOL, "--describe", "--group", "totals", "--members")
        if listing.count("ACTIVE") != members or "STANDBY" not in listing:
            raise Unavailable(listing)

    retry(f"{members} members with standby tasks", PATIENCE_SECONDS, probe)


def test_each_number_is_counted_once(cluster: LoopbackCluster) -> None:
    for topic in ("input", "output"):
        cluster.cli("topic", "create", topic, "--partitions", str(PARTITIONS))
    tool(cluster, "org.apache.kafka.tools.ConfigCommand", "--alter", "--group", "totals", "--add-config", SETTINGS)

    def write(numbers: range) -> None:
        values = [str(number).encode() for number in numbers]
        records.write(cluster.endpoints, "input", values, numbers.start // len(numbers) % PARTITIONS, idempotent=True)

    load = Load(write)
    with contextlib.ExitStack() as stack:
        instances = {name: stack.enter_context(instance(cluster, name)) for name in "abc"}
        with load.running():
            wait_for_standbys(cluster, 3)
            kill_each_broker(cluster, load, "output")
            for name in "ab":
                instances[name].check_alive()
                instances[name].kill()
                wait_for_count(cluster, "output", load.count + 1)
                wait_for_standbys(cluster, 2)
                instances[name] = stack.enter_context(instance(cluster, name))
                wait_for_standbys(cluster, 3)
        wait_for_count(cluster, "output", load.count)
        for process in instances.values():
            process.check_alive()
        lines = [value.decode() for values in committed_values(cluster, "output") for value in values]
        with pytest.raises(CommandError, match='streams group "totals" needs metadata.version 11'):
            cluster.cli("features", "downgrade", "--metadata-version", "10")
        assert "streams" in cluster.cli("group", "list").lower()
    assert sorted(lines) == sorted(f"{number % 10} {number // 10 + 1}" for number in range(load.count))
