"""The faults, and their seeded schedule.

A fault is a generator. It injects the fault, yields a description, and then heals the fault. It raises `Unavailable` before
the yield if the cluster's state does not allow it, and is then not counted.
"""

import logging
import random
import signal
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from functools import partial

from chaos import network
from chaos.cluster import REPLICATION_FACTOR, Cluster, Node
from chaos.history import History
from chaos.topics import COPIES, EVENTS, INTERNAL_TOPICS, PARTITIONS, TOPICS
from chaos.waiting import RECOVERY_SECONDS, Unavailable, retry

OVERLAP_PROBABILITY = 0.4
# The only fault that a run lacks by default, because it needs loop devices.
POWER_CUT = "power-cut"

log = logging.getLogger(__name__)


def names(nodes: Sequence[Node]) -> str:
    """Lists nodes for a description."""
    return ", ".join(node.name for node in nodes)


def choose_target(cluster: Cluster, rng: random.Random) -> Node:
    """Returns a started node. The active controller is more likely than the others."""
    started = [node for node in cluster.nodes if node.is_started]
    if not started:
        raise Unavailable("no node is started")
    target = rng.choice(started)
    if rng.random() < 0.25:
        with suppress(Unavailable):
            active = cluster.active_controller()
            target = active if active.is_started else target
    return target


def choose_targets(cluster: Cluster, rng: random.Random, counts: Sequence[int]) -> list[Node]:
    """Returns started nodes, at most as many as a random element of `counts`."""
    first = choose_target(cluster, rng)
    others = [node for node in cluster.nodes if node.is_started and node is not first]
    return [first, *rng.sample(others, min(rng.choice(counts) - 1, len(others)))]


def links(senders: Sequence[Node], receivers: Sequence[Node]) -> list[network.Link]:
    """Returns the links from each sender to each receiver that is not a sender."""
    return [(sender.host, receiver.host) for sender in senders for receiver in receivers if receiver not in senders]


def kill(cluster: Cluster, rng: random.Random) -> Iterator[str]:
    """Kills one node, several or all."""
    nodes = choose_targets(cluster, rng, [1, 1, 1, 2, 3, len(cluster.nodes)])
    for node in nodes:
        node.kill()
    yield names(nodes)
    for node in nodes:
        node.start()


def power_cut(cluster: Cluster, rng: random.Random) -> Iterator[str]:
    """Kills one node, several or all, and discards what they have not synced."""
    nodes = choose_targets(cluster, rng, [1, 2, 3, len(cluster.nodes), len(cluster.nodes)])
    volumes = [node.volume for node in nodes if node.volume]
    # They all stop before any of them can notice.
    for node in nodes:
        node.send_signal(signal.SIGSTOP)
    for node in nodes:
        node.kill()
    for volume in volumes:
        volume.cut_power()
    yield names(nodes)
    for volume in volumes:
        volume.restore_power()
    for node in nodes:
        node.start()


def pause(cluster: Cluster, rng: random.Random) -> Iterator[str]:
    """Stops nodes with SIGSTOP. Their connections stay open."""
    nodes = choose_targets(cluster, rng, [1, 1, 2])
    for node in nodes:
        node.send_signal(signal.SIGSTOP)
    yield names(nodes)
    for node in nodes:
        node.send_signal(signal.SIGCONT)


def full_partition(cluster: Cluster, rng: random.Random) -> Iterator[str]:
    """Splits the nodes into two sides. The clients reach both."""
    side = choose_targets(cluster, rng, [1, 2, 3])
    with network.drop_packets(network.both_ways(links(side, cluster.nodes))):
        yield f"{names(side)} from the other nodes"


def partial_partition(cluster: Cluster, rng: random.Random) -> Iterator[str]:
    """Separates a node from only some of the others."""
    node = choose_target(cluster, rng)
    others = [other for other in rng.choice([cluster.brokers, cluster.controllers]) if other is not node]
    others = rng.sample(others, rng.randint(1, len(others)))
    with network.drop_packets(network.both_ways(links([node], others))):
        yield f"{node.name} from {names(others)}"


def one_way_partition(cluster: Cluster, rng: random.Random) -> Iterator[str]:
    """Drops the packets from a node to the others, or those in the opposite direction."""
    node = choose_target(cluster, rng)
    outgoing = links([node], cluster.nodes)
    is_outgoing = rng.random() < 0.5
    with network.drop_packets(outgoing if is_outgoing else [(receiver, sender) for sender, receiver in outgoing]):
        yield f"packets {'from' if is_outgoing else 'to'} {node.name}"


def client_partition(cluster: Cluster, rng: random.Random) -> Iterator[str]:
    """Drops the requests to a broker, which then arrive late, or its responses, whose requests are then repeated."""
    broker = rng.choice(cluster.brokers)
    drops_requests = rng.random() < 0.5
    with network.drop_packets([(network.CLIENTS, broker.host) if drops_requests else (broker.host, network.CLIENTS)]):
        yield f"{'requests to' if drops_requests else 'responses from'} {broker.name}"


