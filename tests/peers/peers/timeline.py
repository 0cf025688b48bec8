"""Follows marked records from the client through the writes and syncs that cloud-disk.c traces."""

import bisect
import contextlib
import json
import statistics
from collections import defaultdict
from pathlib import Path
from typing import NamedTuple

from .clusters import IDS, Cluster
from .loads import VALUE, Load


class ReplicaTimes(NamedTuple):
    written: float
    sync_began: float
    synced: float


def read_trace(path: Path) -> dict[int, ReplicaTimes]:
    """A record is durable after the first sync of any file that has it, which is its segment or the journal."""
    writes: dict[int, list[tuple[float, str]]] = defaultdict(list)
    syncs: dict[str, list[tuple[float, float]]] = defaultdict(list)
    for kind, file, start, last in map(str.split, path.read_text().splitlines()):
        if kind == "write":
            writes[int(last)].append((int(start) / 1e9, file))
        else:
            bisect.insort(syncs[file], (int(start) / 1e9, int(last) / 1e9))
    times = {}
    for number, copies in writes.items():
        covering = [sync for at, file in copies for sync in syncs[file][bisect.bisect(syncs[file], (at, 0)) :][:1]]
        if covering:
            times[number] = ReplicaTimes(min(copies)[0], *min(covering, key=lambda sync: sync[1]))
    return times


def measure(cluster: Cluster, topic: str, rate: int, seconds: float) -> dict[str, float]:
    """Returns the median of each step, in milliseconds. The slowest replica is the one that syncs a record last."""
    reports: list[str] = []
    # The step has no common divisor with the number of partitions.
    step = 1 + rate // 600 * 12
    with contextlib.closing(cluster.writer({"statistics.interval.ms": 500, "stats_cb": reports.append})) as writer:
        Load(writer, topic).at_rate(50, 1)
        reports.clear()
        for node in IDS:
            cluster.trace(node).write_text("")
            cluster.set_disk(node, cluster.sync_us, is_tracing=True)
        load = Load(writer, topic).at_rate(rate, seconds, lambda it: VALUE if it % step else b"TIMELINE%08d" % it + VALUE[16:])
    for node in IDS:
        cluster.set_disk(node, cluster.sync_us)
    traces = [read_trace(cluster.trace(node)) for node in IDS]
    brokers = [it for report in reports for it in json.loads(report)["brokers"].values() if it["int_latency"]["cnt"]]
    steps: dict[str, list[float]] = defaultdict(list)
    for number in set(traces[0]).intersection(*traces):
        (sent, acknowledged), replicas = load.times[number], [trace[number] for trace in traces]
        leader, slowest = min(replicas), max(replicas, key=lambda it: it.synced)
        steps["until the leader's write"].append(leader.written - sent)
        steps["until the slowest replica's write"].append(slowest.written - leader.written)
        steps["until its sync begins"].append(slowest.sync_began - slowest.written)
        steps["its sync"].append(slowest.synced - slowest.sync_began)
        steps["until the acknowledgement"].append(acknowledged - slowest.synced)
        steps["total"].append(acknowledged - sent)
    steps["in the client's queues"] = [(it["int_latency"]["p50"] + it["outbuf_latency"]["p50"]) / 1e6 for it in brokers]
    return {f"{name}, ms": 1000 * statistics.median(values) for name, values in steps.items()}
