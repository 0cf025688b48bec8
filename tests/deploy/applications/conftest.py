"""One cluster for all tests of this package, and a new topic for each."""

import uuid
from collections.abc import Iterator

import pytest

from launcher import DevCluster, scratch_directory


@pytest.fixture(scope="package")
def cluster() -> Iterator[DevCluster]:
    with scratch_directory() as directory, DevCluster(directory, "--controllers=1") as running:
        yield running


@pytest.fixture
def topic(cluster: DevCluster) -> str:
    name = f"orders-{uuid.uuid4().hex[:8]}"
    cluster.cli("topic", "create", name, "--partitions=1")
    return name
