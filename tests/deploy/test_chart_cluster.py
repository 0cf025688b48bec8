"""Installs the Helm chart in a real Kubernetes control plane, and runs its pods with kubernetes/kubelet.py."""

import base64
import contextlib
import http.client
import json
import shlex
import signal
import socket
import ssl
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
import yaml

from kubernetes.control_plane import CHART, ControlPlane, Json, control_plane
from kubernetes.kubelet import Kubelet, Pod
from kubernetes.values import LOAD_BALANCERS, PLAINTEXT, SINGLE, VALUE_SETS
from launcher import program
from support.programs import REPOSITORY, background, run
from support.wait import wait_until

# Without minReadySeconds, only the readiness probe holds back a rolling update.
NO_PAUSE = ("brokers.minReadySeconds=0", "controllers.minReadySeconds=0")
PRODUCTION = (
    *NO_PAUSE,
    *LOAD_BALANCERS,
    "rackAwareness.enabled=true",
    "monitoring.enabled=true",
    "controllers.stopWaitSeconds=15",
)
BROKERS = [f"trimaran-broker-{ordinal}" for ordinal in range(3)]
CONTROLLERS = [f"trimaran-controller-{ordinal}" for ordinal in range(3)]
MIN_ISR = 2


@pytest.fixture(scope="module")
def plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ControlPlane]:
    with control_plane(tmp_path_factory.mktemp("kubernetes")) as plane:
        yield plane


def secret(plane: ControlPlane, namespace: str, name: str) -> dict[str, str]:
    data = plane.request("GET", f"/api/v1/namespaces/{namespace}/secrets/{name}")["data"]
    return {key: base64.b64decode(value).decode() for key, value in data.items()}


def stateful_sets(plane: ControlPlane, namespace: str) -> list[Json]:
    return list(plane.request("GET", f"/apis/apps/v1/namespaces/{namespace}/statefulsets")["items"])


def wait_for_rollout(kubelet: Kubelet) -> None:
    def is_complete() -> bool:
        if kubelet.init_failures:
            pytest.fail(f"init containers failed: {kubelet.init_failures}")
        return all(
            it["status"].get("observedGeneration") == it["metadata"]["generation"]
            and it["status"].get("currentRevision") == it["status"].get("updateRevision")
            and it["status"].get("readyReplicas") == it["spec"]["replicas"]
            for it in stateful_sets(kubelet.plane, kubelet.namespace)
        )

    kubelet.wait_until("all pods are updated and ready", is_complete)


def evict(kubelet: Kubelet, name: str, expect: int) -> None:
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
    kubelet.request("POST", f"pods/{name}/eviction", eviction, expect=(expect,))


def can_stop(pod: Pod) -> bool:
    probe = pod.manifest["spec"]["containers"][0]["readinessProbe"]
    return pod.probe(probe | {"httpGet": probe["httpGet"] | {"path": "/readyz?probe=stop"}})


def wait_for_probes(kubelet: Kubelet, pod: Pod, count: int) -> None:
    total = len(pod.readiness_results) + count
    kubelet.wait_until(f"{pod.host.name} was probed", lambda: len(pod.readiness_results) >= total)


def passes_hook_without_lookup(kubelet: Kubelet, *values: str) -> bool:
    """Runs the hook as Argo CD does before every sync: from `helm template`, before it applies any other object."""
    text = run("helm", "template", "-n", kubelet.namespace, "trimaran", CHART, *(f"--set={value}" for value in values))
    objects = filter(None, yaml.safe_load_all(text))
    (job,) = (item for item in objects if "pre-upgrade" in item["metadata"].get("annotations", {}).get("helm.sh/hook", ""))
    name = job["metadata"]["name"] = f"sync-{len(kubelet.job_outputs)}"
    path = f"/apis/batch/v1/namespaces/{kubelet.namespace}/jobs"
    kubelet.plane.request("POST", path, job)
    counters = kubelet.wait_until(
        "the hook has ended", lambda: {"succeeded", "failed"} & set(kubelet.plane.request("GET", f"{path}/{name}")["status"])
    )
    return counters == {"succeeded"}


