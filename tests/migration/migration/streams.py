"""Runs the Kafka Streams application in Count.java, writes its input, and reads its results."""

import contextlib
import itertools
import threading
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from confluent_kafka import Producer

from chaos import records
from launcher import Process
from migration.kafka import SMALL_JVM, java
from migration.trimaran import TrimaranCluster

INPUT, OUTPUT, REPARTITION = "words", "counts", "counter-totals-repartition"
PARTITIONS = range(3)
WORDS = records.numbered("word", 20)
# At least one of these keys hashes to each partition.
END_MARKERS = records.numbered("end", 12)
INPUT_INTERVAL_SECONDS = 0.005


def application(cluster: TrimaranCluster) -> Process:
    """Returns the application's process, which has a separate state directory for each cluster."""
    arguments = (cluster.endpoints.bootstrap_servers, INPUT, OUTPUT, cluster.directory / "streams-state")
    # A killed JVM leaves RocksDB's unpacked library in its temporary directory.
    options = [*SMALL_JVM, f"-Djava.io.tmpdir={cluster.directory}"]
    command = java("4.4", Path(__file__).with_name("Count.java"), *arguments, options=options)
    return Process(command, cluster.directory / "streams.log")


@contextlib.contextmanager
def continuous_input(cluster: TrimaranCluster) -> Iterator[None]:
    """Writes every word to every partition, repeatedly, during the block. The cluster may be killed meanwhile."""
    stop = threading.Event()

    def produce() -> None:
        producer = Producer(records.client_settings(cluster.endpoints, {"enable.idempotence": True, "linger.ms": 50}))
        inputs = itertools.cycle(itertools.product(WORDS, PARTITIONS))
        while not stop.wait(INPUT_INTERVAL_SECONDS):
            word, partition = next(inputs)
            producer.produce(INPUT, word, partition=partition)
            producer.poll(0)

    with ThreadPoolExecutor(1) as executor:
        producing = executor.submit(produce)
        try:
            yield
        finally:
            stop.set()
        producing.result()


def input_counts(cluster: TrimaranCluster) -> dict[bytes | None, int]:
    """Returns how often each word is in the input topic."""
    return dict(Counter(word for it in PARTITIONS for word in records.read_values(cluster.endpoints, INPUT, it)))


def partition_counts(cluster: TrimaranCluster, partition: int) -> dict[bytes | None, int]:
    """Returns the latest committed count of each word in one partition of the output topic."""
    return {it.key: int.from_bytes(it.value or b"") for it in records.read(cluster.endpoints, OUTPUT, partition)}


def final_counts(cluster: TrimaranCluster) -> dict[bytes | None, int]:
    """Runs the application until it has processed all input, and returns its counts.

    A count that ends too high passes through the correct value, so markers at the end of the input decide when it is final.
    """
    for partition in PARTITIONS:
        records.write(cluster.endpoints, INPUT, END_MARKERS, partition, idempotent=True)

    def is_final(partition: int) -> bool:
        counts = partition_counts(cluster, partition)
        return any(counts.get(marker, 0) >= len(PARTITIONS) for marker in END_MARKERS)

    def unfinished_partitions() -> list[int]:
        process.check_alive()
        return [it for it in PARTITIONS if not is_final(it)]

    with application(cluster) as process:
        records.wait_for("the counts of the end markers", unfinished_partitions, [])
    return {word: count for it in PARTITIONS for word, count in partition_counts(cluster, it).items() if word in WORDS}
