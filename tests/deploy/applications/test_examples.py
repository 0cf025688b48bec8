"""Runs each program in examples/. The faults include lost responses, an unwritable output and an outage."""

import json
import os
import signal
import sys
import threading
from base64 import b64encode
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import httpx
import pytest

from containers.downloads import java_libraries
from launcher import DevCluster, Process
from support.programs import REPOSITORY, run
from support.wait import wait_until

# A linter may leave a hidden cache beside the examples. test_native_examples.py runs the programs in http/native.
EXAMPLES = sorted(it for it in REPOSITORY.glob("examples/[!.]*/*/") if it.name != "native")
HTTP_EXAMPLES = [it for it in EXAMPLES if it.parent.name == "http"]
# A double cannot hold these ids.
VALUES = [{"id": 2**63 - 1 - number, "name": "Zoë"} for number in range(5)]


@pytest.fixture
def lossy_server(cluster: DevCluster) -> Iterator[str]:
    seen = set()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            response = httpx.request(
                self.command,
                cluster.urls[0] + self.path,
                content=body,
                headers=self.headers.items(),
                timeout=60,
                trust_env=False,
            )
            route = self.path.partition("?")[0]
            if route in seen:
                self.send_response_only(response.status_code)
                for name, value in response.headers.items():
                    self.send_header(name, value)
                self.end_headers()
                self.wfile.write(response.content)
            seen.add(route)

        do_POST = do_DELETE = do_GET

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def command(directory: Path, program: str, build: Path) -> list[str | Path]:
    match directory.name:
        case "shell":
            return [directory / f"{program}.sh"]
        case "python":
            return [sys.executable, directory / f"{program}.py"]
        case "javascript":
            return ["node", directory / f"{program}.mjs"]
        case "java":
            options = ["-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"]
            return ["java", *options, "-cp", f"{java_libraries()}/*", directory / f"{program.title()}.java"]
    run("go", "vet", f"./{program}", cwd=directory, timeout=900)
    run("go", "build", "-buildvcs=false", "-o", build, f"./{program}", cwd=directory, timeout=900)
    return [build / program]


def example_id(directory: Path) -> str:
    return f"{directory.parent.name}-{directory.name}"


def get(cluster: DevCluster, path: str) -> Any:
    response = httpx.get(cluster.urls[0] + path, timeout=60, trust_env=False)
    assert response.is_success, response.text
    return response.json()


def group_state(cluster: DevCluster, group: str) -> str:
    cluster_id = get(cluster, "/v3/clusters")["data"][0]["cluster_id"]
    return str(get(cluster, f"/v3/clusters/{cluster_id}/consumer-groups/{group}")["state"])


def produce(cluster: DevCluster, topic: str, key: bytes = b"a") -> None:
    records = [{"key": b64encode(key).decode(), "value": b64encode(json.dumps(it).encode()).decode()} for it in VALUES]
    headers = {"Content-Type": "application/vnd.kafka.binary.v2+json"}
    url = f"{cluster.urls[0]}/topics/{topic}"
    response = httpx.post(url, json={"records": records}, headers=headers, timeout=60, trust_env=False)
    assert response.is_success and not any(it["error"] for it in response.json()["offsets"]), response.text


@pytest.fixture
def environment(cluster: DevCluster) -> dict[str, str]:
    return os.environ | {"TRIMARAN_SERVER": cluster.urls[0], "BOOTSTRAP_SERVERS": cluster.bootstrap_servers}


