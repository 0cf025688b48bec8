"""Starts Compose files with docker-compose, and uses each cluster from the host and from another container."""

import json
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest
import yaml

from containers import key_material
from containers.clients import Client, Security, sasl, tls
from containers.engine import CGROUP_PARENT, Container, Engine
from launcher import program
from support.programs import REPOSITORY, run
from support.wait import wait_until

TYPICAL = Path(__file__).parent / "compose"
SHIPPED = REPOSITORY / "deploy/compose"
PROJECT = "test"
TOPIC = "orders"


@dataclass
class Project:
    """A Compose file, and the values of the variables that name its images."""

    engine: Engine
    file: Path
    variables: list[str]

    def compose(self, *arguments: str | Path) -> str:
        return run(*self.engine.command(*self.variables, "docker-compose", "-p", PROJECT, "-f", self.file, *arguments))

    def services(self) -> dict[str, Any]:
        return dict(json.loads(self.compose("config", "--format=json"))["services"])

    def up(self) -> None:
        """Starts all services, and waits until those with a health check are healthy."""
        override = self.engine.directory / "override.yml"
        override.write_text(yaml.safe_dump({"services": {name: {"cgroup_parent": CGROUP_PARENT} for name in self.services()}}))
        self.compose("-f", override, "up", "--detach", "--pull=never")
        for node in self.nodes():
            node.wait_until_healthy()

    def nodes(self) -> list[Container]:
        containers = self.engine.containers(f"label=com.docker.compose.project={PROJECT}")
        return [container for container in containers if not any(name in container.name for name in ["prometheus", "setup"])]

    def clients(self, image: str, from_host: list[str], from_container: list[str]) -> tuple[Client, Client]:
        """Returns a client on the host, and one in a new container on the project's network."""
        application = self.engine.start(f"--network={PROJECT}_default", image, "sleep", "infinity")
        return Client(self.engine.command(), from_host), Client(application.network_command(), from_container)


def create_topic(client: Client) -> None:
    """Creates a topic with a leader and a replica on every broker, through the default HTTP listener."""
    server = f"http://{client.brokers[0].split(':')[0]}:8082"
    client.run(program("trimaran"), "--server", server, "topic", "create", TOPIC, "-p", "3", "-r", str(len(client.brokers)))


def exchange_records(clients: tuple[Client, Client], class_path: str) -> list[str]:
    """Produces and consumes with kcat and Java through both listeners, and returns the topic's values."""
    for client in clients:
        wait_until(f"the brokers are {client.brokers}", client.sees_all_brokers)
    create_topic(clients[1])
    expected: list[str] = []
    for place, client in zip(["host", "container"], clients, strict=True):
        from_kcat, from_java = ([f"{place}-{name}-{number}" for number in range(12)] for name in ["kcat", "java"])
        client.produce(TOPIC, from_kcat)
        expected = sorted([*expected, *from_kcat, *from_java])
        assert client.java_round_trip(class_path, TOPIC, from_java, len(expected)) == expected
    for client in clients:
        assert client.consume(TOPIC) == expected
    return expected


def assert_http_serves(client: Client, servers: list[str]) -> None:
    for server in servers:
        assert TOPIC in json.loads(client.run("curl", "--fail", "--silent", "--noproxy", "*", f"http://{server}/topics"))
    assert "host-java-0" in client.run(program("trimaran"), "--server", f"http://{servers[0]}", "consume", TOPIC)


def assert_ports_are_private(project: Project) -> None:
    assert {port["host_ip"] for service in project.services().values() for port in service.get("ports", [])} == {"127.0.0.1"}


def assert_stops_cleanly(project: Project) -> None:
    project.compose("stop", "--timeout=120")
    assert {node.exit_status() for node in project.nodes()} == {0}


def assert_records_survive_recreation(project: Project, host: Client, values: list[str]) -> None:
    assert_stops_cleanly(project)
    for node in project.nodes():
        node.remove()
    project.up()
    assert host.consume(TOPIC) == values


