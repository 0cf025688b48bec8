"""Controllers and brokers as real processes, each on a host of its own."""

import random
import subprocess
from collections.abc import Mapping
from pathlib import Path

import launcher
from chaos import network
from chaos.admin import ClusterAdmin
from chaos.volume import Volume
from chaos.waiting import RECOVERY_SECONDS

CONTROLLERS = 3
# One more than the replication factor, so that a reassignment always has a broker to add.
BROKERS = 4
REPLICATION_FACTOR = 3
INTERNAL_PARTITIONS = 3
HTTP_PORT, INTER_NODE_PORT, KAFKA_PORT, CONTROLLER_PORT = 8082, 8083, 9092, 9093
SLOW_DISK_SOURCE = Path(__file__).resolve().parents[2] / "src/cluster/slow-disk.c"


class Node(launcher.Node):
    """A controller or a broker on a new host, with a disk that can be slowed down."""

    def __init__(self, role: str, node_id: int, directory: Path, host: network.Host | None = None) -> None:
        name, is_broker = f"{role}-{node_id}", role == "broker"
        self.host: network.Host = host or network.add_host(name, node_id + (20 if is_broker else 10))
        self._sync_delay = directory / "config" / f"{name}.sync-delay"
        prefix = self.host.command("env", f"LD_PRELOAD={directory / 'slow-disk.so'}", f"SLOW_DISK={self._sync_delay}")
        super().__init__(role, node_id, directory, f"{self.host.address}:{HTTP_PORT if is_broker else CONTROLLER_PORT}", prefix)
        self.timeout = RECOVERY_SECONDS
        self.volume: Volume | None = None

    def use_own_volume(self) -> None:
        """Moves the data directory of a node that is not configured yet to a file system of its own."""
        self.volume = Volume(self.data)
        self.data = self.volume.path / "data"

    def set_sync_delay(self, milliseconds: int) -> None:
        """Adds a delay to every later fsync and fdatasync."""
        # The rename keeps the node from reading a partial number.
        temporary = self._sync_delay.with_suffix(".new")
        temporary.write_text(str(milliseconds * 1000))
        temporary.replace(self._sync_delay)


class Cluster(ClusterAdmin[Node]):
    """The nodes of one trial. `rng` draws their timeouts and sizes, unless `broker_settings` has them."""

    def __init__(
        self,
        directory: Path,
        rng: random.Random,
        broker_settings: Mapping[str, object],
        brokers: int = BROKERS,
        has_volumes: bool = False,
    ) -> None:
        subprocess.run(
            ["cc", "-O2", "-shared", "-fPIC", "-o", directory / "slow-disk.so", SLOW_DISK_SOURCE, "-ldl"], check=True
        )
        controllers = [Node("controller", number + 1, directory) for number in range(CONTROLLERS)]
        nodes = [Node("broker", number + 1, directory) for number in range(brokers)]
        super().__init__(directory, controllers, nodes, ",".join(f"{it.host.address}:{KAFKA_PORT}" for it in nodes))
        for node in self.nodes if has_volumes else []:
            node.use_own_volume()
        session_timeout = broker_settings.get("broker.session.timeout.ms", rng.choice([2000, 4000, 9000]))
        shared = {"allow_insecure": "true", "broker.session.timeout.ms": session_timeout}
        self._configure_controllers(shared, rng)
        self._configure_brokers({**shared, **broker_settings}, rng)

    def _configure_controllers(self, shared: Mapping[str, object], rng: random.Random) -> None:
        entries = rng.choice([50, 20000])
        settings = {
            **shared,
            "controller.quorum.voters": ",".join(f"{node.id}@{node.http_address}" for node in self.controllers),
            "controller.quorum.election.timeout.ms": rng.choice([500, 1000]),
            "leader.imbalance.check.interval.seconds": 5,
            "metadata.log.entries.between.snapshots": entries,
            "metadata.log.entries.kept": entries,
        }
        for node in self.controllers:
            node.configure(settings)

    def _configure_brokers(self, shared: Mapping[str, object], rng: random.Random) -> None:
        settings = {
            "controller.quorum.bootstrap.servers": ",".join(node.http_address for node in self.controllers),
            "auto.create.topics.enable": "false",
            "replica.lag.time.max.ms": rng.choice([3000, 6000]),
            "offsets.topic.num.partitions": INTERNAL_PARTITIONS,
            "transaction.state.log.num.partitions": INTERNAL_PARTITIONS,
            "group.consumer.session.timeout.ms": 6000,
            "group.consumer.heartbeat.interval.ms": 1000,
            "log.cleaner.backoff.ms": 1000,
            "log.initial.task.delay.ms": 1000,
            "log.journal.bytes": rng.choice(["0", "1MiB"]),
            "log.scrub.interval.ms": 3000,
            **shared,
        }
        for node in self.brokers:
            listeners = {
                "listeners.client": node.http_address,
                "listeners.kafka": f"{node.host.address}:{KAFKA_PORT}",
                "listeners.inter_node": f"{node.host.address}:{INTER_NODE_PORT}",
            }
            node.configure({**settings, **listeners})
