"""Starts the two clusters that authenticate and enforce ACLs: one broker each, on loopback, with the same listeners."""

import contextlib
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from launcher import Node, PortBlock, properties

from .clusters import Cluster, parse_address, run_kafka_nodes
from .sasl import PLAIN, Login

LISTENERS = ("FIRST", "SECOND", "EXPIRING")
ADMIN = Login("admin", "admin-password", PLAIN)
# Kafka takes the users of PLAIN from its configuration, and Trimaran from the SCRAM credentials. A case that stores a
# credential for this user can therefore log in with PLAIN on both.
PLAIN_USER = Login("plain", "plain-pässword", PLAIN)

PROTOCOLS = ",".join(f"{name}:SASL_PLAINTEXT" for name in LISTENERS)
COMMON_SETTINGS = {
    "node.id": 1,
    "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
    "listener.name.second.connections.max.reauth.ms": 3600000,
    "listener.name.expiring.connections.max.reauth.ms": 1500,
    "listener.name.expiring.sasl.enabled.mechanisms": "SCRAM-SHA-256",
    "connection.failed.authentication.delay.ms": 0,
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "delegation.token.secret.key": "conformance",
    "group.initial.rebalance.delay.ms": 0,
    "group.streams.initial.rebalance.delay.ms": 0,
    "group.streams.assignment.interval.ms": 0,
    "offsets.topic.num.partitions": 1,
    "offsets.topic.replication.factor": 1,
    "transaction.state.log.num.partitions": 1,
    "transaction.state.log.replication.factor": 1,
}
# Kafka's own connections use the listeners INTERNAL and CONTROLLER, where they are anonymous.
KAFKA_PROPERTIES = """process.roles=broker,controller
log.dirs={folder}/data
listeners={listeners},INTERNAL://{internal},CONTROLLER://{controller}
listener.security.protocol.map={protocols},INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT
inter.broker.listener.name=INTERNAL
controller.listener.names=CONTROLLER
controller.quorum.bootstrap.servers={controller}
controller.quorum.append.linger.ms=0
super.users=User:{admin.user};User:ANONYMOUS
transaction.state.log.min.isr=1
group.consumer.assignment.interval.ms=0
group.share.assignment.interval.ms=0
group.streams.assignor.offload.enable=false
share.coordinator.state.topic.num.partitions=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
broker.session.timeout.ms=60000
log.cleaner.dedupe.buffer.size=16777216
"""
KAFKA_LOGIN_MODULES = """KafkaServer {{
    org.apache.kafka.common.security.plain.PlainLoginModule required
        user_{admin.user}="{admin.password}" user_{plain.user}="{plain.password}";
    org.apache.kafka.common.security.scram.ScramLoginModule required;
}};
"""


def connect_secure(name: str, addresses: str) -> Cluster:
    """Waits for a cluster, given the addresses of its `LISTENERS`."""
    listeners = dict(zip(LISTENERS, map(parse_address, addresses.split(",")), strict=True))
    return replace(Cluster.connect(name, addresses, broker_ids=(1,), admin=ADMIN), listeners=listeners)


def _client_listeners(ports: PortBlock) -> tuple[str, str]:
    """Allocates the `LISTENERS`, and returns their addresses and their part of the setting `listeners`."""
    addresses = {name: ports.next_address() for name in LISTENERS}
    return ",".join(addresses.values()), ",".join(f"{name}://{address}" for name, address in addresses.items())


@contextlib.contextmanager
def run_secure_kafka(folder: Path) -> Iterator[str]:
    """Runs one combined broker and controller, and yields the addresses of its `LISTENERS`."""
    folder.mkdir(parents=True)
    config, modules = folder / "kafka.properties", folder / "jaas.conf"
    modules.write_text(KAFKA_LOGIN_MODULES.format(admin=ADMIN, plain=PLAIN_USER), encoding="utf-8")
    with PortBlock() as ports:
        addresses, listeners = _client_listeners(ports)
        private = {"internal": ports.next_address(), "controller": ports.next_address()}
        own = KAFKA_PROPERTIES.format(folder=folder, listeners=listeners, protocols=PROTOCOLS, admin=ADMIN, **private)
        config.write_text(properties(COMMON_SETTINGS) + own)
        with run_kafka_nodes([config], ["--standalone"], [f"-Djava.security.auth.login.config={modules}"]):
            yield addresses


@contextlib.contextmanager
def run_secure_trimaran(folder: Path) -> Iterator[str]:
    """Runs one controller and one broker, and yields the addresses of the broker's `LISTENERS`."""
    with PortBlock() as ports:
        addresses, listeners = _client_listeners(ports)
        controller, broker = (Node(role, 1, folder, ports.next_address()) for role in ("controller", "broker"))
        quorum = controller.http_address
        controller.configure({"listeners": f"CONTROLLER://{quorum}", "controller.quorum.voters": f"1@{quorum}"})
        own = {
            "listeners": f"{listeners},INTER_NODE://{ports.next_address()},HTTP://{broker.http_address}",
            "listener.security.protocol.map": PROTOCOLS,
            "controller.quorum.bootstrap.servers": quorum,
            "bootstrap.admin.user": ADMIN.user,
            "bootstrap.admin.password": ADMIN.password,
        }
        broker.configure(COMMON_SETTINGS | own)
        with controller, broker:
            controller.wait_until_ready()
            broker.wait_until_ready()
            yield addresses
