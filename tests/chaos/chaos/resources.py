"""Measures what a node holds, and decides whether that levels off."""

import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from statistics import median, quantiles

from chaos import rest
from launcher import Process

# The growth that counts as noise, as an amount plus a share of the earlier level.
TOLERANCES = {"memory (MB)": (8, 0.1), "descriptors": (20, 0.03), "threads": (30, 0.1), "tasks": (40, 0.1)}
SAMPLES_MIN = 12

Usage = Mapping[str, float]


def read_metrics(address: str) -> dict[str, float]:
    """Returns a node's series, by their names with labels. Raises `Unavailable` if it does not respond."""
    lines = rest.request(address, "GET", "/metrics").success().splitlines()
    series = (line.rpartition(" ") for line in lines if line and not line.startswith("#"))
    return {name: float(value) for name, _, value in series}


def measure(process: Process, role: str, metrics: Mapping[str, float]) -> Usage:
    """Returns the current amount of each resource in `TOLERANCES`."""
    return {
        "memory (MB)": process.anonymous_megabytes(),
        "descriptors": len(os.listdir(f"/proc/{process.pid}/fd")),
        "threads": len(os.listdir(f"/proc/{process.pid}/task")),
        "tasks": metrics[f"trimaran_{role}_tasks"],
    }


@dataclass(frozen=True)
class Trend:
    """The level of a resource in each quarter of a run."""

    resource: str
    levels: Sequence[float]

    def is_growing(self, peers: Sequence[Trend] = ()) -> bool:
        """Whether the last quarter is clearly above the first half, also of the `peers` whose role the node can take over."""
        earlier = max(max(trend.levels[:2]) for trend in (self, *peers) if trend.resource == self.resource)
        amount, share = TOLERANCES[self.resource]
        return self.levels[-1] > earlier * (1 + share) + amount

    def __str__(self) -> str:
        return " ".join([self.resource, *(f"{level:.0f}" for level in self.levels)])


def level(resource: str, samples: Sequence[Usage]) -> float:
    """Returns the median, so that peaks do not count. Threads and tasks peak so often that they need the lower quartile."""
    amounts = [sample[resource] for sample in samples]
    return quantiles(amounts)[0] if resource in ("threads", "tasks") else median(amounts)


def trends(samples: Sequence[Usage]) -> list[Trend]:
    """Returns the trend of each resource in at least `SAMPLES_MIN` samples of one process."""
    assert len(samples) >= SAMPLES_MIN
    quarters = [samples[len(samples) * number // 4 : len(samples) * (number + 1) // 4] for number in range(4)]
    return [Trend(name, [level(name, quarter) for quarter in quarters]) for name in TOLERANCES]
