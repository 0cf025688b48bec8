"""`Node`: one node with the caller's settings, for configurations that `trimaran dev` does not offer."""

import contextlib
import http.client
import shutil
import ssl
from collections.abc import Mapping, Sequence
from pathlib import Path

from .process import Process
from .programs import isolated_environment, program, thread_settings

PROBE_SECONDS = 3


def properties(settings: Mapping[str, object]) -> str:
    """Formats settings as a properties file."""
    return "".join(f"{key}={value}\n" for key, value in settings.items())


class Node(Process):
    """A process of `trimaran-ROLE`, where `role` is `controller`, `broker` or `server`.

    It runs in `directory`, whose subdirectories `config`, `data` and `logs` it shares with the other nodes of its cluster.
    `http_address` is the `host:port` at which its settings make it serve /readyz. `prefix` is a command that executes the
    program, for example in a network namespace.
    """

    def __init__(self, role: str, node_id: int, directory: Path, http_address: str, prefix: Sequence[str] = ()) -> None:
        name = f"{role}-{node_id}"
        self.role = role
        self.id = node_id
        self.http_address = http_address
        self.data = directory / "data" / name
        self.config = directory / "config" / f"{name}.properties"
        self._program_index = len(prefix)
        option = [] if role == "server" else ["--config"]
        command: list[str | Path] = [*prefix, program(f"trimaran-{role}"), *option, self.config]
        super().__init__(command, directory / "logs" / f"{name}.log", isolated_environment(directory), directory)

    def configure(self, settings: Mapping[str, object]) -> None:
        """Writes the configuration for the next start: the node's id, its data directory, its threads and `settings`."""
        for path in (self.config, self.data):
            path.parent.mkdir(parents=True, exist_ok=True)
        data_setting = "metadata.log.dir" if self.role == "controller" else "log.dirs"
        threads = {} if settings.get("process.roles", self.role) == "controller" else thread_settings()
        self.config.write_text(properties({"node.id": self.id, data_setting: self.data, **threads, **settings}))

    def set_variables(self, variables: Mapping[str, str]) -> None:
        """Adds environment variables for the next start."""
        self._environment = {**(self._environment or {}), **variables}

    def install(self, directory: Path) -> None:
        """Makes the next start run the program in `directory`, such as that of another release."""
        self._command[self._program_index] = directory / f"trimaran-{self.role}"

    def wait_until_ready(self, tls: ssl.SSLContext | None = None) -> None:
        """Waits until the node serves requests and has caught up, as a rolling update does."""

        def probe() -> bool:
            connection = (
                http.client.HTTPSConnection(self.http_address, timeout=PROBE_SECONDS, context=tls)
                if tls
                else http.client.HTTPConnection(self.http_address, timeout=PROBE_SECONDS)
            )
            with contextlib.closing(connection):
                connection.request("GET", "/readyz?probe=rollout")
                response = connection.getresponse()
                if response.status != 200:
                    raise OSError(f"status {response.status}: {response.read().decode()}")
            return True

        self.wait_until("ready", probe)

    def wipe(self) -> None:
        """Deletes all data of a stopped node."""
        shutil.rmtree(self.data)
