"""One TCP connection to a broker."""

import io
import socket
import struct
from collections.abc import Callable
from typing import Any

from .records import decode_batches
from .wire import Codec, Message, api_keys

RESPONSE_TIMEOUT_SECONDS = 60
CLIENT_ID = "conformance"
# Stands in for the response when the broker closes the connection instead.
CLOSED = Message(ConnectionClosed=True)


class Connection:
    """Sends requests and reads responses without recording them. Connects again after the broker has closed.

    `authenticate` runs each time that it connects.
    """

    def __init__(self, address: tuple[str, int], authenticate: Callable[[Connection], None] | None = None) -> None:
        self.address = address
        self._authenticate = authenticate
        self._socket: socket.socket | None = None
        self._sent = self._received = 0

    def open(self) -> socket.socket:
        """Connects and logs in, unless the connection is open."""
        if (opened := self._socket) is None:
            opened = self._socket = socket.create_connection(self.address, RESPONSE_TIMEOUT_SECONDS)
            opened.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if self._authenticate:
                self._authenticate(self)
        return opened

    def write_bytes(self, data: bytes) -> None:
        opened = self.open()
        try:
            opened.sendall(data)
        except ConnectionError:
            pass  # The next read reports the closed connection.

    def write(self, api: str, version: int, fields: dict[str, Any] | bytes, client_id: str | None = CLIENT_ID) -> None:
        """Sends a request, given as fields or as an encoded body."""
        codec = Codec(api + "Request", version)
        # A login uses correlation ids too, so it must precede the choice of this one.
        self.open()
        self._sent += 1
        header = {"RequestApiKey": api_keys()[api], "RequestApiVersion": version, "CorrelationId": self._sent}
        frame = Codec("RequestHeader", 2 if codec.flexible else 1).encode({**header, "ClientId": client_id})
        frame += fields if isinstance(fields, bytes) else codec.encode(fields)
        self.write_bytes(struct.pack(">i", len(frame)) + frame)

    def read_frame(self) -> bytes | None:
        """The next response without its length prefix, or None if the broker closed the connection."""
        prefix = self._receive(4)
        return prefix and self._receive(int.from_bytes(prefix))

    def read(self, api: str, version: int) -> Message:
        """The next response, or `CLOSED`. Record sets are decoded into lists of batches."""
        frame = self.read_frame()
        if frame is None:
            return CLOSED
        source, codec = io.BytesIO(frame), Codec(api + "Response", version)
        header = Codec("ResponseHeader", int(codec.flexible and api != "ApiVersions")).decode(source)
        if not self._received < header.CorrelationId <= self._sent:
            raise ValueError(f"unexpected correlation id {header.CorrelationId}")
        self._received = header.CorrelationId
        response = codec.decode(source)
        if rest := source.read():
            raise ValueError(f"{len(rest)} bytes follow the {api} response")
        if api in ("Fetch", "ShareFetch"):
            for partition in (partition for topic in response.Responses for partition in topic.Partitions):
                if partition.Records is not None:
                    partition["Records"] = decode_batches(partition.Records)
        return response

    def call(self, api: str, version: int, **fields: Any) -> Message:
        self.write(api, version, fields)
        return self.read(api, version)

    def close(self) -> None:
        if self._socket is not None:
            self._socket.close()
            self._socket = None

    def _receive(self, length: int) -> bytes | None:
        data = bytearray()
        while len(data) < length:
            try:
                part = self._socket.recv(min(length - len(data), 1 << 20)) if self._socket else b""
            except ConnectionError:
                part = b""
            if not part:
                self.close()
                return None
            data += part
        return bytes(data)
