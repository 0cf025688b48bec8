"""Finds the mismatches between two recordings, and matches them with the deliberate differences."""

import re
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

from .session import Step
from .wire import api_keys

DIFFERENCES = Path(__file__).parent.parent / "differences.toml"
CLIENT_DOCS = Path(__file__).parents[3] / "docs/reference/kafka.md"
DIFFERENCES_PAGE = Path(__file__).parents[3] / "docs/reference/differences.md"
ABSENT = "<absent>"


@dataclass(frozen=True)
class Mismatch:
    case: str
    step_number: int
    step: Step
    # The path of the field without array indexes, such as `Topics.Partitions.ErrorCode`, and the path with them.
    field: str
    location: str
    kafka: Any
    trimaran: Any


@dataclass(frozen=True)
class Difference:
    """An entry of differences.toml, which explains the keys."""

    subject: str
    behaviour: str
    reason: str
    match: list[dict[str, str]]

    def covers(self, mismatch: Mismatch) -> bool:
        actual = {
            "case": mismatch.case,
            "api": mismatch.step.api,
            "label": mismatch.step.label,
            "field": mismatch.field,
            "kafka": str(mismatch.kafka),
            "trimaran": str(mismatch.trimaran),
        }
        return any(all(fnmatchcase(actual[key], pattern) for key, pattern in rule.items()) for rule in self.match)

    def docs_row(self) -> str:
        return f"| {self.behaviour} | {self.reason} |"


def load_differences() -> list[Difference]:
    return [Difference(**entry) for entry in tomllib.loads(DIFFERENCES.read_text()).get("difference", [])]


def update_differences_page(differences: list[Difference]) -> bool:
    """Generates the page that lists the differences, and returns whether it was outdated."""
    page = "# Differences from Kafka\n\nThis page is generated from the list of deliberate differences with which\n"
    page += "[the conformance suite](../../tests/conformance/README.md) compares Trimaran and Apache Kafka 4.4. Start with\n"
    page += "[those that matter most](../build/kafka.md#differences-from-kafka).\n"
    for subject in dict.fromkeys(it.subject for it in differences):
        page += f"\n## {subject}\n\n| behaviour | reason |\n|---|---|\n"
        page += "".join(f"{it.docs_row()}\n" for it in differences if it.subject == subject)
    is_outdated = DIFFERENCES_PAGE.read_text() != page
    if is_outdated:
        DIFFERENCES_PAGE.write_text(page)
    return is_outdated


def documented_apis() -> set[str]:
    """The APIs that docs/reference/kafka.md lists as served."""
    table = next(block for block in CLIENT_DOCS.read_text().split("\n\n") if block.startswith("| subject | APIs |"))
    return set(re.findall(r"\w+", table)) & set(api_keys())


def mismatches(case: str, kafka: list[Step], trimaran: list[Step]) -> Iterator[Mismatch]:
    """Compares step by step, and stops where the two runs took different paths."""
    for number, (expected, actual) in enumerate(zip(kafka, trimaran, strict=False), 1):
        if expected.title() != actual.title():
            yield Mismatch(case, number, expected, "<step>", "<step>", expected.title(), actual.title())
            return
        for path, left, right in _unequal(expected.response, actual.response, ()):
            field = ".".join(part for part in path if isinstance(part, str))
            yield Mismatch(case, number, expected, field, ".".join(map(str, path)), left, right)
    if len(kafka) != len(trimaran):
        common = min(len(kafka), len(trimaran))
        extra = max(kafka, trimaran, key=len)[common]
        yield Mismatch(case, common + 1, extra, "<steps>", "<steps>", len(kafka), len(trimaran))


def _unequal(left: Any, right: Any, path: tuple[str | int, ...]) -> Iterator[tuple[tuple[str | int, ...], Any, Any]]:
    if isinstance(left, dict) and isinstance(right, dict) and ("ConnectionClosed" in left) == ("ConnectionClosed" in right):
        for name in {**left, **right}:
            yield from _unequal(left.get(name, ABSENT), right.get(name, ABSENT), (*path, str(name)))
    elif isinstance(left, list) and isinstance(right, list) and len(left) == len(right):
        for index, pair in enumerate(zip(left, right, strict=True)):
            yield from _unequal(*pair, (*path, index))
    elif left != right:
        yield path, left, right
