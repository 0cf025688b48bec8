"""Compares Trimaran's native HTTP API with its own v2 API and Kafka protocol. Raw sockets keep the clients cheap."""

import abc
import contextlib
import itertools
import resource
import selectors
import socket
import statistics
import struct
import time
from collections.abc import Iterator

from confluent_kafka.cimpl import NewTopic

from launcher import ClusterError

from .clients import PARTITIONS
from .clusters import IDS, Trimaran
from .loads import Load
from .relay import parse
from .rows import TOPIC, TOPIC_NUMBERS, Rows, Run

TIMEOUT_SECONDS = 60
VALUE = '{"text":"' + "x" * 189 + '"}'
POST_CONNECTIONS = (1, 64)
POST_TURNS = 5
# More simultaneous connection attempts could overflow the listener's backlog.
CONNECTING_MAX = 100


class Client(abc.ABC):
    """One connection. `completed` counts its acknowledged or received records."""

    def __init__(self, address: str) -> None:
        self.socket = socket.create_connection(parse(address), TIMEOUT_SECONDS)
        self.socket.settimeout(None)
        # Closing with a reset frees the port for the next measurement.
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.buffer, self.completed = b"", 0

    @abc.abstractmethod
    def consume(self) -> None:
        """Removes complete responses from the buffer, and sends the next request if the protocol needs one."""


class Poster(Client):
    def __init__(self, address: str, requests: Iterator[bytes]) -> None:
        super().__init__(address)
        self._requests = requests
        self.socket.sendall(next(requests))

    def consume(self) -> None:
        head, _, body = self.buffer.partition(b"\r\n\r\n")
        if not body or len(body) < int(head.lower().partition(b"content-length:")[2].split()[0]):
            return
        # v2 can report a failed record with status 200.
        if not head.startswith(b"HTTP/1.1 200") or b'"error":"' in body:
            raise ClusterError(f"a record was rejected: {self.buffer!r}")
        self.buffer, self.completed = b"", self.completed + 1
        self.socket.sendall(next(self._requests))


class EventStream(Client):
    def __init__(self, address: str, topic: str) -> None:
        super().__init__(address)
        request = f"GET /v1/topics/{topic}/records HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream\r\n\r\n"
        self.socket.sendall(request.encode())

    def consume(self) -> None:
        if b'"error_code"' in self.buffer:
            raise ClusterError(f"a stream failed: {self.buffer!r}")
        events, _, self.buffer = self.buffer.rpartition(b"\n\n")
        self.completed += events.count(VALUE.encode())


class Fetcher(Client):
    """Keeps a read_committed Fetch request of version 4 parked at the end of partition 0."""

    def __init__(self, address: str, topic: str) -> None:
        super().__init__(address)
        api_key, version, replica_id, min_bytes, read_committed = 1, 4, -1, 1, 1
        header = struct.pack(">hhih", api_key, version, 0, 0)
        limits = struct.pack(">iiiib", replica_id, TIMEOUT_SECONDS * 1000, min_bytes, 2**20, read_committed)
        partition = struct.pack(">ih", 1, len(topic)) + topic.encode() + struct.pack(">ii", 1, 0)
        self._prefix = header + limits + partition
        # A response has its size, correlation id and throttle time, and then names the partition as the request does.
        self._error_position = 12 + len(partition)
        self._fetch()

    def _fetch(self) -> None:
        request = self._prefix + struct.pack(">qi", self.completed, 2**20)
        self.socket.sendall(struct.pack(">i", len(request)) + request)

    def consume(self) -> None:
        if len(self.buffer) < 4 + int.from_bytes(self.buffer[:4]):
            return
        if error := struct.unpack_from(">h", self.buffer, self._error_position)[0]:
            raise ClusterError(f"a fetch failed with error code {error}")
        self.buffer, self.completed = b"", self.completed + self.buffer.count(VALUE.encode())
        self._fetch()


class Clients:
    """Serves many clients on one thread. `completed` is the total of their counts."""

    def __init__(self) -> None:
        self._selector = selectors.DefaultSelector()
        self.completed = 0

    def add(self, client: Client) -> None:
        self._selector.register(client.socket, selectors.EVENT_READ, client)

    def run_until(self, completed: int) -> None:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while self.completed < completed:
            if time.monotonic() > deadline:
                raise ClusterError(f"only {self.completed} of {completed} records are complete after {TIMEOUT_SECONDS} s")
            for key, _ in self._selector.select(1):
                client: Client = key.data
                if not (data := client.socket.recv(65536)):
                    raise ClusterError(f"the broker closed a connection after {client.buffer!r}")
                before = client.completed
                client.buffer += data
                client.consume()
                self.completed += client.completed - before

    def close(self) -> None:
        for key in self._selector.get_map().values():
            key.data.socket.close()
        self._selector.close()


