"""Copies a topic with Flink's exactly-once sink, while the brokers and the job are killed."""

from pathlib import Path

from chaos import records
from chaos.loopback import LoopbackCluster
from frameworks import JARS, JAVA
from frameworks.faults import PARTITIONS, Load, committed_values, kill_each_broker, wait_for_count
from launcher import Process

SOURCE = Path(__file__).parent / "frameworks/Copy.java"


def test_each_record_is_copied_once(cluster: LoopbackCluster) -> None:
    for topic in ("input", "output"):
        cluster.cli("topic", "create", topic, "--partitions", str(PARTITIONS))

    def write(numbers: range) -> None:
        values = [str(number).encode() for number in numbers]
        records.write(cluster.endpoints, "input", values, numbers.start % PARTITIONS, idempotent=True)

    load, checkpoints = Load(write), cluster.directory / "checkpoints"
    load.add(1000)
    java: list[str | Path] = [*JAVA, f"-Djava.io.tmpdir={cluster.directory}", "-cp", f"{JARS}/flink/*", SOURCE]
    command: list[str | Path] = [*java, cluster.endpoints.bootstrap_servers, "input", "output", checkpoints]
    log = cluster.directory / "flink.log"
    with load.running(), Process(command, log):
        wait_for_count(cluster, "output", load.count)
        kill_each_broker(cluster, load, "output")

    # The job was killed under load, so it has left transactions open.
    complete = [path.parent for path in checkpoints.glob("*/chk-*/_metadata")]
    latest = max(complete, key=lambda path: int(path.name.removeprefix("chk-")))
    with Process([*command, latest], log):
        load.add(100)
        wait_for_count(cluster, "output", load.count)
        copied = [int(value) for values in committed_values(cluster, "output") for value in values]
    assert sorted(copied) == list(range(load.count))
