"""Decides whether a trial has passed."""

import json
import subprocess
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path

from chaos.faults import Injection
from chaos.history import History, Json, Operation, Sample
from launcher import find_panic, program

MIN_OPERATIONS_PER_SECOND = 50
MAX_SECONDS_PER_FAULT = 40


@dataclass
class Verdict:
    """The result of a trial. A trial without failures is invalid if it did too little to prove anything."""

    seed: int
    seconds: int
    replay: str
    failures: list[str] = field(default_factory=list)
    shortfalls: list[str] = field(default_factory=list)
    # The operations that succeeded while faults were being injected.
    operations: dict[str, int] = field(default_factory=dict)
    faults: list[Injection] = field(default_factory=list)
    checker: Json = field(default_factory=dict)
    # Lines that are printed whatever the result.
    measurements: list[str] = field(default_factory=list)

    @property
    def result(self) -> str:
        """`passed`, `failed` or `invalid`."""
        return "failed" if self.failures else "invalid" if self.shortfalls else "passed"

    def add_fault(self, kind: str, description: str) -> None:
        """Adds a fault of a trial that has no history."""
        self.faults.append(Injection(kind, description, start=0, end=0))

    def check_history(self, history: Path) -> None:
        """Adds the anomalies that `check-history` finds."""
        result = subprocess.run([program("check-history"), "--json", history], capture_output=True, text=True)
        if result.returncode not in (0, 1):
            self.failures.append(f"check-history exited with status {result.returncode}: {result.stderr.strip()}")
            return
        self.checker = json.loads(result.stdout)
        self.failures += [f"{it['check']}: {it['subject']}: {it['evidence']}" for it in self.checker["anomalies"]]
        if result.returncode == 1 and not self.checker["anomalies"]:
            self.failures.append("check-history rejected the history without naming an anomaly")

    def check_logs(self, logs: Iterable[Path]) -> None:
        """Adds the first panic in each log."""
        for log in logs:
            if panic := find_panic(log.read_text(errors="replace")):
                self.failures.append(f"{log.name}: {panic}")

    def check_coverage(self, samples: Sequence[Sample]) -> None:
        """Requires enough faults, and enough operations between the start of the first and the end of the last."""
        if len(self.faults) < (required := max(self.seconds // MAX_SECONDS_PER_FAULT, 1)):
            self.shortfalls.append(f"only {len(self.faults)} of the required {required} faults were injected")
        if not self.faults:
            return
        start, end = self.faults[0].start, max(fault.end for fault in self.faults)
        counts = Counter(sample.operation for sample in samples if sample.succeeded and start <= sample.invoked <= end)
        self.operations = {operation.value: counts[operation] for operation in Operation}
        self.shortfalls += [f"no {name} succeeded between the faults" for name, count in self.operations.items() if not count]
        if counts.total() < (required := self.seconds * MIN_OPERATIONS_PER_SECOND):
            self.shortfalls.append(f"only {counts.total()} of the required {required} operations succeeded")

    def summary(self) -> str:
        """Returns the result and the counts, in one line."""
        return f"seed {self.seed} {self.result}: {sum(self.operations.values())} operations, {len(self.faults)} faults"

    def write(self, path: Path) -> None:
        """Writes the verdict as JSON."""
        path.write_text(json.dumps({"result": self.result, "summary": self.summary(), **asdict(self)}, indent=2) + "\n")


def anomalies(history: History) -> list[Json]:
    """Returns what `check-history` finds."""
    verdict = Verdict(seed=0, seconds=0, replay="")
    verdict.check_history(history.path)
    found: list[Json] = verdict.checker.get("anomalies", [])
    assert len(found) == len(verdict.failures), verdict.failures
    return found