def packet_loss(cluster: Cluster, rng: random.Random) -> Iterator[str]:
    """Drops a share of the packets from and to a node."""
    node, probability = choose_target(cluster, rng), rng.choice([0.05, 0.15, 0.3])
    with network.drop_packets(network.both_ways([*links([node], cluster.nodes), (node.host, network.CLIENTS)]), probability):
        yield f"{probability:.0%} at {node.name}"


def packet_delay(cluster: Cluster, rng: random.Random) -> Iterator[str]:
    """Delays the packets from a node."""
    node, milliseconds = choose_target(cluster, rng), rng.choice([50, 200, 800])
    with network.delay_packets(node.host, milliseconds) as discipline:
        yield f"{milliseconds} ms at {node.name}, with {discipline}"


def slow_disk(cluster: Cluster, rng: random.Random) -> Iterator[str]:
    """Delays every sync of some nodes."""
    nodes, milliseconds = choose_targets(cluster, rng, [1, 1, 3]), rng.choice([50, 300, 2000])
    for node in nodes:
        node.set_sync_delay(milliseconds)
    yield f"{milliseconds} ms at {names(nodes)}"
    for node in nodes:
        node.set_sync_delay(0)


def plan_reassignment(cluster: Cluster, rng: random.Random) -> tuple[str, str, Node]:
    """Returns a partition, its new replicas as an argument of `trimaran reassign`, and the broker that is added."""
    topic, partition = rng.choice(TOPICS + INTERNAL_TOPICS), rng.randrange(PARTITIONS)
    current = cluster.partition(topic, partition)["replicas"]
    candidates = [broker for broker in cluster.brokers if broker.id not in current]
    if not candidates:
        raise Unavailable(f"{topic}-{partition} is being reassigned")
    added = rng.choice(candidates)
    replicas = [added.id, *rng.sample(current, REPLICATION_FACTOR - 1)]
    rng.shuffle(replicas)
    return f"{topic}-{partition}", ",".join(map(str, replicas)), added


def reassignment(cluster: Cluster, rng: random.Random) -> Iterator[str]:
    """Moves one replica to another broker."""
    partition, replicas, _ = plan_reassignment(cluster, rng)
    cluster.run("reassign", partition, "--to", replicas)
    yield f"{partition} to {replicas}"


def cancelled_reassignment(cluster: Cluster, rng: random.Random) -> Iterator[str]:
    """Starts a reassignment whose new replica cannot reach the other brokers, and cancels it."""
    partition, replicas, added = plan_reassignment(cluster, rng)
    through = rng.choice([broker for broker in cluster.brokers if broker is not added])

    def cancel() -> None:
        topic, index = partition.rsplit("-", 1)
        if cluster.partition(topic, int(index)).get("adding_replicas"):
            cluster.run("reassign", "cancel", partition, through=through)
            log.info("cancelled the reassignment of %s", partition)

    with network.drop_packets(network.both_ways(links([added], cluster.brokers))):
        cluster.run("reassign", partition, "--to", replicas, through=through)
        yield f"{partition} to {replicas}, with {added.name} isolated"
        retry(f"the cancellation for {partition}", RECOVERY_SECONDS, cancel)


def wiped_broker(cluster: Cluster, rng: random.Random) -> Iterator[str]:
    """Restarts a broker with an empty disk."""
    broker = rng.choice(cluster.brokers)
    broker.kill()
    broker.wipe()
    yield broker.name
    broker.start()
    broker.wait_until_ready()


def wiped_controller(cluster: Cluster, rng: random.Random) -> Iterator[str]:
    """Empties a controller's disk, and replaces the controller as docs/operate/recovery.md describes."""
    controller = rng.choice(cluster.controllers)

    def is_voter() -> bool:
        voters = cluster.get("/v1/quorum")["voters"]
        return any(voter["controller_id"] == controller.id and voter["role"] != "learner" for voter in voters)

    def change_quorum(command: str, argument: str) -> None:
        try:
            cluster.run("quorum", command, argument)
        except Unavailable:
            # An earlier attempt may have succeeded without a response.
            if is_voter() != (command == "add"):
                raise

    controller.kill()
    controller.wipe()
    yield controller.name
    retry(f"the removal of {controller.name}", RECOVERY_SECONDS, partial(change_quorum, "remove", str(controller.id)))
    controller.start()
    voter = f"{controller.id}@{controller.http_address}"
    retry(f"the return of {controller.name}", RECOVERY_SECONDS, partial(change_quorum, "add", voter))


