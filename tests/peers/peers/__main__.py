"""Compares Trimaran with Apache Kafka. The data goes to TMPDIR, which needs a real disk with 20 GB free."""

import argparse
import contextlib
import dataclasses
import json
import statistics
import sys
from collections import defaultdict
from collections.abc import Callable

from launcher import exit_on_sigterm, scratch_directory

from . import rows, tools
from .clusters import Cluster, Kafka, Trimaran, TrimaranOnFourThreads

SYSTEMS: dict[str, type[Cluster]] = {"trimaran": Trimaran, "four-threads": TrimaranOnFourThreads, "kafka": Kafka}
Measurement = Callable[[rows.Run], rows.Rows]
FAULTS: list[Measurement] = [rows.silence, rows.sickness, rows.crash]
CLOUD_SYNC_US = 2000
# The delay that each setup adds to a sync, and its measurements.
SETUPS: dict[str, tuple[int, list[Measurement]]] = {
    "defaults": (0, [tools.saturated, tools.steady_rates]),
    "synced": (0, [tools.synced]),
    "cloud": (CLOUD_SYNC_US, [tools.steady_rates, rows.lone_records, rows.steps, rows.delivery, rows.transactions, *FAULTS]),
    "sick": (CLOUD_SYNC_US, [rows.recovery]),
    "overload": (0, [rows.saturation]),
}
# The setups that share a cluster, and so its warm-up.
CLUSTERS = [["defaults", "synced", "cloud"], ["sick"], ["overload"]]
COMPILER_SHARE_MAX = 0.1


def parse_options() -> argparse.Namespace:
    names = sorted({it.__name__ for _, measurements in SETUPS.values() for it in measurements})
    parser = argparse.ArgumentParser(prog="tests/peers/run", description=__doc__)
    parser.add_argument("--systems", nargs="+", choices=SYSTEMS, default=["kafka", "trimaran"], help="ratios are to the first")
    parser.add_argument("--setups", nargs="+", choices=SETUPS, default=CLUSTERS[0])
    parser.add_argument("--rows", nargs="+", choices=names, default=names)
    parser.add_argument(
        "--seconds", type=float, default=10, help="scales all loads; the shortest take this long, and the overload 60 times"
    )
    parser.add_argument("--rounds", type=int, default=1, help="report the median of this many clusters")
    parser.add_argument("--json", action="store_true", help="print the figures of all rounds as JSON instead of a table")
    return parser.parse_args()


def warm_up(run: rows.Run, measurements: list[Measurement]) -> None:
    """Kafka first runs every load unmeasured. Saturation starves its compilers, so they then get to finish."""
    cluster = run.cluster
    run.load().at_rate(1000, 3)
    if isinstance(cluster, Kafka):
        for measurement in dict.fromkeys(measurements):
            if measurement not in FAULTS:
                list(measurement(dataclasses.replace(run, seconds=run.seconds / 2)))
        while compiler_share(run, cluster) > COMPILER_SHARE_MAX:
            pass


def compiler_share(run: rows.Run, cluster: Kafka) -> float:
    """Returns the compilers' share of the CPU time under a light load."""
    compilers, total = cluster.compiler_seconds(), cluster.cpu_seconds()
    run.load().at_rate(100, 5)
    share = (cluster.compiler_seconds() - compilers) / (cluster.cpu_seconds() - total)
    print(f"  The compilers use {share:.0%} of Kafka's CPU time", file=sys.stderr)
    return share


def measure(system: str, setups: list[str], options: argparse.Namespace) -> rows.Rows:
    plan = [
        (setup, SETUPS[setup][0], measurement)
        for setup in setups
        for measurement in SETUPS[setup][1]
        if setup in options.setups and measurement.__name__ in options.rows
    ]
    if not plan:
        return
    with scratch_directory() as directory, contextlib.ExitStack() as stack:
        print(f"Starting and warming up {system}", file=sys.stderr)
        cluster = SYSTEMS[system](stack, directory)
        cluster.create_topic(rows.TOPIC, {})
        writer = stack.enter_context(contextlib.closing(cluster.writer({})))
        run = rows.Run(cluster, writer, options.seconds)
        warm_up(run, [measurement for _, _, measurement in plan])
        for setup, sync_us, measurement in plan:
            cluster.change_disks(sync_us)
            for row, figures in measurement(run):
                yield f"{setup}: {row}", figures


def short(figure: float) -> str:
    return f"{figure:,.0f}" if figure >= 100 else f"{figure:.3g}"


def print_table(systems: list[str], results: dict[str, dict[str, list[float]]]) -> None:
    line = ("{:<68}" + "{:>20}" * len(systems)).format
    print(line("", *systems))
    for row, rounds in results.items():
        medians = {system: statistics.median(figures) for system, figures in rounds.items()}
        cells = {system: short(median) for system, median in medians.items()}
        if first := medians.pop(systems[0], None):
            cells |= {system: f"{cells[system]} (×{median / first:.2f})" for system, median in medians.items()}
        print(line(row, *(cells.get(system, "") for system in systems)))


def main() -> None:
    exit_on_sigterm()
    options = parse_options()
    results: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
    for setups in CLUSTERS * options.rounds:
        for system in options.systems:
            for row, figures in measure(system, setups, options):
                print(f"  {row}:", "; ".join(f"{name} {short(it)}" for name, it in figures.items()), file=sys.stderr)
                for name, figure in figures.items():
                    results[f"{row}: {name}"][system].append(figure)
    if options.json:
        print(json.dumps(results, indent=1))
    else:
        print_table(options.systems, results)


if __name__ == "__main__":
    main()
