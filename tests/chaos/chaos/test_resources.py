"""Tests that the soak test's check catches a leak of each resource, and accepts usage that levels off."""

import sys
import unittest
from collections.abc import Iterable, Sequence

from chaos.resources import SAMPLES_MIN, TOLERANCES, Usage, measure, read_metrics, trends
from launcher import PortBlock, Process, scratch_directory

# A server that leaks the resource in its second argument whenever its metrics are read.
LEAKING_SERVER = """
import http.server, os, socketserver, sys, threading
leaked = []
leak = {
    "memory (MB)": lambda: b"x" * 300_000,
    "descriptors": lambda: os.dup(0),
    "threads": lambda: threading.Thread(target=threading.Event().wait).start(),
}.get(sys.argv[2], object)
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        leaked.extend(leak() for _ in range(10))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"trimaran_broker_tasks %d" % (len(leaked) if sys.argv[2] == "tasks" else 5))
host, port = sys.argv[1].split(":")
socketserver.TCPServer.allow_reuse_address = True
server = socketserver.TCPServer((host, int(port)), Handler)
print("listening", flush=True)
server.serve_forever()
"""


def growing(samples: Sequence[Usage]) -> list[str]:
    return [trend.resource for trend in trends(samples) if trend.is_growing()]


def uniform(amounts: Iterable[float]) -> list[Usage]:
    return [dict.fromkeys(TOLERANCES, amount) for amount in amounts]


def sample_server(leaked: str) -> list[Usage]:
    with scratch_directory() as directory, PortBlock() as ports:
        address = ports.next_address()
        with Process([sys.executable, "-c", LEAKING_SERVER, address, leaked], directory / "server.log") as server:
            server.wait_until("listening", lambda: "listening" in server.read_log())
            return [measure(server, "broker", read_metrics(address)) for _ in range(SAMPLES_MIN)]


class ResourcesTest(unittest.TestCase):
    def test_leak_of_a_process_is_caught(self) -> None:
        self.assertEqual(growing(sample_server("nothing")), [])
        for resource in TOLERANCES:
            with self.subTest(resource):
                self.assertEqual(growing(sample_server(resource)), [resource])

    def test_warm_up_and_peaks_are_accepted(self) -> None:
        self.assertEqual(growing(uniform([*range(0, 500, 20), *[500] * 70, *[5000] * 5])), [])

    def test_leak_is_caught_among_peaks_or_if_it_begins_late(self) -> None:
        among_peaks = [5000 if step % 5 == 0 else 500 + 3 * step for step in range(100)]
        late = [500 + 12 * max(step - 70, 0) for step in range(100)]
        for amounts in (among_peaks, late):
            self.assertEqual(growing(uniform(amounts)), list(TOLERANCES))

    def test_node_may_rise_to_the_level_of_a_peer_but_no_further(self) -> None:
        former_leader = trends(uniform([500] * 50 + [100] * 50))
        for amount, expected in ((500, False), (700, True)):
            for trend in trends(uniform([100] * 50 + [amount] * 50)):
                self.assertEqual(trend.is_growing(former_leader), expected)
