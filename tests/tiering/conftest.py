"""Fixtures that the tiering tests share."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tiering.cluster import Store, TieredCluster, new_store, run_cluster
from tiering.s3 import Bucket
from tiering.servers import azurite, minio, seaweedfs


@pytest.fixture(scope="session", name="seaweedfs")
def seaweedfs_bucket(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Bucket]:
    """The bucket of a server that all tests share, because it starts slowly."""
    with seaweedfs(tmp_path_factory.getbasetemp() / "seaweedfs") as bucket:
        yield bucket


@pytest.fixture(name="minio")
def minio_bucket(tmp_path: Path) -> Iterator[Bucket]:
    """The bucket of a new server."""
    with minio(tmp_path / "minio") as bucket:
        yield bucket


@pytest.fixture(name="azurite")
def azurite_container(tmp_path: Path) -> Iterator[Bucket]:
    """The container of a new server."""
    with azurite(tmp_path / "azurite") as container:
        yield container


@pytest.fixture
def store(request: pytest.FixtureRequest) -> Iterator[Store]:
    """A new prefix in SeaweedFS, or in the server that the test's indirect parameter names."""
    with new_store(request.getfixturevalue(getattr(request, "param", "seaweedfs"))) as running:
        yield running


@pytest.fixture
def cluster(tmp_path: Path, store: Store) -> Iterator[TieredCluster]:
    """A new cluster with one broker."""
    with run_cluster(tmp_path / "cluster", store) as running:
        yield running
