"""Runs the commands of docs/operate/mirroring.md."""

import logging
import re
import subprocess
from collections.abc import Mapping
from enum import StrEnum
from pathlib import Path

from launcher import CommandError, bin_directory, check_for_panic
from launcher.programs import TIMEOUT_SECONDS, isolated_environment

from migration.trimaran import TrimaranCluster

PAGE = (Path(__file__).resolve().parents[3] / "docs/operate/mirroring.md").read_text()

log = logging.getLogger(__name__)


class Section(StrEnum):
    """The headings of the sections that have commands."""

    CHECK = "Check the source"
    CREATE = "Create a mirror"
    VERIFY = "Watch and verify"
    CUT_OVER = "Cut over"
    FINISH = "Find forgotten producers"
    ACCEPT_LOSS = "Resume a stopped partition"
    COPY_AGAIN = "Copy a topic again"
    ABANDON = "Go back before the promotion"
    MIRROR_MAKER = "Go back to Kafka after the promotion"
    STANDBY = "Keep a standby"
    FAIL_OVER = "Fail over"
    REVERSE = "Reverse"
    FAIL_BACK = "Fail back"


def scripts() -> dict[str, str]:
    """Returns the shell commands of each section that has any, by its heading."""
    sections = (text.partition("\n") for text in re.split(r"^#+ ", PAGE, flags=re.MULTILINE))
    blocks = {heading: re.findall(r"^```sh\n(.*?)^```", text, re.MULTILINE | re.DOTALL) for heading, _, text in sections}
    return {heading: "".join(found) for heading, found in blocks.items() if found}


class Guide:
    """A reader's shell in the directory of `cluster`, which commands without a profile use. `variables` name other clusters."""

    def __init__(self, cluster: TrimaranCluster, variables: Mapping[str, str] | None = None) -> None:
        self.directory = cluster.directory
        self.environment = {**isolated_environment(self.directory), **(variables or {})}
        self.environment["PATH"] = f"{bin_directory()}:{self.directory}:{self.environment['PATH']}"
        self._urls = cluster.urls

    def command(self, section: Section) -> list[str]:
        """Returns a command line that runs a section, and stops at the first failure."""
        script = scripts()[section]
        # TRIMARAN_SERVER would take precedence over a profile, and a command with neither would use the default address.
        server = [] if script.count("trimaran --profile") == script.count("\n") else [f"TRIMARAN_SERVER={self._urls}"]
        return ["env", *server, "bash", "-euxc", script]

    def run(self, section: Section) -> str:
        """Runs a section, and returns its output. Raises `CommandError` if a command fails."""
        result = subprocess.run(
            self.command(section),
            cwd=self.directory,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=TIMEOUT_SECONDS,
        )
        log.info("%s:\n%s", section, result.stdout)
        check_for_panic(section, result.stdout)
        if result.returncode != 0:
            raise CommandError(f"a command of the section '{section}' exited with status {result.returncode}:\n{result.stdout}")
        return result.stdout
