"""Builds the image as `make image` does, and runs single containers of it."""

import json
import os
import subprocess
import tomllib
from pathlib import Path

import pytest

from containers.clients import JAVA, Client
from containers.engine import CGROUP_PARENT, Container, Engine
from launcher import program
from launcher.manual import code_blocks, read_page
from support.programs import REPOSITORY, run
from support.wait import wait_until

DATA = "/var/lib/kafka/data"
VALUES = ["a", "b", "c"]


def start_node(engine: Engine, *arguments: str) -> tuple[Container, Client]:
    """Starts a node with its Kafka port published, and returns it with a client on the host."""
    node = engine.start("--publish=127.0.0.1:9092:9092", *arguments)
    node.wait_until_healthy()
    return node, Client(engine.command(), ["localhost:9092"])


def assert_serves(client: Client) -> None:
    assert client.sees_all_brokers()
    client.produce("events", VALUES)
    assert client.consume("events") == VALUES


@pytest.mark.short
def test_builder_has_the_pinned_rust_version() -> None:
    channel = tomllib.loads((REPOSITORY / "rust-toolchain.toml").read_text())["toolchain"]["channel"]
    assert f"ARG BUILDER=docker.io/library/rust:{channel}-bookworm\n" in (REPOSITORY / "Dockerfile").read_text()


@pytest.mark.short
def test_build_context_has_every_workspace_member() -> None:
    members = tomllib.loads((REPOSITORY / "Cargo.toml").read_text())["workspace"]["members"]
    assert {f"!{member.split('/')[0]}" for member in members} <= set((REPOSITORY / ".dockerignore").read_text().split())


def test_make_image_names_a_missing_program(engine: Engine, tmp_path: Path) -> None:
    command = engine.command("make", "-C", REPOSITORY, "image", "ENGINE=podman", f"PROGRAMS={tmp_path}")
    result = subprocess.run(command, capture_output=True, text=True)
    assert result.returncode != 0
    assert f"{tmp_path}/trimaran does not exist. Run `make build`" in result.stderr


@pytest.mark.short
def test_image_has_the_version_the_licence_and_every_name_of_the_program(engine: Engine, image: str) -> None:
    version = run(program("trimaran"), "--version").split()[1]
    labels = json.loads(engine.podman("image", "inspect", image))[0]["Labels"]
    assert labels["org.opencontainers.image.version"] == version
    shell = engine.start(image, "sleep", "infinity")
    for name in ["trimaran", "trimaran-broker", "trimaran-controller", "trimaran-server"]:
        assert shell.execute(name, "--version").split()[:2] == [name, version]
    assert shell.execute("cat", "/usr/local/share/doc/trimaran/LICENSE") == (REPOSITORY / "LICENSE").read_text().strip()


@pytest.mark.short
def test_root_can_install_packages_and_add_users(engine: Engine, image: str) -> None:
    script = """
        mkdir -p /tmp/extra/DEBIAN
        printf 'Package: extra\\nVersion: 1\\nArchitecture: all\\nDepends: perl-base, util-linux\\n' >/tmp/extra/DEBIAN/control
        dpkg-deb --build /tmp/extra
        apt-get install -y /tmp/extra.deb
        useradd guest
    """
    shell = engine.start("--user=0", image, "sleep", "infinity")
    shell.execute("sh", "-ec", script)
    assert "install ok installed" in shell.execute("dpkg", "--status", "extra")


@pytest.mark.short
def test_without_variables_one_unprivileged_node_serves_as_process_1(engine: Engine, image: str) -> None:
    node, client = start_node(engine, image)
    assert_serves(client)
    assert node.execute("pgrep", "--oldest", "--exact", "trimaran-server") == "1"
    assert node.execute("stat", "--format=%u:%g", "/proc/1") == "1000:1000"
    assert "events" in node.execute("trimaran", "topic", "list")
    assert "events" in node.execute("curl", "-fsS", "localhost:8082/topics")
    assert "events" in node.execute("wget", "-qO-", "localhost:8082/topics")


@pytest.mark.short
def test_three_steps_of_the_readme(engine: Engine, image: str) -> None:
    start, use, inspect = code_blocks(read_page("README.md"), "sh")[:3]
    cluster = engine.start(image, *start.split())
    wait_until("the cluster is ready", lambda: "Ready in" in cluster.logs())
    assert "hello" in cluster.execute("sh", "-ec", use)
    assert "greetings" in cluster.execute("sh", "-ec", inspect)


def test_sigterm_exits_with_0_and_the_volume_keeps_the_records(engine: Engine, image: str) -> None:
    node, client = start_node(engine, f"--volume=data:{DATA}", image)
    assert_serves(client)
    assert node.stop() == 0
    node.remove()
    _, client = start_node(engine, f"--volume=data:{DATA}", image)
    assert client.consume("events") == VALUES


def test_killed_container_restarts_with_its_records(engine: Engine, image: str) -> None:
    node, client = start_node(engine, image)
    assert_serves(client)
    engine.podman("kill", node.name)
    assert node.exit_status() == 137
    engine.podman("start", node.name)
    node.wait_until_healthy()
    assert client.consume("events") == VALUES


