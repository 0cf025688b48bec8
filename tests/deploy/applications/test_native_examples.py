"""Runs the programs in examples/http/native. The page and the workers go through nginx while brokers are killed."""

import contextlib
import functools
import hmac
import json
import os
import re
import signal
import sys
import threading
from base64 import b64encode
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import httpx
import pytest

from launcher import DevCluster, Process, scratch_directory
from support.programs import REPOSITORY, background
from support.proxies import run_proxy
from support.wait import wait_until

pytestmark = pytest.mark.short

EXAMPLES = REPOSITORY / "examples/http/native"
PARTITIONS = 12
HTTP = httpx.Client(timeout=60, trust_env=False, headers={"Connection": "close"})
# Copies every record and status that the page displays into Chromium's log.
OBSERVER = """<script>
  new MutationObserver((changes) => {
    for (const { target, addedNodes } of changes)
      for (const node of addedNodes) console.log(`${target.localName}=${node.textContent};`);
  }).observe(document.body, { childList: true, subtree: true });
</script>"""
# Logs each batch, and takes 150 ms for each of 250 records, which together exceed a lease.
SLOW_PROCESSING = """\
        if not outputs:
            print("received", flush=True)
        outputs.append(process(record))
        if outputs[-1]["value"]["input"] >= 9000 and record["partition"] < 3:
            time.sleep(0.15)
"""


@dataclass
class Site:
    origin: str
    directory: Path


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    directory = tmp_path_factory.mktemp("site")
    with ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(SimpleHTTPRequestHandler, directory=directory)) as server:
        threading.Thread(target=server.serve_forever).start()
        yield Site(f"http://127.0.0.1:{server.server_port}", directory)
        server.shutdown()


@pytest.fixture(scope="module")
def cluster(site: Site) -> Iterator[DevCluster]:
    """Replaces the package's cluster, whose other tests do not expect leaders to move."""
    with scratch_directory() as directory, DevCluster(directory, "--controllers=1", f"--allow-origin={site.origin}") as running:
        yield running


def call(cluster: DevCluster, method: str, path: str, **options: Any) -> Any:
    """Repeats a request at the running brokers until it gets a final response, which must be a success."""

    def attempt() -> httpx.Response | None:
        for url in cluster.urls:
            with contextlib.suppress(httpx.TransportError):
                response = HTTP.request(method, url + path, **options)
                assert response.status_code < 500 and response.status_code != 429, response.text
                return response
        return None

    response = wait_until(f"{method} {path} gets a final response", attempt)
    response.raise_for_status()
    return response.json()


@dataclass
class Topic:
    """A new topic. The test writes consecutive numbers to it, and the number `n` goes to partition `n % PARTITIONS`."""

    cluster: DevCluster
    name: str
    written: int = 0
    _cursor: str = ""
    _values: list[Any] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.cluster.cli("topic", "create", self.name, f"--partitions={PARTITIONS}")
        self.path = f"/v1/topics/{self.name}/records"

    def write(self, count: int) -> None:
        records = [{"key": it, "value": it, "partition": it % PARTITIONS} for it in range(self.written, self.written + count)]
        call(self.cluster, "POST", f"{self.path}?batch=records", json=records, headers={"Idempotency-Key": str(self.written)})
        self.written += count

    @contextlib.contextmanager
    def continuous_writes(self) -> Iterator[None]:
        stopped = threading.Event()

        def write_until_stopped() -> None:
            while not stopped.wait(0.05):
                self.write(PARTITIONS)

        with ThreadPoolExecutor(1) as pool:
            writer = pool.submit(write_until_stopped)
            try:
                yield
            finally:
                stopped.set()
                writer.result()

    def values(self) -> list[Any]:
        """Returns all committed values."""

        def catch_up() -> bool:
            page = call(self.cluster, "GET", self.path, params={"cursor": self._cursor, "max_records": 10_000})
            self._cursor = page["cursor"]
            self._values += [it["value"] for it in page["records"]]
            return page["caught_up"] and not page.get("unavailable_partitions")

        wait_until(f"{self.name} is read to its end", catch_up)
        return self._values


