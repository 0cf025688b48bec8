"""`TrimaranCluster`: controllers and brokers on loopback, and the state of their mirrors."""

import contextlib
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from chaos.admin import ClusterAdmin
from chaos.client import Endpoints
from chaos.waiting import RECOVERY_SECONDS, Unavailable, retry
from launcher import Node, PortBlock, cli

from migration import security

# The name of the mirror in the guide.
MIRROR = "move"
SETTINGS = {
    "auto.create.topics.enable": "false",
    "offsets.topic.num.partitions": 3,
    "transaction.state.log.num.partitions": 3,
    "group.initial.rebalance.delay.ms": 0,
    "group.consumer.session.timeout.ms": 6000,
    "group.consumer.heartbeat.interval.ms": 1000,
    "log.cleaner.backoff.ms": 1000,
    "log.initial.task.delay.ms": 1000,
}
# The tests administer the cluster anonymously, and the application logs in on a listener of its own.
SECURITY_SETTINGS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
    "sasl.enabled.mechanisms": security.MECHANISM,
}


class TrimaranCluster(ClusterAdmin[Node]):
    """A configured cluster. If it is `secured`, it enforces ACLs for the clients that use `endpoints_of` a user."""

    def __init__(self, directory: Path, ports: PortBlock, controllers: int, brokers: int, secured: bool) -> None:
        kafka, sasl = ([ports.next_address() for _ in range(brokers)] for _ in range(2))
        super().__init__(
            directory,
            [Node("controller", number + 1, directory, ports.next_address()) for number in range(controllers)],
            [Node("broker", number + 1, directory, ports.next_address()) for number in range(brokers)],
            ",".join(kafka),
        )
        self.urls = ",".join(f"http://{server}" for server in self.endpoints.http_servers)
        self._sasl_servers = ",".join(sasl) if secured else None
        for node in self.controllers:
            node.configure({"controller.quorum.voters": ",".join(f"{it.id}@{it.http_address}" for it in self.controllers)})
        shared = {
            **SETTINGS,
            **(SECURITY_SETTINGS if secured else {}),
            "controller.quorum.bootstrap.servers": ",".join(node.http_address for node in self.controllers),
            "offsets.topic.replication.factor": brokers,
            "transaction.state.log.replication.factor": brokers,
        }
        for node, plaintext, authenticated in zip(self.brokers, kafka, sasl, strict=True):
            listeners = f"HTTP://{node.http_address},INTER_NODE://{ports.next_address()},PLAINTEXT://{plaintext}"
            node.configure({**shared, "listeners": listeners + (f",SASL_PLAINTEXT://{authenticated}" if secured else "")})

    def cli(self, *arguments: str | Path, stdin: str = "") -> str:
        """Runs `trimaran`, and returns its output. Raises `CommandError` if it fails."""
        return cli(self.directory, *arguments, stdin=stdin, variables={"TRIMARAN_SERVER": self.urls})

    def endpoints_of(self, user: str) -> Endpoints:
        """Returns how a user's Kafka clients connect. A secured cluster first creates the user."""
        if not self._sasl_servers:
            return self.endpoints
        self.cli("user", "create", user, "--password-stdin", stdin=security.password(user))
        return Endpoints(self._sasl_servers, kafka_login=security.login(user, "SASL_PLAINTEXT"))

    def wait_for_mirror(self, goal: str, is_reached: Callable[[Any], object], name: str = MIRROR) -> Any:
        """Waits until a mirror's status satisfies a condition, and returns that status."""

        def probe() -> Any:
            self.check_alive()
            if not is_reached(status := self.get(f"/v1/mirrors/{name}")):
                raise Unavailable(f"the status is {status}")
            return status

        return retry(goal, RECOVERY_SECONDS, probe)

    def wait_for_state(self, state: str, name: str = MIRROR) -> Any:
        """Waits until a mirror has topics and is in `state`, and returns its status."""
        return self.wait_for_mirror(f"the state {state}", lambda it: it["topics"] and it["state"] == state, name)

    def wait_until_copied(self, topic: str, end: int, partition: int = 0, name: str = MIRROR) -> None:
        """Waits until a mirror has copied a partition up to at least `end`."""

        def is_copied(status: Any) -> bool:
            partitions = [it for found in status["topics"] if found["name"] == topic for it in found["partitions"]]
            return any(it["partition"] == partition and (it["mirrored_end"] or 0) >= end for it in partitions)

        self.wait_for_mirror(f"the copy of {topic}-{partition} to reach offset {end}", is_copied, name)


@contextlib.contextmanager
def run_trimaran(
    directory: Path, controllers: int = 1, brokers: int = 1, secured: bool = False, programs: Path | None = None
) -> Iterator[TrimaranCluster]:
    """Runs a cluster until the end of the block, and fails if a node panics. `programs` selects another release."""
    with PortBlock() as ports, contextlib.ExitStack() as nodes:
        cluster = TrimaranCluster(directory, ports, controllers, brokers, secured)
        for node in cluster.nodes:
            if programs:
                node.install(programs)
            nodes.enter_context(node)
        for node in cluster.nodes:
            node.wait_until_ready()
        yield cluster
