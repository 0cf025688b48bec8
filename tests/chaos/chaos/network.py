"""Hosts in network namespaces, and the faults of the links between them.

The trial's own namespace holds the bridge and the clients. It has no route to the machine's network.
"""

import os
import subprocess
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass

BRIDGE = "bridge0"
INTERFACE = "eth0"


@dataclass(frozen=True)
class Host:
    """An address on the bridge. `namespace` is None for the trial's own namespace."""

    address: str
    namespace: str | None

    def command(self, *command: str) -> list[str]:
        """Returns a command line that runs `command` on this host. nsenter uses exec, so signals reach the command."""
        return ["nsenter", f"--net=/run/netns/{self.namespace}", *command] if self.namespace else list(command)

    def run(self, command: str) -> None:
        """Runs a command whose arguments contain no spaces."""
        subprocess.run(self.command(*command.split()), check=True)


CLIENTS = Host("10.88.0.1", None)

# A sender and a receiver.
Link = tuple[Host, Host]


def isolated(*command: str) -> list[str]:
    """Returns a command line that runs `command` in new network, mount and PID namespaces.

    The kernel removes every process, namespace and firewall rule in them when the command or its caller exits.
    """
    user = [] if os.geteuid() == 0 else ["--user", "--map-root-user"]
    namespaces = ["--net", "--mount", "--pid", "--mount-proc", "--kill-child"]
    return ["setpriv", "--pdeathsig", "KILL", "unshare", *user, *namespaces, *command]


def create_bridge() -> None:
    """Prepares the namespaces of `isolated` for `add_host`."""
    if os.getpid() != 1:
        raise RuntimeError("a trial needs namespaces of its own: start it with tests/chaos/run")
    # `ip netns` keeps its names in /run, which must not be the machine's.
    CLIENTS.run("mount --no-mtab -t tmpfs tmpfs /run")
    CLIENTS.run("ip link set lo up")
    # Without a fixed MAC address, a bridge changes its own whenever it gets a port.
    CLIENTS.run(f"ip link add name {BRIDGE} address 02:00:00:00:00:01 up type bridge")
    CLIENTS.run(f"ip address add {CLIENTS.address}/24 dev {BRIDGE}")


def add_host(name: str, number: int) -> Host:
    """Connects a new host to the bridge. `number`, from 2 to 254, is the last part of its address."""
    host = Host(f"10.88.0.{number}", name)
    CLIENTS.run(f"ip netns add {name}")
    CLIENTS.run(f"ip link add name veth{number} master {BRIDGE} up type veth peer name {INTERFACE} netns {name}")
    host.run("ip link set lo up")
    host.run(f"ip link set {INTERFACE} up")
    host.run(f"ip address add {host.address}/24 dev {INTERFACE}")
    return host


def change_address(host: Host, number: int) -> Host:
    """Gives a host another address, as `add_host` does. Nothing responds at the old one afterwards."""
    moved = Host(f"10.88.0.{number}", host.namespace)
    host.run(f"ip address delete {host.address}/24 dev {INTERFACE}")
    host.run(f"ip address add {moved.address}/24 dev {INTERFACE}")
    return moved


def both_ways(links: Iterable[Link]) -> list[Link]:
    """Adds the opposite direction of each link."""
    return [link for sender, receiver in links for link in ((sender, receiver), (receiver, sender))]


@contextmanager
def drop_packets(links: Iterable[Link], probability: float = 1) -> Iterator[None]:
    """Drops packets at the receiver, so that the sender sees timeouts instead of errors."""
    sample = f"-m statistic --mode random --probability {probability}" if probability < 1 else ""
    with ExitStack() as rules:
        for sender, receiver in links:
            rule = f"INPUT --source {sender.address} {sample} --jump DROP"
            receiver.run(f"iptables --append {rule}")
            rules.callback(receiver.run, f"iptables --delete {rule}")
        yield


@contextmanager
def delay_packets(host: Host, milliseconds: int) -> Iterator[str]:
    """Delays the packets that `host` sends, and yields the name of the queueing discipline.

    On a kernel without netem, a low rate limit makes the packets wait in a queue for up to that time.
    """
    add = f"tc qdisc add dev {INTERFACE} root"
    netem = f"{add} netem delay {milliseconds}ms {milliseconds // 2}ms"
    has_netem = subprocess.run(host.command(*netem.split()), capture_output=True).returncode == 0
    if not has_netem:
        host.run(f"{add} tbf rate 256kbit burst 4kb latency {milliseconds}ms")
    try:
        yield "netem" if has_netem else "tbf"
    finally:
        host.run(f"tc qdisc delete dev {INTERFACE} root")


def probe() -> None:
    """Uses every kernel feature that a trial needs."""
    create_bridge()
    host = add_host("probe", 2)
    with drop_packets([(CLIENTS, host)], 0.5), delay_packets(host, 10):
        pass


if __name__ == "__main__":
    probe()
