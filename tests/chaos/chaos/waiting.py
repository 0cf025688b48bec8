"""Waiting for a condition with a deadline."""

import os
import time
from collections.abc import Callable

RETRY_SECONDS = 0.2
# A factor for the limits on recovery, HTTP requests and commands. The soak test raises it for its far larger cluster.
PATIENCE_VARIABLE = "TRIMARAN_CHAOS_PATIENCE"
PATIENCE = int(os.environ.get(PATIENCE_VARIABLE, "1"))
# The limit for a start, a clean shutdown or a recovery while no fault is active.
RECOVERY_SECONDS = 90 * PATIENCE


class Unavailable(Exception):
    """A request to the cluster failed, and may succeed later."""


class Violation(Exception):
    """The cluster did something that a correct one never does."""


def retry[Result](goal: str, seconds: float, attempt: Callable[[], Result]) -> Result:
    """Calls `attempt` until it does not raise `Unavailable`. Raises `Violation` if that takes longer than `seconds`."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            return attempt()
        except Unavailable as error:
            if time.monotonic() > deadline:
                raise Violation(f"timed out after {seconds:.0f} s waiting for {goal}: {error}") from error
        time.sleep(RETRY_SECONDS)