def run_notes(kubelet: Kubelet, helm_output: str) -> None:
    """Runs the commands of NOTES.txt. `kubectl exec` needs a real kubelet, so a shell function replaces it."""
    commands = [line for line in helm_output.partition("NOTES:")[2].splitlines() if line.startswith("  ")]
    pod = kubelet.pods[BROKERS[0]]
    in_pod = shlex.join(pod.command_line(pod.manifest["spec"]["containers"][0], []))
    prelude = f"""kubectl() {{
        if [[ "$*" != *" exec "*"{BROKERS[0]} -- "* ]]; then command kubectl "$@"; return; fi
        while [ "$1" != -- ]; do shift; done
        {in_pod} "${{@:2}}"
    }}"""
    script = kubelet.directory / "notes.sh"
    script.write_text("\n".join([prelude, *commands]))
    kubelet.plane.run("bash", "-euo", "pipefail", script)


@pytest.mark.parametrize("name", VALUE_SETS)
def test_api_server_accepts_the_objects_and_their_restricted_pods(plane: ControlPlane, name: str) -> None:
    plane.create_namespace(name)
    plane.apply_chart(name, *VALUE_SETS[name])
    jobs = plane.request("GET", f"/apis/batch/v1/namespaces/{name}/jobs")["items"]
    expected = len(jobs) + sum(it["spec"]["replicas"] for it in stateful_sets(plane, name))
    path = f"/api/v1/namespaces/{name}/pods"
    wait_until("the controllers have created all pods", lambda: len(plane.request("GET", path)["items"]) == expected)


def test_namespace_rejects_a_pod_that_is_not_restricted(plane: ControlPlane) -> None:
    plane.create_namespace("escalation")
    plane.apply_chart("escalation", *PLAINTEXT, *SINGLE, "securityContext.allowPrivilegeEscalation=true")
    path = "/api/v1/namespaces/escalation/events"
    wait_until("the pods are rejected", lambda: "violates PodSecurity" in json.dumps(plane.request("GET", path)))


def test_credentials_survive_an_upgrade_and_a_reinstallation(plane: ControlPlane) -> None:
    def credentials(*names: str) -> list[dict[str, str]]:
        return [secret(plane, "stable", f"trimaran-{name}") for name in names]

    plane.create_namespace("stable")
    plane.apply_chart("stable", "monitoring.enabled=true")
    first = credentials("admin", "ca", "monitoring")
    plane.apply_chart("stable", "monitoring.enabled=true", "image.tag=next", "commonLabels.team=data", "brokers.replicas=4")
    assert credentials("admin", "ca", "monitoring") == first
    plane.run("helm", "uninstall", "-n", "stable", "trimaran")
    plane.apply_chart("stable")
    assert credentials("admin", "ca") == first[:2]


def test_upgrade_rejects_changes_that_damage_the_cluster(plane: ControlPlane) -> None:
    plane.create_namespace("guards")
    plane.apply_chart("guards")
    for values, message in [
        (["controllers.replicas=5"], "Set controllers.replicas=3"),
        (["brokers.replicas=2"], "broker drain ID' for each id from 2 upwards"),
        (PLAINTEXT, "The cluster runs with tls.enabled=true"),
    ]:
        with pytest.raises(AssertionError, match=message):
            plane.apply_chart("guards", *values)
    plane.apply_chart("guards", "brokers.replicas=2", "brokers.allowScaleDown=true", "skipScaleDownCheck=true")


@contextlib.contextmanager
def load(kubelet: Kubelet, topic: str, bootstrap: str) -> Iterator[Callable[[], None]]:
    """Produces during the block, and then checks the topic. Yields a function that waits for more acknowledgements."""
    stop, log, authority = (kubelet.directory / f"{topic}.{suffix}" for suffix in ("stop", "log", "pem"))
    authority.write_text(kubelet.request("GET", "configmaps/trimaran-ca")["data"]["ca.crt"])
    settings = {
        "bootstrap.servers": bootstrap,
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": str(authority),
        "sasl.mechanism": "SCRAM-SHA-512",
        "sasl.username": "admin",
        "sasl.password": secret(kubelet.plane, kubelet.namespace, "trimaran-admin")["password"],
    }
    kubelet.pods[BROKERS[0]].execute("trimaran", "topic", "create", topic, "--partitions=6")
    script = Path(__file__).parent / "kubernetes/load.py"
    output = kubelet.directory / f"{topic}.json"
    client = [
        "sh",
        "-c",
        f'exec "$@" >{shlex.quote(str(output))}',
        "sh",
        sys.executable,
        str(script),
        json.dumps(settings),
        topic,
    ]
    output.touch()

    def wait_for_progress() -> None:
        size = output.stat().st_size
        kubelet.wait_until("more records are acknowledged", lambda: output.read_text()[size:].count("\n") >= 2)

    with background(*kubelet.plane.network.gateway.command(*client, stop), log=log) as process:
        wait_for_progress()
        yield wait_for_progress
        wait_for_progress()
        stop.touch()
        assert process.wait(timeout=300) == 0
    result = json.loads(output.read_text().splitlines()[-1])
    assert result["errors"] == []
    assert sorted(result["stored"]) == sorted(result["acknowledged"])
    assert sorted(number for _, _, number in result["stored"]) == list(range(len(result["stored"])))


