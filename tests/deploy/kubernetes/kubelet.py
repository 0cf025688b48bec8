"""Stands in for the scheduler, the kubelet and DNS in one namespace. The real controllers decide which pods exist.

It is harsher than Kubernetes: a new pod takes another pod's old address if there is one, a name leads to the old address
until NAME_DELAY after the new server's start, and a server that exits or fails its liveness probe fails the test.
"""

import contextlib
import http.client
import ssl
import subprocess
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Self, TypeVar

from kubernetes.container import Objects, check_fields, command_line, create_volumes, resolve_references, update_volumes
from kubernetes.control_plane import ControlPlane, Json
from launcher import ClusterError, Process
from support.network import Host
from support.programs import background, run
from support.wait import wait_until

NAME_DELAY = 4.0
POLL_INTERVAL = 0.3

T = TypeVar("T")


@dataclass
class Pod:
    """A pod that has an address."""

    manifest: Json
    host: Host
    directory: Path
    volumes: dict[str, Path]
    is_ready: bool = False
    named_at: float = float("inf")
    readiness_results: list[bool] = field(default_factory=list)
    # The process of each container, by its name.
    processes: dict[str, Process] = field(default_factory=dict)
    # The exit status and the output of the preStop hook, once it has ended.
    pre_stop_result: tuple[int, str] | None = None

    def command_line(self, container: Json, command: list[str] | None = None) -> list[str]:
        """Returns a command line that runs a container of this pod, or another command in it."""
        return self.host.command(*command_line(self.manifest, container, self.volumes, self.directory / "root", command))

    def execute(self, *command: str, stdin: str = "") -> str:
        """Does what `kubectl exec` does."""
        return run(*self.command_line(self.manifest["spec"]["containers"][0], list(command)), stdin=stdin)

    def port(self, name: str) -> int | None:
        """Returns the number of a named port."""
        ports = self.manifest["spec"]["containers"][0].get("ports", [])
        return next((port["containerPort"] for port in ports if port["name"] == name), None)

    def matches(self, selector: Json) -> bool:
        """Returns whether the pod has all labels of the selector."""
        return bool(selector.items() <= self.manifest["metadata"]["labels"].items())

    def probe(self, probe: Json) -> bool:
        """Sends an HTTP probe. As in Kubernetes, it has no credentials and accepts any certificate."""
        request, timeout = probe["httpGet"], probe["timeoutSeconds"]
        address = (self.host.address, self.port(request["port"]))
        if request["scheme"] == "HTTPS":
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
            connection: http.client.HTTPConnection = http.client.HTTPSConnection(*address, timeout=timeout, context=context)
        else:
            connection = http.client.HTTPConnection(*address, timeout=timeout)
        with self.host.entered(), contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
            connection.request("GET", request["path"], headers={"User-Agent": "kube-probe/1.34"})
            return 200 <= connection.getresponse().status < 400
        return False