@pytest.mark.short
def test_runs_as_an_arbitrary_user_with_a_read_only_root(engine: Engine, image: str) -> None:
    restrictions = ["--read-only", "--read-only-tmpfs=false", "--cap-drop=all", "--security-opt=no-new-privileges"]
    # Podman would give a new volume to the container's user, which Docker and Kubernetes do not.
    engine.start(f"--volume=data:{DATA}", image, "true").exit_status()
    node, client = start_node(engine, "--user=123456:0", f"--volume=data:{DATA}", *restrictions, image)
    assert node.execute("stat", "--format=%u", DATA) == "1000"
    assert_serves(client)
    assert node.stop() == 0


def test_health_check_fails_while_the_broker_has_no_controller(engine: Engine, image: str) -> None:
    engine.podman("network", "create", "cluster")

    def start(role: str, node_id: int) -> Container:
        settings = [f"PROCESS_ROLES={role}", f"NODE_ID={node_id}", "CONTROLLER_QUORUM_VOTERS=1@controller:9093"]
        return engine.start("--network=cluster", f"--name={role}", *(f"--env=KAFKA_{setting}" for setting in settings), image)

    broker = start("broker", 2)
    wait_until("the health socket exists", lambda: broker.execute("sh", "-c", 'ls "$TRIMARAN_HEALTH_SOCKET"'))
    assert not broker.is_healthy()
    controller = start("controller", 1)
    controller.wait_until_healthy()
    broker.wait_until_healthy()


@pytest.mark.parametrize(("owner", "mode", "cause"), [(1000, "ro", "read-only"), (4321, "rw", "chown")])
def test_unwritable_volume_exits_with_one_message(
    engine: Engine, image: str, tmp_path: Path, owner: int, mode: str, cause: str
) -> None:
    tmp_path.chmod(0o755)
    os.chown(tmp_path, owner, owner)
    node = engine.start(f"--volume={tmp_path}:{DATA}:{mode}", image)
    assert node.exit_status() == 2
    [message] = [line for line in node.logs().splitlines() if cause in line]
    assert DATA in message
    assert list(tmp_path.iterdir()) == []


def test_defaults_follow_the_container_limits(engine: Engine, image: str) -> None:
    node, client = start_node(engine, "--memory=256m", "--cpus=1", image)
    assert_serves(client)
    assert "memory_mib=256 processors=1" in node.logs()


def test_testcontainers_starts_the_image_as_apache_and_as_confluent(engine: Engine, image: str, class_path: str) -> None:
    # Ryuk, which removes abandoned containers, and the startup checks would pull images.
    variables = [
        "TESTCONTAINERS_RYUK_DISABLED=true",
        "TESTCONTAINERS_CHECKS_DISABLE=true",
        "TESTCONTAINERS_HOST_OVERRIDE=localhost",
    ]
    java = [*JAVA, f"-Duser.home={engine.directory}", "-cp", class_path]
    output = run(*engine.command(*variables, *java, "StartContainers", image, CGROUP_PARENT))
    assert output.split() == ["KafkaContainer", "ConfluentKafkaContainer"]


def test_confluent_scripts_start_the_node_as_the_python_and_go_modules_call_them(engine: Engine, image: str) -> None:
    node, client = start_node(engine, image, "sh", "-ec", "cd /etc/confluent/docker; . ./bash-config; ./configure; ./launch")
    wait_until("the node logs its start", lambda: "Kafka Server started" in node.logs())
    assert_serves(client)


@pytest.mark.short
def test_kafkas_scripts_are_at_the_paths_of_each_image(engine: Engine, image: str) -> None:
    cluster_id = "MkU3OEVBNTcwNTJENDM2Qg"
    storage = f"kafka-storage format --ignore-formatted -t {cluster_id} -c /etc/kafka/kafka.properties"
    start = f"echo {storage} >> /etc/confluent/docker/ensure; exec /etc/confluent/docker/run"
    node, client = start_node(engine, image, "sh", "-ec", start)
    servers = ["--bootstrap-server", "localhost:9092"]
    node.execute("cub", "kafka-ready", "-b", "localhost:9092", "1", "30")
    node.execute("/opt/kafka/bin/kafka-topics.sh", *servers, "--create", "--topic", "events")
    for script in ["/bin/kafka-topics", "/opt/bitnami/kafka/bin/kafka-topics.sh", "kafka-topics.sh"]:
        assert node.execute(script, *servers, "--list", "--exclude-internal").split() == ["events"]
    node.execute("/usr/bin/kafka-console-producer", *servers, "--topic", "events", "--sync", stdin="\n".join(VALUES))
    assert client.consume("events") == VALUES
    reading = ["--topic", "events", "--group", "readers", "--from-beginning", "--max-messages", str(len(VALUES))]
    assert node.execute("kafka-console-consumer.sh", *servers, *reading).splitlines()[: len(VALUES)] == VALUES
    assert "readers" in node.execute("kafka-consumer-groups", *servers, "--list").split()
    assert node.execute("kafka-cluster", "cluster-id", *servers).split() == ["Cluster", "ID:", cluster_id]
