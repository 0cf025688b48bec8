"""Starts a temporary Kafka-compatible cluster, usually for a test."""

import json
import os
import subprocess
import tempfile
import time
from collections.abc import Mapping
from functools import cache
from importlib import metadata
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from typing_extensions import Self

__all__ = ["Cluster", "TrimaranError", "executable"]

_READY_SECONDS = 180


class TrimaranError(Exception):
    """A cluster did not start, or a command failed."""


@cache
def executable() -> Path:
    """Returns the program of this package, which need not be on the PATH."""
    # After `pip install --target`, the recorded path lies outside the installation.
    if (beside := Path(__file__).resolve().parent.parent / "bin/trimaran").is_file():
        return beside
    for file in metadata.files("trimaran") or []:
        if file.name == "trimaran":
            return Path(file.locate()).resolve()
    raise TrimaranError("the package does not list its program; install the wheel again")


def _environment() -> dict[str, str]:
    """Omits the user's servers and credentials, so that no command reaches another cluster."""
    return {name: value for name, value in os.environ.items() if not name.startswith("TRIMARAN_")}


class Cluster:
    """A running cluster. It is deleted by `close`, at the end of a `with` block, or when this process ends."""

    def __init__(
        self, *, brokers: int = 1, controllers: int = 1, settings: Mapping[str, str | int | bool] | None = None
    ) -> None:
        """Starts the nodes and waits until they are ready. `settings` apply to every broker."""
        command = [str(executable()), "dev", "--ephemeral", f"--brokers={brokers}", f"--controllers={controllers}"]
        for key, value in (settings or {}).items():
            command.append(f"--set={key}={value if isinstance(value, str) else json.dumps(value)}")
        with tempfile.TemporaryFile("w+", errors="replace") as errors:
            # In its own session, the cluster survives a Ctrl-C until the fixtures that use it have ended.
            self._process = subprocess.Popen(
                command,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=errors,
                env=_environment(),
                start_new_session=True,
            )
            assert self._process.stdin and self._process.stdout
            # A forked worker that outlives this process must not keep the cluster alive.
            os.register_at_fork(after_in_child=self._process.stdin.close)
            line = self._process.stdout.readline()
            if not line:
                self.close()
                errors.seek(0)
                raise TrimaranError(f"the cluster did not start: {errors.read().strip()}")
        summary = json.loads(line)
        self.bootstrap_servers: str = summary["bootstrap_servers"]
        """The value of `bootstrap.servers` for Kafka clients."""
        self.http_urls: list[str] = summary["http_urls"]
        """Each broker's URL for the REST API, the schema registry and the console."""
        self.http_url: str = self.http_urls[0]
        self.directory = Path(summary["data"])
        """The nodes' data, and their log files in `logs`."""

    def run(self, *arguments: str, input: str = "") -> str:
        """Runs a `trimaran` command against this cluster, and returns its output."""
        environment = _environment() | {
            "TRIMARAN_SERVER": ",".join(self.http_urls),
            "TRIMARAN_DEV_DATA": str(self.directory),
            "XDG_CONFIG_HOME": str(self.directory),
        }
        # Text mode would translate the line ends in records.
        encoded = input.encode(errors="surrogateescape")
        result = subprocess.run([executable(), *arguments], input=encoded, env=environment, capture_output=True)
        if result.returncode != 0:
            cause = (result.stderr or result.stdout).decode(errors="replace").strip()
            raise TrimaranError(f"trimaran {' '.join(arguments)}: {cause}")
        return result.stdout.decode(errors="surrogateescape")

    def kill_broker(self, broker: int) -> None:
        """Kills a broker with SIGKILL. Brokers are numbered from 1."""
        self._control("kill", f"broker-{broker}")

    def stop_broker(self, broker: int) -> None:
        """Stops a broker after it has handed over its leaderships."""
        self._control("stop", f"broker-{broker}")

    def start_broker(self, broker: int) -> None:
        """Starts a broker again with its data and addresses, and waits until it is ready."""
        name = f"broker-{broker}"
        self._control("start", name)
        deadline = time.monotonic() + _READY_SECONDS
        while True:
            (node,) = [node for node in json.loads(self._control("status")) if node["node"] == name]
            if node["state"] == "ready":
                return
            if node["state"] != "starting" or time.monotonic() > deadline:
                raise TrimaranError(f"{name} did not become ready: {node['detail']}")
            time.sleep(0.05)

    def close(self) -> None:
        """Kills the nodes and deletes their data. Further calls do nothing."""
        with self._process:
            self._process.terminate()

    def _control(self, *arguments: str) -> str:
        return self.run("dev", *arguments, "--json")

    def __enter__(self) -> "Self":
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()
