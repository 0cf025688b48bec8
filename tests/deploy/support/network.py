"""A private network of hosts, built from Linux namespaces. It needs root, and has no route to the machine's network.

with Network(tmp_path) as network:
    broker = network.add_host("broker-0", "broker-0.brokers.example")
    with background(*broker.command("trimaran-server"), log=tmp_path / "broker.log"):
        run(*network.gateway.command("kcat", "-L", "-b", "broker-0"))
"""

import contextlib
import ipaddress
import os
import subprocess
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Self

from support.programs import run

SUBNET = ipaddress.IPv4Network("10.77.0.0/16")
BRIDGE = "bridge0"


class Host:
    """Network, mount and UTS namespaces with their own /etc/hosts, which is the only source of names.

    Mounts made with `command("mount", …)` are visible only to this host.
    """

    def __init__(self, name: str, aliases: tuple[str, ...], directory: Path) -> None:
        self.name = name
        self.aliases = aliases
        self.address = ""
        self.hosts_file = directory / f"{name}.hosts"
        self.hosts_file.write_text("127.0.0.1 localhost\n")
        name_service = directory / "nsswitch.conf"
        name_service.write_text("passwd: files\ngroup: files\nhosts: files\n")
        setup = """
            ip link set lo up
            echo "$1" >/proc/sys/kernel/hostname
            mount --bind "$2" /etc/hosts
            mount --bind "$3" /etc/nsswitch.conf
            echo ready
            exec cat
        """
        # This process keeps the namespaces alive. It exits when its input closes, even if the test run is killed.
        self._holder = subprocess.Popen(
            ["unshare", "--net", "--mount", "--uts", "sh", "-ec", setup, "sh", name, self.hosts_file, name_service],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            start_new_session=True,
        )
        assert self._holder.stdout and self._holder.stdout.readline() == "ready\n", "cannot create namespaces: run as root"
        self.pid = self._holder.pid

    def command(self, *command: str | Path, cwd: Path | None = None) -> list[str]:
        """Returns a command line that runs `command` on this host. The wrappers use exec, so signals reach the command."""
        enter = ["nsenter", f"--target={self.pid}", "--net", "--mount", "--uts"]
        return [*enter, "env", f"--chdir={cwd or '/'}", *map(str, command)]

    @contextlib.contextmanager
    def entered(self) -> Iterator[None]:
        """Opens the calling thread's new sockets on this host. Names are still resolved by the machine, so use addresses."""
        with open("/proc/thread-self/ns/net") as original, open(f"/proc/{self.pid}/ns/net") as target:
            os.setns(target, os.CLONE_NEWNET)
            try:
                yield
            finally:
                os.setns(original, os.CLONE_NEWNET)

    def write_hosts(self, addresses: Mapping[str, str]) -> None:
        """Replaces this host's /etc/hosts with a mapping from names to addresses."""
        text = "127.0.0.1 localhost\n" + "".join(f"{address} {name}\n" for name, address in addresses.items())
        # A bind mount pins the inode, so the file is overwritten in place. Truncating would briefly hide every name.
        with self.hosts_file.open("r+") as file:
            file.write(text.ljust(self.hosts_file.stat().st_size, "\n"))

    def close(self) -> None:
        """Releases the namespaces. The caller stops the processes that it started in them."""
        self._holder.communicate()


class Network:
    """A bridge and the hosts on it. The bridge belongs to the host `gateway`, which can run clients."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory / "network"
        self._directory.mkdir(parents=True, exist_ok=True)
        self._unused_addresses = map(str, SUBNET.hosts())
        self.hosts: dict[str, Host] = {}
        self.gateway = Host("gateway", (), self._directory)
        self.gateway.address = next(self._unused_addresses)
        _ip(
            self.gateway,
            # Without a fixed MAC address, a bridge changes its own whenever ports come and go.
            f"link add name {BRIDGE} address 02:00:00:00:00:01 type bridge",
            f"address add {self.gateway.address}/{SUBNET.prefixlen} dev {BRIDGE}",
            f"link set {BRIDGE} up",
        )
        self.publish_names()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for host in [*self.hosts.values(), self.gateway]:
            host.close()

    def add_host(self, name: str, *aliases: str, address: str | None = None, publish: bool = True) -> Host:
        """Adds a host, by default with an address that no host has had. `name` is its host name.

        With `publish=False`, every /etc/hosts stays as it is until `publish_names`, like a stale DNS cache.
        """
        assert name not in self.hosts, f"the host {name} exists"
        host = self.hosts[name] = Host(name, aliases, self._directory)
        _ip(
            self.gateway,
            f"link add name veth{host.pid} type veth peer name eth0 netns {host.pid}",
            f"link set veth{host.pid} master {BRIDGE} up",
        )
        _ip(host, "link set eth0 up")
        self.change_address(host, address, publish=publish)
        return host

    def change_address(self, host: Host, address: str | None = None, publish: bool = True) -> None:
        """Gives a host another address, by default one that no host has had. Packets for the old one get no response."""
        host.address = address or next(self._unused_addresses)
        _ip(
            host,
            "address flush dev eth0",
            f"address add {host.address}/{SUBNET.prefixlen} dev eth0",
            f"route replace default via {self.gateway.address}",
        )
        if address:
            # Neighbours may remember the MAC address of the previous owner.
            for neighbour in [self.gateway, *self.hosts.values()]:
                _ip(neighbour, f"neighbour flush to {address}")
        if publish:
            self.publish_names()

    def remove_host(self, host: Host, publish: bool = True) -> None:
        """Disconnects a host and releases its namespaces. Its name can then be added again."""
        _ip(self.gateway, f"link delete veth{host.pid}")
        self.hosts.pop(host.name).close()
        if publish:
            self.publish_names()

    def addresses(self) -> dict[str, str]:
        """Returns the current address of every name and alias."""
        return {name: host.address for host in [self.gateway, *self.hosts.values()] for name in (*host.aliases, host.name)}

    def publish_names(self) -> None:
        """Writes the current addresses to every host's /etc/hosts."""
        for host in [self.gateway, *self.hosts.values()]:
            host.write_hosts(self.addresses())


def _ip(host: Host, *commands: str) -> None:
    run(*host.command("ip", "-batch", "-"), stdin="".join(f"{command}\n" for command in commands))
