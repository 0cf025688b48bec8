"""Compares Trimaran with Apache Kafka and NATS JetStream. The data goes to TMPDIR, which needs a real disk with 20 GB free."""

import argparse
import contextlib
import json
import statistics
import sys
from collections import defaultdict

from launcher import exit_on_sigterm, scratch_directory

from . import rows
from .clusters import Cluster, Conditions, Kafka, Nats, Trimaran

SYSTEMS: dict[str, type[Cluster]] = {"trimaran": Trimaran, "kafka": Kafka, "nats": Nats}
SETUPS = {
    "cloud": (
        Conditions(sync_us=2000),
        [rows.latency, rows.steps, rows.delivery, rows.neighbour, rows.transactions, rows.silence, rows.sickness],
    ),
    "distant": (Conditions(sync_us=2000, round_trip_us=1000), [rows.latency]),
    "local": (Conditions(), [rows.latency, rows.throughput, rows.crash]),
    "overload": (Conditions(), [rows.saturation]),
}


def parse_options() -> argparse.Namespace:
    names = sorted({it.__name__ for _, measurements in SETUPS.values() for it in measurements})
    parser = argparse.ArgumentParser(prog="tests/peers/run", description=__doc__)
    parser.add_argument("--systems", nargs="+", choices=SYSTEMS, default=list(SYSTEMS), help="ratios are to the first")
    parser.add_argument("--setups", nargs="+", choices=SETUPS, default=["cloud", "distant", "local"])
    parser.add_argument("--rows", nargs="+", choices=names, default=names)
    parser.add_argument(
        "--seconds", type=float, default=10, help="the length of each load; the overload lasts 60 times as long"
    )
    parser.add_argument("--rounds", type=int, default=1, help="report the median of this many clusters")
    parser.add_argument("--json", action="store_true", help="print the figures of all rounds as JSON instead of a table")
    return parser.parse_args()


def measure(system: str, setup: str, options: argparse.Namespace) -> rows.Rows:
    conditions, measurements = SETUPS[setup]
    measurements = [it for it in measurements if it.__name__ in options.rows]
    if not measurements or (system == "nats" and conditions.sync_us):
        return
    with scratch_directory() as directory, contextlib.ExitStack() as stack:
        print(f"Starting and warming up {system} for the {setup} setup", file=sys.stderr)
        cluster = SYSTEMS[system](stack, directory, conditions)
        cluster.create_topic(rows.TOPIC, {})
        run = rows.Run(cluster, stack.enter_context(contextlib.closing(cluster.writer({}))), options.seconds)
        run.load().at_rate(1000, cluster.warm_up_seconds)
        for measurement in measurements:
            yield from measurement(run)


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
    for setup in options.setups * options.rounds:
        for system in options.systems:
            for row, figures in measure(system, setup, options):
                print(f"  {row}:", "; ".join(f"{name} {short(it)}" for name, it in figures.items()), file=sys.stderr)
                for name, figure in figures.items():
                    results[f"{setup}: {row}: {name}"][system].append(figure)
    if options.json:
        print(json.dumps(results, indent=1))
    else:
        print_table(options.systems, results)


if __name__ == "__main__":
    main()
