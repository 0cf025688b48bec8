"""Finds the programs under test, and runs the `trimaran` command."""

import os
import shlex
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

from .errors import ClusterError, CommandError, check_for_panic

# Only a hang should reach this limit, even with unoptimised programs on a busy machine.
TIMEOUT_SECONDS = 240


def bin_directory() -> Path:
    """Returns TRIMARAN_BIN_DIR, or else the directory of the Makefile's test build."""
    target = os.environ.get("CARGO_TARGET_DIR") or Path.home() / ".cache/trimaran/target"
    return Path(os.environ.get("TRIMARAN_BIN_DIR") or Path(target) / "debug").resolve()


def program(name: str) -> Path:
    """Returns the path of a program under test. Raises `ClusterError` if it has not been built."""
    path = bin_directory() / name
    if not os.access(path, os.X_OK):
        raise ClusterError(f"cannot find {path}: run `make build-tests`, or set TRIMARAN_BIN_DIR")
    return path


def thread_settings() -> dict[str, str]:
    """Returns the brokers' `num.network.threads`: TRIMARAN_TEST_NETWORK_THREADS, or else four.

    With the product's default, a machine with fewer than four cores would test only the single-threaded runtime. Benchmarks
    select that default with the value `default`.
    """
    threads = os.environ.get("TRIMARAN_TEST_NETWORK_THREADS") or "4"
    return {} if threads == "default" else {"num.network.threads": threads}


def isolated_environment(directory: Path) -> dict[str, str]:
    """Returns the environment without the developer's node settings, servers, credentials, profiles and proxies."""
    inherited = {
        name: value
        for name, value in os.environ.items()
        if not name.startswith(("TRIMARAN_", "KAFKA_", "AWS_")) and not name.lower().endswith("_proxy")
    }
    return inherited | {
        "TRIMARAN_BIN_DIR": str(bin_directory()),
        "TRIMARAN_DEV_BROKER_SETTINGS": " ".join(f"{key}={value}" for key, value in thread_settings().items()),
        "XDG_CONFIG_HOME": str(directory),
    }


def cli(
    directory: Path,
    *arguments: str | Path,
    stdin: str = "",
    variables: Mapping[str, str] | None = None,
    prefix: Sequence[str] = (),
    timeout: float = TIMEOUT_SECONDS,
) -> str:
    """Runs `trimaran` in `directory`, and returns its standard output. Raises `CommandError` if it fails."""
    name = f"`trimaran {shlex.join(map(str, arguments))}`"
    try:
        result = subprocess.run(
            [*prefix, program("trimaran"), *arguments],
            cwd=directory,
            env={**isolated_environment(directory), **(variables or {})},
            input=stdin,
            capture_output=True,
            text=True,
            timeout=timeout,
        )
    except subprocess.TimeoutExpired as error:
        raise CommandError(f"{name} did not finish within {timeout} s") from error
    check_for_panic(name, result.stderr)
    if result.returncode != 0:
        raise CommandError(f"{name} exited with status {result.returncode}: {(result.stdout + result.stderr).strip()}")
    return result.stdout
