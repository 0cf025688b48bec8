"""Reads the final state of the cluster into the history, after the faults have healed and the clients have stopped."""

from collections.abc import Iterable
from contextlib import closing, suppress
from functools import partial

from chaos import queues, rest
from chaos.admin import ClusterAdmin
from chaos.client import Client
from chaos.history import History, Json
from chaos.http_clients import read_page, request
from chaos.kafka_clients import RecordingConsumer
from chaos.topics import COMPACTED, DEAD_LETTERS, EVENTS, GROUPS, PARTITIONS, QUEUE_GROUP, TOPICS
from chaos.waiting import RECOVERY_SECONDS, Unavailable, Violation, retry
from launcher import Node


def read_back(cluster: ClusterAdmin[Node], client: Client) -> None:
    """Reads every replica of every partition, and the offsets of every group. Then drains the queue."""
    read_replicas(cluster, client.history, TOPICS)
    read_offsets(client, GROUPS)
    queues.drain(client)
    dead_letters = retry("the dead letters", RECOVERY_SECONDS, partial(read_dead_letters, client))
    client.history.record("drained_queue", group=QUEUE_GROUP, topic=EVENTS, dead_letters=dead_letters)


def read_replicas(cluster: ClusterAdmin[Node], history: History, topics: Iterable[str]) -> None:
    """Records the committed records of every replica of the topics."""
    for topic in topics:
        for partition in range(PARTITIONS):
            replicas = retry(
                "the end of all reassignments", RECOVERY_SECONDS, partial(cluster.stable_replicas, topic, partition)
            )
            end = history.acked_end(topic, partition)
            for broker in replicas:
                goal = f"broker {broker} to lead {topic}-{partition}"
                retry(goal, RECOVERY_SECONDS, partial(make_leader, cluster, topic, partition, broker))
                end = read_replica(history, cluster.brokers[broker - 1], topic, partition, end)


def read_offsets(client: Client, groups: Iterable[str]) -> None:
    """Records the final offsets of the groups."""
    for group in groups:
        with closing(RecordingConsumer(client, EVENTS, group)) as consumer:
            retry(f"the offsets of {group}", RECOVERY_SECONDS, partial(consumer.fetch_offsets, is_final=True))


def read_dead_letters(client: Client) -> list[Json]:
    """Returns the ids of the values in the dead-letter topic."""
    server, records = client.rng.choice(client.endpoints.http_servers), []
    for partition in range(PARTITIONS):
        end = request(client, "GET", f"/topics/{DEAD_LETTERS}/partitions/{partition}/offsets").success()["end_offset"]
        records += scan(server, DEAD_LETTERS, partition, 0, end)
    return [record["value"] for record in records if "value" in record]


def make_leader(cluster: ClusterAdmin[Node], topic: str, partition: int, broker: int) -> None:
    """Makes a replica the preferred leader and elects it, because reads are served from the leader's log."""
    name, status = f"{topic}-{partition}", cluster.partition(topic, partition)
    if status["replicas"][0] != broker:
        order = [broker, *(replica for replica in status["replicas"] if replica != broker)]
        cluster.run("reassign", name, "--to", ",".join(map(str, order)))
    if status["leader"] != broker:
        cluster.run("elect", name)
        raise Unavailable(f"the leader was {status['leader']}")


def read_replica(history: History, leader: Node, topic: str, partition: int, min_end: int) -> int:
    """Records the committed records of a partition, and returns its high watermark."""
    server, name = leader.http_address, f"{topic}-{partition} on {leader.name}"

    def bounds() -> Json:
        path = f"/topics/{topic}/partitions/{partition}/offsets"
        stable = rest.request(server, "GET", f"{path}?isolation_level=read_committed").success()
        latest = rest.request(server, "GET", path).success()
        return {"start": latest["beginning_offset"], "end": latest["end_offset"], "stable_end": stable["end_offset"]}

    def settled_bounds() -> Json:
        found = bounds()
        if found["end"] < min_end or found["stable_end"] < found["end"]:
            raise Unavailable(f"its offsets are {found}")
        return found

    # A new leader's high watermark may lag, and an abandoned transaction stays open until it times out. If either
    # persists, the history shows it, and the checker reports the records concerned.
    offsets = None
    with suppress(Violation):
        offsets = retry(f"the end of {name}", RECOVERY_SECONDS / 2, settled_bounds)
    offsets = offsets or retry(f"the offsets of {name}", RECOVERY_SECONDS, bounds)
    start, end = offsets["start"], offsets["stable_end"]

    def scan_until_stable() -> list[Json]:
        records = scan(server, topic, partition, start, end)
        if topic == COMPACTED and records != scan(server, topic, partition, start, end):
            raise Unavailable("the cleaner changed the log during the scan")
        return records

    records = retry(f"the records of {name}", RECOVERY_SECONDS, scan_until_stable)
    fields = {"topic": topic, "partition": partition, "through": leader.name, **offsets}
    history.record("final_read", **fields, completed=history.now(), records=records)
    return int(offsets["end"])


def scan(server: str, topic: str, partition: int, start: int, end: int) -> list[Json]:
    """Returns the committed records from offset `start` to just before `end`."""
    records = []
    while start < end:
        page, next_start = read_page(server, topic, partition, start)
        if next_start <= start:
            raise Unavailable(f"a read at offset {start} does not advance towards {end}")
        records += [record for record in page if record["offset"] < end]
        start = next_start
    return records
