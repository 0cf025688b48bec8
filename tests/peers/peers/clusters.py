"""Three nodes of each system. Trimaran's and Kafka's are both broker and controller, and have default settings."""

import abc
import contextlib
import http.client
import json
import os
import struct
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from launcher import Node, PortBlock, Process, properties

from .clients import PARTITIONS, KafkaWriter, NatsConnection, NatsWriter, Writer, producer_settings

IDS = (1, 2, 3)
SOURCES = Path(__file__).resolve().parents[1]
TOOLS = Path(os.environ["PEER_TOOLS"])
NATS_VERSION = "v2.15.3"
# The collector settings of Kafka's start script.
JVM_OPTIONS = "-Xms1g -Xmx1g -XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35".split()
# The warm-up reads the CPU time of the compiler threads, so they must not exit.
JVM_OPTIONS += ["-XX:-UseDynamicNumberOfCompilerThreads"]


@dataclass(frozen=True)
class Conditions:
    """The delays that are added to each sync, and to each round trip between two nodes."""

    sync_us: int = 0
    round_trip_us: int = 0


class Cluster(abc.ABC):
    """A running cluster, which stops when `stack` closes."""

    def __init__(self, stack: contextlib.ExitStack, directory: Path, conditions: Conditions) -> None:
        self.directory, self.conditions = directory, conditions
        ports = stack.enter_context(PortBlock())
        self.servers, self.http, self.voters, self.internal, relayed = ([ports.next_address() for _ in IDS] for _ in range(5))
        self.advertised = relayed if conditions.round_trip_us else self.internal
        if conditions.round_trip_us:
            for addresses in zip(relayed, self.internal, strict=True):
                command = [sys.executable, "-m", "peers.relay", str(conditions.round_trip_us / 2e6), *addresses]
                stack.enter_context(Process(command, directory / "relay.log"))
        subprocess.run(
            ["cc", "-O2", "-shared", "-fPIC", "-o", directory / "disk.so", SOURCES / "cloud-disk.c", "-ldl"], check=True
        )
        self.nodes = {node: self.create_node(node) for node in IDS}
        for process in self.nodes.values():
            stack.enter_context(process)

    @abc.abstractmethod
    def create_node(self, node: int) -> Process: ...

    @abc.abstractmethod
    def create_topic(self, name: str, settings: dict[str, str]) -> None: ...

    @abc.abstractmethod
    def writer(self, settings: dict[str, Any]) -> Writer:
        """Returns a new producer. `settings` are librdkafka's."""

    def disk_prefix(self, node: int) -> list[str]:
        self.set_disk(node, self.conditions.sync_us)
        return [
            "env",
            f"LD_PRELOAD={self.directory}/disk.so",
            f"CLOUD_DISK={self.directory}/disk-{node}",
            f"CLOUD_DISK_TRACE={self.trace(node)}",
        ]

    def change_disks(self, sync_us: int) -> None:
        self.conditions = Conditions(sync_us, self.conditions.round_trip_us)
        for node in IDS:
            self.set_disk(node, sync_us)

    def trace(self, node: int) -> Path:
        return self.directory / f"trace-{node}"

    def set_disk(self, node: int, sync_us: int, is_tracing: bool = False) -> None:
        control = self.directory / f"disk-{node}"
        control.touch()
        # The node has mapped the file, so it must not be truncated.
        with control.open("r+b") as file:
            file.write(struct.pack("qq", sync_us, is_tracing))

    def _total(self, *fields: int) -> int:
        """Adds up fields of the nodes' /proc/PID/stat, which are numbered as in its manual."""
        statistics = (Path(f"/proc/{it.pid}/stat").read_text().rpartition(")")[2].split() for it in self.nodes.values())
        return sum(int(values[field - 3]) for values in statistics for field in fields)

    def cpu_seconds(self) -> float:
        return self._total(14, 15) / os.sysconf("SC_CLK_TCK")

    def wake_ups(self) -> int:
        """Returns how often the nodes' running threads have gone to sleep, and so had to be woken."""
        total = 0
        for node in self.nodes.values():
            for thread in Path(f"/proc/{node.pid}/task").iterdir():
                # A thread may have exited since it was listed.
                with contextlib.suppress(OSError):
                    total += int((thread / "status").read_text().partition("\nvoluntary_ctxt_switches:")[2].split()[0])
        return total

    def resident_mib(self) -> float:
        return self._total(24) * os.sysconf("SC_PAGE_SIZE") / 2**20


class KafkaProtocolCluster(Cluster):
    def settings(self, node: int) -> dict[str, object]:
        return {
            "process.roles": "broker,controller",
            "listeners": f"PLAINTEXT://{self.servers[node - 1]},CONTROLLER://{self.voters[node - 1]}",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": ",".join(f"{it}@{self.voters[it - 1]}" for it in IDS),
            "min.insync.replicas": 2,
        }

    @abc.abstractmethod
    def active_controller(self) -> int: ...

    def admin(self, node: int = 1) -> AdminClient:
        return AdminClient({"bootstrap.servers": self.servers[node - 1], "log_level": 0})

    def create_topic(self, name: str, settings: dict[str, str]) -> None:
        admin = self.admin()

        def has_all_brokers() -> bool:
            with contextlib.suppress(KafkaException):
                return len(admin.list_topics(timeout=2).brokers) == len(IDS)
            return False

        self.nodes[1].wait_until("one of three brokers", has_all_brokers)
        admin.create_topics([NewTopic(name, PARTITIONS, 3, config=settings)])[name].result()
        self.wait_until_in_sync(name)

    def wait_until_in_sync(self, topic: str) -> None:
        self.nodes[1].wait_until("in sync", lambda: [len(it.isrs) for it in self.partitions(topic)] == [3] * PARTITIONS)

    def partitions(self, topic: str, node: int = 1) -> list[Any]:
        """Returns the partitions according to `node`."""
        return list(self.admin(node).list_topics(topic, timeout=30).topics[topic].partitions.values())

    def writer(self, settings: dict[str, Any]) -> Writer:
        return KafkaWriter(producer_settings(self.servers) | settings)


