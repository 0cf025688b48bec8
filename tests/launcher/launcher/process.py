"""`Process`: a server that writes to a log, and can be stopped and started again."""

import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Self

from .errors import EXCERPT_LINES, ClusterError, check_for_panic
from .programs import TIMEOUT_SECONDS

POLL_SECONDS = 0.05


def exit_on_sigterm() -> None:
    """Makes SIGTERM leave the main thread's `with` blocks, so that a cancelled suite cleans up."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(128 + signal.SIGTERM))


class Process:
    """Runs `command` during a `with` block, and appends its output to `log`.

    If `output` is given, standard output goes there instead, so that no line of standard error can interrupt one of its lines.

    The kernel kills the process when the thread that started it ends, so it does not outlive a suite that is killed.
    """

    def __init__(
        self,
        command: Sequence[str | Path],
        log: Path,
        environment: Mapping[str, str] | None = None,
        cwd: Path | None = None,
        output: Path | None = None,
    ) -> None:
        self.name = log.stem
        self.log = log
        # The limit for each wait, in seconds.
        self.timeout: float = TIMEOUT_SECONDS
        self._command = list(command)
        self._environment = environment
        self._cwd = cwd
        self._output = output or log
        self._child: subprocess.Popen[bytes] | None = None

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        if self.is_started:
            self.kill()
        check_for_panic(self.name, self.read_log())

    @property
    def is_started(self) -> bool:
        """Whether the process should exist. A paused process counts as started."""
        return self._child is not None

    @property
    def pid(self) -> int:
        """The id of the started process."""
        assert self._child, f"{self.name} is not started"
        return self._child.pid

    def start(self) -> None:
        """Starts the process without waiting for it to become ready."""
        assert not self._child, f"{self.name} is already started"
        self.log.parent.mkdir(parents=True, exist_ok=True)
        with self.log.open("ab") as log, self._output.open("ab") as output:
            self._child = subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", *self._command],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=log,
                env=self._environment,
                cwd=self._cwd,
                start_new_session=True,
            )

    def check_alive(self) -> None:
        """Raises `ClusterError` if the process has exited by itself."""
        if self._child and self._child.poll() is not None:
            raise self._error(f"exited by itself with status {self._child.returncode}")

    def wait_until(self, state: str, probe: Callable[[], object]) -> None:
        """Waits until `probe` returns a true value instead of a false one or an `OSError`. Fails if the process exits."""
        deadline, cause = time.monotonic() + self.timeout, ""
        while time.monotonic() < deadline:
            self.check_alive()
            try:
                if probe():
                    return
            except OSError as error:
                cause = f" ({error})"
            time.sleep(POLL_SECONDS)
        raise self._error(f"is not {state} after {self.timeout} s{cause}")

    def wait(self, timeout: float | None = None) -> int:
        """Waits for an expected exit, and returns the exit status."""
        assert self._child, f"{self.name} is not started"
        try:
            status = self._child.wait(timeout or self.timeout)
        except subprocess.TimeoutExpired as error:
            raise self._error(f"did not exit within {error.timeout:.0f} s") from error
        self._child = None
        return status

    def send_signal(self, number: signal.Signals) -> None:
        """Signals the process, if it is started."""
        self.check_alive()
        if self._child:
            self._child.send_signal(number)

    def kill(self) -> None:
        """Ends the process and its process group with SIGKILL."""
        assert self._child, f"{self.name} is not started"
        # This also ensures that the process has not been reaped, after which its id could belong to another one.
        self.check_alive()
        os.killpg(self._child.pid, signal.SIGKILL)
        self.wait()

    def terminate(self, timeout: float | None = None) -> None:
        """Shuts the process down with SIGTERM. Raises `ClusterError` unless it exits with status 0."""
        self.send_signal(signal.SIGTERM)
        if status := self.wait(timeout):
            raise self._error(f"exited with status {status} after SIGTERM")

    def anonymous_megabytes(self) -> float:
        """Returns the resident memory of the started process, without the files that it maps."""
        return int(re.findall(r"RssAnon:\s+(\d+)", Path(f"/proc/{self.pid}/status").read_text())[0]) * 1024 / 1e6

    def cpu_seconds(self) -> float:
        """Returns the user and system time of the started process."""
        fields = Path(f"/proc/{self.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def read_log(self) -> str:
        """Returns the output of all runs of the process."""
        return self.log.read_text(errors="replace")

    def log_tail(self) -> str:
        """Returns the path and the last lines of the log."""
        return "\n".join([f"--- {self.log}", *self.read_log().splitlines()[-EXCERPT_LINES:]])

    def _error(self, problem: str) -> ClusterError:
        return ClusterError(f"{self.name} {problem}\n{self.log_tail()}")
