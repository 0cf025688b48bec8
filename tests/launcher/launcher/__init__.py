"""Starts Trimaran's processes for all suites that are not written in Rust. It needs only Python's standard library.

`DevCluster` runs `trimaran dev`, `Node` runs one node with the caller's settings, and `Process` runs any other server. Each
is a context manager that stops its processes at the end of the block, and raises `ClusterError` if one of them has panicked.

    with scratch_directory() as directory, DevCluster(directory) as cluster:
        cluster.cli("topic", "create", "orders")
"""

from .dev import DevCluster
from .errors import ClusterError, CommandError, check_for_panic, find_panic, scratch_directory
from .node import Node, properties
from .ports import PortBlock
from .process import Process, exit_on_sigterm
from .programs import bin_directory, cli, program

__all__ = [
    "ClusterError",
    "CommandError",
    "DevCluster",
    "Node",
    "PortBlock",
    "Process",
    "bin_directory",
    "check_for_panic",
    "cli",
    "exit_on_sigterm",
    "find_panic",
    "program",
    "properties",
    "scratch_directory",
]
