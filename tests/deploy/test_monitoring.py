"""Runs the dashboard's queries and the alert rules in a real Prometheus that scrapes a secured cluster.

Prometheus uses the configuration from the operations guide. The last test kills nodes, so it must stay last.
"""

import base64
import contextlib
import functools
import http.client
import json
import re
import shutil
import ssl
import urllib.parse
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from confluent_kafka.admin import AdminClient

from launcher import DevCluster
from launcher.manual import code_blocks
from support.monitoring import ALERTS, DASHBOARD, GUIDE, alert_rules
from support.network import Host, Network
from support.programs import background, run
from support.wait import wait_until

PROMETHEUS = "127.0.0.1:9090"
QUEUE = "/v1/queues/workers"
METRIC_NAME = re.compile(r"\b(?:trimaran|kafka)_\w+")
# What Grafana substitutes for the variables. `instance` has the value of "All".
VARIABLES = {"$cluster": "production", "$instance": ".*", "$__rate_interval": "10m"}


class MonitoredCluster(DevCluster):
    """A development cluster and its Prometheus, on a host of their own."""

    def __init__(self, host: Host, directory: Path) -> None:
        root = Path(f"/proc/{host.pid}/root")
        super().__init__(directory, "--secure", "--tiered", prefix=host.command(cwd=directory), root=root)
        self.host = host

    def trimaran(self, arguments: str, stdin: str = "") -> str:
        return self.cli(*arguments.split(), stdin=stdin)

    def api(self, path: str, parameters: dict[str, str] | None = None) -> Any:
        with self.host.entered(), contextlib.closing(http.client.HTTPConnection(PROMETHEUS, timeout=60)) as connection:
            connection.request("GET", f"/api/v1/{path}?{urllib.parse.urlencode(parameters or {})}")
            response = connection.getresponse()
            body = response.read().decode()
        assert response.status == 200, body
        return json.loads(body)["data"]

    def call_broker(self, method: str, path: str, body: dict[str, Any], status: int = 200) -> Any:
        """Sends a request as the administrator, and returns the parsed response."""
        credentials = base64.b64encode(f"admin:{self.admin_password}".encode()).decode()
        headers = {"Authorization": f"Basic {credentials}", "Content-Type": "application/json"}
        tls = ssl.create_default_context(cafile=self.data / "certs/ca.pem")
        connection = http.client.HTTPSConnection(self.addresses("broker")["broker-1"], context=tls, timeout=60)
        with self.host.entered(), contextlib.closing(connection):
            connection.request(method, path, json.dumps(body), headers)
            response = connection.getresponse()
            text = response.read().decode()
        assert response.status == status, text
        return json.loads(text)

    def values(self, query: str) -> list[float]:
        """Returns the current values of a query, without the NaN that a quantile of no observations has."""
        samples = self.api("query", {"query": query})["result"]
        return [float(sample["value"][1]) for sample in samples if sample["value"][1] != "NaN"]

    def active_alerts(self) -> set[str]:
        """Returns the names of the pending and firing alerts."""
        return {alert["labels"]["alertname"] for alert in self.api("alerts")["alerts"]}


def substitute(query: str) -> str:
    for name, value in VARIABLES.items():
        query = query.replace(name, value)
    return query


def configure_prometheus(cluster: MonitoredCluster) -> None:
    directory = cluster.directory
    (directory / "prometheus.password").write_text("a password for this test")
    cluster.trimaran("user create prometheus --new-password-file prometheus.password")
    cluster.trimaran("acl add --principal prometheus --operation describe --cluster")
    (directory / "certs").symlink_to(".trimaran-dev/certs")
    cluster.trimaran("certs create-client prometheus")
    shutil.copy(ALERTS, directory)
    config = yaml.safe_load(code_blocks(GUIDE.read_text(), "yaml")[0])
    config["global"] = {"scrape_interval": "2s", "evaluation_interval": "1s"}
    for job, role in zip(config["scrape_configs"], ["broker", "controller"], strict=True):
        job["static_configs"][0]["targets"] = list(cluster.addresses(role).values())
    (directory / "prometheus.yml").write_text(yaml.safe_dump(config))


