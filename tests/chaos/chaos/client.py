"""What every client of a trial is given."""

import random
import threading
from dataclasses import dataclass

from chaos.cluster import Cluster
from chaos.history import History


@dataclass(frozen=True)
class Client:
    """The context of one client thread. The client returns soon after `stop` is set."""

    cluster: Cluster
    history: History
    rng: random.Random
    stop: threading.Event

    def pause(self, mean_seconds: float) -> bool:
        """Sleeps for a random time. Returns whether the client should continue."""
        return not self.stop.wait(self.rng.uniform(0, 2 * mean_seconds))
