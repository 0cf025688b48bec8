"""The `case` decorator, and the discovery of the cases in `suites/`."""

import importlib
from collections.abc import Callable
from dataclasses import dataclass
from enum import StrEnum, auto
from pathlib import Path

from .session import Session

Body = Callable[[Session], None]
# How many seeds a random case runs in the short form.
SHORT_SEEDS = 3


class ClusterKind(StrEnum):
    """The pair of clusters on which a case runs."""

    OPEN = auto()
    RESTARTABLE = auto()
    SECURE = auto()


@dataclass(frozen=True)
class Case:
    name: str
    body: Body
    seed: int
    in_short_form: bool
    exclusive: bool
    kind: ClusterKind


_registered: list[Case] = []


def case(
    *, seeds: int = 0, slow: bool = False, exclusive: bool = False, secure: bool = False, restarts: bool = False
) -> Callable[[Body], Body]:
    """Registers a case as `suite.function`.

    `seeds` runs a random case that many times, as `suite.function#seed`. The short form omits `slow` cases. An `exclusive`
    case reads or changes the state of the whole cluster, so no other case runs beside it. A `secure` case runs on the
    clusters that authenticate and enforce ACLs. A case that `restarts` brokers runs on the clusters that allow it, and is
    both slow and exclusive.
    """
    if secure and restarts:
        raise ValueError("the secure clusters cannot restart their broker")
    kind = ClusterKind.SECURE if secure else ClusterKind.RESTARTABLE if restarts else ClusterKind.OPEN
    slow, exclusive = slow or restarts, exclusive or restarts

    def register(body: Body) -> Body:
        name = f"{body.__module__.removeprefix('suites.')}.{body.__name__}"
        for seed in range(seeds or 1):
            in_short_form = not slow and seed < SHORT_SEEDS
            _registered.append(Case(f"{name}#{seed}" if seeds else name, body, seed, in_short_form, exclusive, kind))
        return body

    return register


def load_cases() -> list[Case]:
    for file in sorted((Path(__file__).parent.parent / "suites").glob("*.py")):
        importlib.import_module(f"suites.{file.stem}")
    return _registered