def create_queue(cluster: MonitoredCluster) -> None:
    """Acknowledges one record of `orders`, rejects one, and holds a third."""
    cluster.trimaran("topic create failed-orders --partitions 1")
    cluster.call_broker("PUT", f"{QUEUE}/settings", {"errors.deadletterqueue.topic.name": "failed-orders"})
    received = cluster.call_broker("POST", f"{QUEUE}/receive", {"topic": "orders", "max_records": 3, "lease_ms": 3_600_000})
    first, second, _ = received["records"]
    cluster.call_broker("POST", f"{QUEUE}/acknowledge", {"receipts": [first["receipt"]]})
    cluster.call_broker("POST", f"{QUEUE}/reject", {"receipts": [second["receipt"]]})


def create_mirror(cluster: MonitoredCluster, source: DevCluster) -> None:
    """Mirrors two topics, and promotes one of them."""
    for topic in ["mirrored", "promoted"]:
        source.cli("topic", "create", topic, "--partitions=1")
        source.cli("produce", topic, stdin="1\n")
    cluster.trimaran(f"mirror create old --source {source.bootstrap_servers}")
    cluster.trimaran("mirror promote old --topics promoted --quiet-period 100ms --yes")


def send_kafka_requests(cluster: MonitoredCluster) -> None:
    """Sends Metadata requests as the administrator."""
    settings: dict[str, Any] = {
        "bootstrap.servers": cluster.bootstrap_servers,
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": str(cluster.data / "certs/ca.pem"),
        "sasl.mechanism": "PLAIN",
        "sasl.username": "admin",
        "sasl.password": cluster.admin_password,
    }
    with cluster.host.entered():
        client = AdminClient(settings)
    increase = "sum(increase(trimaran_broker_kafka_requests_total[10m])) > 0"
    wait_until("the requests are scraped", lambda: client.list_topics(timeout=60) and cluster.values(increase))


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[MonitoredCluster]:
    directory = tmp_path_factory.mktemp("monitoring")
    with Network(directory) as network, contextlib.ExitStack() as stack:
        host = network.gateway
        # The size of this file system is known, and does not depend on how full the machine's disk is.
        (directory / ".trimaran-dev").mkdir()
        run(*host.command("mount", "-t", "tmpfs", "-o", "size=1G,mode=0700", "tmpfs", directory / ".trimaran-dev"))
        cluster = stack.enter_context(MonitoredCluster(host, directory))
        configure_prometheus(cluster)
        prometheus = host.command("prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=series", cwd=directory)
        stack.enter_context(background(*prometheus, f"--web.listen-address={PROMETHEUS}", log=directory / "prometheus.log"))
        # Rates need a sample from before the traffic.
        wait_until("all nodes are scraped", lambda: cluster.values("sum(up)") == [6])
        cluster.trimaran("topic create orders --partitions 1 -c min.insync.replicas=3 -c remote.storage.enable=true")
        cluster.trimaran("topic create unreplicated --partitions 3 --replication-factor 1")
        cluster.trimaran("produce orders", stdin="".join(f"{number}\n" for number in range(100)))
        cluster.trimaran("consume orders --group billing --count 40")
        create_queue(cluster)
        (directory / "source").mkdir()
        prefix = host.command(cwd=directory / "source")
        source = stack.enter_context(DevCluster(directory / "source", "--controllers=1", "--brokers=1", prefix=prefix))
        create_mirror(cluster, source)
        send_kafka_requests(cluster)
        cluster.call_broker("GET", "/topics/missing", {}, status=404)
        yield cluster


@pytest.mark.short
def test_every_dashboard_query_returns_data(cluster: MonitoredCluster) -> None:
    panels = json.loads(DASHBOARD.read_text())["panels"]
    queries = [substitute(target["expr"]) for panel in panels if panel["type"] != "row" for target in panel["targets"]]
    assert len(queries) > 30
    for query in queries:
        wait_until(f"{query} returns data", functools.partial(cluster.values, query))


@pytest.mark.short
def test_dashboard_variables_list_the_cluster_and_its_nodes(cluster: MonitoredCluster) -> None:
    options = {}
    for variable in json.loads(DASHBOARD.read_text())["templating"]["list"]:
        if call := re.fullmatch(r"label_values\((.+), (\w+)\)", variable["query"]):
            options[variable["name"]] = cluster.api(f"label/{call[2]}/values", {"match[]": substitute(call[1])})
    nodes = cluster.addresses("broker") | cluster.addresses("controller")
    assert options == {"cluster": ["production"], "instance": sorted(nodes.values())}


