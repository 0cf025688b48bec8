"""Runs each program in examples/. Those for HTTP lose the first response to every kind of request."""

import json
import os
import signal
import sys
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import httpx
import pytest
from launcher import DevCluster, Process

from containers.downloads import java_libraries
from support.programs import REPOSITORY, run
from support.wait import wait_until

# A linter may leave a hidden cache beside the examples.
EXAMPLES = sorted(REPOSITORY.glob("examples/[!.]*/*/"))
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


@pytest.mark.short
@pytest.mark.parametrize("directory", EXAMPLES, ids=lambda it: f"{it.parent.name}-{it.name}")
def test_examples_store_each_record_once_and_process_all(
    directory: Path, cluster: DevCluster, topic: str, lossy_server: str, tmp_path: Path
) -> None:
    def get(path: str) -> Any:
        response = httpx.get(cluster.urls[0] + path, timeout=60, trust_env=False)
        assert response.is_success, response.text
        return response.json()

    def is_committed() -> bool:
        return [it["current_offset"] for it in get(f"/v1/groups/{topic}-consumer/lag")["lags"]] == [len(VALUES)]

    def is_acknowledged() -> bool:
        return bool(get(f"/v1/queues/{topic}-worker")["totals"]["acknowledged"] == len(VALUES))

    group_path = f"/v3/clusters/{get('/v3/clusters')['data'][0]['cluster_id']}/consumer-groups/{topic}-consumer"
    environment = os.environ | {"TRIMARAN_SERVER": lossy_server, "BOOTSTRAP_SERVERS": cluster.bootstrap_servers}
    run(
        *command(directory, "producer", tmp_path), topic, stdin="".join(f"{json.dumps(it)}\n" for it in VALUES), env=environment
    )
    assert get(f"/topics/{topic}/partitions/0/offsets")["end_offset"] == len(VALUES)

    cluster.cli(
        "queue", "settings", f"{topic}-worker", "share.auto.offset.reset=earliest", "share.record.lock.duration.ms=3000"
    )
    for program, is_done in [("consumer", is_committed), ("worker", is_acknowledged)]:
        arguments = [*command(directory, program, tmp_path), topic, f"{topic}-{program}"]
        with Process(arguments, tmp_path / f"{program}.log", environment) as process:
            wait_until(f"the {program} is done", is_done)
            process.send_signal(signal.SIGTERM)
            process.wait()
            if program == "consumer":
                assert get(group_path)["state"] == "EMPTY"
            printed = [json.loads(line) for line in process.read_log().splitlines() if line.startswith("{")]
        # A queue keeps no order, and repeats a record whose lease ends on a busy machine.
        assert printed == VALUES if program == "consumer" else all(it in printed for it in VALUES)