def scrape(pod: Pod, port: int, tls: Json, directory: Path) -> tuple[int, str]:
    """Requests /metrics as a PodMonitor's tlsConfig describes. `directory` has a folder for each Secret."""
    authority, certificate, key = (
        directory / it["name"] / it["key"] for it in (tls["ca"]["secret"], tls["cert"]["secret"], tls["keySecret"])
    )
    context = ssl.create_default_context(cafile=authority)
    context.load_cert_chain(certificate, key)
    with pod.host.entered(), contextlib.closing(http.client.HTTPConnection(pod.host.address, port)) as connection:
        connection.sock = context.wrap_socket(
            socket.create_connection((pod.host.address, port), 60), server_hostname=tls["serverName"]
        )
        connection.request("GET", "/metrics")
        response = connection.getresponse()
        return response.status, response.read().decode()


class TestRunningCluster:
    """Three controllers and three brokers with the default security, racks, external access and monitoring."""

    @pytest.fixture(scope="class")
    @classmethod
    def kubelet(cls, plane: ControlPlane, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Kubelet]:
        plane.create_namespace("running")
        with Kubelet(plane, "running", tmp_path_factory.mktemp("running")) as kubelet:
            plane.apply_chart("running", *PRODUCTION)
            wait_for_rollout(kubelet)
            yield kubelet

    def test_commands_of_the_notes_work(self, kubelet: Kubelet) -> None:
        plane = kubelet.plane
        run_notes(kubelet, plane.run("helm", "get", "notes", "-n", "running", "trimaran"))
        assert "hello" in kubelet.pods[BROKERS[1]].execute("trimaran", "consume", "greetings")
        login = ["--ca-file=ca.pem", "--user=admin", "--password-file=admin.password"]
        server = "--server=https://trimaran.running.svc.cluster.local:8082"
        assert "User:admin" in plane.run(program("trimaran"), "whoami", server, *login)

    def test_server_is_unprivileged_and_cannot_read_the_authority_key(self, kubelet: Kubelet) -> None:
        key = secret(kubelet.plane, "running", "trimaran-ca")["tls.key"].splitlines()[1]
        for name in (BROKERS[0], CONTROLLERS[0]):
            pod = kubelet.pods[name]
            assert pod.execute("id", "-u") == "1000\n"
            files = pod.execute("find", "/etc", "/run", "-type", "f", "-exec", "cat", "{}", "+")
            assert "BEGIN CERTIFICATE" in files and key not in files

    def test_rack_is_the_zone_of_the_node(self, kubelet: Kubelet) -> None:
        brokers = json.loads(kubelet.pods[BROKERS[0]].execute("trimaran", "broker", "list", "--json"))["brokers"]
        assert {it["broker_id"]: it["rack"] for it in brokers} == {0: "zone-a", 1: "zone-b", 2: "zone-c"}

    def test_pod_monitor_can_scrape_every_node(self, kubelet: Kubelet, tmp_path: Path) -> None:
        plane = kubelet.plane
        jobs = "/apis/batch/v1/namespaces/running/jobs"
        kubelet.wait_until(
            "the Job has added the ACL", lambda: plane.request("GET", jobs)["items"][0]["status"].get("succeeded")
        )
        (tmp_path / "trimaran-monitoring").mkdir()
        for key, text in secret(plane, "running", "trimaran-monitoring").items():
            (tmp_path / "trimaran-monitoring" / key).write_text(text)
        spec = plane.request("GET", "/apis/monitoring.coreos.com/v1/namespaces/running/podmonitors/trimaran")["spec"]
        scraped = []
        for endpoint in spec["podMetricsEndpoints"]:
            for name, pod in list(kubelet.pods.items()):
                if pod.matches(spec["selector"]["matchLabels"]) and (port := pod.port(endpoint["port"])):
                    status, text = scrape(pod, port, endpoint["tlsConfig"], tmp_path)
                    assert status == 200 and f"trimaran_{name.split('-')[1]}_" in text, text
                    scraped.append(name)
        assert sorted(scraped) == BROKERS + CONTROLLERS

    def test_rolling_update_with_new_addresses_loses_nothing(self, kubelet: Kubelet) -> None:
        old = {name: kubelet.pods[name].host.address for name in BROKERS + CONTROLLERS}
        with load(kubelet, "orders", "trimaran.running.svc.cluster.local:9092"):
            change = [rf"config.{role}.logging\.level=info" for role in ("broker", "controller")]
            kubelet.plane.apply_chart("running", *PRODUCTION, *change)
            wait_for_rollout(kubelet)
        new = {name: kubelet.pods[name].host.address for name in old}
        assert all(new[name] != old[name] for name in old)
        assert set(new.values()) & set(old.values()), "no pod took the address of another"
        # The metadata log has every ISR that ever existed, which sampling could miss.
        lines = kubelet.pods[BROKERS[0]].execute("trimaran", "metadata", "log", "--json").splitlines()
        changes = [record for line in lines if "isr" in (record := json.loads(line)["data"])]
        assert min(len(change["isr"]) for change in changes) == MIN_ISR, changes

    def test_brokers_stay_ready_without_a_quorum(self, kubelet: Kubelet) -> None:
        brokers = [kubelet.pods[name] for name in BROKERS]
        with load(kubelet, "payments", "trimaran-broker-0.kafka.example:9094") as wait_for_progress:
            kubelet.unschedulable = set(CONTROLLERS[1:])
            for pod in brokers:
                pod.readiness_results.clear()
            for name, status in zip(CONTROLLERS[1:], (201, 429), strict=True):
                # The disruption budget permits only the first eviction.
                evict(kubelet, name, expect=status)
            kubelet.wait_until("one controller is down", lambda: CONTROLLERS[1] not in kubelet.pods)
            needed = kubelet.pods[CONTROLLERS[2]]
            kubelet.wait_until("the second one is needed", lambda: not can_stop(needed))
            kubelet.request("DELETE", f"pods/{CONTROLLERS[2]}")
            kubelet.wait_until("two controllers are down", lambda: not kubelet.unschedulable & set(kubelet.pods))
            assert needed.pre_stop_result
            status, reason = needed.pre_stop_result
            assert status == 1 and "quorum" in reason
            # These probes span more than a broker's session timeout.
            count = max(len(pod.readiness_results) for pod in brokers) + 7
            kubelet.wait_until("the brokers were probed", lambda: all(len(pod.readiness_results) >= count for pod in brokers))
            assert all(all(pod.readiness_results) for pod in brokers)
            wait_for_progress()
            kubelet.unschedulable = set()
            wait_for_rollout(kubelet)
        brokers[0].execute("trimaran", "health", "--wait=120s")

    def test_eviction_and_deletion_wait_for_an_isolated_broker(self, kubelet: Kubelet) -> None:
        remaining, deleted, isolated = (kubelet.pods[name] for name in BROKERS)
        others = [kubelet.pods[name].host.address for name in BROKERS[:2] + CONTROLLERS]
        budget = "/apis/policy/v1/namespaces/running/poddisruptionbudgets/trimaran-broker"
        with load(kubelet, "invoices", "trimaran-broker-0.kafka.example:9094") as wait_for_progress:
            for address in others:
                run(*isolated.host.command("ip", "route", "add", "blackhole", address))
            kubelet.wait_until(
                "the budget is used up", lambda: kubelet.plane.request("GET", budget)["status"]["disruptionsAllowed"] == 0
            )
            evict(kubelet, BROKERS[1], expect=429)
            kubelet.wait_until("the second broker is needed", lambda: not can_stop(deleted))
            # A rollout deletes pods, which no budget prevents.
            kubelet.request("DELETE", f"pods/{BROKERS[1]}")
            wait_for_probes(kubelet, remaining, 7)
            wait_for_progress()
            assert kubelet.pods[BROKERS[1]] is deleted and not deleted.pre_stop_result
            run(*isolated.host.command("ip", "route", "flush", "type", "blackhole"))
            status, _ = kubelet.wait_until("the hook has ended", lambda: deleted.pre_stop_result)
            assert status == 0
            kubelet.wait_until("the pod is replaced", lambda: (pod := kubelet.pods.get(BROKERS[1])) and pod.is_ready)
            wait_for_rollout(kubelet)

    def test_hook_does_not_wait_for_a_hung_server(self, kubelet: Kubelet) -> None:
        pod = kubelet.pods[BROKERS[2]]
        pod.processes["trimaran"].send_signal(signal.SIGSTOP)
        kubelet.request("DELETE", f"pods/{BROKERS[2]}")
        kubelet.wait_until("the hook has ended", lambda: pod.pre_stop_result, timeout=90)
        pod.processes["trimaran"].send_signal(signal.SIGCONT)
        kubelet.wait_until("the pod is replaced", lambda: (new := kubelet.pods.get(BROKERS[2])) and new.is_ready)

    def test_uninstallation_does_not_wait_and_the_cluster_starts_again(self, kubelet: Kubelet) -> None:
        kubelet.pods[BROKERS[0]].execute("trimaran", "topic", "create", "retained")
        kubelet.unschedulable = {BROKERS[2]}
        kubelet.request("DELETE", f"pods/{BROKERS[2]}")
        kubelet.wait_until("the others are needed", lambda: not any(can_stop(kubelet.pods[name]) for name in BROKERS[:2]))
        kubelet.plane.run("helm", "uninstall", "-n", "running", "trimaran")
        # This is half of brokers.stopWaitSeconds.
        kubelet.wait_until("all pods have stopped", lambda: not kubelet.pods, timeout=150)
        kubelet.unschedulable = set()
        kubelet.plane.apply_chart("running", *PRODUCTION)
        wait_for_rollout(kubelet)
        kubelet.pods[BROKERS[0]].execute("trimaran", "produce", "retained", "--format=text", stdin="hello\n")


