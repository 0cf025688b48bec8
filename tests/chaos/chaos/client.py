"""What every client of a trial is given."""

import random
import threading
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from chaos.history import History


@dataclass(frozen=True)
class Endpoints:
    """The addresses of a cluster, and the settings with which Kafka clients log in to it."""

    bootstrap_servers: str
    http_servers: Sequence[str] = ()
    kafka_login: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class Client:
    """The context of one client thread. The client returns soon after `stop` is set."""

    endpoints: Endpoints
    history: History
    rng: random.Random
    stop: threading.Event

    def pause(self, mean_seconds: float) -> bool:
        """Sleeps for a random time. Returns whether the client should continue."""
        return not self.stop.wait(self.rng.uniform(0, 2 * mean_seconds))
