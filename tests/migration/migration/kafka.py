"""`KafkaCluster`: Apache Kafka on loopback, with KRaft or, in version 2.8, with ZooKeeper."""

import contextlib
import os
import re
import socket
import uuid
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Self

from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, ResourceType
from confluent_kafka.cimpl import NewTopic

from chaos.client import Endpoints
from chaos.waiting import RECOVERY_SECONDS, Unavailable, retry
from launcher import ClusterError, PortBlock, Process, cli, properties

REQUEST_SECONDS = 30
SEPARATE_CONTROLLER_ID = 100
# Short runs on few cores start sooner without the optimising compiler and the concurrent collector.
SMALL_JVM = ("-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC")
# The intervals make Kafka notice a killed broker, abort an expired transaction and compact a segment promptly.
SETTINGS = {
    "auto.create.topics.enable": "false",
    "offsets.topic.num.partitions": 3,
    "transaction.state.log.num.partitions": 3,
    "group.initial.rebalance.delay.ms": 0,
    "group.consumer.assignment.interval.ms": 0,
    "group.consumer.min.heartbeat.interval.ms": 1000,
    "group.consumer.heartbeat.interval.ms": 1000,
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": 500,
    "broker.heartbeat.interval.ms": 500,
    "broker.session.timeout.ms": 6000,
    "controller.quorum.fetch.timeout.ms": 5000,
    "log.cleaner.backoff.ms": 500,
    "log.cleaner.dedupe.buffer.size": 16777216,
}
# Kafka's own connections and the tests' administration use plaintext listeners, where they are anonymous.
SECURITY_SETTINGS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
    "sasl.enabled.mechanisms": "SCRAM-SHA-512",
    "listener.name.client.scram-sha-512.sasl.jaas.config": "org.apache.kafka.common.security.scram.ScramLoginModule required;",
    "ssl.keystore.type": "PEM",
}


def java(jars: str, *arguments: str | Path, options: Sequence[str] = SMALL_JVM) -> list[str | Path]:
    """Returns a command line of Java with one of the directories of jars that `check` installs."""
    logging = ["-Dzookeeper.jmx.log4j.disable=true", "-Dorg.slf4j.simpleLogger.showDateTime=true"]
    return ["java", *options, *logging, "-cp", f"{os.environ['MIGRATION_JARS']}/{jars}/*", *arguments]


def complete(futures: Mapping[Any, Any]) -> list[Any]:
    """Waits for the results of a call of `AdminClient`."""
    return [future.result(REQUEST_SECONDS) for future in futures.values()]


