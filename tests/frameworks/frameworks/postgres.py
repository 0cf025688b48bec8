"""A PostgreSQL server on loopback."""

import contextlib
import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

from launcher import Process

USER = "postgres"


class Postgres:
    """A running server. `variables` select it for `psql`."""

    def __init__(self, address: str) -> None:
        host, port = address.split(":")
        self.variables = {"PGHOST": host, "PGPORT": port, "PGUSER": USER, "PGPASSWORD": "unused", "PGDATABASE": "postgres"}

    def run(self, *command: str) -> subprocess.CompletedProcess[str]:
        """Runs one of PostgreSQL's client programs."""
        return subprocess.run(command, env=os.environ | self.variables, capture_output=True, text=True, timeout=60)

    def execute(self, statement: str) -> None:
        """Runs a statement that must succeed."""
        result = self.run("psql", "--no-psqlrc", "--command", statement)
        assert result.returncode == 0, result.stderr


@contextlib.contextmanager
def run_postgres(address: str, log: Path) -> Iterator[Postgres]:
    """Runs an empty server with logical replication until the end of the block."""
    postgres = Postgres(address)
    # The server refuses to run as root, and its user cannot enter pytest's directories.
    with tempfile.TemporaryDirectory() as data:
        prefix = []
        if os.geteuid() == 0:
            shutil.chown(data, USER, USER)
            prefix = ["setpriv", f"--reuid={USER}", f"--regid={USER}", "--clear-groups", "--pdeathsig=KILL"]
        initdb = [*prefix, "initdb", "--auth=trust", f"--username={USER}", "--no-sync", data]
        subprocess.run(initdb, cwd=data, check=True, capture_output=True)
        host, port = address.split(":")
        command = [*prefix, "postgres", "-D", data, "-h", host, "-p", port, "-k", data, "-c", "wal_level=logical"]
        with Process(command, log, cwd=Path(data)) as server:
            server.wait_until("ready", lambda: postgres.run("pg_isready").returncode == 0)
            try:
                yield postgres
            finally:
                # An immediate shutdown also ends the server's children, which have process groups of their own.
                server.send_signal(signal.SIGQUIT)
                server.wait()