def corrupt_segment(cluster: Cluster, rng: random.Random) -> Iterator[str]:
    """Flips a bit in a closed segment, which the broker must detect and repair.

    The compacted topic is exempt, because a flipped offset can go undetected there: see docs/internals/invariants.md.
    """
    topic, partition = rng.choice([EVENTS, COPIES]), rng.randrange(PARTITIONS)
    broker = cluster.brokers[rng.choice(cluster.stable_replicas(topic, partition)) - 1]
    closed = sorted((broker.data / "logs" / f"{topic}-{partition}").glob("*.log"))[:-1]
    if not closed:
        raise Unavailable(f"{topic}-{partition} has no closed segment on {broker.name}")
    segment = rng.choice(closed)
    broker.kill()
    content = bytearray(segment.read_bytes())
    # The segment may still end with preallocated zeros, which hold no data.
    position = rng.randrange(len(content.rstrip(b"\0")))
    content[position] ^= 1 << rng.randrange(8)
    segment.write_bytes(content)
    yield f"byte {position} of {topic}-{partition}/{segment.name} on {broker.name}"
    broker.start()

    def check_repaired() -> None:
        broker.check_alive()
        with suppress(FileNotFoundError):
            if segment.read_bytes()[: position + 1] == content[: position + 1]:
                raise Unavailable("the flipped bit is still there")

    retry(f"{broker.name} to repair {segment}", RECOVERY_SECONDS, check_repaired)


def rolling_restart(cluster: Cluster, rng: random.Random) -> Iterator[str]:
    """Restarts every node in turn with SIGTERM."""
    nodes = rng.sample(cluster.nodes, len(cluster.nodes))
    for node in nodes:
        node.terminate()
        node.start()
        node.wait_until_ready()
    yield names(nodes)


Fault = Callable[[Cluster, random.Random], Iterator[str]]

# These faults destroy no data, so any two of them may overlap.
OVERLAPPING: dict[str, Fault] = {
    "kill": kill,
    POWER_CUT: power_cut,
    "pause": pause,
    "full-partition": full_partition,
    "partial-partition": partial_partition,
    "one-way-partition": one_way_partition,
    "client-partition": client_partition,
    "packet-loss": packet_loss,
    "packet-delay": packet_delay,
    "slow-disk": slow_disk,
}
# Each of these starts on a healthy cluster, so that no fault destroys the last copy of a record. An overlapping fault may
# join it, and heals first.
OPERATIONAL: dict[str, Fault] = {
    "reassignment": reassignment,
    "cancelled-reassignment": cancelled_reassignment,
    "wiped-broker": wiped_broker,
    "wiped-controller": wiped_controller,
    "corrupt-segment": corrupt_segment,
    "rolling-restart": rolling_restart,
}
FAULTS = OVERLAPPING | OPERATIONAL


@dataclass
class Injection:
    """A fault that was injected. The times are those of the history."""

    kind: str
    description: str
    start: int
    end: int


class Injector:
    """Injects the faults named in `kinds` in a shuffled order, so that each occurs once before any is repeated."""

    def __init__(self, cluster: Cluster, history: History, rng: random.Random, kinds: Sequence[str]) -> None:
        self.injections: list[Injection] = []
        self._cluster = cluster
        self._history = history
        self._rng = rng
        self._kinds = kinds
        self._remaining: list[str] = []

    def run_round(self, max_seconds: float) -> None:
        """Injects one fault or two, heals them after at most `max_seconds`, and leaves the cluster a short time to recover."""
        rng = self._rng
        self._remaining = self._remaining or rng.sample(self._kinds, len(self._kinds))
        kinds = [self._remaining.pop()]
        partners = [kind for kind in self._kinds if kind in OVERLAPPING and kind not in kinds]
        if partners and rng.random() < OVERLAP_PROBABILITY:
            kinds.append(rng.choice(partners))
        if kinds[0] in OPERATIONAL:
            self._cluster.wait_until_healthy()
        with ExitStack() as active:
            for kind in kinds:
                try:
                    # Each fault has its own generator, so that the cluster's state cannot change the rest of the schedule.
                    active.enter_context(self._inject(kind, random.Random(rng.random())))
                except Unavailable as error:
                    log.info("skipped %s: %s", kind, error)
            time.sleep(rng.uniform(0.2, 1) * max_seconds)
        time.sleep(rng.uniform(0, 0.3) * max_seconds)
        self._cluster.check_alive()

    @contextmanager
    def _inject(self, kind: str, rng: random.Random) -> Iterator[None]:
        start = self._history.now()
        with contextmanager(FAULTS[kind])(self._cluster, rng) as description:
            injection = Injection(kind, description, start, self._history.now())
            self.injections.append(injection)
            log.info("injected %s: %s", kind, description)
            yield
            injection.end = self._history.now()
        injection.end = self._history.now()
        log.info("healed %s", kind)