@pytest.mark.short
def test_every_metric_of_the_alerts_and_the_dashboard_is_exported(cluster: MonitoredCluster) -> None:
    named = set(METRIC_NAME.findall(" ".join(rule["expr"] for rule in alert_rules()) + DASHBOARD.read_text()))
    assert len(named) > 30

    def all_are_exported() -> bool:
        missing = named - set(cluster.api("label/__name__/values"))
        assert not missing, missing
        return True

    wait_until("all metrics are exported", all_are_exported)


@pytest.mark.short
def test_space_metrics_describe_the_file_system_and_the_replicas(cluster: MonitoredCluster) -> None:
    assert cluster.values("trimaran_broker_log_dir_capacity_bytes") == [2**30] * 3
    assert all(2**29 < free < 2**30 for free in cluster.values("trimaran_broker_log_dir_free_bytes"))
    replicated = "count(trimaran_broker_log_dir_used_bytes >= scalar(sum(trimaran_broker_produced_bytes_total) > 0))"
    wait_until("every broker stores the produced bytes", lambda: cluster.values(replicated) == [3])


@pytest.mark.short
def test_only_the_coordinator_reports_the_progress_of_a_queue(cluster: MonitoredCluster) -> None:
    expected = {
        "backlog_records": [98],
        "in_flight_records": [1],
        "acknowledged_records_total": [1],
        "dead_lettered_records_total": [1],
        "dead_letters_awaiting_redrive": [1],
    }

    def all_are_scraped() -> bool:
        assert {name: cluster.values(f'trimaran_broker_queue_{name}{{group="workers"}}') for name in expected} == expected
        return True

    wait_until("the queue's progress is scraped", all_are_scraped)


@pytest.mark.short
def test_every_broker_reports_whether_a_mirror_can_fail_over(cluster: MonitoredCluster) -> None:
    query = 'trimaran_broker_mirror_failover_ready{mirror="old",standby="false"}'
    wait_until("every broker's part is ready", lambda: cluster.values(query) == [1] * 3)


@pytest.mark.short
def test_healthy_cluster_has_no_alerts(cluster: MonitoredCluster) -> None:
    def all_rules_are_inactive() -> bool:
        rules = [rule for group in cluster.api("rules")["groups"] for rule in group["rules"]]
        states = {rule["name"]: (rule["health"], rule["state"]) for rule in rules}
        assert states == {rule["alert"]: ("ok", "inactive") for rule in alert_rules()}
        return True

    wait_until("the group's lag is scraped", lambda: cluster.values("kafka_consumergroup_lag_sum") == [60])
    wait_until("all rules are evaluated and inactive", all_rules_are_inactive)


def test_killed_nodes_activate_their_alerts(cluster: MonitoredCluster) -> None:
    cluster.trimaran("dev kill broker-3")
    partition_alerts = {"TrimaranNodeDown", "TrimaranPartitionsOffline", "TrimaranPartitionsUnderMinIsr"}
    wait_until("the partition alerts are pending", lambda: partition_alerts <= cluster.active_alerts())
    # Of `unreplicated`, one partition has no leader. Only `orders` needs three in-sync replicas.
    assert cluster.values("max(trimaran_controller_partitions_leaderless)") == [1]
    assert cluster.values("max(trimaran_controller_partitions_under_min_isr)") == [1]

    # The leader survives, so that the alert depends on its noticing that it has lost its majority.
    (leader,) = cluster.api("query", {"query": "trimaran_controller_active == 1"})["result"]
    first, second = [
        name for name, address in cluster.addresses("controller").items() if address != leader["metric"]["instance"]
    ]
    cluster.trimaran(f"dev kill {first}")
    wait_until("the missing controller is noticed", lambda: "TrimaranControllerMissing" in cluster.active_alerts())
    cluster.trimaran(f"dev kill {second}")
    wait_until("the lost quorum is noticed", lambda: "TrimaranNoQuorum" in cluster.active_alerts())
