"""Open and closed loops that write to all partitions in turn. Any record that is not acknowledged fails the run."""

import functools
import os
import queue
import time
from collections.abc import Callable, Iterable

from launcher import ClusterError

from .clients import PARTITIONS, Writer

VALUE = os.urandom(1024)


class Load:
    """`times` has the time of each record's send and of its acknowledgement, by its number."""

    def __init__(self, writer: Writer, topic: str) -> None:
        self._writer, self._topic, self._sent = writer, topic, 0
        self._results: queue.SimpleQueue[tuple[int, float, float, object]] = queue.SimpleQueue()
        self.times: dict[int, tuple[float, float]] = {}

    def send(self, value: bytes, partition: int | None = None) -> None:
        done = functools.partial(self._on_result, self._sent, time.monotonic())
        self._writer.send(self._topic, self._sent % PARTITIONS if partition is None else partition, value, done)
        self._sent += 1

    def _on_result(self, number: int, sent: float, error: object) -> None:
        self._results.put((number, sent, time.monotonic(), error))

    def wait(self, outstanding: int = 0) -> Load:
        while self._sent - len(self.times) > outstanding:
            try:
                number, sent, acknowledged, error = self._results.get(timeout=120)
            except queue.Empty:
                raise ClusterError("a record got no response within two minutes") from None
            if error:
                raise ClusterError(f"a record was rejected: {error}")
            self.times[number] = (sent, acknowledged)
        return self

    def at_rate(self, rate: int, seconds: float, value: Callable[[int], bytes] = lambda _: VALUE) -> Load:
        started = time.monotonic()
        for number in range(int(rate * seconds)):
            time.sleep(max(0, started + number / rate - time.monotonic()))
            self.send(value(number))
        return self.wait()

    def saturate(self, outstanding: int, seconds: float, value: bytes) -> Load:
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            self.wait(outstanding - 1).send(value)
        return self.wait()

    def latencies(self) -> dict[str, float]:
        return percentiles(end - start for start, end in self.times.values())


def percentiles(seconds: Iterable[float]) -> dict[str, float]:
    ordered = sorted(seconds)
    return {f"p{rank} ms": 1000 * ordered[len(ordered) * rank // 100] for rank in (50, 99)}
