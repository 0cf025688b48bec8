"""The part of tests/clients/check about telemetry: `trimaran clients` shows the metrics that Java and librdkafka push."""

import json
from collections.abc import Callable, Collection
from pathlib import Path
from typing import Any

import install
from cluster import Cluster
from launcher import CommandError
from secure import processes
from secure.processes import CheckFailed, expect, finish, started, wait_until

TOOLS, CONFLUENT = "Kafka's own tools 4.4", "confluent-kafka 2.16"
PROGRAMS: dict[str, Any] = {name: install.CLIENTS[name] for name in (TOOLS, CONFLUENT)}
JAVA = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", f"{PROGRAMS[TOOLS].folder}/*"]
HERE = Path(__file__).parent
TOPIC = "telemetry"
KINDS = {
    "telemetry-java-producer": "producer",
    "telemetry-java-consumer": "consumer",
    "telemetry-java-share-consumer": "share-consumer",
    "telemetry-librdkafka-producer": "producer",
    "telemetry-librdkafka-consumer": "consumer",
}
Instance = dict[str, Any]


def client_metrics(cluster: Cluster, *arguments: str) -> str:
    """Runs kafka-client-metrics.sh."""
    tool = [*JAVA, "org.apache.kafka.tools.ClientMetricsCommand", "--bootstrap-server", cluster.bootstrap_servers]
    return processes.run([*tool, "--name", "test", *arguments]).succeeded()


def instances(cluster: Cluster, *options: str) -> dict[str, Instance]:
    listed = json.loads(cluster.cli("--output", "json", "clients", *options))["instances"]
    return {instance["client_id"]: instance for instance in listed}


def wait_for(cluster: Cluster, client_id: str, description: str, condition: Callable[[Instance], object]) -> Instance:
    def holds() -> object:
        instance = instances(cluster).get(client_id)
        return instance and condition(instance)

    wait_until(holds, f"{client_id} {description}")
    return instances(cluster)[client_id]


def check_built_in_metrics(cluster: Cluster) -> None:
    for client_id, kind in KINDS.items():
        instance = wait_for(cluster, client_id, "reports its latency", lambda instance: instance["summary"]["latency_max_ms"])
        summary = instance["summary"]
        expect(summary["kind"] == kind and summary["connections_opened"] > 0, f"{client_id} reports {summary}")
        errors = None if "librdkafka" in client_id else int(kind == "producer")
        expect(summary["errors"] == errors, f"{client_id} should report {errors} errors: {summary}")
        rows = [line.split() for line in cluster.cli("clients").splitlines() if line.startswith(instance["instance_id"])]
        expect([(row[1], row[-1]) for row in rows] == [(kind, client_id)], f"the table has {rows} for {client_id}")


def check_changed_subscription(cluster: Cluster) -> None:
    """Running clients push a further metric as soon as a subscription requests it."""
    metric = "org.apache.kafka.producer.connection.creation.rate"
    producers = [instances(cluster)[client_id]["instance_id"] for client_id, kind in KINDS.items() if kind == "producer"]

    def pushes() -> list[bool]:
        return [metric in cluster.cli("clients", "--instance", instance) for instance in producers]

    expect(not any(pushes()), f"{metric} is pushed without a subscription")
    client_metrics(cluster, "--alter", "--metrics", metric)
    wait_until(lambda: all(pushes()), f"the producers push {metric}")


def check(cluster: Cluster) -> None:
    cluster.cli("topic", "create", TOPIC, "--config", "max.message.bytes=10000")
    # This subscription requests no metric. It only shortens the interval of the built-in ones.
    client_metrics(cluster, "--alter", "--interval", "500", "--match", "client_id=telemetry-.*")
    described = client_metrics(cluster, "--describe")
    expect("interval.ms=500" in described and "match=client_id=telemetry-.*" in described, described)
    arguments = [cluster.bootstrap_servers, TOPIC]
    python = PROGRAMS[CONFLUENT].command()[0][0]
    with (
        started([*JAVA, HERE / "Workload.java", *arguments]) as java,
        started([python, HERE / "workload.py", *arguments]) as other,
    ):
        check_built_in_metrics(cluster)
        check_changed_subscription(cluster)
        finish(java, "stop\n").succeeded()
        finish(other, "stop\n").succeeded()
    wait_for(cluster, "telemetry-librdkafka-producer", "is closed", lambda instance: instance["terminated"])
    client_metrics(cluster, "--delete")


def run(cluster: Cluster, installed: Collection[str]) -> list[str]:
    """Runs the check if its clients are installed, and returns its failure."""
    if not all(program in installed for program in PROGRAMS):
        return []
    try:
        check(cluster)
    except (CheckFailed, CommandError) as error:
        print(f"telemetry: FAILED: {error}", flush=True)
        return ["telemetry"]
    print("telemetry: ok", flush=True)
    return []