class Kubelet:
    """Runs the pods of a namespace for the duration of a `with` block."""

    def __init__(self, plane: ControlPlane, namespace: str, directory: Path) -> None:
        self.plane, self.namespace, self.directory = plane, namespace, directory
        self.pods: dict[str, Pod] = {}
        # The name and the address of every pod so far.
        self.history: list[tuple[str, str]] = []
        # Pods with these names stay pending.
        self.unschedulable: set[str] = set()
        # A pod runs on the node with its ordinal plus this number.
        self.first_node = 0
        # The output of each init container that failed, by the name of its pod.
        self.init_failures: dict[str, str] = {}
        # The output of each pod that ran only once, in order.
        self.job_outputs: list[str] = []
        self._listed: dict[str, Json] = {}
        self._released: list[str] = []
        self._names = {"kubernetes.default.svc.cluster.local": plane.network.gateway.address}
        self._errors: list[Exception] = []
        self._threads: dict[str, threading.Thread] = {}
        self._network_lock = threading.Lock()
        self._stopping = threading.Event()

    def __enter__(self) -> Self:
        self._spawn("watch", self._watch)
        return self

    def __exit__(self, *_: object) -> None:
        self._stopping.set()
        self._threads.pop("watch").join()
        for thread in self._threads.values():
            thread.join()
        self._raise_errors()

    def request(self, method: str, path: str, body: Json | None = None, expect: tuple[int, ...] = (200, 201)) -> Json:
        """Sends a request for a core object of the namespace."""
        return self.plane.request(method, f"/api/v1/namespaces/{self.namespace}/{path}", body, expect)

    def wait_until(self, description: str, probe: Callable[[], T | None], timeout: float = 300) -> T:
        """Waits for a state, but fails at once if a pod has failed."""

        def checked_probe() -> T | None:
            self._raise_errors()
            return probe()

        return wait_until(description, checked_probe, timeout)

    def update_volumes(self, *names: str) -> None:
        """Delivers the current ConfigMaps and Secrets to these pods. A real kubelet does so at another time for each pod."""
        objects = self._objects()
        for name in names:
            update_volumes(self.pods[name].manifest, self.pods[name].volumes, objects)

    def _objects(self) -> Objects:
        kinds = ("configmaps", "secrets")
        return {(kind, item["metadata"]["name"]): item for kind in kinds for item in self.request("GET", kind)["items"]}

    def _raise_errors(self) -> None:
        if self._errors:
            raise RuntimeError(f"the kubelet failed: {self._errors}") from self._errors[0]

    def _spawn(self, key: str, function: Callable[..., None], *arguments: Json) -> None:
        def guarded() -> None:
            try:
                function(*arguments)
            except (AssertionError, ClusterError, LookupError, OSError, ValueError, subprocess.SubprocessError) as error:
                self._errors.append(error)

        self._threads[key] = threading.Thread(target=guarded)
        self._threads[key].start()

    def _watch(self) -> None:
        while not self._stopping.wait(POLL_INTERVAL):
            self._listed = {pod["metadata"]["uid"]: pod for pod in self.request("GET", "pods")["items"]}
            for uid, pod in self._listed.items():
                if uid not in self._threads and pod["metadata"]["name"] not in self.unschedulable:
                    self._spawn(uid, self._run_pod, pod["metadata"])
            self._publish_names(self.request("GET", "services")["items"])

    def _publish_names(self, services: list[Json]) -> None:
        """A name that stands for a Service's virtual address leads directly to one of the Service's pods."""
        pods = [pod for pod in list(self.pods.values()) if pod.named_at <= time.monotonic()]
        suffix = f".{self.namespace}.svc.cluster.local"
        existing = {service["metadata"]["name"] for service in services}
        for name in list(self._names):
            if name.endswith(suffix) and name.removesuffix(suffix).split(".")[-1] not in existing:
                del self._names[name]
        for service in services:
            spec, metadata = service["spec"], service["metadata"]
            domain = metadata["name"] + suffix
            for pod in pods:
                if not pod.matches(spec["selector"]) or not (pod.is_ready or spec.get("publishNotReadyAddresses")):
                    continue
                assert all(pod.port(port["targetPort"]) == port["port"] for port in spec["ports"]), f"{domain} maps a port"
                self._names[domain] = pod.host.address
                if spec["clusterIP"] == "None" and pod.manifest["spec"]["subdomain"] == metadata["name"]:
                    self._names[f"{pod.manifest['spec']['hostname']}.{domain}"] = pod.host.address
                if external := metadata.get("annotations", {}).get("external-dns.alpha.kubernetes.io/hostname"):
                    self._names[external] = pod.host.address
        with self._network_lock:
            for host in [self.plane.network.gateway, *self.plane.network.hosts.values()]:
                host.write_hosts(self._names)

    def _run_pod(self, metadata: Json) -> None:
        name, network = metadata["name"], self.plane.network
        node = f"node-{self.first_node + int(metadata['labels'].get('apps.kubernetes.io/pod-index', 0))}"
        self.request("POST", f"pods/{name}/binding", {"metadata": {"name": name}, "target": {"kind": "Node", "name": node}})
        manifest = self.request("GET", f"pods/{name}")
        manifest["status"]["hostIP"] = network.gateway.address
        check_fields(manifest["spec"])
        directory = self.directory / f"{name}-{metadata['uid'][:8]}"
        (directory / "root").mkdir(parents=True)
        objects = self._objects()
        resolve_references(manifest, objects)
        volumes = create_volumes(manifest, directory / "volumes", self.directory, objects)
        with self._network_lock:
            used = {address for user, address in self.history if user == name}
            reused = next((address for address in self._released if address not in used), None)
            host = network.add_host(name, address=reused, publish=False)
            host.write_hosts(dict(self._names))
            self._released = [address for address in self._released if address != reused]
            self.history.append((name, host.address))
        pod = self.pods[name] = Pod(manifest, host, directory, volumes)
        try:
            self._run_containers(pod)
        finally:
            del self.pods[name]
            with self._network_lock:
                network.remove_host(host, publish=False)
                self._released.append(host.address)
        if self._is_deleted(pod):
            self.request("DELETE", f"pods/{name}?gracePeriodSeconds=0", expect=(200, 404))

    def _is_deleted(self, pod: Pod) -> bool:
        listed = self._listed.get(pod.manifest["metadata"]["uid"])
        return listed is None or "deletionTimestamp" in listed["metadata"]

    def _run_containers(self, pod: Pod) -> None:
        spec, name = pod.manifest["spec"], pod.host.name
        for container in spec.get("initContainers", []):
            result = subprocess.run(pod.command_line(container), capture_output=True, text=True, timeout=120)
            if result.returncode != 0:
                self.init_failures[name] = result.stderr
                return
        container, *sidecars = spec["containers"]
        if spec["restartPolicy"] == "Never":
            with background(*pod.command_line(container), log=pod.directory / "log") as process:
                phase = "Succeeded" if process.wait(timeout=120) == 0 else "Failed"
            self.job_outputs.append(process.read_log())
            self.request("PATCH", f"pods/{name}/status", {"status": {"phase": phase}})
            return
        if spec["restartPolicy"] == "OnFailure":
            while not self._stopping.wait(2):
                with background(*pod.command_line(container), log=pod.directory / "log") as process:
                    if process.wait(timeout=120) == 0:
                        self.request("PATCH", f"pods/{name}/status", {"status": {"phase": "Succeeded"}})
                        return
            return
        with contextlib.ExitStack() as stack:
            for member in spec["containers"]:
                log = pod.directory / f"{member['name']}.log"
                pod.processes[member["name"]] = stack.enter_context(background(*pod.command_line(member), log=log))
            pod.named_at = time.monotonic() + NAME_DELAY
            self._run_probes(pod, container)
            if self._is_deleted(pod):
                pod.is_ready = False
                deadline = time.monotonic() + spec["terminationGracePeriodSeconds"]
                for sidecar in sidecars:
                    pod.processes[sidecar["name"]].terminate()
                if hook := container.get("lifecycle", {}).get("preStop"):
                    command = pod.command_line(container, hook["exec"]["command"])
                    with background(*command, log=pod.directory / "pre-stop.log") as process:
                        pod.pre_stop_result = process.wait(timeout=deadline - time.monotonic()), process.read_log()
                pod.processes[container["name"]].terminate(timeout=deadline - time.monotonic())

    def _run_probes(self, pod: Pod, container: Json) -> None:
        due = {"startupProbe": 0.0}
        failures = {"startupProbe": 0, "livenessProbe": 0, "readinessProbe": 0}
        while not self._stopping.wait(POLL_INTERVAL) and not self._is_deleted(pod):
            for process in pod.processes.values():
                process.check_alive()
            for kind in [kind for kind, moment in due.items() if moment <= time.monotonic()]:
                probe = container[kind]
                due[kind] = time.monotonic() + probe["periodSeconds"]
                passed = pod.probe(probe)
                failures[kind] = 0 if passed else failures[kind] + 1
                failed = failures[kind] >= probe["failureThreshold"]
                if kind == "readinessProbe":
                    pod.readiness_results.append(passed)
                    self._set_ready(pod, passed or (pod.is_ready and not failed))
                elif kind == "startupProbe" and passed:
                    due = {"livenessProbe": 0.0, "readinessProbe": 0.0}
                else:
                    assert not failed, f"{pod.host.name} failed its {kind}"

    def _set_ready(self, pod: Pod, is_ready: bool) -> None:
        if is_ready != pod.is_ready:
            pod.is_ready = is_ready
            now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
            condition = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": now}
            self.request("PATCH", f"pods/{pod.host.name}/status", {"status": {"phase": "Running", "conditions": [condition]}})
