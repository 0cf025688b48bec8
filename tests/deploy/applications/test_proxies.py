"""Uses every part of the HTTP listener through nginx and HAProxy: with their defaults, and with the files in deploy/proxy."""

import json
import ssl
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import httpx
import pytest

from launcher import DevCluster, cli
from support.programs import run
from support.proxies import DEFAULTS, run_proxy

pytestmark = pytest.mark.short

JSON_RECORDS = {"Content-Type": "application/vnd.kafka.json.v2+json"}


@dataclass
class Proxy:
    kind: str
    url: str
    http: httpx.Client
    certificate: Path

    def call(self, method: str, path: str, body: Any = None, **options: Any) -> Any:
        response = self.http.request(method, path, json=body, **options)
        assert response.is_success, response.text
        return response.json() if response.content else None

    def produce(self, topic: str, *values: int) -> None:
        self.call("POST", f"/topics/{topic}", {"records": [{"value": it} for it in values]}, headers=JSON_RECORDS)

    def subscribe(self, topic: str) -> str:
        # The group's name has a character that a proxy must not decode.
        settings = {"name": "a", "format": "json", "auto.offset.reset": "earliest"}
        created = self.call("POST", f"/consumers/team%2F{topic}", settings)
        consumer = f"/consumers/team%2F{topic}/instances/a"
        # By default, nginx tells the broker nothing about the client's URL.
        assert created["base_uri"] == ("http://trimaran" if self.kind == "nginx" else self.url) + consumer
        self.call("POST", f"{consumer}/subscription", {"topics": [topic]})
        return consumer

    def commit(self, consumer: str, **query: str) -> int:
        self.call("POST", f"{consumer}/offsets", params=query)
        return int(self.call("GET", f"{consumer}/offsets")["offsets"][0]["offset"])


@pytest.fixture(scope="module", params=["nginx", "haproxy", "nginx.conf", "haproxy.cfg"])
def proxy(request: pytest.FixtureRequest, cluster: DevCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Proxy]:
    kind, directory = request.param, tmp_path_factory.mktemp("proxy")
    with run_proxy(kind, cluster, directory) as (url, certificate):
        tls = ssl.create_default_context(cafile=certificate)
        with httpx.Client(base_url=url, verify=tls, timeout=60, trust_env=False) as client:
            yield Proxy(kind, url, client, certificate)


@pytest.mark.parametrize("uses_tokens", [False, True])
def test_polls_deliver_each_record_once(proxy: Proxy, topic: str, uses_tokens: bool) -> None:
    consumer, query = proxy.subscribe(topic), {"token": "start"} if uses_tokens else {}
    proxy.produce(topic, *range(12))
    for value in range(12):
        response = proxy.http.get(f"{consumer}/records", params=query | {"max_bytes": "1", "timeout": "30000"})
        assert [it["value"] for it in response.json()] == [value]
        query = dict.fromkeys(query, response.headers["Consumer-Token"])
    assert proxy.commit(consumer, **query) == 12


@pytest.mark.parametrize("accept", ["application/x-ndjson", "text/event-stream"])
def test_stream_passes_on_each_record_at_once(proxy: Proxy, topic: str, accept: str) -> None:
    consumer = proxy.subscribe(topic)
    with proxy.http.stream("GET", f"{consumer}/records", headers={"Accept": accept}) as stream:
        records = (json.loads(line.removeprefix("data: ")) for line in stream.iter_lines() if '"value"' in line)
        for value in range(3):
            proxy.produce(topic, value)
            assert next(records)["value"] == value
            assert proxy.commit(consumer) == value + 1


def test_produce_stream_that_exceeds_the_socket_buffers_gets_all_receipts(proxy: Proxy, topic: str) -> None:
    cluster_id = proxy.call("GET", "/v3/clusters")["data"][0]["cluster_id"]
    # By default, nginx accepts 1 MiB.
    count = 100 if proxy.kind == "nginx" else 1200
    line = json.dumps({"value": {"type": "STRING", "data": "x" * 10_000}}).encode()
    path = f"/v3/clusters/{cluster_id}/topics/{topic}/records"
    response = proxy.http.post(path, content=iter([line] * count), headers={"Content-Type": "application/json"})
    assert [json.loads(it)["offset"] for it in response.text.splitlines()] == list(range(count))


def test_cli_queues_and_registry(proxy: Proxy, topic: str, tmp_path: Path) -> None:
    options = [f"--server={proxy.url}", *([] if proxy.kind in DEFAULTS else [f"--ca-file={proxy.certificate}"])]
    cli(tmp_path, *options, "produce", topic, stdin='{"id":7}\n')
    for arguments in [
        ["consume", topic, "--from=earliest", "--count=1"],
        ["consume", topic, f"--group={topic}", "--count=1"],
        ["queue", "receive", f"{topic}-jobs", topic, "--acknowledge"],
    ]:
        assert '{"id":7}' in cli(tmp_path, *options, *arguments)
    assert proxy.call("GET", f"/v1/queues/{topic}-jobs")["totals"]["acknowledged"] == 1
    assert topic in cli(tmp_path, *options, "metadata", "get", "topics")
    proxy.call("POST", f"/subjects/team%2F{topic}/versions", {"schema": '"string"'})
    assert f"team/{topic}" in cli(tmp_path, *options, "schema", "list")


def test_browser_shows_the_console_and_the_api_reference(proxy: Proxy, topic: str, tmp_path: Path) -> None:
    def render(path: str) -> str:
        options = ["--headless", "--no-sandbox", "--ignore-certificate-errors", "--virtual-time-budget=1500", "--dump-dom"]
        offline = ["--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]
        return run("chromium", *options, *offline, f"--user-data-dir={tmp_path}", proxy.url + path)

    if proxy.kind == "nginx":
        assert "proxy_set_header Host $http_host" in render("/console/")
        return
    prefix = httpx.URL(proxy.url).path.rstrip("/")
    assert f'href="{prefix}/console/topics/{topic}/records"' in render(f"/console/topics/{topic}")
    assert "The next records of a consumer" in render("/docs")
    assert proxy.http.get("/console", follow_redirects=True).url == f"{proxy.url}/console/"
    origin = {"Origin": proxy.url.removesuffix(prefix)}
    proxy.call("POST", f"/topics/{topic}", {"records": [{"value": 1}]}, headers=JSON_RECORDS | origin)


def test_supplied_files_offer_http2(proxy: Proxy, tmp_path: Path) -> None:
    options = ["-fsS", "--noproxy", "*", "--cacert", str(proxy.certificate), "-o", str(tmp_path / "index.json")]
    assert run("curl", *options, "-w", "%{http_version}", f"{proxy.url}/v1") == ("1.1" if proxy.kind in DEFAULTS else "2")


def test_foreign_pages_stay_locked_out(proxy: Proxy, topic: str) -> None:
    for headers in [{"Origin": "https://elsewhere.example"}, {"Host": "rebound.example", "Origin": "http://rebound.example"}]:
        response = proxy.http.post(f"/topics/{topic}", json={"records": [{"value": 1}]}, headers=JSON_RECORDS | headers)
        assert response.json()["error_code"] == 40301
