"""The fixtures that pytest finds once the package is installed. Each test gets a new cluster."""

from collections.abc import Iterator

import pytest

from trimaran import Cluster


@pytest.fixture
def trimaran() -> Iterator[Cluster]:
    """A Kafka-compatible cluster with one broker."""
    with Cluster() as cluster:
        yield cluster


@pytest.fixture
def trimaran_cluster() -> Iterator[Cluster]:
    """A Kafka-compatible cluster with three brokers, which the test can kill."""
    with Cluster(brokers=3) as cluster:
        yield cluster
