"""The loads of Kafka's own performance tools, whose Java clients have their default settings."""

import os
import re
import subprocess

from launcher import ClusterError

from .clusters import Cluster, Kafka, kafka_class_path
from .rows import Rows, Run

SYNCED = {"flush.messages": "1"}
# A producer's last line, which leaves out its warm-up.
SUMMARY = re.compile(r"([\d.]+) records/sec .* (\d+) ms 50th, .* (\d+) ms 99th, ")


def run_tool(cluster: Cluster, tool: str, topic: str, count: int, *options: str) -> tuple[list[str], float]:
    """Returns the lines of a tool's output, and the CPU-seconds that the nodes have used meanwhile."""
    command = ["java", "-cp", kafka_class_path(), f"org.apache.kafka.tools.{tool}", "--topic", topic, "--num-records"]
    command += [str(count), "--bootstrap-server", ",".join(cluster.servers), *options]
    # The JVMs recompile code whenever the load changes, so only a repetition shows Kafka's speed.
    if isinstance(cluster, Kafka):
        subprocess.run(command, capture_output=True, check=False)
    # An earlier load must not leave its writes to this one.
    os.sync()
    before = cluster.cpu_seconds()
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    if result.returncode or "Exception" in result.stderr:
        raise ClusterError(f"{tool} has failed: {result.stderr[-1000:]}")
    return result.stdout.splitlines(), cluster.cpu_seconds() - before


def produce(run: Run, topic: str, size: int, count: int, rate: int = -1) -> dict[str, float]:
    """Writes at `rate`, or as fast as possible. The first third of the records warms up the client's JVM."""
    options = ["--warmup-records", str(count // 3), "--record-size", str(size), "--throughput", str(rate)]
    lines, cpu_seconds = run_tool(run.cluster, "ProducerPerformance", topic, count, *options)
    records, median, tail = map(float, SUMMARY.findall("\n".join(lines))[-1])
    speed = {"p50 ms": median, "p99 ms": tail} if rate > 0 else {"records/s": records, "MB/s": records * size / 1e6}
    return speed | {"CPU µs per record": cpu_seconds / count * 1e6}


def consume(run: Run, topic: str, size: int, count: int) -> dict[str, float]:
    """The speed leaves out the time that joining the group takes."""
    lines, cpu_seconds = run_tool(run.cluster, "ConsumerPerformance", topic, count)
    figures = dict(zip(lines[-2].split(", "), lines[-1].split(", "), strict=True))
    if int(figures["data.consumed.in.nMsg"]) < count:
        raise ClusterError(f"{figures['data.consumed.in.nMsg']} of {count} records were read")
    return {"MB/s": float(figures["fetch.nMsg.sec"]) * size / 1e6, "CPU s/GB": cpu_seconds / (count * size / 1e9)}


def steady_rates(run: Run) -> Rows:
    for rate in (1_000, 10_000):
        yield f"1 KiB at {rate:,}/s", produce(run, run.create_topic({}), 1024, int(2 * run.seconds * rate), rate)


def saturated(run: Run) -> Rows:
    yield "100 B, saturated", produce(run, run.create_topic({}), 100, int(600_000 * run.seconds))
    topic, count = run.create_topic({}), int(150_000 * run.seconds)
    yield "1 KiB, saturated", produce(run, topic, 1024, count)
    # The first group creates `__consumer_offsets`, which is no cost of reading.
    consume(run, topic, 1024, 1)
    yield "reading those", consume(run, topic, 1024, count)
    yield "after these loads", {"resident MiB": run.cluster.resident_mib()}


def synced(run: Run) -> Rows:
    yield "1 KiB at 10,000/s", produce(run, run.create_topic(SYNCED), 1024, int(20_000 * run.seconds), 10_000)
    yield "1 KiB, saturated", produce(run, run.create_topic(SYNCED), 1024, int(100_000 * run.seconds))
