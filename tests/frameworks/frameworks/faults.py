"""A steady load, and the faults that the frameworks must survive."""

import contextlib
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

from chaos import records
from chaos.loopback import LoopbackCluster
from chaos.waiting import Unavailable, retry
from frameworks import PATIENCE_SECONDS

PARTITIONS = 3
NUMBERS_PER_SECOND = 50


class Load:
    """Passes consecutive numbers to `write`. `count` is how many it has written."""

    def __init__(self, write: Callable[[range], None]) -> None:
        self.count = 0
        self._write = write

    def add(self, count: int) -> None:
        """Writes the next numbers."""
        self._write(range(self.count, self.count + count))
        self.count += count

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Keeps writing until the end of the block."""
        stop = threading.Event()

        def run() -> None:
            while not stop.wait(1):
                self.add(NUMBERS_PER_SECOND)

        with ThreadPoolExecutor() as pool:
            writing = pool.submit(run)
            try:
                yield
            finally:
                stop.set()
            writing.result()


def committed_values(cluster: LoopbackCluster, topic: str) -> list[list[bytes]]:
    """Returns the values of each partition, as a `read_committed` consumer sees them."""
    partitions = (records.read_values(cluster.endpoints, topic, index) for index in range(PARTITIONS))
    return [[value for value in values if value] for values in partitions]


def wait_for_count(cluster: LoopbackCluster, topic: str, count: int) -> None:
    """Waits until the topic has at least `count` committed records."""

    def probe() -> None:
        if (found := sum(map(len, committed_values(cluster, topic)))) < count:
            raise Unavailable(f"{topic} has {found}")

    retry(f"{count} records", PATIENCE_SECONDS, probe)


def kill_each_broker(cluster: LoopbackCluster, load: Load, topic: str) -> None:
    """Kills the brokers in turn. Each stays down until the framework has written further records to `topic`."""
    for broker in cluster.brokers:
        broker.kill()
        wait_for_count(cluster, topic, load.count + 1)
        broker.start()
        broker.wait_until_ready()
        cluster.wait_until_healthy()
