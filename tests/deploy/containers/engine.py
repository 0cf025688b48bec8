"""A private podman, with its own storage, API socket and network namespace. It cannot reach a registry."""

import contextlib
import json
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from launcher import check_for_panic
from support.network import Host, Network
from support.programs import background, run
from support.wait import wait_until

# A relative parent keeps the containers within the cgroup limits of the test run.
CGROUP_PARENT = "."
# This path is in the engine's private /run.
SOCKET = "/run/podman.sock"

# crun does not support machines that mount both versions of cgroups; runc does. The default ulimits may exceed the
# hard limits of the test run.
CONTAINERS_CONF = """
[containers]
cgroups = "no-conmon"
default_ulimits = ["nofile=16384:16384", "nproc=4096:4096"]
log_driver = "k8s-file"
[network]
network_backend = "netavark"
network_config_dir = "/run/containers/networks"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "runc"
"""

# Podman keeps state in these directories whatever its storage root is. /etc/resolv.conf may be a link into /run.
PRIVATE_MOUNTS = """
for directory in /run /dev/shm /var/lib/containers; do
    mkdir -p $directory
    mount -t tmpfs tmpfs $directory
done
[ -e /etc/resolv.conf ] || install -D /dev/null "$(readlink -m /etc/resolv.conf)"
mount --bind "$1" /etc/resolv.conf
"""


class Engine:
    """Runs podman's commands on `host`, which is where containers publish their ports."""

    def __init__(self, host: Host, directory: Path) -> None:
        self.host = host
        self.directory = directory
        storage = f'[storage]\ndriver = "overlay"\ngraphroot = "{directory}/storage"\nrunroot = "/run/containers/storage"\n'
        (directory / "storage.conf").write_text(storage)
        (directory / "containers.conf").write_text(CONTAINERS_CONF)
        (directory / "config.json").write_text("{}")
        (directory / "resolv.conf").write_text(f"nameserver {host.address}\n")
        (directory / "nsswitch.conf").write_text("passwd: files\ngroup: files\nhosts: files dns\n")
        run(*host.command("sh", "-ec", PRIVATE_MOUNTS, "sh", directory / "resolv.conf"))
        # The MAC address of podman's bridge can change when a container joins. Unless the change is announced, the
        # other containers cannot reach the DNS server for 30 seconds.
        run(*host.command("tee", "/proc/sys/net/ipv4/conf/all/arp_notify"), stdin="1")

    def command(self, *command: str | Path) -> list[str]:
        """Returns a command line that runs on the engine's host, and finds no other engine."""
        return self.host.command(
            "env",
            "--unset=CONTAINER_HOST",
            "--unset=DOCKER_CONTEXT",
            f"CONTAINERS_CONF={self.directory}/containers.conf",
            f"CONTAINERS_STORAGE_CONF={self.directory}/storage.conf",
            f"DOCKER_CONFIG={self.directory}",
            f"DOCKER_HOST=unix://{SOCKET}",
            "BUILDAH_ISOLATION=chroot",
            *command,
        )

    def podman(self, *arguments: str | Path, stdin: str = "") -> str:
        """Runs a podman command that must succeed, and returns its output."""
        return run(*self.command("podman", *arguments), stdin=stdin).strip()

    def start(self, *arguments: str | Path) -> Container:
        """Starts a container with the arguments of `podman run`."""
        return Container(self, self.podman("run", "--detach", "--pull=never", f"--cgroup-parent={CGROUP_PARENT}", *arguments))

    def containers(self, *filters: str) -> list[Container]:
        """Lists running and stopped containers."""
        names = self.podman("ps", "--all", "--format={{.Names}}", *(f"--filter={text}" for text in filters))
        return [Container(self, name) for name in names.split()]

    def reset(self) -> None:
        """Removes all containers, volumes and networks. The images stay."""
        self.podman("rm", "--all", "--force", "--time=0")
        self.podman("volume", "prune", "--force")
        self.podman("network", "prune", "--force")


@dataclass
class Container:
    """A running or stopped container."""

    engine: Engine
    name: str

    def inspect(self) -> Any:
        """Returns the container's configuration and state."""
        return json.loads(self.engine.podman("container", "inspect", self.name))[0]

    def logs(self) -> str:
        """Returns the container's standard output and standard error."""
        command = self.engine.command("podman", "logs", self.name)
        return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=180).stdout

    def execute(self, *command: str, stdin: str = "") -> str:
        """Runs a command of the image that must succeed, and returns its output."""
        return self.engine.podman("exec", "--interactive", self.name, *command, stdin=stdin)

    def is_healthy(self) -> bool:
        """Runs the health check once. Podman schedules health checks only under systemd."""
        command = self.engine.command("podman", "healthcheck", "run", self.name)
        return subprocess.run(command, capture_output=True, timeout=180).returncode == 0

    def wait_until_healthy(self) -> None:
        """Waits until the health check passes, and fails at once if the container exits."""
        wait_until(f"{self.name} is healthy", lambda: self.is_healthy() or not self.inspect()["State"]["Running"])
        assert self.inspect()["State"]["Running"], f"{self.name} exited:\n{self.logs()}"

    def exit_status(self) -> int:
        """Waits until the container exits."""
        return int(self.engine.podman("wait", self.name))

    def stop(self) -> int:
        """Sends the image's stop signal, and returns the exit status."""
        self.engine.podman("stop", "--time=120", self.name)
        return self.exit_status()

    def remove(self) -> None:
        """Removes a stopped container and its anonymous volumes, and fails if its log has a panic."""
        check_for_panic(self.name, self.logs())
        self.engine.podman("rm", "--volumes", self.name)

    def network_command(self) -> list[str]:
        """Returns a prefix that runs one of the machine's programs with this container's network and name resolution."""
        details = self.inspect()
        script = """
            mount --bind "$1" /etc/resolv.conf
            mount --bind "$2" /etc/hosts
            mount --bind "$3" /etc/nsswitch.conf
            shift 3
            exec "$@"
        """
        files = [details["ResolvConfPath"], details["HostsPath"], self.engine.directory / "nsswitch.conf"]
        enter = ["nsenter", f"--target={details['State']['Pid']}", "--net", "unshare", "--mount"]
        return self.engine.command(*enter, "sh", "-ec", script, "sh", *files)


@contextlib.contextmanager
def private_engine(directory: Path) -> Iterator[Engine]:
    """Runs an engine with Docker's API, and removes its containers and images afterwards."""
    with Network(directory) as network:
        engine = Engine(network.gateway, directory)
        service = engine.command("podman", "system", "service", "--time=0", f"unix://{SOCKET}")
        with background(*service, log=directory / "service.log"):
            try:
                wait_until("podman serves its API", lambda: engine.podman("--remote", f"--url=unix://{SOCKET}", "version"))
                yield engine
            finally:
                engine.reset()
                engine.podman("rmi", "--all", "--force")