class KafkaCluster:
    """Starts `size` brokers at the beginning of a `with` block, without waiting for them.

    `bootstrap_servers` names the listener for clients and mirrors, which requires TLS and SCRAM if the cluster is `secured`.
    `admin` and `endpoints` use another listener, which allows everything.

    With KRaft, every broker is also a controller, unless there is a `separate_controller`. A single broker needs one if it is
    killed during transactions. Otherwise it restarts as their coordinator before it has been fenced, and when the fencing
    takes its partitions offline, it drops their pending markers, which loses committed records.
    """

    def __init__(
        self,
        directory: Path,
        version: str,
        size: int = 1,
        secured: bool = False,
        settings: Mapping[str, object] | None = None,
        jvm: Sequence[str] = SMALL_JVM,
        separate_controller: bool = False,
    ) -> None:
        self.directory = directory
        self.version = version
        self.secured = secured
        self.ca_file = directory / "certs/ca.pem"
        self.brokers: dict[int, Process] = {}
        self._settings = {**SETTINGS, **(settings or {})}
        self._ids = range(1, size + 1)
        self._separate_controller = separate_controller
        self._java = partial(java, version, options=jvm)

    def __enter__(self) -> Self:
        self.directory.mkdir(parents=True)
        with contextlib.ExitStack() as stack:
            ports = stack.enter_context(PortBlock())
            self._listeners = {it: {name: ports.next_address() for name in ("CLIENT", "INTERNAL")} for it in self._ids}
            self.bootstrap_servers = ",".join(listeners["CLIENT"] for listeners in self._listeners.values())
            self.endpoints = Endpoints(",".join(listeners["INTERNAL"] for listeners in self._listeners.values()))
            if self.secured:
                cli(self.directory, "certs", "create-ca")
                cli(self.directory, "certs", "create-node", "broker-1", "--host", "127.0.0.1")
            configs = self._prepare_zookeeper(stack, ports) if self.version == "2.8" else self._prepare_kraft(stack, ports)
            for node, config in configs.items():
                process = stack.enter_context(Process(self._java("kafka.Kafka", config), config.with_suffix(".log")))
                if node in self._ids:
                    self.brokers[node] = process
            self.admin = AdminClient({"bootstrap.servers": self.endpoints.bootstrap_servers, "log_level": 0})
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def wait_until_ready(self) -> None:
        """Waits until every started broker is registered, and is in sync for all of its partitions."""
        started = {node for node, broker in self.brokers.items() if broker.is_started}

        def probe() -> None:
            for broker in self.brokers.values():
                broker.check_alive()
            metadata = self._metadata()
            if set(metadata.brokers) != started:
                raise Unavailable(f"the brokers are {list(metadata.brokers)}")
            for name, topic in metadata.topics.items():
                for it in topic.partitions.values():
                    if it.leader not in started or not started & set(it.replicas) <= set(it.isrs):
                        raise Unavailable(f"{name}-{it.id} has the leader {it.leader} and the ISR {it.isrs}")

        retry(f"Kafka {self.version}", 2 * RECOVERY_SECONDS, probe)

    def restart(self, node: int) -> None:
        """Starts a killed broker, without waiting for it to become ready."""
        if self.version == "2.8":
            # The broker exits if ZooKeeper still has the session of the killed process.
            session = re.findall(r"session ?id = (0x\w+)", self.brokers[node].read_log())[-1]
            self._wait_for_message("zookeeper.log", f"Expiring session {session}")
        elif self._separate_controller:
            epoch = re.findall(r"registered broker \d+ with broker epoch (\d+)", self.brokers[node].read_log())[-1]
            self._wait_for_message(f"kafka-{SEPARATE_CONTROLLER_ID}.log", f"Fencing broker {node} at epoch {epoch} ")
        self.brokers[node].start()

    def create_topic(
        self, name: str, partitions: int = 1, settings: Mapping[str, str] | None = None, replicas: Sequence[int] = ()
    ) -> None:
        """Creates a topic whose partitions are on `replicas`, or else on all brokers."""
        if replicas:
            topic = NewTopic(name, partitions, replica_assignment=[list(replicas)] * partitions, config=dict(settings or {}))
        else:
            topic = NewTopic(name, partitions, len(self._ids), config=dict(settings or {}))

        def attempt() -> None:
            try:
                complete(self.admin.create_topics([topic]))
            except KafkaException as error:
                # With ZooKeeper, a deleted topic keeps its name for a while after it has left the metadata.
                if error.args[0].code() == KafkaError.TOPIC_ALREADY_EXISTS:
                    raise Unavailable(str(error)) from error
                raise

        retry(f"the creation of {name}", RECOVERY_SECONDS, attempt)
        retry(f"a leader of {name}", RECOVERY_SECONDS, partial(self.leader, name))

    def delete_topic(self, name: str) -> None:
        """Deletes a topic, and waits until the metadata lacks it."""
        complete(self.admin.delete_topics([name], operation_timeout=REQUEST_SECONDS))

        def probe() -> None:
            if name in self._metadata().topics:
                raise Unavailable("the topic exists")

        retry(f"the deletion of {name}", RECOVERY_SECONDS, probe)

    def alter_topic(self, name: str, setting: str, value: str) -> None:
        """Changes a setting of a topic."""
        entry = ConfigEntry(setting, value, incremental_operation=AlterConfigOpType.SET)
        complete(self.admin.incremental_alter_configs([ConfigResource(ResourceType.TOPIC, name, incremental_configs=[entry])]))

    def leader(self, topic: str) -> int:
        """Returns the leader of the topic's first partition. Raises `Unavailable` if it has none."""
        found = self._metadata().topics.get(topic)
        if not found or not found.partitions or found.partitions[0].leader < 0:
            raise Unavailable(f"{topic} has no leader")
        return int(found.partitions[0].leader)

    def _metadata(self) -> Any:
        try:
            return self.admin.list_topics(timeout=3)
        except KafkaException as error:
            raise Unavailable(str(error)) from error

    def _wait_for_message(self, log: str, message: str) -> None:
        def probe() -> None:
            if message not in (self.directory / log).read_text():
                raise Unavailable("it has not been logged")

        retry(f"{message!r} in {log}", RECOVERY_SECONDS, probe)

    def _prepare_zookeeper(self, stack: contextlib.ExitStack, ports: PortBlock) -> dict[int, Path]:
        address, config = ports.next_address(), self.directory / "zookeeper.properties"
        host, port = address.split(":")
        settings = {"dataDir": self.directory / "zookeeper", "clientPortAddress": host, "clientPort": port, "tickTime": 1000}
        config.write_text(properties({**settings, "admin.enableServer": "false"}))
        command = self._java("org.apache.zookeeper.server.ZooKeeperServerMain", config)
        zookeeper = stack.enter_context(Process(command, config.with_suffix(".log")))

        def is_listening() -> bool:
            socket.create_connection((host, int(port))).close()
            return True

        zookeeper.wait_until("listening", is_listening)
        own = {"zookeeper.connect": address, "zookeeper.session.timeout.ms": 6000, "zookeeper.connection.timeout.ms": 60000}
        return {node: self._write_config(node, {"broker.id": node, **own}) for node in self._ids}

    def _prepare_kraft(self, stack: contextlib.ExitStack, ports: PortBlock) -> dict[int, Path]:
        controller_ids = [SEPARATE_CONTROLLER_ID] if self._separate_controller else self._ids
        controllers = {node: ports.next_address() for node in controller_ids}
        own = {
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": ",".join(f"{node}@{address}" for node, address in controllers.items()),
        }
        configs = {}
        for node in sorted({*self._ids, *controllers}):
            roles = [role for role, nodes in (("broker", self._ids), ("controller", controller_ids)) if node in nodes]
            listeners = {"CONTROLLER": controllers[node]} if node in controllers else {}
            configs[node] = self._write_config(node, {"node.id": node, "process.roles": ",".join(roles), **own}, **listeners)
        # These 22 digits are a valid id in Kafka's Base64 notation.
        format_storage = self._java("kafka.tools.StorageTool", "format", "-t", uuid.uuid4().hex[:21] + "A", "-c")
        tools = [stack.enter_context(Process([*format_storage, it], it.with_suffix(".log"))) for it in configs.values()]
        if failed := [tool for tool in tools if tool.wait() != 0]:
            raise ClusterError(f"Kafka's storage tool failed\n{failed[0].log_tail()}")
        return configs

    def _write_config(self, node: int, own: Mapping[str, object], **private_listeners: str) -> Path:
        def names(listeners: Mapping[str, str]) -> str:
            return ",".join(f"{name}://{address}" for name, address in listeners.items())

        size, protocol = len(self._ids), "SASL_SSL" if self.secured else "PLAINTEXT"
        broker_listeners = self._listeners.get(node, {})
        settings = {
            "log.dirs": self.directory / f"data-{node}",
            "listeners": names(broker_listeners | private_listeners),
            "advertised.listeners": names(broker_listeners or private_listeners),
            "listener.security.protocol.map": f"CLIENT:{protocol},INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT",
            "inter.broker.listener.name": "INTERNAL",
            "offsets.topic.replication.factor": size,
            "transaction.state.log.replication.factor": size,
            "transaction.state.log.min.isr": max(size - 1, 1),
            "min.insync.replicas": max(size - 1, 1),
        }
        if self.secured:
            settings |= {**SECURITY_SETTINGS, "ssl.keystore.location": self.directory / "certs/broker-1.pem"}
        config = self.directory / f"kafka-{node}.properties"
        config.write_text(properties({**self._settings, **settings, **own}))
        return config
