"""The part of tests/clients/check about queues: share consumers, Kafka's tools for share groups, and an HTTP worker."""

import sys
import time
import traceback
from collections.abc import Callable, Collection, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from cluster import Cluster
from launcher import CommandError
from secure.processes import CheckFailed

from . import checks
from .checks import CONFLUENT, FRANZ, TOOLS

PROGRAMS = checks.PROGRAMS
# Each check with the programs without which it is skipped. The Java client runs with the libraries of Kafka's tools.
CHECKS: dict[str, tuple[Callable[[Cluster], None], Sequence[str]]] = {
    TOOLS: (checks.kafka_tools, [TOOLS, FRANZ]),
    "kafka-clients 4.4": (checks.java, [TOOLS]),
    FRANZ: (partial(checks.acknowledgement_types, client=FRANZ), [FRANZ]),
    CONFLUENT: (partial(checks.acknowledgement_types, client=CONFLUENT), [CONFLUENT]),
    "HTTP and Kafka workers": (checks.http_and_kafka_workers, [CONFLUENT]),
}


def passes(cluster: Cluster, name: str) -> bool:
    start, failure = time.monotonic(), ""
    try:
        CHECKS[name][0](cluster)
    except (CheckFailed, CommandError) as error:
        failure = str(error)
    except OSError, ValueError, LookupError:
        failure = traceback.format_exc()
    outcome = f"FAILED: {failure}" if failure else "ok"
    print(f"queues: {name} ({time.monotonic() - start:.1f} s): {outcome}\n", end="", flush=True)
    return not failure


def run(cluster: Cluster, installed: Collection[str], wanted: Sequence[str]) -> list[str]:
    """Runs the checks with one of `wanted` in their names, or all of them, and returns those that failed."""
    names = [name for name in CHECKS if not wanted or any(part in name for part in wanted)]
    if not names:
        sys.exit(f"no check has such a name; there are: {'; '.join(CHECKS)}")
    names = [name for name in names if all(program in installed for program in CHECKS[name][1])]
    with ThreadPoolExecutor(3) as workers:
        results = list(workers.map(partial(passes, cluster), names))
    return [f"queues: {name}" for name, passed in zip(names, results, strict=True) if not passed]
