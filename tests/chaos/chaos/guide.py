"""Runs the commands of a page of the manual."""

import logging
import re
import shlex
import subprocess
from collections.abc import Mapping
from pathlib import Path
from string import Template

from chaos.loopback import LoopbackCluster
from launcher import CommandError, bin_directory, check_for_panic, cli
from launcher.manual import code_blocks, read_page, sections
from launcher.programs import TIMEOUT_SECONDS, isolated_environment

log = logging.getLogger(__name__)


class Page:
    """A page in docs/operate. `scripts` has the shell commands of each section that has any, by its heading."""

    def __init__(self, name: str) -> None:
        self.text = read_page(f"docs/operate/{name}")
        blocks = {heading: code_blocks(text, "sh") for heading, text in sections(self.text).items()}
        self.scripts = {heading: "".join(found) for heading, found in blocks.items() if found}

    def parse_commands(self, directory: Path, **variables: str) -> None:
        """Raises `CommandError` if a `trimaran` command, in the text or in a script, has an unknown subcommand or option."""
        for command in re.findall(r"`trimaran ([^`]+)`", self.text):
            cli(directory, *command.split(), "--help")
        # A redirection ends the arguments.
        for command in re.findall(r"^trimaran (.+?)(?: > .*)?$", self.text, re.MULTILINE):
            cli(directory, *shlex.split(Template(command).safe_substitute(variables)), "--help")


class Shell:
    """A reader's shell in the directory of `cluster`, which commands without a profile use."""

    def __init__(self, page: Page, cluster: LoopbackCluster, variables: Mapping[str, str] | None = None) -> None:
        self.directory = cluster.directory
        self.environment = {**isolated_environment(self.directory), **(variables or {})}
        self.environment["PATH"] = f"{bin_directory()}:{self.directory}:{self.environment['PATH']}"
        self._page = page
        self._urls = cluster.urls

    def command(self, section: str) -> list[str]:
        """Returns a command line that runs a section, and stops at the first failure."""
        script = self._page.scripts[section]
        # TRIMARAN_SERVER would take precedence over a profile, and a command with neither would use the default address.
        server = [] if script.count("trimaran --profile") == script.count("\n") else [f"TRIMARAN_SERVER={self._urls}"]
        return ["env", *server, "bash", "-euxc", script]

    def run(self, section: str) -> str:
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
