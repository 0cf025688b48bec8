"""Starts the two clusters without security: three brokers each, on loopback."""

import base64
import contextlib
import os
import signal
import time
import uuid
from collections.abc import Collection, Iterator, Sequence
from concurrent.futures import Executor
from dataclasses import dataclass, field
from pathlib import Path

from launcher import ClusterError, DevCluster, PortBlock, Process

from .errors import RETRY_COORDINATOR, error_codes
from .sasl import Login
from .transport import Connection
from .wire import api_keys

BROKER_IDS = (1, 2, 3)
START_SECONDS = 240

# The replication settings and the initial rebalance delay are Trimaran's defaults. The intervals make Kafka assign
# partitions and abort expired transactions promptly, and the long timeouts keep leaders in place on a busy machine.
# A small share state topic is ready sooner, and short record locks let a case wait for their expiry.
KAFKA_PROPERTIES = """process.roles=broker,controller
node.id={id}
log.dirs={data}
controller.quorum.bootstrap.servers={controllers}
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://{address},CONTROLLER://{controller}
advertised.listeners=PLAINTEXT://{address}
default.replication.factor=3
min.insync.replicas=2
group.initial.rebalance.delay.ms=200
group.consumer.assignment.interval.ms=0
group.share.assignment.interval.ms=0
group.streams.assignor.offload.enable=false
group.streams.assignment.interval.ms=0
group.streams.initial.rebalance.delay.ms=0
group.share.min.record.lock.duration.ms=1000
share.coordinator.state.topic.num.partitions=1
transaction.abort.timed.out.transaction.cleanup.interval.ms=500
controller.quorum.fetch.timeout.ms=20000
broker.session.timeout.ms=60000
log.cleaner.dedupe.buffer.size=16777216
"""
# Short runs on few cores start sooner without the optimising compiler and the concurrent collector.
JVM_OPTIONS = ["-Xmx1g", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]


@dataclass(frozen=True)
class BrokerProcess:
    """A broker that cases may stop and start."""

    process: Process
    # Starts the process. Its thread outlives the cases, because the kernel kills a process when its parent thread ends.
    starter: Executor

    def start(self) -> None:
        self.starter.submit(self.process.start).result()

    def stop(self) -> None:
        """Waits for a controlled shutdown. The exit status is not checked, because Java reports SIGTERM in it."""
        self.process.send_signal(signal.SIGTERM)
        self.process.wait()


@dataclass(frozen=True)
class Cluster:
    name: str
    brokers: dict[int, tuple[str, int]]
    # The super user, if the cluster authenticates.
    admin: Login | None = None
    # The named listeners of broker 1.
    listeners: dict[str, tuple[str, int]] = field(default_factory=dict)
    # The brokers that a case may stop, by id.
    restartable: dict[int, BrokerProcess] = field(default_factory=dict)

    @staticmethod
    def connect(name: str, bootstrap: str, broker_ids: Collection[int] = BROKER_IDS, admin: Login | None = None) -> Cluster:
        """Waits until the cluster has all its brokers and its coordinators are loaded."""
        first = Cluster(name, {1: parse_address(bootstrap.split(",")[0])}, admin)
        deadline = time.monotonic() + START_SECONDS
        while time.monotonic() < deadline:
            with contextlib.suppress(ConnectionError), contextlib.closing(first.connection(1)) as connection:
                brokers = connection.call("Metadata", 9, Topics=[]).get("Brokers", [])
                cluster = Cluster(name, {broker.NodeId: (broker.Host, broker.Port) for broker in brokers}, admin)
                if set(cluster.brokers) == set(broker_ids) and cluster._has_coordinators():
                    return cluster
            time.sleep(0.3)
        raise TimeoutError(f"{name} at {bootstrap} did not start the brokers {broker_ids}")

    def connection(self, broker: int) -> Connection:
        """A connection that may do everything."""
        return Connection(self.brokers[broker], self.admin.authenticate if self.admin else None)

    def api_versions(self) -> dict[str, range]:
        names = {key: name for name, key in api_keys().items()}
        with contextlib.closing(self.connection(1)) as connection:
            served = connection.call("ApiVersions", 0).ApiKeys
        return {names[api.ApiKey]: range(api.MinVersion, api.MaxVersion + 1) for api in served}

    def _has_coordinators(self) -> bool:
        for broker in self.brokers:
            with contextlib.closing(self.connection(broker)) as connection:
                responses = [connection.call("FindCoordinator", 3, Key="ready", KeyType=kind) for kind in (0, 1)]
                # This makes Kafka create its share state topic. Trimaran needs none.
                responses.append(connection.call("FindCoordinator", 6, CoordinatorKeys=[f"ready:{random_id()}:0"], KeyType=2))
                responses += [connection.call("ListGroups", 0), connection.call("ListTransactions", 0)]
                responses.append(connection.call("InitProducerId", 0, TransactionalId=None))
            if any(code in RETRY_COORDINATOR for code in error_codes(responses)):
                return False
        return True


def parse_address(address: str) -> tuple[str, int]:
    host, _, port = address.rpartition(":")
    return host, int(port)


def random_id() -> str:
    """A UUID in Kafka's notation. The first byte is zero, so that a command line cannot mistake it for an option."""
    return base64.urlsafe_b64encode(b"\0" + uuid.uuid4().bytes[1:]).decode().rstrip("=")


@contextlib.contextmanager
def run_kafka_nodes(configs: Sequence[Path], quorum: Sequence[str], jvm_options: Sequence[str] = ()) -> Iterator[list[Process]]:
    """Formats and runs a node for each configuration file. `quorum` has the storage tool's options for the first voters."""
    java = ["java", *JVM_OPTIONS, *jvm_options, "-cp", os.environ["KAFKA_JARS"] + "/*"]
    format_storage = ["kafka.tools.StorageTool", "format", "-t", random_id(), *quorum, "-c"]
    with contextlib.ExitStack() as stack:

        def start_all(*arguments: str) -> list[Process]:
            return [stack.enter_context(Process([*java, *arguments, file], file.with_suffix(".log"))) for file in configs]

        if failed := [tool for tool in start_all(*format_storage) if tool.wait() != 0]:
            raise ClusterError(f"Kafka's storage tool failed\n{failed[0].log_tail()}")
        yield start_all("kafka.Kafka")


@contextlib.contextmanager
def run_kafka(folder: Path) -> Iterator[str]:
    """Runs three combined broker and controller nodes with a dynamic quorum (KIP-853), and yields a bootstrap address."""
    folder.mkdir(parents=True)
    with PortBlock() as ports:
        brokers = {node: ports.next_address() for node in BROKER_IDS}
        controllers = {node: ports.next_address() for node in BROKER_IDS}
        configs = {node: folder / f"kafka-{node}.properties" for node in BROKER_IDS}
        for node, file in configs.items():
            own = {"id": node, "data": folder / str(node), "address": brokers[node], "controller": controllers[node]}
            file.write_text(KAFKA_PROPERTIES.format(controllers=",".join(controllers.values()), **own))
        voters = ",".join(f"{node}@{address}:{random_id()}" for node, address in controllers.items())
        with run_kafka_nodes(list(configs.values()), ["--initial-controllers", voters]):
            yield brokers[1]


@contextlib.contextmanager
def run_trimaran(folder: Path) -> Iterator[str]:
    """Runs `trimaran dev`, and yields its bootstrap addresses."""
    delays = ("group.streams.assignment.interval.ms", "group.streams.initial.rebalance.delay.ms")
    with DevCluster(folder, *(f"--set={name}=0" for name in delays)) as cluster:
        yield cluster.bootstrap_servers
