"""Reads streams with common HTTP libraries, and shares a group between the guide's worker and Kafka's client."""

import asyncio
import json
import re
import sys
from collections.abc import Callable
from pathlib import Path

import aiohttp
import httpx
import pytest
import requests
from confluent_kafka import Consumer

from launcher import DevCluster, Process
from support.programs import REPOSITORY, run

pytestmark = pytest.mark.short

# Some functions that split text into lines also split at these three separators.
VALUES = [f"{number} Zoë \x85\u2028\u2029 {'x' * 100}" for number in range(3000)]


def with_httpx(url: str, accept: str) -> list[str]:
    with httpx.stream("GET", url, headers={"Accept": accept}, timeout=60, trust_env=False) as response:
        return list(response.iter_lines())


def with_requests(url: str, accept: str) -> list[str]:
    with requests.Session() as session:
        session.trust_env = False
        response = session.get(url, headers={"Accept": accept}, stream=True, timeout=60)
        return [str(line) for line in response.iter_lines(decode_unicode=True)]


def with_aiohttp(url: str, accept: str) -> list[str]:
    async def read() -> list[str]:
        async with aiohttp.ClientSession() as session, session.get(url, headers={"Accept": accept}) as response:
            return [line.decode() async for line in response.content]

    return asyncio.run(read())


def with_go(url: str, accept: str) -> list[str]:
    return run("go", "run", Path(__file__).parent / "scanner/main.go", url, accept, timeout=900).split("\n")


@pytest.mark.parametrize("read_lines", [with_httpx, with_requests, with_aiohttp, with_go])
def test_streams_deliver_a_backlog_unchanged(
    cluster: DevCluster, topic: str, read_lines: Callable[[str, str], list[str]]
) -> None:
    url = f"{cluster.urls[0]}/v1/topics/{topic}/records"
    body = "\n".join(json.dumps(value, ensure_ascii=False) for value in VALUES)
    httpx.post(f"{url}?batch=lines", content=body, timeout=60, trust_env=False).raise_for_status()
    url += f"?max_records={len(VALUES)}"

    items = [json.loads(line) for line in read_lines(url, "application/x-ndjson") if line.strip()]
    assert [item["value"] for item in items if "value" in item] == VALUES
    events = [
        json.loads(line.removeprefix("data: ")) for line in read_lines(url, "text/event-stream") if line.startswith("data: [")
    ]
    assert [record["value"] for event in events for record in event] == VALUES


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_worker_of_the_guide_shares_its_group_with_a_kafka_consumer(
    cluster: DevCluster, topic: str, protocol: str, tmp_path: Path
) -> None:
    cluster.cli("topic", "alter", topic, "--partitions=2")
    (source,) = re.findall(r"```python\n(.*?)```", (REPOSITORY / "docs/build/http.md").read_text(), re.DOTALL)
    source = source.replace("http://localhost:8082", cluster.urls[0]).replace("sales", topic).replace("shipping", topic)
    settings = {"bootstrap.servers": cluster.bootstrap_servers, "group.id": topic, "group.protocol": protocol}
    consumer = Consumer(settings | {"auto.offset.reset": "earliest"})
    of_kafka: list[int] = []

    def received() -> list[int]:
        if record := consumer.poll(0.1):
            of_kafka.append(int(record.value() or b""))
        return sorted(of_kafka + [int(line) for line in worker.read_log().split()])

    def has_one_partition() -> bool:
        received()
        group = httpx.get(f"{cluster.urls[0]}/v1/groups/{topic}", timeout=60, trust_env=False).json()
        return len(consumer.assignment()) == 1 and len({partition["member"] for partition in group["partitions"]} - {None}) == 2

    def write(first: int) -> None:
        for partition in range(2):
            url = f"{cluster.urls[0]}/v1/topics/{topic}/records?partition={partition}"
            httpx.post(url, json=first + partition, timeout=60, trust_env=False).raise_for_status()

    with Process([sys.executable, "-c", source], tmp_path / "worker.log") as worker:
        write(0)
        worker.wait_until("reading alone", lambda: len(worker.read_log().split()) == 2)
        consumer.subscribe([topic])
        worker.wait_until("sharing the partitions", has_one_partition)
        write(2)
        worker.wait_until("reading its share", lambda: len(received()) >= 4)
        consumer.close()
        write(4)
        worker.wait_until("reading alone again", lambda: len(worker.read_log().split()) >= 5)
    assert len(of_kafka) == 1
    assert sorted(of_kafka + [int(line) for line in worker.read_log().split()]) == list(range(6))
