"""Settings that all deployment tests share."""

import signal

import pytest


def pytest_configure(config: pytest.Config) -> None:
    """Treats SIGTERM like Ctrl-C, so that fixtures stop their servers when the run is cancelled."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
