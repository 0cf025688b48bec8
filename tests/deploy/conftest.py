"""Settings that all deployment tests share."""

import signal

import pytest


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--short", action="store_const", dest="markexpr", const="short", help="run only the tests marked `short`")


def pytest_configure(config: pytest.Config) -> None:
    """Treats SIGTERM like Ctrl-C, so that fixtures stop their servers when the run is cancelled."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
