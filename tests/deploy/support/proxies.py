"""Runs nginx or HAProxy in front of a cluster."""

import contextlib
import re
from collections.abc import Iterator
from pathlib import Path

from launcher import DevCluster, PortBlock
from support.programs import REPOSITORY, background, run

DEFAULTS = {
    "nginx": """
        upstream trimaran { server broker-1:8082; server broker-2:8082; server broker-3:8082; }
        server { listen 443; location / { proxy_pass http://trimaran; } }
    """,
    "haproxy": """
        listen trimaran
            mode http
            bind :443
            server 1 broker-1:8082
            server 2 broker-2:8082
            server 3 broker-3:8082
""",
}


@contextlib.contextmanager
def run_proxy(kind: str, cluster: DevCluster, directory: Path) -> Iterator[tuple[str, Path]]:
    """Yields the URL and the certificate. `kind` is a key of `DEFAULTS` or a file in deploy/proxy. Logs go to `directory`."""
    certificate, file = directory / "proxy.pem", directory / "proxy.conf"
    subject = ["-subj", "/CN=proxy", "-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"]
    certificate.write_text(run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", "-", *subject))
    with PortBlock() as block:
        address = f"127.0.0.1:{block.ports.start}"
        text = DEFAULTS.get(kind) or (REPOSITORY / "deploy/proxy" / kind).read_text()
        text = re.sub(r":?\b443\b", address, text).replace("/etc/ssl/private/trimaran.pem", str(certificate))
        for name, broker in cluster.addresses("broker").items():
            text = text.replace(f"{name}:8082", broker)
        command = ["haproxy", "-db", "-n", "100", "-f", str(file)]
        if kind.startswith("nginx"):
            paths = " ".join(f"{it}_temp_path {it};" for it in ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"])
            text = f"daemon off; master_process off; pid pid; events {{}} http {{ access_log off; {paths}\n{text} }}"
            command = ["nginx", "-p", str(directory), "-e", "stderr", "-c", str(file)]
        file.write_text(text.replace("/var/log/nginx", str(directory)))
        url = f"http://{address}" if kind in DEFAULTS else f"https://{address}/kafka"
        with background(*command, log=directory / "proxy.log") as process:
            process.wait_until("listening", lambda: run("ss", "-Htln", "src", address))
            yield url, certificate
