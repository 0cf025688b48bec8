"""Sends the same requests to Apache Kafka and to Trimaran, and compares the responses."""

import argparse
import contextlib
import os
import signal
import sys
import time
import traceback
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

from launcher import exit_on_sigterm, scratch_directory

from .cases import Case, ClusterKind, load_cases
from .clusters import Cluster, run_kafka, run_trimaran
from .compare import Difference, Mismatch, documented_apis, load_differences, mismatches, update_differences_page
from .restartable_clusters import start_restartable_pair
from .secure_clusters import connect_secure, run_secure_kafka, run_secure_trimaran
from .session import Session, Step

PARALLEL_CASES = 4
MISMATCHES_SHOWN_MAX = 12
VALUE_WIDTH_MAX = 400


@dataclass
class Outcome:
    """The result of one run of a case on both clusters."""

    steps: list[Step]
    errors: list[str]
    unexpected: list[Mismatch] = field(default_factory=list)
    deliberate: set[str] = field(default_factory=set)

    def passed(self) -> bool:
        return not self.errors and not self.unexpected


@dataclass(frozen=True)
class Pair:
    """A Kafka and a Trimaran cluster with the same configuration."""

    kind: ClusterKind
    # The command-line option that names a running Kafka.
    option: str
    connect: Callable[[str, str], Cluster]
    run_kafka: Callable[[Path], contextlib.AbstractContextManager[str]]
    run_trimaran: Callable[[Path], contextlib.AbstractContextManager[str]]
    # The addresses of clusters that are already running.
    kafka: str | None
    trimaran: str | None

    @contextlib.contextmanager
    def start(self, parent: Path) -> Iterator[tuple[Cluster, Cluster]]:
        folder = parent / self.kind
        with contextlib.ExitStack() as stack:
            kafka = self.connect("Kafka", self.kafka or stack.enter_context(self.run_kafka(folder / "kafka")))
            yield kafka, self.connect("Trimaran", self.trimaran or stack.enter_context(self.run_trimaran(folder / "trimaran")))


def _pairs(options: argparse.Namespace) -> list[Pair]:
    secure = (connect_secure, run_secure_kafka, run_secure_trimaran)
    return [
        Pair(ClusterKind.OPEN, "--kafka", Cluster.connect, run_kafka, run_trimaran, options.kafka, options.trimaran),
        Pair(ClusterKind.SECURE, "--secure-kafka", *secure, options.secure_kafka, None),
    ]


def _serve_kafka(pairs: list[Pair], parent: Path) -> None:
    """Runs the Kafka cluster of each pair until a signal ends the process."""
    with contextlib.ExitStack() as stack:
        arguments = []
        for pair in pairs:
            address = stack.enter_context(pair.run_kafka(parent / pair.kind))
            pair.connect("Kafka", address)
            arguments += [pair.option, address]
        print("Kafka is ready:", *arguments, flush=True)
        signal.pause()


class Runner:
    def __init__(self, kafka: Cluster, trimaran: Cluster, differences: list[Difference], options: argparse.Namespace) -> None:
        self.clusters = (kafka, trimaran)
        self.differences = differences
        self.options = options
        # Kafka serves the telemetry APIs, but advertises them only if it has a plug-in for the metrics.
        unadvertised = dict.fromkeys(["GetTelemetrySubscriptions", "PushTelemetry"], range(1))
        self.kafka_versions = theirs = unadvertised | kafka.api_versions()
        self.served = {
            api: range(max(ours.start, theirs[api].start), min(ours.stop, theirs[api].stop))
            for api, ours in trimaran.api_versions().items()
        }

    def run_all(self, cases: list[Case]) -> list[Outcome]:
        outcomes = [self.run(case) for case in cases if case.exclusive]
        with ThreadPoolExecutor(PARALLEL_CASES) as pool:
            return outcomes + list(pool.map(self.run, [case for case in cases if not case.exclusive]))

    def run(self, case: Case) -> Outcome:
        """Repeats a case that fails, because Kafka propagates metadata and writes transaction markers asynchronously."""
        started = time.monotonic()
        outcomes = [self._attempt(case)]
        while not outcomes[-1].passed() and len(outcomes) < self.options.attempts:
            outcomes.append(self._attempt(case))
        outcome = outcomes[-1]
        verdict = "FAILED" if not outcome.passed() else "ok" if len(outcomes) == 1 else f"ok in attempt {len(outcomes)}"
        lines = [f"{case.name}: {verdict} ({len(outcome.steps)} responses, {time.monotonic() - started:.1f} s)"]
        if self.options.verbose:
            lines += [f"  {number}. {step.title()}: {step.response}" for number, step in enumerate(outcome.steps, 1)]
        print("\n".join(lines + _describe(outcomes[0] if outcome.passed() else outcome, self.options.verbose)), flush=True)
        return outcome

    def _attempt(self, case: Case) -> Outcome:
        prefix, now = "c" + uuid.uuid4().hex[:11], int(time.time() * 1000)
        seed = case.seed + self.options.seed
        sessions = [Session(cluster, self.served, prefix, now, seed) for cluster in self.clusters]
        with ThreadPoolExecutor() as pool:
            traces = list(pool.map(lambda session: _execute(case, session), sessions))
        errors = [f"on {cluster.name}: {trace}" for cluster, trace in zip(self.clusters, traces, strict=True) if trace]
        outcome = Outcome(sessions[0].steps, errors)
        if not outcome.steps and not errors:
            errors.append("the case recorded nothing")
        for mismatch in mismatches(case.name, sessions[0].steps, sessions[1].steps):
            covering = {difference.behaviour for difference in self.differences if difference.covers(mismatch)}
            outcome.deliberate |= covering
            if not covering:
                outcome.unexpected.append(mismatch)
        return outcome


