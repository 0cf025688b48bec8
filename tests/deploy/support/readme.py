"""Runs the first steps of the README with an installed program."""

from pathlib import Path

from launcher.manual import code_blocks, read_page
from support.network import Network
from support.programs import background, run
from support.wait import wait_until


def run_three_steps(programs: Path, directory: Path) -> None:
    """Runs the steps in `directory`, on a network of their own, with only `programs` and the system's tools on PATH."""
    start, use, inspect = code_blocks(read_page("README.md"), "sh")[:3]
    path = f"PATH={programs}:/usr/bin:/bin"
    log = directory / "dev.log"
    with Network(directory) as network:
        shell = network.gateway.command("env", "-i", path, "sh", "-ec", cwd=directory)
        with background(*shell, f"exec {start}", log=log):
            wait_until("the cluster is ready", lambda: "Ready in" in log.read_text())
            assert "hello" in run(*shell, use)
            assert "greetings" in run(*shell, inspect)