THREE_FROM_HOST = ["localhost:29092", "localhost:39092", "localhost:49092"]
THREE_FROM_CONTAINER = ["kafka-1:19092", "kafka-2:19092", "kafka-3:19092"]
# The brokers' addresses from the host, and from other containers.
ADDRESSES = {
    "apache-single": (["localhost:9092"], ["broker:19092"]),
    "apache-combined": (THREE_FROM_HOST, THREE_FROM_CONTAINER),
    "apache-isolated": (THREE_FROM_HOST, THREE_FROM_CONTAINER),
    "confluent": (["localhost:9092"], ["broker:29092"]),
    "bitnami": (["localhost:9094"], ["kafka:9092"]),
    "debezium": (["localhost:9092"], ["kafka:19092"]),
    "dynamic-quorum": (THREE_FROM_HOST, THREE_FROM_CONTAINER),
}


@pytest.mark.parametrize("name", ADDRESSES)
def test_kafka_compose_file_works_with_only_the_image_changed(engine: Engine, image: str, class_path: str, name: str) -> None:
    project = Project(engine, TYPICAL / f"{name}.yml", [f"TRIMARAN_IMAGE={image}"])
    project.up()
    clients = project.clients(image, *ADDRESSES[name])
    values = exchange_records(clients, class_path)
    if "volumes" in yaml.safe_load(project.file.read_text()):
        assert_records_survive_recreation(project, clients[0], values)
    assert_stops_cleanly(project)


