"""Makes a stored volume with a real Kafka. See README.md beside this file."""

import argparse
import shutil
import signal
import subprocess
from pathlib import Path

from launcher import PortBlock, Process, scratch_directory

HERE = Path(__file__).parent
JAVA = ["java", "-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
CLUSTER_ID = "4L6g3nShT-eMCtK--X86sw"
# The intervals make Kafka write snapshots and checkpoints and compact within the run.
PROPERTIES = """process.roles=broker,controller
node.id=7
log.dirs={data}
controller.quorum.voters=7@{controller}
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://{address},CONTROLLER://{controller}
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS
offsets.topic.num.partitions=3
offsets.topic.replication.factor=1
transaction.state.log.num.partitions=2
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
share.coordinator.state.topic.num.partitions=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
group.initial.rebalance.delay.ms=0
metadata.log.max.record.bytes.between.snapshots=4096
log.initial.task.delay.ms=1000
log.flush.offset.checkpoint.interval.ms=200
log.flush.start.offset.checkpoint.interval.ms=200
log.cleaner.backoff.ms=200
log.cleaner.dedupe.buffer.size=4194304
broker.session.timeout.ms=5000
"""


def run_workload(client_jars: Path, *arguments: str) -> str:
    """Runs a step of Workload.java, and returns its output."""
    command = [*JAVA, "-cp", f"{client_jars}/*", str(HERE / "Workload.java"), *arguments]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, timeout=300).stdout


def make_volume(jars: Path, client_jars: Path, ending: signal.Signals, archive: Path) -> None:
    """Runs the workload, ends Kafka with `ending`, and stores the volume with what Kafka serves after a restart."""
    with scratch_directory() as directory, PortBlock() as ports:
        address, config = ports.next_address(), directory / "server.properties"
        config.write_text(PROPERTIES.format(data=directory / "live", address=address, controller=ports.next_address()))
        java = [*JAVA, "-cp", f"{jars}/*"]
        subprocess.run([*java, "kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c", str(config)], check=True)
        with Process([*java, "kafka.Kafka", config], directory / "kafka.log") as kafka:
            run_workload(client_jars, "first", address)
            kafka.send_signal(signal.SIGTERM)
            kafka.wait()
            kafka.start()
            run_workload(client_jars, "second", address, str(any(jars.glob("kafka_2.13-4.*"))))
            kafka.send_signal(ending)
            kafka.wait()
            shutil.copytree(directory / "live", directory / "kafka")
            kafka.start()
            (directory / "expected.json").write_text(run_workload(client_jars, "describe", address))
        # The import does not read Kafka's indexes, whose preallocated space would dominate the unpacked size.
        options = ["--exclude=*index", "--owner=0", "--group=0", "-C", str(directory)]
        subprocess.run(["tar", "-czf", str(archive), *options, "kafka", "expected.json"], check=True)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("jars", type=Path, help="the directory with the jars of the Kafka broker")
    parser.add_argument("client_jars", type=Path, help="the directory with the jars of Kafka 4.4")
    parser.add_argument("signal", choices=["SIGTERM", "SIGKILL"], help="the signal that ends Kafka")
    parser.add_argument("archive", type=Path)
    options = parser.parse_args()
    make_volume(options.jars, options.client_jars, signal.Signals[options.signal], options.archive.absolute())
