"""The checks. Each has its own topics and groups, so they run concurrently."""

import contextlib
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import install
from cluster import Cluster
from secure.processes import Command, Jvm, expect, finish, run, started

from .fixture import EARLIEST, Queue

TOOLS, FRANZ, CONFLUENT = "Kafka's own tools 4.4", "franz-go 1.22", "confluent-kafka 2.16"
PROGRAMS: dict[str, Any] = {name: install.CLIENTS[name] for name in (TOOLS, FRANZ, CONFLUENT)}
CLASS_PATH = f"{PROGRAMS[TOOLS].folder}/*"
LOCK_DURATION = "share.record.lock.duration.ms"


def share_step(queue: Queue, client: str, deliveries: int) -> Command:
    return [*PROGRAMS[client].command()[0], "share", queue.cluster.bootstrap_servers, queue.name, str(deliveries)]


def deliveries_of(values: Sequence[str]) -> list[str]:
    """What the step `share` prints for new records: a value that ends in 1 is delivered twice."""
    return [f"{value} 1" for value in values] + [f"{value} 2" for value in values if value.endswith("1")]


def expect_lines(expected: Sequence[str], output: str) -> None:
    found = output.splitlines()
    expect(sorted(found) == sorted(expected), f"expected the lines {expected} in any order, but got {found}")


def acknowledgement_types(cluster: Cluster, client: str) -> None:
    queue = Queue(cluster, f"share-{client.split()[0]}", 30, partitions=3).configure(EARLIEST)
    expected = deliveries_of(queue.values)
    expect_lines(expected, run(share_step(queue, client, len(expected))).succeeded())
    queue.expect_finished(acknowledged=27, redelivered=3, discarded=3)


def http_and_kafka_workers(cluster: Cluster) -> None:
    """The Kafka worker receives what the HTTP worker released, but not what it acknowledged or still holds."""
    queue = Queue(cluster, "share-http", 30)
    body = {"topic": queue.name, "max_records": 10, "format": "text", "lease_ms": 600_000}
    records = queue.request("POST", "/receive", body)["records"]
    expect([it["value"] for it in records] == queue.values[:10], f"the HTTP worker received {records}")
    receipts = [it["receipt"] for it in records]
    queue.request("POST", "/acknowledge", {"receipts": receipts[:5]}, broker=1)
    queue.request("POST", "/release", {"receipts": receipts[5:8]}, broker=2)
    expected = [f"{value} 2" for value in queue.values[5:8]] + deliveries_of(queue.values[10:])
    expect_lines(expected, run(share_step(queue, CONFLUENT, len(expected))).succeeded())
    queue.request("POST", "/acknowledge", {"receipts": receipts[8:]})
    queue.expect_finished(acknowledged=28, redelivered=5, discarded=2)


def java(cluster: Cluster) -> None:
    """Runs the scenarios of ShareClient.java."""
    implicit = Queue(cluster, "java-implicit", 30, partitions=3).configure(EARLIEST)
    explicit = Queue(cluster, "java-explicit", 30, partitions=3).configure(EARLIEST)
    sharing = Queue(cluster, "java-sharing", 30).configure(EARLIEST)
    # A JVM that is still loading classes can miss a renewal within one second.
    renew = Queue(cluster, "java-renew", 1).configure(EARLIEST | {LOCK_DURATION: "3000"})
    Queue(cluster, "java-expiry", 1).configure(EARLIEST | {LOCK_DURATION: "1000"})
    expected = deliveries_of(explicit.values)
    scenarios = ["implicit:30", f"explicit:{len(expected)}", "sharing:30", "renew:1", "expiry:1"]
    jvm: Command = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", CLASS_PATH]
    expect_lines(
        expected, run([*jvm, Path(__file__).with_name("ShareClient.java"), cluster.bootstrap_servers, *scenarios]).succeeded()
    )
    implicit.expect_finished(acknowledged=30)
    explicit.expect_finished(acknowledged=27, redelivered=3, discarded=3)
    redelivered = sharing.request("GET")["totals"]["redelivered"]
    expect(redelivered in (10, 20), f"{sharing.name}: {redelivered} records were redelivered, not one or two fetches")
    sharing.expect_finished(acknowledged=30, redelivered=redelivered)
    renew.expect_finished(acknowledged=1)


def kafka_tools(cluster: Cluster) -> None:
    """Runs all tools in one JVM. `kafka-share-groups` exits with 0 after most errors, so its output is checked."""
    queue = Queue(cluster, "share-tools", 10)
    name = queue.name
    with contextlib.ExitStack() as stack:
        jvm = Jvm(stack, CLASS_PATH, token_url="")

        def tool(main: str, *arguments: str) -> str:
            return jvm.run(
                f"org.apache.kafka.tools.{main}", ["--bootstrap-server", cluster.bootstrap_servers, *arguments]
            ).succeeded()

        def share_groups(arguments: str, expected: str) -> str:
            output = " ".join(tool("consumer.group.ShareGroupCommand", *arguments.split()).split())
            expect(expected in output, f"kafka-share-groups {arguments}: expected {expected!r} in {output!r}")
            return output

        def consume(count: int) -> str:
            return tool("consumer.ConsoleShareConsumer", "--topic", name, "--group", name, "--max-messages", str(count))

        entity = ["--entity-type", "groups", "--entity-name", name]
        tool("ConfigCommand", *entity, "--alter", "--add-config", "share.auto.offset.reset=earliest")
        queue.wait_for_settings(EARLIEST)
        described = tool("ConfigCommand", *entity, "--describe")
        expect("share.auto.offset.reset=earliest sensitive=false" in described, f"kafka-configs printed {described!r}")

        expect_lines(queue.values, consume(10))
        queue.expect_finished(acknowledged=10)
        share_groups("--list --state", f"{name} Empty")
        share_groups(f"--describe --group {name}", f"{name} {name} 0 10 0")

        with started(share_step(queue, FRANZ, 1)) as member:
            queue.wait_for_members(1)
            share_groups(f"--describe --group {name} --members", f"kgo 1 {name}:0")
            share_groups(f"--describe --group {name} --state", "Stable 1")
            share_groups(f"--delete --group {name}", "GroupNotEmptyException")
            queue.produce(["last"])
            expect_lines(["last 1"], finish(member).succeeded())
        queue.wait_for_members(0)

        share_groups(f"--reset-offsets --group {name} --topic {name} --to-offset 8 --execute", f"{name} {name} 0 8")
        share_groups(f"--describe --group {name}", f"{name} {name} 0 8 3")
        expect_lines([*queue.values[8:], "last"], consume(3))
        share_groups(f"--delete-offsets --group {name} --topic {name}", f"{name} Successful")
        share_groups(f"--describe --group {name}", "has no offset information")
        share_groups(f"--delete --group {name}", "was successful")
        expect(name not in share_groups("--list", "").split(), f"{name} is still listed after its deletion")
