"""Three nodes of each system, which are both broker and controller, and have default settings."""

import abc
import contextlib
import http.client
import json
import os
import struct
import subprocess
from pathlib import Path
from typing import Any

from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from launcher import Node, PortBlock, Process, properties

from .clients import PARTITIONS, Writer, producer_settings

IDS = (1, 2, 3)
SOURCES = Path(__file__).resolve().parents[1]
TOOLS = Path(os.environ["PEER_TOOLS"])
# The collector settings of Kafka's start script.
JVM_OPTIONS = "-Xms1g -Xmx1g -XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35".split()
# The warm-up reads the CPU time of the compiler threads, so they must not exit.
JVM_OPTIONS += ["-XX:-UseDynamicNumberOfCompilerThreads"]


def kafka_class_path() -> str:
    """Fetches Kafka's broker and tools on first use."""
    jars = TOOLS / "jars"
    if not (jars / "complete").exists():
        goal = ["dependency:copy-dependencies", "-DincludeScope=runtime", f"-DoutputDirectory={jars}"]
        subprocess.run(["mvn", "--quiet", "--batch-mode", "-f", SOURCES / "../conformance/pom.xml", *goal], check=True)
        (jars / "complete").touch()
    return f"{jars}/*"


class Cluster(abc.ABC):
    """A running cluster, which stops when `stack` closes."""

    def __init__(self, stack: contextlib.ExitStack, directory: Path) -> None:
        self.directory, self.sync_us = directory, 0
        ports = stack.enter_context(PortBlock())
        self.servers, self.http, self.voters, self.internal = ([ports.next_address() for _ in IDS] for _ in range(4))
        subprocess.run(
            ["cc", "-O2", "-shared", "-fPIC", "-o", directory / "disk.so", SOURCES / "cloud-disk.c", "-ldl"], check=True
        )
        self.nodes = {node: self.create_node(node) for node in IDS}
        for process in self.nodes.values():
            stack.enter_context(process)

    @abc.abstractmethod
    def create_node(self, node: int) -> Process: ...

    def disk_prefix(self, node: int) -> list[str]:
        self.set_disk(node, self.sync_us)
        return [
            "env",
            f"LD_PRELOAD={self.directory}/disk.so",
            f"CLOUD_DISK={self.directory}/disk-{node}",
            f"CLOUD_DISK_TRACE={self.trace(node)}",
        ]

    def change_disks(self, sync_us: int) -> None:
        """Adds a delay to each sync of every node."""
        self.sync_us = sync_us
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

    def resident_mib(self) -> float:
        return self._total(24) * os.sysconf("SC_PAGE_SIZE") / 2**20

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
        """Returns a new producer. `settings` are librdkafka's."""
        return Writer(producer_settings(self.servers) | settings)


class Trimaran(Cluster):
    def create_node(self, node: int) -> Process:
        process = Node("server", node, self.directory, self.http[node - 1], self.disk_prefix(node))
        process.configure(self.settings(node))
        return process

    def settings(self, node: int) -> dict[str, object]:
        listeners = {"listeners.client": self.http, "listeners.inter_node": self.internal}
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


class Kafka(Cluster):
    def compiler_seconds(self) -> float:
        """Returns the CPU time of the JVMs' compiler threads."""
        nanoseconds = 0
        for thread in (it for node in self.nodes.values() for it in Path(f"/proc/{node.pid}/task").iterdir()):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                if "Compiler" in (thread / "comm").read_text():
                    nanoseconds += int((thread / "schedstat").read_text().split()[0])
        return nanoseconds / 1e9

    def create_node(self, node: int) -> Process:
        settings, file = self.settings(node), self.directory / f"{node}.properties"
        settings |= {
            "node.id": node,
            "log.dirs": self.directory / f"data-{node}",
            "listeners": f"{settings['listeners']},INTERNAL://{self.internal[node - 1]}",
            "advertised.listeners": f"{settings['listeners']},INTERNAL://{self.internal[node - 1]}",
            "inter.broker.listener.name": "INTERNAL",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,INTERNAL:PLAINTEXT",
        }
        file.write_text(properties(settings))
        java = ["java", *JVM_OPTIONS, "-cp", kafka_class_path()]
        subprocess.run(
            [*java, "kafka.tools.StorageTool", "format", "-t", "q1Sh-9_ISia_zwGINzRvyQ", "-c", file],
            check=True,
            stdout=subprocess.DEVNULL,
        )
        return Process([*self.disk_prefix(node), *java, "kafka.Kafka", file], self.directory / f"kafka-{node}.log")

    def active_controller(self) -> int:
        return int(json.loads((self.directory / "data-1/__cluster_metadata-0/quorum-state").read_text())["leaderId"])
