"""Runs the guide's function that follows a topic and renews its token, ten times in one page of Chromium, over HTTP/2."""

import re
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import httpx
import pytest

from launcher import DevCluster, scratch_directory
from support.programs import REPOSITORY, background

pytestmark = pytest.mark.short

# Over HTTP/1.1, a browser opens six streams, and the others wait until one of those ends.
STREAMS = 10


class Site(ThreadingHTTPServer):
    """Serves the page, and the tokens for it."""

    cluster: DevCluster

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.origin = f"http://127.0.0.1:{self.server_port}"
        self.token_ids: list[str] = []

    def call(self, method: str, path: str, body: Any = None) -> httpx.Response:
        login = ("admin", self.cluster.admin_password or "")
        url = self.cluster.urls[0] + path
        return httpx.request(method, url, json=body, auth=login, verify=False, timeout=60, trust_env=False).raise_for_status()

    def issue_token(self) -> bytes:
        response = self.call("POST", "/v1/tokens", {"topic": "orders", "permission": "read"})
        self.token_ids.append(response.json()["id"])
        return response.content

    def page(self) -> bytes:
        (function,) = re.findall(
            r"```js\n(async function follow.*?)```", (REPOSITORY / "docs/build/http.md").read_text(), re.DOTALL
        )
        url = f"{self.cluster.urls[0]}/v1/topics/orders/records"
        calls = [
            f'follow("{url}", (record) => console.log(`stream {number}=${{record.value}};`));' for number in range(STREAMS)
        ]
        return f"<!doctype html><script>{function}{''.join(calls)}</script>".encode()


class Handler(BaseHTTPRequestHandler):
    server: Site

    def do_GET(self) -> None:
        body = self.server.issue_token() if self.path == "/stream-token" else self.server.page()
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()
        self.wfile.write(body)


@pytest.fixture
def site() -> Iterator[Site]:
    with Site() as server, scratch_directory() as directory:
        with DevCluster(
            directory, "--controllers=1", "--brokers=1", "--secure", f"--allow-origin={server.origin}"
        ) as server.cluster:
            threading.Thread(target=server.serve_forever).start()
            yield server
            server.shutdown()


def test_ten_streams_show_each_record_once_while_their_tokens_end(site: Site, tmp_path: Path) -> None:
    site.call("PUT", "/v1/topics/orders", {"partitions": 1})
    options = ["--headless", "--no-sandbox", "--disable-gpu", "--ignore-certificate-errors", "--enable-logging=stderr"]
    offline = ["--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]
    chromium = ["chromium", *options, *offline, "--remote-debugging-port=0", f"--user-data-dir={tmp_path}/profile"]

    def shown() -> list[list[str]]:
        return [re.findall(rf"stream {number}=(\w+);", browser.read_log()) for number in range(STREAMS)]

    def write_and_wait(value: str) -> None:
        site.call("POST", "/v1/topics/orders/records", value)
        browser.wait_until(f"showing {value}", lambda: all(value in values for values in shown()))

    with background(*chromium, site.origin, log=tmp_path / "chromium.log") as browser:
        write_and_wait("first")
        for token_id in list(site.token_ids):
            site.call("DELETE", f"/v1/tokens/{token_id}")
        write_and_wait("second")
        browser.wait_until("renewing all tokens", lambda: len(site.token_ids) >= 2 * STREAMS)
        write_and_wait("third")
    assert shown() == [["first", "second", "third"]] * STREAMS
