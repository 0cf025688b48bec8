"""`Machines`: the nodes of a trial as an operator sees them, with volumes that can be copied, restored and lost."""

import itertools
import re
import shutil
import signal
import subprocess
import threading
import time
from collections.abc import Iterable
from pathlib import Path

from chaos import network
from chaos.cluster import Cluster, Node
from launcher import ClusterError

# The value of each record, by which the volumes are searched for its copies.
MARKER = re.compile(rb"record-\d+-end")
FIRST_SPARE_ADDRESS = 100


def is_running(node: Node) -> bool:
    """Returns whether the node has a process. One that has exited by itself can then be started again."""
    try:
        node.check_alive()
    except ClusterError:
        node.wait()
    return node.is_started


def stop(nodes: Iterable[Node], *, gracefully: bool) -> None:
    """Stops the running ones of `nodes` together, with SIGTERM or SIGKILL."""
    running = [node for node in nodes if is_running(node)]
    for node in running:
        try:
            node.send_signal(signal.SIGTERM if gracefully else signal.SIGKILL)
        except ClusterError:
            # The node has just exited by itself.
            continue
    for node in running:
        node.wait()


def copy_volume(source: Path, target: Path) -> None:
    """Replaces `target` with a copy of `source`."""
    shutil.rmtree(target, ignore_errors=True)
    target.parent.mkdir(parents=True, exist_ok=True)
    subprocess.run(["cp", "--archive", "--sparse=always", source, target], check=True)


class Machines:
    """Also keeps the acknowledged records of which a disaster has left a copy."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        # The nodes whose machines are gone.
        self.lost: set[Node] = set()
        self.copies: list[Node] = []
        self._addresses = itertools.count(FIRST_SPARE_ADDRESS)
        self._surviving: set[bytes] = set()
        self._lock = threading.Lock()

    def node(self, role: str, node_id: str) -> Node:
        """Returns the controller or the broker with this id."""
        return (self.cluster.brokers if role == "broker" else self.cluster.controllers)[int(node_id) - 1]

    def acknowledge(self, marker: bytes) -> None:
        """Notes that the cluster has acknowledged a record."""
        with self._lock:
            self._surviving.add(marker)

    def surviving_records(self) -> set[bytes]:
        """Returns the acknowledged records that no disaster has destroyed."""
        with self._lock:
            return set(self._surviving)

    def stored_records(self) -> set[bytes]:
        """Returns the records in the segments of all brokers, whether they are served or set aside."""
        found: set[bytes] = set()
        for segment in (path for broker in self.cluster.brokers for path in broker.data.glob("logs/*/*.log")):
            try:
                found.update(MARKER.findall(segment.read_bytes()))
            except FileNotFoundError:
                # A running broker has renamed the log.
                return self.stored_records()
        return found

    def write_off(self, records: set[bytes]) -> None:
        """Notes that a disaster has destroyed the last copies of `records`."""
        with self._lock:
            self._surviving -= records

    def snapshot(self, node: Node, target: Path) -> None:
        """Copies a node's volume as a crash would leave it."""
        node.send_signal(signal.SIGSTOP)
        threads = Path(f"/proc/{node.pid}/task")
        while any(it.read_text().rpartition(")")[2].split()[0] != "T" for it in threads.glob("*/stat")):
            time.sleep(0.01)
        copy_volume(node.data, target)
        node.send_signal(signal.SIGCONT)

    def move(self, node: Node) -> None:
        """Gives a stopped node another address, which only its own file has."""
        old, node.host = node.host, network.change_address(node.host, next(self._addresses))
        node.config.write_text(node.config.read_text().replace(f"{old.address}:", f"{node.host.address}:"))
        node.http_address = node.http_address.replace(old.address, node.host.address)

    def clone(self, node: Node) -> None:
        """Starts a copy of a running node on a new machine."""
        number = next(self._addresses)
        directory = self.cluster.directory / f"data/copy-{number}"
        (directory / "config").mkdir(parents=True)
        (directory / "slow-disk.so").symlink_to(self.cluster.directory / "slow-disk.so")
        copy = Node(node.role, node.id, directory, network.add_host(f"copy-{number}", number))
        self.snapshot(node, copy.data)
        settings = node.config.read_text().replace(str(node.data), str(copy.data))
        copy.config.write_text(settings.replace(f"{node.host.address}:", f"{copy.host.address}:"))
        copy.start()
        self.copies.append(copy)
