"""The users and ACLs of a secured source, and their clients' settings."""

from pathlib import Path
from typing import Any

from chaos.client import Endpoints
from chaos.loopback import MECHANISM, login, password
from chaos.topics import TOPICS
from confluent_kafka import admin
from launcher import properties

from migration.kafka import REQUEST_SECONDS, KafkaCluster, complete

APPLICATION, MIRROR = "application", "mirror"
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
    module = "org.apache.kafka.common.security.scram.ScramLoginModule"
    settings = {
        "security.protocol": "SASL_SSL",
        "sasl.mechanism": MECHANISM,
        "sasl.jaas.config": f'{module} required username="{MIRROR}" password="{password(MIRROR)}";',
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": kafka.ca_file,
    }
    path.write_text(properties(settings))
