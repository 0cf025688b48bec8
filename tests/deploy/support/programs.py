"""Runs Trimaran's programs and other tools."""

import contextlib
import os
import shlex
import subprocess
from collections.abc import Iterator, Mapping
from pathlib import Path

from launcher import Process

REPOSITORY = Path(__file__).resolve().parents[3]


def run(
    *command: str | Path,
    stdin: str = "",
    env: Mapping[str, str] | None = None,
    cwd: Path | None = None,
    timeout: float = 180,
) -> str:
    """Runs a command that must succeed, and returns its standard output. `env` is added to the environment."""
    environment = {**os.environ, **(env or {})}
    result = subprocess.run(command, input=stdin, env=environment, cwd=cwd, timeout=timeout, capture_output=True, text=True)
    assert result.returncode == 0, (
        f"`{shlex.join(map(str, command))}` exited with status {result.returncode}:\n{result.stdout}{result.stderr}"
    )
    return result.stdout


@contextlib.contextmanager
def background(*command: str | Path, log: Path) -> Iterator[Process]:
    """Runs a command during the block, and then prints the end of its log, which pytest shows for a failed test."""
    with Process(command, log) as process:
        try:
            yield process
        finally:
            print(process.log_tail())