@pytest.fixture(scope="module")
def secrets(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("secrets")
    key_material.generate(directory)
    return directory


def start_typical(engine: Engine, image: str, name: str, *variables: str) -> Project:
    project = Project(engine, TYPICAL / f"{name}.yml", [f"TRIMARAN_IMAGE={image}", *variables])
    project.up()
    return project


def exchange_secured_records(client: Client, class_path: str) -> list[str]:
    """Produces and consumes with Java and kcat in an automatically created topic that has a replica on every broker."""
    wait_until(f"the brokers are {client.brokers}", client.sees_all_brokers)
    from_kcat, from_java = ([f"{name}-{number}" for number in range(12)] for name in ["kcat", "java"])
    assert client.java_round_trip(class_path, TOPIC, from_java, len(from_java)) == sorted(from_java)
    client.produce(TOPIC, from_kcat)
    expected = sorted([*from_kcat, *from_java])
    assert client.consume(TOPIC) == expected
    wait_until("all replicas are in sync", lambda: client.in_sync_replica_counts(TOPIC) == [len(client.brokers)] * 3)
    return expected


def assert_rejected(client: Client, security: Security, error: str) -> None:
    """Checks that kcat reports `error`, and gets no metadata, with other credentials."""
    with pytest.raises(AssertionError, match=error):
        replace(client, security=security).kcat("-L", "-m", "5")


@pytest.mark.parametrize("controller_protocol", ["PLAINTEXT", "SSL"])
def test_jks_stores_with_tls_between_nodes(
    engine: Engine, image: str, class_path: str, secrets: Path, controller_protocol: str
) -> None:
    project = start_typical(engine, image, "jks-cluster", f"SECRETS={secrets}", f"CONTROLLER_PROTOCOL={controller_protocol}")
    client = Client(engine.command(), THREE_FROM_HOST, tls(secrets, with_certificate=True))
    exchange_secured_records(client, class_path)
    assert_rejected(client, tls(secrets), "certificate required")
    assert_stops_cleanly(project)


def test_jaas_users_with_sasl_between_nodes(engine: Engine, image: str, class_path: str) -> None:
    project = start_typical(engine, image, "jaas-cluster")
    client = Client(engine.command(), THREE_FROM_HOST, sasl("PLAIN", "admin", "admin-secret"))
    exchange_secured_records(client, class_path)
    assert_rejected(client, sasl("PLAIN", "admin", "alice-secret"), "SASL authentication error")
    with pytest.raises(AssertionError, match="Topic authorization failed"):
        replace(client, security=sasl("PLAIN", "alice", "alice-secret")).consume(TOPIC)
    assert_stops_cleanly(project)


def test_scram_user_from_kafka_storage_over_tls(engine: Engine, image: str, class_path: str, secrets: Path) -> None:
    project = start_typical(engine, image, "scram-tls", f"SECRETS={secrets}")
    client = Client(engine.command(), ["localhost:9092"], tls(secrets) | sasl("SCRAM-SHA-512", "admin", "admin-secret"))
    values = exchange_secured_records(client, class_path)
    assert_rejected(client, tls(secrets) | sasl("SCRAM-SHA-512", "admin", "wrong"), "SASL authentication error")
    assert_records_survive_recreation(project, client, values)


@pytest.mark.short
def test_bitnami_client_users(engine: Engine, image: str, class_path: str) -> None:
    project = start_typical(engine, image, "bitnami-sasl")
    client = Client(engine.command(), ["localhost:9094"], sasl("PLAIN", "alice", "alice-secret"))
    values = exchange_secured_records(client, class_path)
    assert_rejected(client, sasl("PLAIN", "alice", "bob-secret"), "SASL authentication error")
    assert_records_survive_recreation(project, replace(client, security=sasl("SCRAM-SHA-256", "bob", "bob-secret")), values)


@pytest.mark.short
def test_scripts_in_a_health_check_and_a_setup_service(engine: Engine, image: str) -> None:
    project = start_typical(engine, image, "scripts")
    assert Container(engine, f"{PROJECT}-setup-1").exit_status() == 0
    client = Client(engine.command(), ["localhost:9092"], sasl("SCRAM-SHA-256", "alice", "alice-secret"))
    assert client.in_sync_replica_counts(TOPIC) == [1, 1, 1]
    assert client.consume(TOPIC) == ["first", "second"]
    assert_stops_cleanly(project)


@pytest.mark.short
def test_single_node(engine: Engine, image: str, class_path: str) -> None:
    project = Project(engine, SHIPPED / "single-node.yml", [f"TRIMARAN_IMAGE={image}"])
    assert_ports_are_private(project)
    project.up()
    host, container = project.clients(image, ["localhost:9092"], ["kafka:19092"])
    values = exchange_records((host, container), class_path)
    assert_http_serves(host, ["localhost:8082"])
    assert_http_serves(container, ["kafka:8082"])
    assert_records_survive_recreation(project, host, values)


def test_cluster_with_prometheus(engine: Engine, image: str, prometheus_image: str, class_path: str) -> None:
    project = Project(engine, SHIPPED / "cluster.yml", [f"TRIMARAN_IMAGE={image}", f"PROMETHEUS_IMAGE={prometheus_image}"])
    assert_ports_are_private(project)
    project.up()
    brokers = [f"broker-{number}" for number in (1, 2, 3)]
    host, container = project.clients(
        image, ["localhost:9092", "localhost:9192", "localhost:9292"], [f"{broker}:19092" for broker in brokers]
    )
    values = exchange_records((host, container), class_path)
    assert_http_serves(host, ["localhost:8082", "localhost:8182", "localhost:8282"])
    assert_http_serves(container, [f"{broker}:8082" for broker in brokers])

    def prometheus(path: str) -> Any:
        return json.loads(host.run("curl", "--fail", "--silent", "--noproxy", "*", f"localhost:9090/api/v1/{path}"))["data"]

    def scraped_nodes() -> list[tuple[str, str]]:
        targets = [target["labels"] for target in prometheus("targets")["activeTargets"] if target["health"] == "up"]
        return sorted((labels["cluster"], labels["instance"].split(":")[0]) for labels in targets)

    nodes = [("compose", name) for name in sorted(project.services()) if name != "prometheus"]
    wait_until("Prometheus scrapes every node", lambda: scraped_nodes() == nodes)
    rules = yaml.safe_load((REPOSITORY / "deploy/monitoring/alerts.yml").read_text())
    assert {group["name"] for group in prometheus("rules")["groups"]} == {group["name"] for group in rules["groups"]}

    assert_records_survive_recreation(project, host, values)
