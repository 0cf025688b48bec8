"""The command line of `tests/chaos/run`."""

import argparse
import random
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from chaos.faults import FAULTS, POWER_CUT

DESCRIPTION = """
Injects faults into three controllers and four brokers while Kafka and HTTP clients use them, and checks what the clients
observed. The programs, including check-history, come from TRIMARAN_BIN_DIR. A seed determines the settings and the schedule of
faults, but not the timing of the processes, so a failure may need several attempts to recur.
"""
EPILOG = """
Each run writes verdict.json, plot.svg, history.jsonl and logs/ to DIR/seed-N, and keeps data/ unless it passes.
Exit status: 0 if every run passed, 1 if a run failed or did too little, 2 for a usage error, 3 if the test cannot run here.
"""
SHORT_FORM = ["--seed=1", "--seconds=40", "--fault-seconds=5"]
DEFAULT_FAULTS = [kind for kind in FAULTS if kind != POWER_CUT]
# These faults restart no node, which would hide a leak.
SOAK_FAULTS = ["pause", "partial-partition", "client-partition", "packet-loss", "slow-disk"]
SOAK_FORM = ["--seconds=1800", "--fault-seconds=4", "--faults", *SOAK_FAULTS]


@dataclass(frozen=True)
class Options:
    """The parsed arguments."""

    seed: int
    seconds: int
    runs: int
    output: Path
    faults: list[str]
    fault_seconds: int
    soak: bool
    remedies: bool

    @property
    def directory(self) -> Path:
        """The directory of the run with `seed`."""
        return self.output / f"{'soak' if self.soak else 'remedies' if self.remedies else 'seed'}-{self.seed}"

    def replay_arguments(self) -> list[str]:
        """Returns the arguments that repeat the run with `seed`."""
        if self.remedies:
            return [f"--seed={self.seed}", "--remedies"]
        arguments = [f"--seed={self.seed}", f"--seconds={self.seconds}", f"--fault-seconds={self.fault_seconds}"]
        if self.soak:
            arguments.append("--soak")
        return arguments if self.faults == DEFAULT_FAULTS else [*arguments, "--faults", *self.faults]


def positive(text: str) -> int:
    """Parses a positive integer."""
    if not text.isdecimal() or int(text) == 0:
        raise argparse.ArgumentTypeError(f"expected a positive integer, not {text!r}")
    return int(text)


def parse(arguments: Sequence[str]) -> Options:
    """Parses the arguments, or exits with status 2."""
    parser = argparse.ArgumentParser("tests/chaos/run", description=DESCRIPTION, epilog=EPILOG)
    add = parser.add_argument
    add("--seed", type=int, default=random.randrange(10**9), metavar="N", help="the seed of the first run (default: random)")
    add("--seconds", type=positive, default=120, metavar="N", help="how long each run injects faults (default: %(default)s)")
    add(
        "--runs",
        type=positive,
        default=1,
        metavar="N",
        help="the number of runs, with consecutive seeds (default: %(default)s)",
    )
    output = Path(__file__).resolve().parents[3] / "target/chaos"
    add("--output", type=lambda it: Path(it).resolve(), default=output, metavar="DIR", help="default: target/chaos")
    add(
        "--faults",
        nargs="+",
        choices=FAULTS,
        default=DEFAULT_FAULTS,
        metavar="KIND",
        help=f"some of: %(choices)s (default: all but {POWER_CUT}, which needs root and loop devices)",
    )
    add(
        "--fault-seconds",
        type=positive,
        default=10,
        metavar="N",
        help="the longest time to hold a fault (default: %(default)s)",
    )
    add("--short", action="store_true", help=f"the form for CI, which changes the defaults to {' '.join(SHORT_FORM)}")
    add = parser.add_mutually_exclusive_group().add_argument
    add("--soak", action="store_true", help=f"the soak test, in DIR/soak-N, with the defaults {' '.join(SOAK_FORM)}")
    add("--remedies", action="store_true", help="disasters, which an operator repairs as `health` advises, in DIR/remedies-N")
    given = parser.parse_args(arguments)
    defaults = SOAK_FORM if given.soak else SHORT_FORM if given.short else []
    values = vars(parser.parse_args([*defaults, *arguments]))
    if given.soak and not set(values["faults"]) <= set(SOAK_FAULTS):
        parser.error(f"the soak test supports only the faults {', '.join(SOAK_FAULTS)}")
    del values["short"]
    return Options(**values)
