"""Reserves ports with the same protocol as the Rust tests, so that all suites can run concurrently.

A block of 100 ports belongs to the process that listens on its first port on 127.0.0.1, so the kernel releases it when that
process exits. The blocks are below the ephemeral range, so no outgoing connection takes the port of a stopped node.
"""

import contextlib
import random
import socket
from collections.abc import Sequence
from typing import Self

from .errors import ClusterError

LOOPBACK = "127.0.0.1"
BLOCK_SIZE = 100
BLOCK_STARTS = range(10_000, 32_000, BLOCK_SIZE)


class PortBlock:
    """Reserves 99 consecutive `ports` until the end of a `with` block."""

    def __init__(self, starts: Sequence[int] = BLOCK_STARTS) -> None:
        # The random order makes it unlikely that the clients of a stopped cluster reach the next one.
        for start in random.sample(starts, len(starts)):
            with contextlib.suppress(OSError), contextlib.ExitStack() as reservation:
                reservation.enter_context(socket.create_server((LOOPBACK, start)))
                self.ports = range(start + 1, start + BLOCK_SIZE)
                # Unrelated programs do not follow the protocol.
                for port in self.ports:
                    socket.create_server((LOOPBACK, port)).close()
                self._unused = iter(self.ports)
                self._reservation = reservation.pop_all()
                return
        raise ClusterError(f"none of {len(starts)} blocks of ports is free")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._reservation.close()

    def next_address(self, host: str = LOOPBACK) -> str:
        """Returns `host:port` with a port that no earlier call has returned."""
        if (port := next(self._unused, None)) is None:
            raise ClusterError(f"all {len(self.ports)} ports of the block are allocated")
        return f"{host}:{port}"
