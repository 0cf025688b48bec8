from collections.abc import Iterator
from pathlib import Path

import pytest

from chaos.loopback import LoopbackCluster
from launcher import PortBlock


@pytest.fixture
def ports() -> Iterator[PortBlock]:
    with PortBlock() as block:
        yield block


@pytest.fixture
def cluster(tmp_path: Path, ports: PortBlock) -> Iterator[LoopbackCluster]:
    # Iceberg's sink relies on the automatic creation of its control topic, which is the default.
    cluster = LoopbackCluster(tmp_path, ports, 1, 3, secured=False, settings={"auto.create.topics.enable": "true"})
    with cluster.running():
        yield cluster
