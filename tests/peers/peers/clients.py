"""A librdkafka producer that sends each record at once, and calls back on a thread of its own."""

import threading
from collections.abc import Callable, Sequence
from typing import Any

from confluent_kafka import KafkaError, Message, Producer

PARTITIONS = 12
# It receives the error, or None for an acknowledgement.
Callback = Callable[[object], None]


def producer_settings(servers: Sequence[str]) -> dict[str, Any]:
    return {
        "bootstrap.servers": ",".join(servers),
        "log_level": 0,
        "enable.idempotence": True,
        "linger.ms": 0,
        "socket.nagle.disable": True,
    }


class Writer:
    def __init__(self, settings: dict[str, Any]) -> None:
        self._producer = Producer(settings)
        self._closed = threading.Event()
        self._poller = threading.Thread(target=self._poll, daemon=True)
        self._poller.start()

    def _poll(self) -> None:
        while not self._closed.is_set():
            self._producer.poll(0.05)

    def send(self, topic: str, partition: int, value: bytes, done: Callback) -> None:
        def delivered(error: KafkaError | None, _: Message) -> None:
            done(error)

        self._producer.produce(topic, value, partition=partition, on_delivery=delivered)

    def close(self) -> None:
        self._closed.set()
        self._poller.join()
