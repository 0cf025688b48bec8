"""Starts the two clusters that authenticate and enforce ACLs: one broker each, on loopback, with the same listeners."""

import contextlib
import subprocess
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from .clusters import Cluster, free_ports, java_command, parse_address, random_id, start_process, trimaran_program
from .sasl import PLAIN, Login

LISTENERS = ("FIRST", "SECOND", "EXPIRING")
ADMIN = Login("admin", "admin-password", PLAIN)
# Kafka takes the users of PLAIN from its configuration, and Trimaran from the SCRAM credentials. A case that stores a
# credential for this user can therefore log in with PLAIN on both.
PLAIN_USER = Login("plain", "plain-pässword", PLAIN)

COMMON_PROPERTIES = """node.id=1
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
listener.name.second.connections.max.reauth.ms=3600000
listener.name.expiring.connections.max.reauth.ms=1500
listener.name.expiring.sasl.enabled.mechanisms=SCRAM-SHA-256
connection.failed.authentication.delay.ms=0
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
group.initial.rebalance.delay.ms=0
offsets.topic.num.partitions=1
offsets.topic.replication.factor=1
transaction.state.log.num.partitions=1
transaction.state.log.replication.factor=1
"""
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
CONTROLLER_PROPERTIES = """node.id=1
listeners=CONTROLLER://{controller}
controller.quorum.voters=1@{controller}
metadata.log.dir={folder}/metadata
"""
BROKER_PROPERTIES = """log.dirs={folder}/data
listeners={listeners},INTER_NODE://{internal},HTTP://{http}
listener.security.protocol.map={protocols}
controller.quorum.bootstrap.servers={controller}
bootstrap.admin.user={admin.user}
bootstrap.admin.password={admin.password}
"""


def connect_secure(name: str, addresses: str) -> Cluster:
    """Waits for a cluster, given the addresses of its `LISTENERS`."""
    listeners = dict(zip(LISTENERS, map(parse_address, addresses.split(",")), strict=True))
    return replace(Cluster.connect(name, addresses, broker_ids=(1,), admin=ADMIN), listeners=listeners)


def _prepare(folder: Path) -> dict[str, object]:
    """Creates the folder, and returns the values for the templates."""
    folder.mkdir(parents=True)
    internal, controller, http, *clients = (f"127.0.0.1:{port}" for port in free_ports(3 + len(LISTENERS)))
    return {
        "folder": folder,
        "admin": ADMIN,
        "plain": PLAIN_USER,
        "internal": internal,
        "controller": controller,
        "http": http,
        "addresses": ",".join(clients),
        "listeners": ",".join(f"{name}://{address}" for name, address in zip(LISTENERS, clients, strict=True)),
        "protocols": ",".join(f"{name}:SASL_PLAINTEXT" for name in LISTENERS),
    }


@contextlib.contextmanager
def run_secure_kafka(folder: Path) -> Iterator[str]:
    """Runs one combined broker and controller, and yields the addresses of its `LISTENERS`."""
    values = _prepare(folder)
    properties, modules = folder / "kafka.properties", folder / "jaas.conf"
    properties.write_text(COMMON_PROPERTIES + KAFKA_PROPERTIES.format_map(values))
    modules.write_text(KAFKA_LOGIN_MODULES.format_map(values), encoding="utf-8")
    java = [*java_command(), f"-Djava.security.auth.login.config={modules}"]
    with contextlib.ExitStack() as stack:
        log = stack.enter_context((folder / "kafka.log").open("w"))
        format_storage = [*java, "kafka.tools.StorageTool", "format", "-t", random_id(), "--standalone", "-c", str(properties)]
        subprocess.run(format_storage, stdout=log, stderr=log, check=True)
        start_process(stack, [*java, "kafka.Kafka", str(properties)], log)
        yield str(values["addresses"])


@contextlib.contextmanager
def run_secure_trimaran(folder: Path) -> Iterator[str]:
    """Runs one controller and one broker from TRIMARAN_BIN_DIR, and yields the addresses of the broker's `LISTENERS`."""
    values = _prepare(folder)
    with contextlib.ExitStack() as stack:
        for role, template in {"controller": CONTROLLER_PROPERTIES, "broker": COMMON_PROPERTIES + BROKER_PROPERTIES}.items():
            properties = folder / f"{role}.properties"
            properties.write_text(template.format_map(values))
            command = [trimaran_program(f"trimaran-{role}"), "--config", str(properties)]
            # A rejected setting should end the run with its message, and not with a timeout.
            subprocess.run([*command, "--check-config"], stdout=subprocess.DEVNULL, check=True)
            start_process(stack, command, stack.enter_context((folder / f"{role}.log").open("w")))
        yield str(values["addresses"])