def test_broker_is_removed_only_after_a_drain(plane: ControlPlane, tmp_path: Path) -> None:
    one = (*NO_PAUSE, *SINGLE, "brokers.allowScaleDown=true")
    two = (*one, "brokers.replicas=2")
    drain = "kubectl -n shrink exec trimaran-broker-0 -- trimaran broker drain 1"
    plane.create_namespace("shrink")
    with Kubelet(plane, "shrink", tmp_path) as kubelet:

        def assert_removal_is_refused(reason: str) -> None:
            start = len(kubelet.job_outputs)
            with pytest.raises(AssertionError, match="pre-upgrade hooks failed"):
                plane.apply_chart("shrink", *one)
            with pytest.raises(AssertionError, match="trimaran-scale-down"):
                plane.run("helm", "rollback", "-n", "shrink", "trimaran", "1")
            assert not passes_hook_without_lookup(kubelet, *one)
            assert [reason in output and drain in output for output in kubelet.job_outputs[start:]] == [True] * 3
            assert [item["spec"]["replicas"] for item in stateful_sets(plane, "shrink")] == [2, 1]
            # Helm leaves a refused rollback pending, until another one succeeds.
            plane.run("helm", "rollback", "-n", "shrink", "trimaran", "2")

        assert passes_hook_without_lookup(kubelet, *one), "the first installation is refused"
        plane.apply_chart("shrink", *one)
        plane.run("kubectl", "-n", "shrink", "scale", "statefulset/trimaran-broker", "--replicas=2")
        wait_for_rollout(kubelet)
        broker = kubelet.pods[BROKERS[0]]
        kubelet.wait_until("the cluster is healthy", lambda: broker.execute("trimaran", "health"))
        broker.execute("trimaran", "topic", "create", "orders", "--partitions=4", "--replication-factor=1")
        assert not passes_hook_without_lookup(kubelet, *one)
        plane.apply_chart("shrink", *two)
        assert_removal_is_refused("would remove broker 1, which has 2 replicas")

        kubelet.unschedulable = {CONTROLLERS[0]}
        kubelet.request("DELETE", f"pods/{CONTROLLERS[0]}")
        kubelet.wait_until("the controller is down", lambda: CONTROLLERS[0] not in kubelet.pods, timeout=150)
        assert_removal_is_refused("cannot find out")
        assert passes_hook_without_lookup(kubelet, *two)
        plane.apply_chart("shrink", *two, "service.annotations.a=b")
        kubelet.unschedulable = set()

        kubelet.wait_until("the broker is drained", lambda: broker.execute(*drain.partition(" -- ")[2].split()))
        assert passes_hook_without_lookup(kubelet, *one)
        # Helm must take the field back from `kubectl scale`.
        options = ("--reuse-values", "--force-conflicts", "--set=brokers.replicas=1")
        plane.run("helm", "upgrade", "-n", "shrink", "trimaran", CHART, *options)
        kubelet.wait_until("the broker has stopped", lambda: BROKERS[1] not in kubelet.pods, timeout=150)
        broker.execute("trimaran", "broker", "remove", "1")


