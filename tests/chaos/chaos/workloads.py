"""Runs all clients of a trial, each on a thread."""

import contextlib
import logging
import random
import threading
import time
from collections.abc import Callable, Collection, Iterator
from functools import partial

from chaos import http_clients, kafka_clients, queues
from chaos.client import Client, Endpoints
from chaos.history import History, Operation
from chaos.topics import CLASSIC_GROUP, COMPACTED, CONSUMER_GROUP, COPIES, EVENTS, PARTITIONS
from chaos.waiting import RECOVERY_SECONDS, Unavailable, Violation, retry

CLIENTS: dict[str, Callable[[Client], None]] = {
    **{f"kafka-producer-{n}": partial(kafka_clients.produce, topic=EVENTS) for n in range(2)},
    **{f"http-producer-{n}": partial(http_clients.produce, partition=n) for n in range(PARTITIONS)},
    **{f"http-reader-{n}": partial(http_clients.read, topic=COPIES, partition=n) for n in range(PARTITIONS)},
    **{
        f"classic-member-{n}": partial(kafka_clients.consume_in_group, group=CLASSIC_GROUP, protocol="classic")
        for n in range(2)
    },
    **{
        f"consumer-member-{n}": partial(kafka_clients.consume_in_group, group=CONSUMER_GROUP, protocol="consumer")
        for n in range(2)
    },
    **{f"http-member-{n}": http_clients.consume_in_group for n in range(2)},
    **{f"http-worker-{n}": queues.work_over_http for n in range(2)},
    "kafka-worker": queues.work_over_kafka,
    "compacted-producer": partial(kafka_clients.produce, topic=COMPACTED),
    "compacted-reader": partial(kafka_clients.read, topic=COMPACTED),
    "copier": kafka_clients.copy,
    "copy-reader": partial(kafka_clients.read, topic=COPIES),
    "offset-lister": kafka_clients.list_offsets,
}

log = logging.getLogger(__name__)


class Workloads:
    """The threads of the named `CLIENTS`. `failures` lists the clients that ended with an exception."""

    def __init__(self, endpoints: Endpoints, history: History, rng: random.Random, names: Collection[str] = CLIENTS) -> None:
        self.failures: list[str] = []
        self._history = history
        self._stop = threading.Event()
        self._endpoints = endpoints
        self._rng = rng
        self._threads: list[threading.Thread] = []
        for name in names:
            self.add(name, CLIENTS[name])

    def add(self, name: str, body: Callable[[Client], None]) -> None:
        """Adds a client. Call it before `start`."""
        client = Client(self._endpoints, self._history, random.Random(self._rng.random()), self._stop)
        self._threads.append(threading.Thread(target=self._run, args=(body, client), name=name, daemon=True))

    def start(self) -> None:
        """Starts every client."""
        for thread in self._threads:
            thread.start()

    def wait_for_progress(self, operations: Collection[Operation] = tuple(Operation)) -> None:
        """Waits until an operation of each of these kinds has started and succeeded, or a client has failed."""
        since = self._history.now()

        def probe() -> None:
            succeeded = {sample.operation for sample in self._history.samples if sample.succeeded and sample.invoked >= since}
            if not self.failures and (missing := set(operations) - succeeded):
                raise Unavailable(f"no success of {', '.join(sorted(missing))}")

        retry("the clients to make progress", RECOVERY_SECONDS, probe)

    def stop(self) -> None:
        """Lets every client finish its operation. A client that does not is added to the failures."""
        self._stop.set()
        deadline = time.monotonic() + RECOVERY_SECONDS
        for thread in self._threads:
            if thread.is_alive():
                thread.join(max(deadline - time.monotonic(), 0))
            if thread.is_alive():
                self.failures.append(f"{thread.name} did not stop within {RECOVERY_SECONDS} s")

    def _run(self, body: Callable[[Client], None], client: Client) -> None:
        try:
            body(client)
        except Exception as error:
            log.exception("the client failed")
            self.failures.append(f"{threading.current_thread().name}: {error if isinstance(error, Violation) else repr(error)}")


@contextlib.contextmanager
def running(workloads: Workloads) -> Iterator[None]:
    """Runs clients during the block, and fails if one of them does."""
    workloads.start()
    try:
        yield
    finally:
        workloads.stop()
        assert not workloads.failures
