"""The options of the pytest suites that use the chaos test's clients."""

import signal

import pytest

pytest.register_assert_rewrite("chaos.records", "chaos.verdict", "chaos.workloads")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--short", action="store_const", dest="markexpr", const="short", help="run only the tests marked `short`")


def pytest_configure(config: pytest.Config) -> None:
    """Treats SIGTERM like Ctrl-C, so that fixtures stop their servers when the run is cancelled."""
    config.addinivalue_line("markers", "short: also runs in the short form")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
