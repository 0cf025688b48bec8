"""Waits for a state instead of sleeping."""

import time
from collections.abc import Callable


def wait_until[T](description: str, probe: Callable[[], T | None], timeout: float = 120) -> T:
    """Calls `probe` until it returns a true value, and returns that value.

    An OSError or AssertionError from the probe means "not yet". The last one is reported after `timeout` seconds.
    """
    deadline = time.monotonic() + timeout
    while True:
        try:
            value = probe()
            if value:
                return value
            last = repr(value)
        except (OSError, AssertionError) as error:
            last = str(error)
        if time.monotonic() > deadline:
            raise AssertionError(f"timed out after {timeout} s waiting until {description}; last result: {last}")
        time.sleep(0.2)