def served_certificate(pod: Pod, authority: str) -> bytes | None:
    """Returns the certificate that the pod presents to other nodes. Raises OSError unless `authority` has issued it."""
    context = ssl.create_default_context(cadata=authority)
    address = (pod.host.address, pod.port("inter-node") or pod.port("controller") or 0)
    with pod.host.entered(), context.wrap_socket(socket.create_connection(address, 60), server_hostname="localhost") as stream:
        return stream.getpeercert(binary_form=True)


def test_running_pods_follow_a_renewed_and_a_replaced_authority(plane: ControlPlane, tmp_path: Path) -> None:
    def create_authority(name: str, days: int) -> dict[str, str]:
        run(program("trimaran"), "certs", f"--dir={tmp_path / name}", "create-ca", f"--days={days}")
        return {"tls.crt": (tmp_path / name / "ca.pem").read_text(), "tls.key": (tmp_path / name / "ca.key").read_text()}

    expiring, replacement = create_authority("expiring", 2), create_authority("replacement", 3650)
    renewal = run("openssl", "x509", "-in", "ca.pem", "-signkey", "ca.key", "-days", "3650", cwd=tmp_path / "expiring")
    names = (BROKERS[0], CONTROLLERS[0])
    values = (*SINGLE, *NO_PAUSE, "tls.existingSecret=ca", "tls.rotationStepSeconds=10")
    plane.create_namespace("rotation")
    with Kubelet(plane, "rotation", tmp_path) as kubelet:
        kubelet.request("POST", "secrets", {"metadata": {"name": "ca"}, "stringData": expiring})
        plane.apply_chart("rotation", *values)
        wait_for_rollout(kubelet)
        broker, _ = pods = [kubelet.pods[name] for name in names]

        def update_secret(data: dict[str, str]) -> None:
            kubelet.request("PATCH", "secrets/ca", {"stringData": data})
            kubelet.update_volumes(*names)

        def trust(*authorities: str) -> bool:
            return all((pod.volumes["run"] / "ca.pem").read_text().split() == "".join(authorities).split() for pod in pods)

        def health() -> str:
            return broker.execute("sh", "-c", "trimaran health || true")

        kubelet.wait_until("health reports the authority", lambda: "expire" in health())
        update_secret({"tls.crt": renewal})
        kubelet.wait_until("only the renewed authority is trusted", lambda: trust(renewal))
        kubelet.wait_until("the servers have loaded it", lambda: "expire" not in broker.execute("trimaran", "health"))

        update_secret({"tls.crt": replacement["tls.crt"]})
        kubelet.wait_until("the wrong key is reported", lambda: "unusable" in broker.processes["certificates"].read_log())
        assert trust(renewal)

        update_secret(replacement)
        new = replacement["tls.crt"]
        kubelet.wait_until("both authorities are trusted", lambda: trust(new, renewal))
        assert all(served_certificate(pod, renewal) for pod in pods)
        kubelet.wait_until("the certificates are replaced", lambda: all(served_certificate(pod, new) for pod in pods))
        assert trust(new, renewal)
        kubelet.wait_until("only the new authority is trusted", lambda: trust(new))

        # A new broker opens new connections to both nodes.
        plane.apply_chart("rotation", *values, "brokers.replicas=2", f"tls.extraAuthorities={renewal}")
        wait_for_rollout(kubelet)
        broker.execute("trimaran", "topic", "create", "orders", "--replication-factor=2")
        broker.execute("trimaran", "produce", "orders", "--format=text", stdin="hello\n")
        kubelet.update_volumes(*names)
        kubelet.wait_until("the extra authority is trusted", lambda: trust(new, renewal))
        assert sorted(name for name, _ in kubelet.history) == [*BROKERS[:2], CONTROLLERS[0]], "a pod was restarted"


