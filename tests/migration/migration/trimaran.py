"""`TrimaranCluster`: controllers and brokers on loopback, and the state of their mirrors."""

import contextlib
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from chaos.loopback import LoopbackCluster
from chaos.waiting import RECOVERY_SECONDS, Unavailable, retry
from launcher import PortBlock

LATEST_RELEASE = "15b301d898fa47b2e07bebc1c418f9e2da9e3aa4"
# The names of the mirrors in the guide.
MIRROR = "move"
RECOVERY = "recovery"


class TrimaranCluster(LoopbackCluster):
    """A cluster that has mirrors."""

    def wait_for_mirror(self, goal: str, is_reached: Callable[[Any], object], name: str = MIRROR) -> Any:
        """Waits until a mirror's status satisfies a condition, and returns that status."""

        def probe() -> Any:
            self.check_alive()
            if not is_reached(status := self.get(f"/v1/mirrors/{name}")):
                raise Unavailable(f"the status is {status}")
            return status

        return retry(goal, RECOVERY_SECONDS, probe)

    def wait_for_state(self, state: str, name: str = MIRROR) -> Any:
        """Waits until a mirror has topics and is in `state`, and returns its status."""
        return self.wait_for_mirror(f"the state {state}", lambda it: it["topics"] and it["state"] == state, name)

    def wait_until_copied(self, topic: str, end: int, partition: int = 0, name: str = MIRROR) -> None:
        """Waits until a mirror has copied a partition up to at least `end`."""

        def is_copied(status: Any) -> bool:
            partitions = [it for found in status["topics"] if found["name"] == topic for it in found["partitions"]]
            return any(it["partition"] == partition and (it["mirrored_end"] or 0) >= end for it in partitions)

        self.wait_for_mirror(f"the copy of {topic}-{partition} to reach offset {end}", is_copied, name)

    def wait_for_new_cut(self) -> Any:
        """Waits until a consistent failover would keep everything that the source has now, and returns the status."""
        now = time.time() * 1000
        return self.wait_for_mirror("a new cut", lambda it: ((it["failover"] or {}).get("consistent_at") or 0) > now, RECOVERY)


def build_previous(commit: str, *programs: str) -> Path:
    """Returns the directory with the programs of an earlier commit, which the first call compiles."""
    script = Path(__file__).parents[1] / "build-previous"
    return Path(subprocess.check_output([script, commit, *programs], text=True).strip())


def build_latest_release() -> Path:
    """Returns the directory with the programs of the latest release, whose servers are aliases of `trimaran`."""
    return build_previous(LATEST_RELEASE, "trimaran", "trimaran-broker", "trimaran-controller")


@contextlib.contextmanager
def run_trimaran(
    directory: Path, controllers: int = 1, brokers: int = 1, secured: bool = False, programs: Path | None = None
) -> Iterator[TrimaranCluster]:
    """Runs a cluster until the end of the block, and fails if a node panics. `programs` selects another release."""
    with PortBlock() as ports:
        cluster = TrimaranCluster(directory, ports, controllers, brokers, secured)
        if programs:
            for node in cluster.nodes:
                node.install(programs)
        with cluster.running():
            yield cluster
