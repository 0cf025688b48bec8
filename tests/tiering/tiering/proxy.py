"""`Proxy`: an HTTP proxy in front of an S3 server, which injects outages, latency and throttling."""

import contextlib
import http.client
import random
import threading
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import NamedTuple

from chaos.waiting import RECOVERY_SECONDS
from launcher.ports import LOOPBACK

SLOW_DOWN = b"<Error><Code>SlowDown</Code><Message>Please reduce your request rate.</Message></Error>"
DENIED = b"<Error><Code>AccessDenied</Code><Message>The object is protected.</Message></Error>"
FRAMING_HEADERS = {"connection", "content-length", "transfer-encoding"}


class Exchange(NamedTuple):
    """A request that got a response."""

    method: str
    path: str
    status: int
    response_bytes: int
    is_content_signed: bool


class Proxy(ThreadingHTTPServer):
    """Forwards requests from `address` to `upstream`. The attributes for faults take effect with the next request."""

    request_queue_size = 1024

    def __init__(self, upstream: str) -> None:
        super().__init__((LOOPBACK, 0), Handler)
        self.upstream = upstream
        self.address = f"{LOOPBACK}:{self.server_port}"
        # Closes connections without a response. A request that is already under way still takes effect.
        self.is_down = False
        self.denies_deletions = False
        self.delay_seconds = 0.0
        # The fraction of requests that are rejected with 503 SlowDown.
        self.throttled_fraction = 0.0
        # The fraction of writes that take effect, but whose response is lost.
        self.lost_response_fraction = 0.0
        self.lost_responses = 0
        self.exchanges: list[Exchange] = []


class Handler(BaseHTTPRequestHandler):
    """Serves one connection, with one connection to the upstream server."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Proxy

    def handle(self) -> None:
        self._upstream = http.client.HTTPConnection(self.server.upstream, timeout=RECOVERY_SECONDS)
        # Killed brokers and stopped servers reset their connections.
        with contextlib.closing(self._upstream), contextlib.suppress(OSError, http.client.HTTPException):
            super().handle()

    def _forward(self) -> None:
        proxy, length = self.server, int(self.headers.get("Content-Length", 0))
        body = self.rfile.read(length)
        time.sleep(proxy.delay_seconds)
        if proxy.is_down or len(body) < length:
            raise ConnectionAbortedError
        if random.random() < proxy.throttled_fraction:
            self._respond(503, [("Content-Type", "application/xml")], SLOW_DOWN, len(SLOW_DOWN))
            return
        if proxy.denies_deletions and (self.command == "DELETE" or "?delete" in self.path):
            self._respond(403, [("Content-Type", "application/xml")], DENIED, len(DENIED))
            return
        # The Host header is signed, so it is forwarded unchanged.
        self._upstream.request(self.command, self.path, body or None, dict(self.headers))
        response = self._upstream.getresponse()
        content = response.read()
        if self.command == "PUT" and random.random() < proxy.lost_response_fraction:
            proxy.lost_responses += 1
            raise ConnectionAbortedError
        if proxy.is_down:
            raise ConnectionAbortedError
        # The response to HEAD has the length of the object, but no content.
        self._respond(response.status, response.getheaders(), content, int(response.getheader("Content-Length", len(content))))

    def _respond(self, status: int, headers: list[tuple[str, str]], content: bytes, length: int) -> None:
        is_signed = self.headers.get("x-amz-content-sha256") != "UNSIGNED-PAYLOAD"
        self.server.exchanges.append(Exchange(self.command, self.path, status, len(content), is_signed))
        self.send_response_only(status)
        for name, value in headers:
            if name.lower() not in FRAMING_HEADERS:
                self.send_header(name, value)
        self.send_header("Content-Length", str(length))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(content)

    do_DELETE = do_GET = do_HEAD = do_POST = do_PUT = _forward


@contextlib.contextmanager
def run_proxy(upstream: str) -> Iterator[Proxy]:
    """Runs a proxy on threads of this process during the block."""
    with Proxy(upstream) as proxy:
        threading.Thread(target=proxy.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield proxy
        finally:
            proxy.is_down = True
            proxy.shutdown()