def run_single_node(plane: ControlPlane, namespace: str, directory: Path, *values: str) -> str:
    """Runs one controller, one broker and the commands of NOTES.txt, and returns the broker's advertised listeners."""
    with Kubelet(plane, namespace, directory) as kubelet:
        output = plane.apply_chart(namespace, *SINGLE, *NO_PAUSE, *values)
        wait_for_rollout(kubelet)
        run_notes(kubelet, output)
        assert passes_hook_without_lookup(kubelet, *SINGLE, *values)
        assert "No broker with replicas is removed" in kubelet.job_outputs[0]
        return kubelet.pods[BROKERS[0]].execute("trimaran", "config", "get", "advertised.listeners", "--broker=0")


def test_plaintext_cluster_advertises_a_node_port(plane: ControlPlane, tmp_path: Path) -> None:
    plane.create_namespace("open")
    with_ports = ("external.enabled=true", "external.firstNodePort=30060", "external.externalTrafficPolicy=Local")
    advertised = run_single_node(plane, "open", tmp_path, *PLAINTEXT, *with_ports)
    assert f"EXTERNAL://{plane.network.gateway.address}:30060" in advertised
    assert plane.request("GET", "/api/v1/namespaces/open/services/trimaran-external-0")["spec"]["ports"][0]["nodePort"] == 30060


