"""Faults that need an operator. Each draws its victims, and changes their machines after they have stopped."""

import logging
import random
import shutil
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from chaos.cluster import Node
from chaos.machines import MARKER, Machines, copy_volume, is_running, stop

log = logging.getLogger(__name__)


@dataclass
class Outage:
    """The state of one round."""

    machines: Machines
    rng: random.Random
    # The directory with an earlier copy of each node's volume.
    snapshots: Path
    # The nodes that the service manager does not start afterwards.
    left_down: set[Node]


def leave_down(outage: Outage, node: Node) -> None:
    """The node does not start by itself."""
    outage.left_down.add(node)


def empty(_: Outage, node: Node) -> None:
    """The node gets a new disk."""
    shutil.rmtree(node.data)


def lose(outage: Outage, node: Node) -> None:
    """The machine is gone with its disk."""
    empty(outage, node)
    outage.machines.lost.add(node)


def restore(outage: Outage, node: Node) -> None:
    """The volume returns to its snapshot."""
    copy_volume(outage.snapshots / node.name, node.data)


def leave_outdated_survivor(outage: Outage, node: Node) -> None:
    """Two controllers are lost, and the third has missed the latest changes."""
    lost = sum(it.role == "controller" for it in outage.machines.lost)
    (lose if lost < 2 else restore)(outage, node)


def move(outage: Outage, node: Node) -> None:
    """The disk moves to a machine with another address."""
    outage.machines.move(node)


def draw_segment(outage: Outage, node: Node) -> Path | None:
    """Returns a closed segment of a served log, if the broker has one."""
    logs = sorted(it for it in node.data.glob("logs/*") if it.name[-1].isdigit())
    closed = [segment for directory in logs for segment in sorted(directory.glob("*.log"))[:-1]]
    closed = [segment for segment in closed if MARKER.search(segment.read_bytes())]
    return outage.rng.choice(closed) if closed else None


def corrupt(outage: Outage, node: Node) -> None:
    """A bit flips in the value of one record, which has a batch of its own."""
    if segment := draw_segment(outage, node):
        content = bytearray(segment.read_bytes())
        content[outage.rng.choice([it.start() for it in MARKER.finditer(content)])] ^= 1
        segment.write_bytes(content)


def lose_segment(outage: Outage, node: Node) -> None:
    """A closed segment disappears."""
    if segment := draw_segment(outage, node):
        segment.unlink()


@dataclass(frozen=True)
class Disaster:
    """`damage` strikes as many nodes of `role` as a random element of `counts`."""

    role: str
    counts: Sequence[int]
    damage: Callable[[Outage, Node], None]


DISASTERS = {
    "stopped-brokers": Disaster("broker", [1, 2], leave_down),
    "emptied-brokers": Disaster("broker", [1, 2], empty),
    "lost-broker": Disaster("broker", [1], lose),
    "restored-brokers": Disaster("broker", [1, 2, 3], restore),
    "moved-broker": Disaster("broker", [1], move),
    "corrupt-segments": Disaster("broker", [1, 3], corrupt),
    "lost-segments": Disaster("broker", [1, 3], lose_segment),
    "stopped-controllers": Disaster("controller", [1, 2], leave_down),
    "emptied-controller": Disaster("controller", [1], empty),
    "lost-controller": Disaster("controller", [1], lose),
    "lost-majority": Disaster("controller", [2], lose),
    "outdated-survivor": Disaster("controller", [3], leave_outdated_survivor),
    "restored-controllers": Disaster("controller", [1, 2, 3, 3], restore),
    "moved-controller": Disaster("controller", [1], move),
}


def strike(outage: Outage) -> list[str]:
    """Injects a disaster into the brokers, the controllers or both, and returns their descriptions."""
    machines, rng = outage.machines, outage.rng
    cluster = machines.cluster
    if rng.random() < 0.3:
        machines.clone(original := rng.choice(cluster.nodes))
        log.info("started a copy of %s", original.name)
        # A copy that starts while its original is down cannot be told from a restored volume.
        machines.copies[-1].wait()
    struck: list[tuple[str, list[Node]]] = []
    for role in rng.choice([["broker"], ["controller"], ["controller"], ["broker", "controller"]]):
        kind = rng.choice([name for name, it in DISASTERS.items() if it.role == role])
        candidates = [node for node in cluster.nodes if node.role == role]
        struck.append((kind, rng.sample(candidates, rng.choice(DISASTERS[kind].counts))))
    is_total, gracefully = rng.random() < 0.4, rng.random() < 0.4
    stop(cluster.nodes if is_total else [node for _, victims in struck for node in victims], gracefully=gracefully)
    stored = machines.stored_records()
    for kind, victims in struck:
        for node in victims:
            DISASTERS[kind].damage(outage, node)
    machines.write_off(stored - machines.stored_records())
    for node in rng.sample(cluster.nodes, len(cluster.nodes)):
        if not is_running(node) and node not in outage.left_down | machines.lost:
            node.start()
    manner = f"after {'SIGTERM' if gracefully else 'SIGKILL'}{' to all nodes' if is_total else ''}"
    return [f"{kind}: {', '.join(node.name for node in victims)}, {manner}" for kind, victims in struck]
