"""The users and ACLs of a secured source, their clients' settings, and a Trimaran cluster with TLS."""

import contextlib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer, KafkaError, KafkaException, admin

from chaos.client import Endpoints
from chaos.loopback import MECHANISM, login, password
from chaos.records import client_settings
from chaos.topics import TOPICS
from chaos.waiting import RECOVERY_SECONDS, Unavailable, retry
from launcher import PortBlock, cli, properties
from migration.kafka import REQUEST_SECONDS, KafkaCluster, complete
from migration.trimaran import TrimaranCluster

ADMIN, APPLICATION, MIRROR = "admin", "application", "mirror"
ACLS = [
    # The permissions that the guide lists.
    (MIRROR, "TOPIC", "*", ["READ", "DESCRIBE_CONFIGS"]),
    (MIRROR, "GROUP", "*", ["DESCRIBE"]),
    (MIRROR, "BROKER", "kafka-cluster", ["DESCRIBE", "DESCRIBE_CONFIGS", "ALTER"]),
    *((APPLICATION, "TOPIC", topic, ["READ", "WRITE"]) for topic in TOPICS),
    (APPLICATION, "GROUP", "*", ["READ"]),
    (APPLICATION, "TRANSACTIONAL_ID", "copier", ["WRITE"]),
]


def create_users(kafka: KafkaCluster) -> None:
    """Creates the application's and the mirror's users."""
    scram = admin.ScramCredentialInfo(admin.ScramMechanism.SCRAM_SHA_512, 4096)
    for user in (APPLICATION, MIRROR):
        complete(
            kafka.admin.alter_user_scram_credentials([admin.UserScramCredentialUpsertion(user, scram, password(user).encode())])
        )


def create_acls(kafka: KafkaCluster) -> None:
    """Gives both users the least that they need."""
    literal, allow = admin.ResourcePatternType.LITERAL, admin.AclPermissionType.ALLOW
    bindings = [
        admin.AclBinding(admin.ResourceType[kind], name, literal, f"User:{user}", "*", admin.AclOperation[operation], allow)
        for user, kind, name, operations in ACLS
        for operation in operations
    ]
    complete(kafka.admin.create_acls(bindings))


def list_acls(kafka: KafkaCluster) -> list[object]:
    """Returns the ACLs on all topics."""
    any_name: Any = None
    pattern, operation, permission = admin.ResourcePatternType.ANY, admin.AclOperation.ANY, admin.AclPermissionType.ANY
    topics = admin.AclBindingFilter(admin.ResourceType.TOPIC, any_name, pattern, any_name, any_name, operation, permission)
    return list(kafka.admin.describe_acls(topics).result(REQUEST_SECONDS))


def application_endpoints(kafka: KafkaCluster) -> Endpoints:
    """Returns how the application connects to Kafka."""
    settings = {**login(APPLICATION, "SASL_SSL"), "ssl.ca.location": str(kafka.ca_file)} if kafka.secured else {}
    return Endpoints(kafka.bootstrap_servers, kafka_login=settings)


def write_source_config(kafka: KafkaCluster, path: Path) -> None:
    """Writes the Java client's settings with which a mirror connects to a secured Kafka."""
    path.write_text(java_settings("SASL_SSL", kafka.ca_file, MIRROR, password(MIRROR)))


def java_settings(protocol: str, ca_file: Path, user: str, secret: str) -> str:
    """Returns a Java client's properties file, with only the settings that `protocol` uses."""
    module = "org.apache.kafka.common.security.scram.ScramLoginModule"
    settings = {"security.protocol": protocol}
    if protocol.startswith("SASL"):
        settings["sasl.mechanism"] = MECHANISM
        settings["sasl.jaas.config"] = f'{module} required username="{user}" password="{secret}";'
    if protocol.endswith("SSL"):
        settings |= {"ssl.truststore.type": "PEM", "ssl.truststore.location": str(ca_file)}
    return properties(settings)


class TlsCluster(TrimaranCluster):
    """One broker with a listener for each security protocol. Its super users are `ADMIN` and anonymous clients."""

    def __init__(self, directory: Path, ports: PortBlock) -> None:
        directory.mkdir()
        cli(directory, "certs", "create-ca")
        cli(directory, "certs", "create-node", "broker-1", "--host", "127.0.0.1")
        self.ca_file = directory / "certs/ca.pem"
        self.admin_password = password(directory.name)
        super().__init__(directory, ports, 1, 1, True, {"super.users": f"User:ANONYMOUS;User:{ADMIN}"})
        (broker,) = self.brokers
        settings = dict(line.split("=", 1) for line in broker.config.read_text().splitlines())
        for protocol in ("SSL", "SASL_SSL"):
            settings["listeners"] += f",{protocol}://{ports.next_address()}"
            settings[f"listener.name.{protocol.lower()}.ssl.keystore.location"] = "certs/broker-1.pem"
        broker.configure(settings)
        self._listeners = dict(listener.split("://") for listener in settings["listeners"].split(","))

    def source_options(self, protocol: str = "SASL_SSL", user: str = ADMIN) -> list[str | Path]:
        """Returns the options with which a mirror connects to this cluster."""
        config = self.directory / "source.properties"
        config.write_text(java_settings(protocol, self.ca_file, user, self.admin_password if user == ADMIN else password(user)))
        return ["--source", self._listeners[protocol], "--source-config", config]

    def accepts_login(self, user: str, secret: str) -> bool:
        """Logs in with TLS and SCRAM. Raises `Violation` if the broker neither accepts nor rejects the password."""
        errors: list[KafkaError] = []
        settings = {**login(user, "SASL_SSL"), "sasl.password": secret, "ssl.ca.location": str(self.ca_file)}
        endpoints = Endpoints(self._listeners["SASL_SSL"], kafka_login=settings)
        client = Consumer(client_settings(endpoints, {"group.id": "unused", "error_cb": errors.append}))

        def attempt() -> bool:
            try:
                client.list_topics(timeout=0.3)
            except KafkaException as error:
                client.poll(0)
                if any(it.code() == KafkaError._AUTHENTICATION for it in errors):
                    return False
                raise Unavailable(f"{error}, after {errors}") from error
            return True

        with contextlib.closing(client):
            return retry(f"the result of the login of {user}", RECOVERY_SECONDS, attempt)


@contextlib.contextmanager
def run_tls_cluster(directory: Path) -> Iterator[TlsCluster]:
    """Runs a cluster with its own certificate authority and its own password for `ADMIN`."""
    with PortBlock() as ports, (cluster := TlsCluster(directory, ports)).running():
        cluster.cli("user", "create", ADMIN, "--password-stdin", stdin=cluster.admin_password)
        yield cluster