@pytest.mark.short
def test_cluster_runs_with_the_users_authority_and_password(plane: ControlPlane, tmp_path: Path) -> None:
    plane.create_namespace("issuer")
    # cert-manager writes ECDSA keys in this format, SEC1.
    text = (REPOSITORY / "crates/certificates/tests/data/authority-sec1-p256.pem").read_text()
    key, marker, rest = text.partition("-----BEGIN CERTIFICATE")
    for name, data in {"ca": {"tls.key": key, "tls.crt": marker + rest}, "admin": {"password": "a test password"}}.items():
        plane.request("POST", "/api/v1/namespaces/issuer/secrets", {"metadata": {"name": name}, "stringData": data})
    external = ("external.enabled=true", "external.addresses={2001:db8::1}", "external.firstNodePort=30070")
    values = ("tls.existingSecret=ca", "auth.existingSecret=admin", *external)
    assert "EXTERNAL://[2001:db8::1]:30070" in run_single_node(plane, "issuer", tmp_path, *values)


def test_cluster_runs_with_ready_made_certificates(plane: ControlPlane, tmp_path: Path) -> None:
    plane.create_namespace("supplied")
    certs = (program("trimaran"), "certs", f"--dir={tmp_path}/certs")
    run(*certs, "create-ca")
    for role in ("controller", "broker"):
        run(*certs, "create-node", f"{role}-0", f"--host=*.trimaran-{role}.supplied.svc.cluster.local")
    data = {path.name: path.read_text() for path in tmp_path.glob("certs/*.pem")}
    plane.request("POST", "/api/v1/namespaces/supplied/secrets", {"metadata": {"name": "nodes"}, "stringData": data})
    run_single_node(plane, "supplied", tmp_path, "tls.nodeCertificatesSecret=nodes")


def test_init_container_explains_a_missing_zone_or_certificate(plane: ControlPlane, tmp_path: Path) -> None:
    plane.create_namespace("incomplete")
    plane.request(
        "POST", "/api/v1/namespaces/incomplete/secrets", {"metadata": {"name": "nodes"}, "stringData": {"ca.pem": "x"}}
    )
    with Kubelet(plane, "incomplete", tmp_path) as kubelet:
        kubelet.first_node = 3
        plane.apply_chart("incomplete", *SINGLE, "rackAwareness.enabled=true", "tls.nodeCertificatesSecret=nodes")
        kubelet.wait_until("both pods have failed", lambda: len(kubelet.init_failures) == 2)
    assert "has no label topology.kubernetes.io/zone" in kubelet.init_failures[BROKERS[0]]
    assert "has no key controller-0.pem" in kubelet.init_failures[CONTROLLERS[0]]
