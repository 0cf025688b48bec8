"""A TCP relay that delays both directions, for kernels without netem: python -m peers.relay SECONDS LISTEN TARGET."""

import contextlib
import queue
import socket
import sys
import threading
import time


def parse(address: str) -> tuple[str, int]:
    host, port = address.split(":")
    return host, int(port)


def forward(source: socket.socket, sink: socket.socket, delay: float) -> None:
    """Starts the threads that copy one direction."""
    sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    chunks: queue.SimpleQueue[tuple[float, bytes] | None] = queue.SimpleQueue()

    def read() -> None:
        with contextlib.suppress(OSError):
            while chunk := source.recv(65536):
                chunks.put((time.monotonic() + delay, chunk))
        chunks.put(None)

    def write() -> None:
        with contextlib.suppress(OSError):
            while item := chunks.get():
                time.sleep(max(0, item[0] - time.monotonic()))
                sink.sendall(item[1])
            sink.shutdown(socket.SHUT_WR)

    for task in (read, write):
        threading.Thread(target=task, daemon=True).start()


def main() -> None:
    delay, listener, target = float(sys.argv[1]), socket.create_server(parse(sys.argv[2])), parse(sys.argv[3])
    while True:
        client, _ = listener.accept()
        try:
            server = socket.create_connection(target)
        except OSError:
            client.close()
        else:
            forward(client, server, delay)
            forward(server, client, delay)


if __name__ == "__main__":
    main()
