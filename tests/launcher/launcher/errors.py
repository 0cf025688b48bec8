"""The launcher's errors, and the logs that explain them."""

import contextlib
import re
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

EXCERPT_LINES = 30
PANIC = re.compile("panicked at|has overflowed its stack")


class ClusterError(Exception):
    """A process could not be started, panicked, exited by itself or missed a deadline."""


class CommandError(Exception):
    """The `trimaran` command reported an error or timed out."""


def find_panic(output: str) -> str | None:
    """Returns the first panic in a program's output, with the lines that follow it."""
    if not (match := PANIC.search(output)):
        return None
    start = output.rfind("\n", 0, match.start()) + 1
    return "\n".join(output[start:].splitlines()[:EXCERPT_LINES])


def check_for_panic(name: str, output: str) -> None:
    """Raises `ClusterError` if `output` has a panic. Clients may not notice one, because other nodes take over."""
    if panic := find_panic(output):
        raise ClusterError(f"{name} panicked:\n{panic}")


@contextlib.contextmanager
def scratch_directory() -> Iterator[Path]:
    """Yields a temporary directory, and removes it afterwards unless the block raises `ClusterError`."""
    directory = Path(tempfile.mkdtemp(prefix="trimaran-test-"))
    with contextlib.ExitStack() as removal:
        removal.callback(shutil.rmtree, directory)
        try:
            yield directory
        except ClusterError as error:
            if any(directory.iterdir()):
                removal.pop_all()
                error.add_note(f"The logs and the data remain in {directory}.")
            raise