def post_request(api: str, key: int) -> bytes:
    if api == "native":
        path, media_type, body = f"/v1/topics/{TOPIC}/records?key={key}", "application/json", VALUE
    else:
        path, media_type = f"/topics/{TOPIC}", "application/vnd.kafka.json.v2+json"
        body = f'{{"records":[{{"key":{key},"value":{VALUE}}}]}}'
    head = f"POST {path} HTTP/1.1\r\nHost: localhost\r\nContent-Type: {media_type}\r\nContent-Length: {len(body)}"
    return f"{head}\r\n\r\n{body}".encode()


def measure_posts(cluster: Trimaran, api: str, connections: int, seconds: float) -> dict[str, float]:
    requests = itertools.cycle([post_request(api, key) for key in range(1000)])
    with contextlib.closing(Clients()) as clients:
        for address in itertools.islice(itertools.cycle(cluster.http), connections):
            clients.add(Poster(address, requests))
        # This excludes the connection setup, and the requests that the previous turn has left in flight.
        clients.run_until(2 * connections)
        started, cpu, clients.completed = time.monotonic(), cluster.cpu_seconds(), 0
        while (elapsed := time.monotonic() - started) < seconds or not clients.completed:
            clients.run_until(clients.completed + connections)
        return {"requests/s": clients.completed / elapsed, "CPU µs": (cluster.cpu_seconds() - cpu) / clients.completed * 1e6}


def posts(run: Run) -> Rows:
    """Posts one record in each request. The APIs take turns, so that a change in the machine's speed affects both."""
    if not isinstance(run.cluster, Trimaran):
        return
    for connections in POST_CONNECTIONS:
        turns: dict[str, list[dict[str, float]]] = {"v2": [], "native": []}
        for api in list(turns) * POST_TURNS:
            turns[api].append(measure_posts(run.cluster, api, connections, run.seconds / POST_TURNS))
        v2, native = ({name: statistics.median(it[name] for it in each) for name in each[0]} for each in turns.values())
        yield f"v2 POST, {connections} at once", v2
        yield f"native POST, {connections} at once", native | {f"{name} ÷ v2": native[name] / v2[name] for name in v2}


def settle(cluster: Trimaran) -> None:
    """Waits until the nodes use less than half a core, by when they have parked the pending fetches. Gives up after 2 s."""
    for _ in range(20):
        before = cluster.cpu_seconds()
        time.sleep(0.1)
        if cluster.cpu_seconds() - before < 0.05:
            return


def measure_followers(run: Run, cluster: Trimaran, kind: type[EventStream | Fetcher], partitions: int) -> dict[str, float]:
    """All readers connect to node 1, which leads partition 0. Each record reaches all of them before the next is written."""
    # The allocator would otherwise reuse the memory of the previous measurement.
    cluster.restart({"max.connections": run.followers + 1000})
    topic, admin = f"topic-{next(TOPIC_NUMBERS)}", cluster.admin()
    replicas = [[IDS[partition % len(IDS)]] for partition in range(partitions)]
    new_topic = NewTopic(topic, partitions, replica_assignment=replicas, config={"min.insync.replicas": "1"})
    admin.create_topics([new_topic])[topic].result()
    address = (cluster.servers if kind is Fetcher else cluster.http)[0]
    with contextlib.closing(cluster.writer({})) as writer, contextlib.closing(Clients()) as clients:
        load = Load(writer, topic)
        load.send(VALUE.encode(), 0)
        load.wait()
        settle(cluster)
        memory = cluster.resident_mib()
        for connected in range(1, run.followers + 1):
            clients.add(kind(address, topic))
            clients.run_until(connected - CONNECTING_MAX)
        clients.run_until(run.followers)
        settle(cluster)
        cpu, end, records = cluster.cpu_seconds(), time.monotonic() + run.seconds, 0
        while time.monotonic() < end:
            records += 1
            load.send(VALUE.encode(), records % partitions)
            clients.run_until((1 + records) * run.followers)
            load.wait()
            settle(cluster)
        return {
            "KiB each": (cluster.resident_mib() - memory) * 1024 / run.followers,
            "CPU µs": (cluster.cpu_seconds() - cpu) / (records * run.followers) * 1e6,
        }


def followers(run: Run) -> Rows:
    """Reports all nodes' resident memory for each reader, and their CPU time for each delivery."""
    if not isinstance(run.cluster, Trimaran):
        return
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    fetches = measure_followers(run, run.cluster, Fetcher, 1)
    yield f"{run.followers:,} parked fetches", fetches
    for name, partitions in [("event streams", 1), (f"event streams of {PARTITIONS} partitions", PARTITIONS)]:
        streams = measure_followers(run, run.cluster, EventStream, partitions)
        yield f"{run.followers:,} {name}", streams | {"CPU ÷ fetches": streams["CPU µs"] / fetches["CPU µs"]}
