"""Finds and runs Trimaran's programs and other tools."""

import contextlib
import os
import shlex
import signal
import subprocess
from collections.abc import Iterator, Mapping
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[3]


def program(name: str) -> Path:
    """Returns the path of one of Trimaran's programs in TRIMARAN_BIN_DIR."""
    path = Path(os.environ["TRIMARAN_BIN_DIR"]) / name
    assert path.is_file(), f"{path} does not exist: run `make build`, or set TRIMARAN_BIN_DIR"
    return path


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
def background(
    *command: str | Path, log: Path, env: Mapping[str, str] | None = None, cwd: Path | None = None
) -> Iterator[subprocess.Popen[bytes]]:
    """Runs a command for the duration of the block, and appends its output to `log`.

    On leaving the block, it kills the command's process group and prints the end of the log, which pytest shows for a
    failed test.
    """
    environment = {**os.environ, **(env or {})}
    with log.open("ab") as output:
        process = subprocess.Popen(
            command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=environment, cwd=cwd, start_new_session=True
        )
    try:
        yield process
    finally:
        # Once a process has been waited for, its id may belong to another one.
        if process.returncode is None:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()
        print(f"--- {log}", *log.read_text(errors="replace").splitlines()[-30:], sep="\n")
