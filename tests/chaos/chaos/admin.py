"""Administration of a cluster of real processes, on any network."""

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Final

import launcher
from chaos import rest
from chaos.client import Endpoints
from chaos.waiting import PATIENCE, RECOVERY_SECONDS, Unavailable, retry

COMMAND_SECONDS = 10 * PATIENCE


class ClusterAdmin[NodeType: launcher.Node]:
    """Controllers and brokers whose ids count from 1. A subclass configures them."""

    def __init__(
        self, directory: Path, controllers: Sequence[NodeType], brokers: Sequence[NodeType], bootstrap_servers: str
    ) -> None:
        self.directory = directory
        self.controllers: Final[Sequence[NodeType]] = controllers
        self.brokers: Final[Sequence[NodeType]] = brokers
        self._nodes: Sequence[NodeType] = [*controllers, *brokers]
        self.endpoints = Endpoints(bootstrap_servers, [broker.http_address for broker in brokers])

    @property
    def nodes(self) -> Sequence[NodeType]:
        return self._nodes

    def retain_nodes(self, is_kept: Callable[[NodeType], bool]) -> None:
        """Removes the other nodes from `nodes`."""
        self._nodes = [node for node in self._nodes if is_kept(node)]

    def start(self) -> None:
        """Starts all nodes and waits until they are ready."""
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.wait_until_ready()

    def check_alive(self) -> None:
        """Raises `ClusterError` if a process has exited by itself."""
        for node in self.nodes:
            node.check_alive()

    def run(self, *arguments: str, through: launcher.Node | None = None) -> None:
        """Runs the `trimaran` command. Raises `Unavailable` if it fails."""
        servers = [through.http_address] if through else self.endpoints.http_servers
        urls = ",".join(f"http://{server}" for server in servers)
        try:
            launcher.cli(self.directory, *arguments, variables={"TRIMARAN_SERVER": urls}, timeout=COMMAND_SECONDS)
        except launcher.CommandError as error:
            raise Unavailable(str(error)) from error

    def get(self, path: str) -> Any:
        """Returns the response of the first broker that succeeds. Raises `Unavailable` if none does."""
        errors = []
        for server in self.endpoints.http_servers:
            try:
                return rest.request(server, "GET", path).success()
            except Unavailable as error:
                errors.append(str(error))
        raise Unavailable(f"GET {path}: {'; '.join(errors)}")

    def active_controller(self) -> NodeType:
        """Returns the leader of the quorum. Raises `Unavailable` if there is none."""
        leader = self.get("/v1/quorum")["leader_id"]
        if leader is None:
            raise Unavailable("no controller is active")
        return self.controllers[int(leader) - 1]

    def partition(self, topic: str, partition: int) -> Any:
        """Returns the leader, replicas and ISR of a partition. Raises `Unavailable` if no broker responds."""
        return self.get(f"/v1/topics/{topic}")["partitions"][partition]

    def stable_replicas(self, topic: str, partition: int) -> list[int]:
        """Returns the replicas of a partition. Raises `Unavailable` unless all are in sync and none is being added."""
        status = self.partition(topic, partition)
        if status.get("adding_replicas") or set(status["isr"]) != set(status["replicas"]):
            raise Unavailable(f"{topic}-{partition} is {status}")
        return list(status["replicas"])

    def wait_until_healthy(self) -> None:
        """Waits until `trimaran health` reports no problem, which includes that every replica is in sync."""

        def probe() -> None:
            self.check_alive()
            self.run("health")

        retry("a healthy cluster", RECOVERY_SECONDS, probe)
