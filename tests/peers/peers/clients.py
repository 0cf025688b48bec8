"""Producers with a common interface. Each calls back, on a thread of its own, when all replicas that count have a record."""

import contextlib
import itertools
import json
import queue
import socket
import threading
from collections.abc import Callable, Sequence
from typing import Any, Protocol

from confluent_kafka import KafkaError, Message, Producer

from .relay import parse

PARTITIONS = 12
# It receives the error, or None for an acknowledgement.
Callback = Callable[[object], None]


class Writer(Protocol):
    def send(self, topic: str, partition: int, value: bytes, done: Callback) -> None: ...

    def close(self) -> None: ...


def producer_settings(servers: Sequence[str]) -> dict[str, Any]:
    return {
        "bootstrap.servers": ",".join(servers),
        "log_level": 0,
        "enable.idempotence": True,
        "linger.ms": 0,
        "socket.nagle.disable": True,
    }


class KafkaWriter:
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


class NatsConnection:
    """Pipelined requests in NATS's text protocol. Its Python library would add an event loop's cost to this system alone."""

    def __init__(self, address: str) -> None:
        self._socket = socket.create_connection(parse(address))
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._inbox = f"inbox{self._socket.getsockname()[1]}-{parse(address)[1]}"
        self._numbers, self._lock = itertools.count(), threading.Lock()
        self._waiting: dict[int, Callable[[Any], None]] = {}
        self._write(f'CONNECT {{"verbose":false}}\r\nSUB {self._inbox}.* 1\r\n'.encode())
        threading.Thread(target=self._read, daemon=True).start()

    def _write(self, data: bytes) -> None:
        with self._lock:
            self._socket.sendall(data)

    def _read(self) -> None:
        with contextlib.suppress(OSError), self._socket.makefile("rb") as reader:
            while words := reader.readline().split():
                if words[0] == b"PING":
                    self._write(b"PONG\r\n")
                elif words[0] == b"MSG":
                    body = json.loads(reader.read(int(words[-1]) + 2))
                    if respond := self._waiting.pop(int(words[1].rpartition(b".")[2]), None):
                        respond(body)

    def send(self, subject: str, body: bytes, respond: Callable[[Any], None]) -> None:
        number = next(self._numbers)
        self._waiting[number] = respond
        self._write(f"PUB {subject} {self._inbox}.{number} {len(body)}\r\n".encode() + body + b"\r\n")

    def call(self, subject: str, body: object) -> Any:
        """Returns the response. Raises `OSError` if it is an error or does not come."""
        responses: queue.SimpleQueue[Any] = queue.SimpleQueue()
        self.send(subject, json.dumps(body).encode(), responses.put)
        try:
            response = responses.get(timeout=3)
        except queue.Empty:
            raise OSError(f"no response to {subject}") from None
        if "error" in response:
            raise OSError(f"{subject}: {response['error']}")
        return response

    def close(self) -> None:
        self._socket.shutdown(socket.SHUT_RDWR)


class NatsWriter:
    """Treats each stream as a partition, and writes to its leader as a Kafka client does."""

    def __init__(self, servers: Sequence[str]) -> None:
        self._connections = [NatsConnection(server) for server in servers]
        self._leaders: dict[str, NatsConnection] = {}

    def send(self, topic: str, partition: int, value: bytes, done: Callback) -> None:
        stream = f"{topic}-{partition}"
        if stream not in self._leaders:
            leader = self._connections[0].call(f"$JS.API.STREAM.INFO.{stream}", {})["cluster"]["leader"]
            self._leaders[stream] = self._connections[int(leader.removeprefix("node-")) - 1]
        self._leaders[stream].send(stream, value, lambda response: done(response.get("error")))

    def close(self) -> None:
        for connection in self._connections:
            connection.close()
