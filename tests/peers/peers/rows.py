"""The measurements with librdkafka. Each yields named rows of figures, or nothing if it applies only to the other system."""

import contextlib
import itertools
import os
import signal
import struct
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from confluent_kafka import OFFSET_BEGINNING, OFFSET_END, Consumer, Message, Producer, TopicPartition

from launcher import ClusterError

from . import timeline
from .clients import PARTITIONS, Writer, producer_settings
from .clusters import IDS, Cluster, Trimaran
from .loads import VALUE, Load, percentiles

Rows = Iterator[tuple[str, dict[str, float]]]
TOPIC = "default"
TOPIC_NUMBERS = itertools.count()
RATES = (50, 1000, 5000)
LARGE_VALUE = os.urandom(100_000)


@dataclass
class Run:
    cluster: Cluster
    writer: Writer
    seconds: float

    def load(self, topic: str = TOPIC) -> Load:
        return Load(self.writer, topic)

    def create_topic(self, settings: dict[str, str]) -> str:
        """Also writes to each partition, so that no measurement includes the client's search for its leader."""
        topic = f"topic-{next(TOPIC_NUMBERS)}"
        self.cluster.create_topic(topic, settings)
        self.load(topic).at_rate(10 * PARTITIONS, 0.1)
        return topic


def lone_records(run: Run) -> Rows:
    before = run.cluster.cpu_seconds()
    load = run.load().at_rate(50, run.seconds)
    yield "50/s", load.latencies() | {"CPU µs per record": (run.cluster.cpu_seconds() - before) * 1e6 / len(load.times)}


def steps(run: Run) -> Rows:
    if isinstance(run.cluster, Trimaran):
        for rate in RATES:
            yield f"timeline at {rate}/s", timeline.measure(run.cluster, TOPIC, rate, run.seconds)


def transactions(run: Run) -> Rows:
    producer = Producer(producer_settings(run.cluster.servers) | {"transactional.id": "peers"})
    producer.init_transactions(60)
    durations, end = [], time.monotonic() + run.seconds
    while (started := time.monotonic()) < end:
        producer.begin_transaction()
        for partition in range(3):
            producer.produce(TOPIC, VALUE, partition=partition)
        producer.commit_transaction(30)
        durations.append(time.monotonic() - started)
    yield "transaction on three partitions", percentiles(durations)


@contextlib.contextmanager
def read(cluster: Cluster, topic: str) -> Iterator[Iterator[Message]]:
    """Yields the records of a topic from `Run.create_topic`, after as many as that has written."""
    consumer = Consumer(
        {
            "bootstrap.servers": ",".join(cluster.servers),
            "group.id": "unused",
            "enable.auto.commit": False,
            "fetch.queue.backoff.ms": 1,
            "log_level": 0,
        }
    )

    def poll() -> Message:
        message = consumer.poll(60)
        if message is None or message.error():
            raise ClusterError(f"cannot read {topic}: {message.error() if message is not None else 'no record in a minute'}")
        return message

    with contextlib.closing(consumer):
        consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in range(PARTITIONS)])
        for _ in range(PARTITIONS):
            poll()
        yield iter(poll, None)


def delivery(run: Run) -> Rows:
    topic = run.create_topic({})
    with read(run.cluster, topic) as messages, ThreadPoolExecutor() as pool:
        writing = pool.submit(
            run.load(topic).at_rate, 200, run.seconds, lambda _: struct.pack("d", time.monotonic()) + VALUE[8:]
        )
        sent = (struct.unpack_from("d", it.value() or b"")[0] for it in itertools.islice(messages, int(200 * run.seconds)))
        yield "200/s until a consumer has it", percentiles(time.monotonic() - it for it in sent)
        writing.result()


def silence(run: Run) -> Rows:
    """Pauses a node that is not the active controller."""
    cluster = run.cluster
    active = cluster.active_controller()
    victim = next(node for node in IDS if node != active)
    load = run.load()
    followed = next(it.id for it in cluster.partitions(TOPIC) if it.leader != victim)
    cluster.nodes[victim].send_signal(signal.SIGSTOP)
    started = time.monotonic()
    load.send(VALUE, followed)
    cluster.nodes[active].wait_until(
        "aware of new leaders", lambda: all(it.leader != victim for it in cluster.partitions(TOPIC, active))
    )
    yield "silent leader", {"replaced after ms": 1000 * (time.monotonic() - started)}
    yield "silent follower", {"a write waits ms": load.wait().latencies()["p50 ms"]}
    cluster.nodes[victim].send_signal(signal.SIGCONT)
    cluster.wait_until_in_sync(TOPIC)


def sickness(run: Run) -> Rows:
    topic = run.create_topic({})
    run.cluster.set_disk(3, 300_000)
    run.load(topic).at_rate(200, 3 * run.seconds)
    yield "200/s, one node's syncs take 300 ms", run.load(topic).at_rate(200, run.seconds).latencies()
    run.cluster.set_disk(3, run.cluster.sync_us)


def recovery(run: Run) -> Rows:
    """Measures the writes that are sent five seconds or more after a disk falls sick, under a load that never pauses."""
    cluster = run.cluster
    if not isinstance(cluster, Trimaran):
        return
    rate, grace_seconds = 200, 5
    faults = [("slow syncs", 300_000), ("hung syncs", int(1e6 * (grace_seconds + run.seconds)))]
    for (fault, sync_us), is_active in itertools.product(faults, (False, True)):
        topic = run.create_topic({})
        active = cluster.active_controller()
        victim = active if is_active else next(node for node in IDS if node != active)
        healthy = run.load(topic).at_rate(rate, run.seconds).latencies()["p99 ms"]
        cluster.set_disk(victim, sync_us)
        load = run.load(topic).at_rate(rate, grace_seconds + run.seconds)
        cluster.set_disk(victim, cluster.sync_us)
        later = (end - start for number, (start, end) in load.times.items() if number >= rate * grace_seconds)
        sick = percentiles(later)["p99 ms"]
        node = "the active controller's node" if is_active else "another node"
        yield f"{fault} on {node}", {"p99 ms before": healthy, "p99 ms after": sick}
        cluster.wait_until_in_sync(topic)


def crash(run: Run) -> Rows:
    cluster = run.cluster
    active, load = cluster.active_controller(), run.load()
    partition = next(it for it in cluster.partitions(TOPIC) if it.leader != active)
    cluster.nodes[partition.leader].kill()
    load.send(VALUE, partition.id)
    yield "killed leader", {"a write waits ms": load.wait().latencies()["p50 ms"]}


def saturation(run: Run) -> Rows:
    """Counts the changes of leaders and ISRs during a long overload, which should cause none."""
    cluster = run.cluster
    if isinstance(cluster, Trimaran):
        flood = run.create_topic({"segment.bytes": str(64 << 20), "file.delete.delay.ms": "0"})
        admin, end = cluster.admin(), time.monotonic() + 60 * run.seconds
        with ThreadPoolExecutor() as pool:
            while time.monotonic() < end:
                small = pool.submit(run.load().saturate, 63, 5, VALUE)
                run.load(flood).saturate(256, 5, LARGE_VALUE)
                small.result()
                admin.delete_records([TopicPartition(flood, partition, OFFSET_END) for partition in range(PARTITIONS)])
        partitions = (it for topic in (TOPIC, flood) for it in cluster.get(f"/v1/topics/{topic}")["partitions"])
        yield "saturation", {"partition changes": sum(it["partition_epoch"] for it in partitions)}
