"""etcd, kube-apiserver and kube-controller-manager, on the loopback interface of a private network's gateway."""

import contextlib
import http.client
import json
import secrets
import ssl
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from support.network import Network
from support.programs import REPOSITORY, background, run
from support.wait import wait_until

CHART = REPOSITORY / "deploy/helm/trimaran"
# The name of each Kubernetes node, and its zone.
NODES = {"node-0": "zone-a", "node-1": "zone-b", "node-2": "zone-c", "node-3": None}

Json = dict[str, Any]


class ControlPlane:
    """A client of the API server, with the rights of an administrator."""

    def __init__(self, network: Network, directory: Path) -> None:
        self.network = network
        self.directory = directory
        self.token = secrets.token_hex()
        self.certificate = directory / "apiserver.crt"
        self.kubeconfig = directory / "kubeconfig"
        cluster = {"server": "https://127.0.0.1:6443", "certificate-authority": str(self.certificate)}
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "test", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        }
        self.kubeconfig.touch(mode=0o600)
        self.kubeconfig.write_text(json.dumps(config))

    def request(self, method: str, path: str, body: Json | None = None, expect: tuple[int, ...] = (200, 201)) -> Json:
        """Sends a request, and returns the response's JSON."""
        content_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": content_type}
        context = ssl.create_default_context(cafile=self.certificate)
        connection = http.client.HTTPSConnection("127.0.0.1", 6443, timeout=60, context=context)
        with self.network.gateway.entered(), contextlib.closing(connection):
            connection.request(method, path, json.dumps(body) if body else None, headers)
            response = connection.getresponse()
            text = response.read().decode()
        assert response.status in expect, f"{method} {path}: {response.status} {text}"
        result: Json = json.loads(text)
        return result

    def run(self, *command: str | Path, stdin: str = "") -> str:
        """Runs a command that must succeed on the gateway, where helm and kubectl reach this API server."""
        environment = {"KUBECONFIG": str(self.kubeconfig), "HOME": str(self.directory)}
        return run(*self.network.gateway.command(*command, cwd=self.directory), stdin=stdin, env=environment)

    def create_namespace(self, name: str) -> None:
        """Creates a namespace that accepts only pods of the restricted Pod Security level."""
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        self.request("POST", "/api/v1/namespaces", {"metadata": {"name": name, "labels": labels}})
        wait_until("the namespace is usable", lambda: self.request("GET", f"/api/v1/namespaces/{name}/serviceaccounts/default"))

    def apply_chart(self, namespace: str, *values: str) -> str:
        """Installs or upgrades the release `trimaran` with `--set` options, and returns Helm's output."""
        options = [f"--set={value}" for value in values]
        return self.run("helm", "upgrade", "--install", "--reset-values", "-n", namespace, "trimaran", CHART, *options)


@contextlib.contextmanager
def control_plane(directory: Path) -> Iterator[ControlPlane]:
    """Runs the control plane, with the nodes of NODES and a definition of PodMonitor that accepts any content."""
    with Network(directory) as network, contextlib.ExitStack() as servers:
        plane = ControlPlane(network, directory)

        def start(*command: str) -> None:
            servers.enter_context(background(*network.gateway.command(*command), log=directory / f"{command[0]}.log"))

        (directory / "tokens.csv").write_text(f"{plane.token},test,test,system:masters\n")
        # The API server demands a key for the tokens of service accounts, which no pod uses.
        key = REPOSITORY / "crates/certificates/tests/data/pkcs1.key"
        start("etcd", f"--data-dir={directory}/etcd")
        start(
            "kube-apiserver",
            "--etcd-servers=http://127.0.0.1:2379",
            "--bind-address=127.0.0.1",
            f"--advertise-address={network.gateway.address}",
            f"--cert-dir={directory}",
            f"--token-auth-file={directory}/tokens.csv",
            "--service-account-issuer=test",
            f"--service-account-key-file={key}",
            f"--service-account-signing-key-file={key}",
            "--service-cluster-ip-range=10.96.0.0/24",
            "--feature-gates=PodTopologyLabelsAdmission=true",
        )
        wait_until("the API server is up", lambda: plane.request("GET", "/api/v1/namespaces/default"))
        start(
            "kube-controller-manager",
            f"--kubeconfig={plane.kubeconfig}",
            "--controllers=statefulset,job,disruption,serviceaccount,garbagecollector",
            "--leader-elect=false",
            "--secure-port=0",
        )
        for name, zone in NODES.items():
            labels = {"topology.kubernetes.io/zone": zone} if zone else {}
            plane.request("POST", "/api/v1/nodes", {"metadata": {"name": name, "labels": labels}})
        schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        definition = {
            "metadata": {"name": "podmonitors.monitoring.coreos.com"},
            "spec": {
                "group": "monitoring.coreos.com",
                "names": {"kind": "PodMonitor", "plural": "podmonitors"},
                "scope": "Namespaced",
                "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
            },
        }
        plane.request("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition)
        wait_until("PodMonitor is defined", lambda: plane.request("GET", "/apis/monitoring.coreos.com/v1"))
        yield plane
