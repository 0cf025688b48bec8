"""Starts the two clusters: three brokers each, on loopback."""

import base64
import contextlib
import json
import os
import random
import socket
import subprocess
import time
import uuid
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from .errors import RETRY_COORDINATOR, error_codes
from .transport import Connection
from .wire import api_keys

BROKER_IDS = (1, 2, 3)
START_SECONDS = 240

# The replication settings and the initial rebalance delay are Trimaran's defaults. The two intervals make Kafka assign
# partitions and abort expired transactions promptly, and the long timeouts keep leaders in place on a busy machine.
KAFKA_PROPERTIES = """process.roles=broker,controller
node.id={id}
log.dirs={data}
controller.quorum.bootstrap.servers={controllers}
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}
advertised.listeners=PLAINTEXT://127.0.0.1:{port}
default.replication.factor=3
min.insync.replicas=2
group.initial.rebalance.delay.ms=200
group.consumer.assignment.interval.ms=0
transaction.abort.timed.out.transaction.cleanup.interval.ms=500
controller.quorum.fetch.timeout.ms=20000
broker.session.timeout.ms=60000
log.cleaner.dedupe.buffer.size=16777216
"""
# Short runs on few cores start sooner without the optimising compiler and the concurrent collector.
JVM_OPTIONS = ["-Xmx1g", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]


@dataclass(frozen=True)
class Cluster:
    name: str
    brokers: dict[int, tuple[str, int]]

    @staticmethod
    def connect(name: str, bootstrap: str) -> "Cluster":
        """Waits until the cluster has all its brokers and its coordinators are loaded."""
        host, _, port = bootstrap.split(",")[0].rpartition(":")
        deadline = time.monotonic() + START_SECONDS
        while time.monotonic() < deadline:
            with contextlib.suppress(ConnectionError), contextlib.closing(Connection((host, int(port)))) as connection:
                brokers = connection.call("Metadata", 9, Topics=[]).get("Brokers", [])
                cluster = Cluster(name, {broker.NodeId: (broker.Host, broker.Port) for broker in brokers})
                if set(cluster.brokers) == set(BROKER_IDS) and cluster._has_coordinators():
                    return cluster
            time.sleep(0.3)
        raise TimeoutError(f"{name} at {bootstrap} did not start the brokers {BROKER_IDS}")

    def api_versions(self) -> dict[str, range]:
        names = {key: name for name, key in api_keys().items()}
        with contextlib.closing(Connection(self.brokers[1])) as connection:
            served = connection.call("ApiVersions", 0).ApiKeys
        return {names[api.ApiKey]: range(api.MinVersion, api.MaxVersion + 1) for api in served}

    def _has_coordinators(self) -> bool:
        for address in self.brokers.values():
            with contextlib.closing(Connection(address)) as connection:
                responses = [connection.call("FindCoordinator", 3, Key="ready", KeyType=kind) for kind in (0, 1)]
                responses += [connection.call("ListGroups", 0), connection.call("ListTransactions", 0)]
                responses.append(connection.call("InitProducerId", 0, TransactionalId=None))
            if any(code in RETRY_COORDINATOR for code in error_codes(responses)):
                return False
        return True


def _free_ports(count: int) -> list[int]:
    """Ports below the range that the system assigns to outgoing connections."""
    ports: set[int] = set()
    while len(ports) < count:
        with contextlib.suppress(OSError), socket.socket() as probe:
            probe.bind(("127.0.0.1", port := random.randrange(10_240, 32_768)))
            ports.add(port)
    return list(ports)


def _random_id() -> str:
    """A UUID in Kafka's notation. The first byte is zero, so that a command line cannot mistake it for an option."""
    return base64.urlsafe_b64encode(b"\0" + uuid.uuid4().bytes[1:]).decode().rstrip("=")


@contextlib.contextmanager
def run_kafka(folder: Path) -> Iterator[str]:
    """Runs three combined broker and controller nodes with a dynamic quorum (KIP-853), and yields a bootstrap address."""
    folder.mkdir(parents=True)
    java = ["java", *JVM_OPTIONS, "-cp", os.environ["KAFKA_JARS"] + "/*"]
    ports = _free_ports(2 * len(BROKER_IDS))
    controllers = ",".join(f"127.0.0.1:{ports[-node]}" for node in BROKER_IDS)
    voters = ",".join(f"{node}@127.0.0.1:{ports[-node]}:{_random_id()}" for node in BROKER_IDS)
    format_storage = [*java, "kafka.tools.StorageTool", "format", "-t", _random_id(), "--initial-controllers", voters]
    with contextlib.ExitStack() as stack:
        for node in BROKER_IDS:
            file = folder / f"{node}.properties"
            addresses = {"controllers": controllers, "port": ports[node - 1], "controller_port": ports[-node]}
            file.write_text(KAFKA_PROPERTIES.format(id=node, data=folder / str(node), **addresses))
            log = stack.enter_context((folder / f"{node}.log").open("w"))
            subprocess.run([*format_storage, "-c", str(file)], stdout=log, stderr=log, check=True)
            process = stack.enter_context(subprocess.Popen([*java, "kafka.Kafka", str(file)], stdout=log, stderr=log))
            stack.callback(process.kill)
        yield f"127.0.0.1:{ports[0]}"


@contextlib.contextmanager
def run_trimaran(folder: Path) -> Iterator[str]:
    """Runs `trimaran dev` from TRIMARAN_BIN_DIR, and yields its bootstrap addresses."""
    target = os.environ.get("CARGO_TARGET_DIR", Path.home() / ".cache/trimaran/target")
    program = Path(os.environ.get("TRIMARAN_BIN_DIR", Path(target) / "release")) / "trimaran"
    if not program.exists():
        raise SystemExit(f"{program} does not exist: run `make build`, or set TRIMARAN_BIN_DIR")
    command = [str(program), "--output", "json", "dev", "--data", str(folder)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as process:
        try:
            output = ""
            for line in process.stdout or ():
                output += line
                if line == "}\n":
                    break
            else:
                raise RuntimeError(f"`trimaran dev` did not start; its logs are in {folder}")
            yield json.loads(output)["bootstrap_servers"]
        finally:
            process.terminate()