class Trimaran(KafkaProtocolCluster):
    def restart(self, settings: dict[str, object]) -> None:
        """Replaces all processes. `settings` apply in addition to the original ones."""
        nodes = [it for it in self.nodes.values() if isinstance(it, Node)]
        for node in nodes:
            node.kill()
        for node in nodes:
            node.configure(self.settings(node.id) | settings)
            node.start()
        for node in nodes:
            node.wait_until_ready()

    def create_node(self, node: int) -> Process:
        process = Node("server", node, self.directory, self.http[node - 1], self.disk_prefix(node))
        process.configure(self.settings(node))
        return process

    def settings(self, node: int) -> dict[str, object]:
        listeners = {
            "listeners.client": self.http,
            "listeners.inter_node": self.internal,
            "advertised.listeners.inter_node": self.advertised,
        }
        return super().settings(node) | {key: addresses[node - 1] for key, addresses in listeners.items()}

    def get(self, path: str) -> Any:
        with contextlib.closing(http.client.HTTPConnection(self.http[0], timeout=60)) as connection:
            connection.request("GET", path)
            return json.load(connection.getresponse())

    def active_controller(self) -> int:
        return int(self.get("/v1/quorum")["leader_id"])


class TrimaranOnFourThreads(Trimaran):
    """On two cores the default is one network thread, which selects a simpler runtime than larger machines use."""

    def settings(self, node: int) -> dict[str, object]:
        return super().settings(node) | {"num.network.threads": 4}


class Kafka(KafkaProtocolCluster):
    def compiler_seconds(self) -> float:
        """Returns the CPU time of the JVMs' compiler threads."""
        nanoseconds = 0
        for thread in (it for node in self.nodes.values() for it in Path(f"/proc/{node.pid}/task").iterdir()):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                if "Compiler" in (thread / "comm").read_text():
                    nanoseconds += int((thread / "schedstat").read_text().split()[0])
        return nanoseconds / 1e9

    def create_node(self, node: int) -> Process:
        jars = TOOLS / "jars"
        if not (jars / "complete").exists():
            goal = ["dependency:copy-dependencies", "-DincludeScope=runtime", f"-DoutputDirectory={jars}"]
            subprocess.run(["mvn", "--quiet", "--batch-mode", "-f", SOURCES / "../conformance/pom.xml", *goal], check=True)
            (jars / "complete").touch()
        settings, file = self.settings(node), self.directory / f"{node}.properties"
        settings |= {
            "node.id": node,
            "log.dirs": self.directory / f"data-{node}",
            "listeners": f"{settings['listeners']},INTERNAL://{self.internal[node - 1]}",
            "advertised.listeners": f"{settings['listeners']},INTERNAL://{self.advertised[node - 1]}",
            "inter.broker.listener.name": "INTERNAL",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,INTERNAL:PLAINTEXT",
        }
        file.write_text(properties(settings))
        java = ["java", *JVM_OPTIONS, "-cp", f"{jars}/*"]
        subprocess.run(
            [*java, "kafka.tools.StorageTool", "format", "-t", "q1Sh-9_ISia_zwGINzRvyQ", "-c", file],
            check=True,
            stdout=subprocess.DEVNULL,
        )
        return Process([*self.disk_prefix(node), *java, "kafka.Kafka", file], self.directory / f"kafka-{node}.log")

    def active_controller(self) -> int:
        return int(json.loads((self.directory / "data-1/__cluster_metadata-0/quorum-state").read_text())["leaderId"])


class Nats(Cluster):
    """Go programs bypass the C library, so the cloud disk cannot delay these nodes' syncs."""

    def create_node(self, node: int) -> Process:
        program = TOOLS / f"nats-{NATS_VERSION}/nats-server"
        if not program.exists():
            subprocess.run(
                ["go", "install", f"github.com/nats-io/nats-server/v2@{NATS_VERSION}"],
                env=os.environ | {"GOBIN": str(program.parent)},
                check=True,
            )
        file = self.directory / f"{node}.conf"
        settings = {
            "server_name": f"node-{node}",
            "listen": self.servers[node - 1],
            "jetstream": {"store_dir": str(self.directory / f"data-{node}"), "sync_interval": "always"},
            "cluster": {"name": "peers", "listen": self.internal[node - 1], "routes": [f"nats://{it}" for it in self.internal]},
        }
        file.write_text(json.dumps(settings, indent=1))
        return Process([program, "-c", file], self.directory / f"nats-{node}.log")

    def create_topic(self, name: str, settings: dict[str, str]) -> None:
        def create_streams() -> bool:
            with contextlib.closing(NatsConnection(self.servers[0])) as connection:
                for stream in (f"{name}-{partition}" for partition in range(PARTITIONS)):
                    connection.call(f"$JS.API.STREAM.CREATE.{stream}", {"name": stream, "num_replicas": 3, "storage": "file"})
            return True

        self.nodes[1].wait_until("able to create streams", create_streams)

    def writer(self, settings: dict[str, Any]) -> Writer:
        return NatsWriter(self.servers)
