"""Settings and fixtures that all migration tests share."""

import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

pytest.register_assert_rewrite("migration")

from migration.trimaran import TrimaranCluster, run_trimaran  # noqa: E402


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--short", action="store_const", dest="markexpr", const="short", help="run only the tests marked `short`")


def pytest_configure(config: pytest.Config) -> None:
    """Treats SIGTERM like Ctrl-C, so that fixtures stop their servers when the run is cancelled."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)


@pytest.fixture
def trimaran(tmp_path: Path) -> Iterator[TrimaranCluster]:
    """A new cluster with one broker."""
    with run_trimaran(tmp_path / "trimaran") as cluster:
        yield cluster