def _execute(case: Case, session: Session) -> str | None:
    try:
        with contextlib.closing(session):
            case.body(session)
    except Exception:  # noqa: BLE001 - any exception fails this case and no other.
        return traceback.format_exc(limit=-4)
    return None


def _describe(outcome: Outcome, verbose: bool) -> list[str]:
    def short(value: object) -> str:
        text = str(value) if not isinstance(value, str) else repr(value)
        return text if len(text) <= VALUE_WIDTH_MAX else text[:VALUE_WIDTH_MAX] + "…"

    shown = outcome.unexpected if verbose else outcome.unexpected[:MISMATCHES_SHOWN_MAX]
    lines, previous = [], 0
    for mismatch in shown:
        if mismatch.step_number != previous:
            previous = mismatch.step_number
            request = "" if mismatch.step.request is None else f": {short(mismatch.step.request)}"
            lines.append(f"  step {previous}, {mismatch.step.title()}{request}")
        lines.append(f"    {mismatch.location}: Kafka {short(mismatch.kafka)}, Trimaran {short(mismatch.trimaran)}")
    if hidden := len(outcome.unexpected) - len(shown):
        lines.append(f"  and {hidden} more mismatches; --verbose shows all")
    return lines + ["  " + error.replace("\n", "\n  ") for error in outcome.errors]


def _suite_problems(runner: Runner, outcomes: list[Outcome], short: bool) -> list[str]:
    """Checks the suite as a whole: it covers every API version, and differences.toml and the docs are current."""
    covered = {(step.api, step.version) for outcome in outcomes for step in outcome.steps}
    problems = []
    for api, versions in runner.served.items():
        if missing := [version for version in versions if (api, version) not in covered]:
            problems.append(f"no case compares {api} in the versions {missing}")
        if missing := [version for version in runner.kafka_versions[api] if version not in versions]:
            problems.append(f"only Kafka serves {api} in the versions {missing}")
    if unequal := documented_apis() ^ set(runner.served):
        problems.append(f"docs/reference/kafka.md and Trimaran disagree on whether these APIs are served: {sorted(unequal)}")
    if update_differences_page(runner.differences):
        problems.append("docs/reference/differences.md was outdated; commit its new version")
    if not short:
        seen = {behaviour for outcome in outcomes for behaviour in outcome.deliberate}
        stale = [entry.behaviour for entry in runner.differences if entry.match and entry.behaviour not in seen]
        problems += [f"differences.toml lists a difference that no case shows: {behaviour}" for behaviour in stale]
    return problems


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="tests/conformance/check", description=__doc__)
    parser.add_argument("filters", nargs="*", metavar="FILTER", help="run only the cases whose names contain one of these")
    parser.add_argument("--short", action="store_true", help="omit slow cases, and run few seeds of random ones")
    parser.add_argument("--seed", type=int, default=0, help="added to the seed of every random case")
    parser.add_argument("--attempts", type=int, default=3, help="how often a case runs before it counts as failed")
    parser.add_argument("--verbose", "-v", action="store_true", help="print Kafka's responses and every mismatch")
    parser.add_argument(
        "--kafka", metavar="HOST:PORT", default=os.environ.get("CONFORMANCE_KAFKA"), help="use this running Kafka"
    )
    parser.add_argument("--trimaran", metavar="HOST:PORT", help="use this running Trimaran")
    parser.add_argument("--secure-kafka", metavar="ADDRESSES", help="use this running Kafka for the secure cases")
    parser.add_argument("--serve-kafka", action="store_true", help="only run Kafka, for use with --kafka and --secure-kafka")
    return parser.parse_args()


def main() -> int:
    options = _parse_arguments()
    exit_on_sigterm()
    cases = [case for case in load_cases() if case.in_short_form or not options.short]
    cases = [case for case in cases if not options.filters or any(text in case.name for text in options.filters)]
    if not cases:
        raise SystemExit(f"no case matches {options.filters}")
    kinds = [kind for kind in ClusterKind if any(case.kind == kind for case in cases)]
    pairs = [pair for pair in _pairs(options) if pair.kind in kinds]
    starters = {ClusterKind.RESTARTABLE: start_restartable_pair, **{pair.kind: pair.start for pair in pairs}}
    with scratch_directory() as folder:
        if options.serve_kafka:
            _serve_kafka(pairs, folder)
        outcomes = []
        for kind in kinds:
            with starters[kind](folder) as (kafka, trimaran):
                runner = Runner(kafka, trimaran, load_differences(), options)
                outcomes += runner.run_all([case for case in cases if case.kind == kind])
    problems = [] if options.filters else _suite_problems(runner, outcomes, options.short)
    print(*problems, f"{sum(len(outcome.steps) for outcome in outcomes)} responses compared", sep="\n")
    failed = sum(not outcome.passed() for outcome in outcomes)
    print(f"conformance: {len(outcomes) - failed} passed, {failed + len(problems)} failed")
    return int(bool(failed or problems))


sys.exit(main())
