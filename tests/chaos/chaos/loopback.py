"""`LoopbackCluster`: controllers and brokers on loopback, for the suites that need no network namespaces."""

import contextlib
from collections.abc import Iterator, Mapping
from pathlib import Path

from chaos.admin import ClusterAdmin
from chaos.client import Endpoints
from launcher import Node, PortBlock, cli

MECHANISM = "SCRAM-SHA-512"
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
    "sasl.enabled.mechanisms": MECHANISM,
}


def password(user: str) -> str:
    """Returns a user's password, which is the same in all clusters."""
    return f"secret-of-{user}"


def login(user: str, protocol: str) -> dict[str, str]:
    """Returns librdkafka's settings for a user."""
    return {"security.protocol": protocol, "sasl.mechanism": MECHANISM, "sasl.username": user, "sasl.password": password(user)}


class LoopbackCluster(ClusterAdmin[Node]):
    """A configured cluster whose brokers also have `settings`. If it is `secured`, it enforces ACLs for users that log in."""

    def __init__(
        self,
        directory: Path,
        ports: PortBlock,
        controllers: int,
        brokers: int,
        secured: bool,
        settings: Mapping[str, object] | None = None,
    ) -> None:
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
            **(settings or {}),
        }
        for node, plaintext, authenticated in zip(self.brokers, kafka, sasl, strict=True):
            listeners = f"HTTP://{node.http_address},INTER_NODE://{ports.next_address()},PLAINTEXT://{plaintext}"
            node.configure({**shared, "listeners": listeners + (f",SASL_PLAINTEXT://{authenticated}" if secured else "")})

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Runs the nodes during the block, which begins when they are ready. Fails if one of them panics."""
        with contextlib.ExitStack() as nodes:
            for node in self.nodes:
                nodes.enter_context(node)
            for node in self.nodes:
                node.wait_until_ready()
            yield

    def cli(self, *arguments: str | Path, stdin: str = "") -> str:
        """Runs `trimaran`, and returns its output. Raises `CommandError` if it fails."""
        return cli(self.directory, *arguments, stdin=stdin, variables={"TRIMARAN_SERVER": self.urls})

    def create_user(self, user: str) -> Endpoints:
        """Creates a user if the cluster is secured, and returns how its Kafka clients connect."""
        if self._sasl_servers:
            self.cli("user", "create", user, "--password-stdin", stdin=password(user))
        return self.endpoints_of(user)

    def endpoints_of(self, user: str) -> Endpoints:
        """Returns how a user's Kafka clients connect."""
        if not self._sasl_servers:
            return self.endpoints
        return Endpoints(self._sasl_servers, kafka_login=login(user, "SASL_PLAINTEXT"))