@pytest.mark.short
@pytest.mark.parametrize("directory", EXAMPLES, ids=example_id)
def test_examples_store_each_record_once_and_process_all(
    directory: Path, cluster: DevCluster, topic: str, lossy_server: str, tmp_path: Path
) -> None:
    def is_committed() -> bool:
        return [it["current_offset"] for it in get(cluster, f"/v1/groups/{topic}-consumer/lag")["lags"]] == [len(VALUES)]

    def is_acknowledged() -> bool:
        return bool(get(cluster, f"/v1/queues/{topic}-worker")["totals"]["acknowledged"] == len(VALUES))

    environment = os.environ | {"TRIMARAN_SERVER": lossy_server, "BOOTSTRAP_SERVERS": cluster.bootstrap_servers}
    run(
        *command(directory, "producer", tmp_path), topic, stdin="".join(f"{json.dumps(it)}\n" for it in VALUES), env=environment
    )
    assert get(cluster, f"/topics/{topic}/partitions/0/offsets")["end_offset"] == len(VALUES)

    cluster.cli(
        "queue", "settings", f"{topic}-worker", "share.auto.offset.reset=earliest", "share.record.lock.duration.ms=3000"
    )
    for program, is_done in [("consumer", is_committed), ("worker", is_acknowledged)]:
        arguments = [*command(directory, program, tmp_path), topic, f"{topic}-{program}"]
        output = tmp_path / f"{program}.out"
        with Process(arguments, tmp_path / f"{program}.log", environment, output=output) as process:
            wait_until(f"the {program} is done", is_done)
            process.send_signal(signal.SIGTERM)
            process.wait()
            # The proxy keeps the last request of an HTTP consumer open.
            if program == "consumer" and directory not in HTTP_EXAMPLES:
                assert group_state(cluster, f"{topic}-consumer") == "EMPTY"
        printed = [json.loads(line) for line in output.read_text().splitlines() if line.startswith("{")]
        # A queue keeps no order, and repeats a record whose lease ends on a busy machine.
        assert printed == VALUES if program == "consumer" else all(it in printed for it in VALUES)


@pytest.mark.short
@pytest.mark.parametrize("program", ["consumer", "worker"])
@pytest.mark.parametrize("directory", EXAMPLES, ids=example_id)
def test_closed_output_stops_a_program_without_finishing_records(
    directory: Path, program: str, cluster: DevCluster, topic: str, environment: dict[str, str], tmp_path: Path
) -> None:
    produce(cluster, topic)
    if program == "worker":
        cluster.cli("queue", "settings", topic, "share.auto.offset.reset=earliest")
    # The reader of the pipe exits before the program starts.
    closed_output = ["bash", "-c", 'exec > >(:); wait $!; exec "$@"', "bash"]
    arguments = [*closed_output, *command(directory, program, tmp_path), topic, topic]
    with Process(arguments, tmp_path / f"{program}.log", environment) as process:
        assert process.wait() != 0
    if program == "worker":
        totals = get(cluster, f"/v1/queues/{topic}")["totals"]
        assert (totals["acknowledged"], totals["discarded"]) == (0, 0)
    else:
        assert group_state(cluster, topic) == "EMPTY"
        assert not any(it["current_offset"] for it in get(cluster, f"/v1/groups/{topic}/lag")["lags"])


@pytest.mark.short
@pytest.mark.parametrize("directory", HTTP_EXAMPLES, ids=example_id)
def test_consumer_prints_records_with_a_binary_key_and_leaves_when_it_is_killed(
    directory: Path, cluster: DevCluster, topic: str, environment: dict[str, str], tmp_path: Path
) -> None:
    produce(cluster, topic, key=b"\xff")
    with Process([*command(directory, "consumer", tmp_path), topic, topic], tmp_path / "consumer.log", environment) as process:
        process.wait_until("done", lambda: all(json.dumps(it) in process.read_log() for it in VALUES))
    wait_until("the group is empty", lambda: group_state(cluster, topic) == "EMPTY")


@pytest.mark.short
@pytest.mark.parametrize("directory", HTTP_EXAMPLES, ids=example_id)
def test_producer_stores_a_long_line_once(
    directory: Path, cluster: DevCluster, topic: str, lossy_server: str, tmp_path: Path
) -> None:
    line = json.dumps("x" * 200_000) + "\n"
    run(*command(directory, "producer", tmp_path), topic, stdin=line, env={"TRIMARAN_SERVER": lossy_server})
    assert get(cluster, f"/topics/{topic}/partitions/0/offsets")["end_offset"] == 1