@contextlib.contextmanager
def killed(cluster: DevCluster, broker: str) -> Iterator[None]:
    """Kills a broker for the duration of the block, and then waits until its replicas are in sync again."""
    cluster.cli("dev", "kill", broker)
    try:
        yield
    finally:
        cluster.cli("dev", "start", broker)
    probe = f"http://{cluster.addresses('broker')[broker]}/readyz?probe=rollout"

    def has_caught_up() -> bool:
        with contextlib.suppress(httpx.TransportError):
            return HTTP.get(probe).is_success
        return False

    wait_until(f"{broker} has caught up", has_caught_up)


def test_live_page_shows_each_record_once_while_brokers_are_killed(cluster: DevCluster, site: Site, tmp_path: Path) -> None:
    topic = Topic(cluster, "parcels")
    token = cluster.cli("token", "create", "--topic=parcels", "--read").strip()
    options = ["--headless", "--no-sandbox", "--disable-gpu", "--ignore-certificate-errors", "--enable-logging=stderr"]
    offline = ["--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]
    # Without a debugging port, some versions of headless Chromium exit once the page has loaded.
    chromium = ["chromium", *options, *offline, "--remote-debugging-port=0", f"--user-data-dir={tmp_path}/profile"]

    def shown() -> list[int]:
        log = browser.read_log()
        assert "p=Disconnected;" not in log, (tmp_path / "access.log").read_text()
        return [int(it) for it in re.findall(r"ul=(\d+);", log)]

    def wait_for_records(count: int) -> None:
        browser.wait_until(f"showing the first {count} records", lambda: set(shown()) >= set(range(count)))

    with run_proxy("nginx.conf", cluster, tmp_path) as (url, _):
        before, after = (EXAMPLES / "live.html").read_text().split(f"http://localhost:8082{topic.path}")
        (site.directory / "index.html").write_text(f"{before}{url}{topic.path}?access_token={token}{after}{OBSERVER}")
        with background(*chromium, site.origin, log=tmp_path / "chromium.log") as browser:
            browser.wait_until("connected", lambda: "p=Live;" in browser.read_log())
            with topic.continuous_writes():
                for broker in cluster.addresses("broker"):
                    wait_for_records(topic.written + 3 * PARTITIONS)
                    with killed(cluster, broker):
                        wait_for_records(topic.written + 3 * PARTITIONS)
            # A repeated record would arrive before the last record of its partition.
            topic.write(PARTITIONS)
            wait_for_records(topic.written)

    numbers = shown()
    for partition in range(PARTITIONS):
        assert [it for it in numbers if it % PARTITIONS == partition] == list(range(partition, topic.written, PARTITIONS))
    assert browser.read_log().count("p=Live;") > 1, "the page never reconnected"
    logs = [tmp_path / "access.log", tmp_path / "error.log", tmp_path / "proxy.log", *cluster.data.glob("logs/*")]
    assert topic.path in logs[0].read_text()
    assert [it for it in logs if token in it.read_text()] == []


def test_worker_turns_10000_inputs_into_10000_outputs_through_crashes(cluster: DevCluster, tmp_path: Path) -> None:
    inputs, outputs = Topic(cluster, "inputs"), Topic(cluster, "outputs")
    before, after = (EXAMPLES / "worker.py").read_text().split("        outputs.append(process(record))\n")
    (tmp_path / "worker.py").write_text(before + SLOW_PROCESSING + after)

    def worker(name: str) -> Process:
        command = [sys.executable, str(tmp_path / "worker.py"), inputs.name, outputs.name, "workers", name]
        environment = os.environ | {"TRIMARAN_SERVER": url, "SSL_CERT_FILE": str(certificate), "PYTHONPATH": str(EXAMPLES)}
        return Process(command, tmp_path / f"{name}.log", environment)

    def make_busy(*workers: Process) -> None:
        """Adds inputs, and returns once a worker has a batch, so that the caller's fault tends to hit its transaction."""

        def batches() -> int:
            return sum(process.read_log().count("received") for process in workers)

        before = batches()
        inputs.write(1000)
        workers[0].wait_until("busy", lambda: batches() > before)

    def wait_for_outputs() -> None:
        first.wait_until("done", lambda: len({it["input"] for it in outputs.values()}) == inputs.written)

    def crash(process: Process) -> None:
        make_busy(process)
        process.kill()
        process.start()

    def lags() -> Any:
        return call(cluster, "GET", "/v1/groups/workers/lag")["lags"]

    def wait_for_both_workers() -> None:
        second.wait_until("sharing the partitions", lambda: len({it["consumer_id"] for it in lags() if it["consumer_id"]}) == 2)

    with run_proxy("nginx.conf", cluster, tmp_path) as (url, certificate), worker("first") as first:
        for _ in range(3):
            crash(first)
        with worker("second") as second:
            wait_for_both_workers()
            crash(second)
            crash(first)
            for broker in cluster.addresses("broker"):
                make_busy(first, second)
                with killed(cluster, broker):
                    wait_for_outputs()

            # A paused worker loses its partitions, and resumes after the other one has processed its records.
            wait_for_both_workers()
            make_busy(second)
            second.send_signal(signal.SIGSTOP)
            cluster.cli("group", "remove-member", "workers", "second")
            wait_for_outputs()
            second.send_signal(signal.SIGCONT)
            wait_for_both_workers()

            make_busy(second)
            wait_for_outputs()
            wait_until("all inputs are committed", lambda: sum(it["current_offset"] or 0 for it in lags()) == 10_000)

    assert sorted(it["input"] for it in outputs.values()) == list(range(10_000))
    assert {it["worker"] for it in outputs.values()} == {"first", "second"}


def test_worker_handles_large_inputs_and_those_that_are_not_json(cluster: DevCluster, tmp_path: Path) -> None:
    inputs, outputs = Topic(cluster, "odd-inputs"), Topic(cluster, "odd-outputs")
    # As escaped JSON, these exceed the size of a transaction.
    lines = ['"' + "я" * 20_000 + '"'] * 100 + ["plain text", "NaN"]
    call(cluster, "POST", f"/v1/topics/{inputs.name}/records?batch=lines", content="\n".join(lines))
    command = [sys.executable, str(EXAMPLES / "worker.py"), inputs.name, outputs.name, "odd-workers", "only"]
    with Process(command, tmp_path / "worker.log", os.environ | {"TRIMARAN_SERVER": cluster.urls[0]}) as worker:
        worker.wait_until("done", lambda: len(outputs.values()) == len(lines))
    assert sum("error" in value for value in outputs.values()) == 2


def test_webhook_receiver_handles_each_signed_delivery_once(cluster: DevCluster, topic: str, tmp_path: Path) -> None:
    secret = b"the secret of the sender"
    environment = os.environ | {"TRIMARAN_SERVER": cluster.urls[0], "WEBHOOK_SECRET": f"whsec_{b64encode(secret).decode()}"}

    def deliver(number: int, key: bytes = secret, timestamp: int = 1_800_000_000) -> Any:
        body = f'{{ "number":  {number}, "name": "Zoë" }}\n'
        signature = b64encode(hmac.digest(key, f"msg_{number}.{timestamp}.{body}".encode(), "sha256")).decode()
        headers = {"webhook-id": f"msg_{number}", "webhook-timestamp": str(timestamp), "webhook-signature": f"v1,{signature}"}
        return call(cluster, "POST", path, content=body, headers=headers | {"Content-Type": "application/json"})

    def handled() -> list[int]:
        return [json.loads(it)["number"] for it in re.findall(r"^\{.*\}$", receiver.read_log(), re.MULTILINE)]

    def has_saved_its_cursor() -> bool:
        cursor = (tmp_path / f"{topic}.cursor").read_text()
        page = call(cluster, "GET", f"/v1/topics/{topic}/records", params={"cursor": cursor})
        return page["caught_up"] and not page["records"]

    with Process([sys.executable, EXAMPLES / "webhook.py", topic], tmp_path / "webhook.log", environment, tmp_path) as receiver:
        receiver.wait_until("started", (tmp_path / f"{topic}.cursor").exists)
        (path,) = re.findall(r"/v1/topics/\S+access_token=\S+", receiver.read_log())
        # A sender signs each attempt with a new timestamp.
        assert deliver(1) == deliver(1, timestamp=1_800_000_005)
        deliver(2, key=b"another secret")
        receiver.wait_until("done", has_saved_its_cursor)
        receiver.kill()
        deliver(3)
        receiver.start()
        receiver.wait_until("done", lambda: 3 in handled())
        assert handled() == [1, 3]
