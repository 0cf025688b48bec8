"""Fixtures that all migration tests share."""

from collections.abc import Iterator
from pathlib import Path

import pytest

pytest.register_assert_rewrite("migration")

from migration.trimaran import TrimaranCluster, run_trimaran  # noqa: E402


@pytest.fixture
def trimaran(tmp_path: Path) -> Iterator[TrimaranCluster]:
    """A new cluster with one broker."""
    with run_trimaran(tmp_path / "trimaran") as cluster:
        yield cluster
