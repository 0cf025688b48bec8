"""Runs programs with deadlines, and states what a check expects of their results."""

import contextlib
import json
import os
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

PATIENCE = float(os.environ.get("PATIENCE", 1))
STEP_SECONDS = 30 * PATIENCE

Command = Sequence[str | Path]


class CheckFailed(Exception):
    """The cluster or a client did not behave as the check expects."""


def expect(condition: object, failure: str) -> None:
    if not condition:
        raise CheckFailed(failure)


def wait_until(condition: Callable[[], object], description: str) -> None:
    deadline = time.monotonic() + STEP_SECONDS
    while not condition():
        expect(time.monotonic() < deadline, f"timed out waiting until {description}")
        time.sleep(0.05)


@dataclass(frozen=True)
class Result:
    """The exit code and the output of a program."""

    code: int
    output: str
    errors: str

    def succeeded(self) -> str:
        """Returns the output of a program that must have succeeded."""
        expect(self.code == 0, str(self))
        return self.output

    def failed_with(self, error: str) -> None:
        """Requires that the program exited by itself, with a failure, and printed `error`."""
        expect(self.code > 0 and error in self.output + self.errors, f"expected the error {error!r}, but got {self}")

    def __str__(self) -> str:
        ending = "a timeout" if self.code == -signal.SIGKILL else f"exit code {self.code}"
        text = (self.errors + self.output).strip()
        return f"{ending}: {text if len(text) < 1500 else text[:750] + ' [...] ' + text[-750:]}"


def kill(process: subprocess.Popen[str]) -> None:
    """Kills a process of `started` with its children, unless it has been reaped and its id may be in use again."""
    if process.returncode is None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)


@contextlib.contextmanager
def started(command: Command, environment: Mapping[str, str] | None = None, **options: Any) -> Iterator[subprocess.Popen[str]]:
    """Runs a program until the block ends. Its streams are pipes, unless `options` redirect them."""
    options = dict.fromkeys(["stdin", "stdout", "stderr"], subprocess.PIPE) | options
    variables = {**os.environ, **(environment or {})}
    with subprocess.Popen(command, env=variables, text=True, start_new_session=True, **options) as process:
        try:
            yield process
        finally:
            kill(process)


@contextlib.contextmanager
def deadline(process: subprocess.Popen[str], seconds: float = STEP_SECONDS) -> Iterator[None]:
    """Kills the process if the block takes too long, which ends any read from its pipes."""
    timer = threading.Timer(seconds, kill, [process])
    timer.daemon = True
    timer.start()
    try:
        yield
    finally:
        timer.cancel()


def finish(process: subprocess.Popen[str], stdin: str = "") -> Result:
    with deadline(process):
        output, errors = process.communicate(stdin)
    return Result(process.returncode, output, errors)


def run(command: Command, environment: Mapping[str, str] | None = None, stdin: str = "") -> Result:
    with started(command, environment) as process:
        return finish(process, stdin)


class Jvm:
    """A JVM that runs Kafka's tools and the Java client, one at a time: see Launcher.java."""

    def __init__(self, stack: contextlib.ExitStack, class_path: str, token_url: str) -> None:
        self._command = [
            *("java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", class_path),
            f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={token_url}",
            str(Path(__file__).with_name("Launcher.java")),
        ]
        self._stack = stack
        self._process: subprocess.Popen[str] | None = None

    def start(self) -> subprocess.Popen[str]:
        """Starts the JVM unless it is running, and returns once it accepts requests."""
        if self._process is None:
            process = self._stack.enter_context(started(self._command))
            assert process.stdout
            with deadline(process, 2 * STEP_SECONDS):
                if "ready\n" not in process.stdout:
                    raise CheckFailed(f"the JVM did not start: {finish(process)}")
            self._process = process
        return self._process

    def run(self, main: str, arguments: Command, stdin: str = "", settings: str = "") -> Result:
        process = self.start()
        assert process.stdin and process.stdout
        request = {"main": main, "arguments": [str(it) for it in arguments], "input": stdin, "settings": settings}
        with deadline(process):
            print(json.dumps(request), file=process.stdin, flush=True)
            if line := process.stdout.readline():
                return Result(**json.loads(line))
        # The JVM has ended, so the next request needs another one.
        self._process = None
        return finish(process)
