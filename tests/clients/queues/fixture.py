"""`Queue`: a topic and the share group of the same name, prepared and inspected over HTTP."""

import base64
import json
import urllib.error
import urllib.request
from collections.abc import Mapping, Sequence
from typing import Any

from cluster import Cluster
from secure.processes import STEP_SECONDS, CheckFailed, expect, wait_until

EARLIEST = {"share.auto.offset.reset": "earliest"}


def send(method: str, url: str, body: object, content_type: str = "application/json") -> Any:
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(url, data, {"Content-Type": content_type}, method=method)
    try:
        with urllib.request.urlopen(request, timeout=STEP_SECONDS) as response:
            return json.load(response)
    except urllib.error.HTTPError as error:
        raise CheckFailed(f"{method} {url}: {error.code} {error.read().decode()}") from error


class Queue:
    def __init__(self, cluster: Cluster, name: str, count: int, partitions: int = 1) -> None:
        """Creates the topic with `count` records, which it spreads evenly over the partitions."""
        self.cluster, self.name = cluster, name
        self.brokers = cluster.urls
        self.values = [f"value-{number}" for number in range(count)]
        cluster.cli("topic", "create", name, "--partitions", str(partitions))
        for partition in range(partitions):
            self.produce(self.values[partition::partitions], partition)

    def produce(self, values: Sequence[str], partition: int = 0) -> None:
        records = [{"value": base64.b64encode(value.encode()).decode()} for value in values]
        url = f"{self.brokers[0]}/topics/{self.name}/partitions/{partition}"
        offsets = send("POST", url, {"records": records}, "application/vnd.kafka.binary.v2+json")["offsets"]
        expect(not any(it.get("error_code") for it in offsets), f"producing to {self.name} failed: {offsets}")

    def request(self, method: str, path: str = "", body: object = None, broker: int = 0) -> Any:
        return send(method, f"{self.brokers[broker]}/v1/queues/{self.name}{path}", body)

    def configure(self, settings: Mapping[str, str]) -> Queue:
        self.request("PUT", "/settings", settings)
        self.wait_for_settings(settings)
        return self

    def wait_for_settings(self, settings: Mapping[str, str]) -> None:
        """A worker that arrived before `share.auto.offset.reset` would start at the end of the topic."""

        def is_known_to(broker: int) -> bool:
            values = {it["name"]: it["value"] for it in self.request("GET", "/settings", broker=broker)["settings"]}
            return settings.items() <= values.items()

        wait_until(lambda: all(map(is_known_to, range(len(self.brokers)))), f"every broker has the settings of {self.name}")

    def wait_for_members(self, count: int) -> None:
        wait_until(lambda: len(self.request("GET")["members"]) == count, f"{self.name} has {count} members")

    def expect_finished(self, acknowledged: int, redelivered: int = 0, discarded: int = 0) -> None:
        """Requires that the coordinator has no unfinished records, and has counted these outcomes."""
        expected = {"backlog": 0, "acknowledged": acknowledged, "redelivered": redelivered, "discarded": discarded}
        totals = self.request("GET")["totals"]
        expect(expected.items() <= totals.items(), f"{self.name}: expected {expected}, but the totals are {totals}")
