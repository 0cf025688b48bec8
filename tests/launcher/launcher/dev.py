"""`DevCluster`: a cluster of `trimaran dev` on reserved ports."""

import contextlib
import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Self

from .errors import ClusterError, check_for_panic
from .ports import LOOPBACK, PortBlock
from .process import Process
from .programs import cli, isolated_environment, program

# A field of the summary that `trimaran dev` prints when all nodes are ready.
READY_MARKER = '"ready_seconds"'


class DevCluster:
    """Runs `trimaran dev OPTIONS` during a `with` block. A `trimaran` command in `directory` finds it and logs in.

    `prefix` is a command that executes each program, for example in other namespaces. If it changes the mount namespace,
    `root` is the path at which the caller sees that namespace's root.
    """

    def __init__(self, directory: Path, *options: str, prefix: Sequence[str] = (), root: Path = Path("/")) -> None:
        self.directory = directory
        self.data = root / directory.relative_to("/") / ".trimaran-dev"
        self._options = options
        self._prefix = prefix

    def __enter__(self) -> Self:
        with contextlib.ExitStack() as stack:
            base_port = stack.enter_context(PortBlock()).ports.start
            command = [*self._prefix, str(program("trimaran")), "--output=json", "dev", f"--base-port={base_port}"]
            log, environment = self.directory / "dev.log", isolated_environment(self.directory)
            stack.callback(self._check_logs)
            self._supervisor = stack.enter_context(Process([*command, *self._options], log, environment, self.directory))
            self._starts = 0
            self._wait_until_ready()
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        with self._stack:
            if self._supervisor.is_started:
                self._stop()

    def restart(self) -> None:
        """Stops all nodes gracefully, and starts them with the same data and ports."""
        self._stop()
        self._supervisor.start()
        self._wait_until_ready()

    def cli(self, *arguments: str | Path, stdin: str = "") -> str:
        """Runs `trimaran` as a super user, and returns its output. `dev kill NODE` and `dev start NODE` control a node."""
        # Without a running cluster, the command would connect to its default address.
        self._supervisor.check_alive()
        return cli(self.directory, *arguments, stdin=stdin, prefix=self._prefix)

    def addresses(self, role: str) -> dict[str, str]:
        """Returns the HTTP `host:port` of each broker or each controller, by the node's name."""
        field = "client_port" if role == "broker" else "port"
        return {f"{role}-{node['id']}": f"{LOOPBACK}:{node[field]}" for node in self._layout(role)}

    @property
    def urls(self) -> list[str]:
        """The base URLs of the brokers' HTTP listeners."""
        scheme = "https" if "--secure" in self._options else "http"
        return [f"{scheme}://{address}" for address in self.addresses("broker").values()]

    @property
    def bootstrap_servers(self) -> str:
        """The addresses of the brokers' Kafka listeners, separated by commas."""
        return ",".join(f"{LOOPBACK}:{node['kafka_port']}" for node in self._layout("broker"))

    @property
    def admin_password(self) -> str | None:
        """The password of the user `admin`, if the cluster is secure."""
        return (self.data / "client/admin.password").read_text().strip() if "--secure" in self._options else None

    def _layout(self, role: str) -> Any:
        return json.loads((self.data / "dev.json").read_text())[f"{role}s"]

    def _wait_until_ready(self) -> None:
        self._starts += 1
        self._supervisor.wait_until("ready", lambda: self._supervisor.read_log().count(READY_MARKER) == self._starts)

    def _stop(self) -> None:
        nodes = json.loads(self.cli("dev", "status", "--json"))
        self._supervisor.terminate()
        for node in nodes:
            if node["state"] == "died":
                raise ClusterError(f"{node['node']} exited by itself ({node['detail']})\n{self._supervisor.log_tail()}")

    def _check_logs(self) -> None:
        for log in sorted(self.data.glob("logs/*")):
            check_for_panic(log.stem, log.read_text(errors="replace"))
