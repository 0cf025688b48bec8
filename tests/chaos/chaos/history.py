"""Records what the clients observe, as the JSON lines that `tests/src/history` defines. Times are in microseconds."""

import itertools
import json
import threading
import time
from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import Any

SECOND = 1_000_000

Json = dict[str, Any]


class Operation(StrEnum):
    """The kinds of operation. Each must succeed before, during and after the faults."""

    KAFKA_PRODUCE = "Kafka produce"
    HTTP_PRODUCE = "HTTP produce"
    COMPACTED_PRODUCE = "compacted produce"
    KAFKA_READ = "Kafka read"
    HTTP_READ = "HTTP read"
    LIST_OFFSETS = "list offsets"
    CLASSIC_COMMIT = "classic group commit"
    CONSUMER_COMMIT = "consumer group commit"
    HTTP_COMMIT = "HTTP group commit"
    TRANSACTION_COMMIT = "transaction commit"
    TRANSACTION_ABORT = "transaction abort"
    HTTP_ACKNOWLEDGE = "HTTP queue acknowledgement"
    KAFKA_ACKNOWLEDGE = "Kafka queue acknowledgement"


@dataclass(frozen=True)
class Sample:
    """The timing of one operation, including its retries."""

    operation: Operation
    invoked: int
    completed: int
    succeeded: bool


class History:
    """The history file and the samples of one trial. All methods are thread-safe."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.samples: list[Sample] = []
        self._file = path.open("w", buffering=1)
        self._lock = threading.Lock()
        self._ids = itertools.count(1)
        self._acked_ends: dict[tuple[str, int], int] = {}
        self._start = time.monotonic_ns()

    def now(self) -> int:
        """Returns the time since the history began."""
        return (time.monotonic_ns() - self._start) // 1000

    def new_id(self) -> int:
        """Returns a number that is higher than every earlier one, for a producer, a consumer or a transaction."""
        with self._lock:
            return next(self._ids)

    def record(self, event_type: str, **fields: object) -> None:
        """Appends an event."""
        line = json.dumps({"type": event_type, **fields}, separators=(",", ":"))
        with self._lock:
            self._file.write(line + "\n")

    def record_produce(self, attempt: Json, outcome: Json) -> None:
        """Appends a produce attempt that has just completed."""
        self.record("produce", **attempt, completed=self.now(), outcome=outcome)
        if "acked" in outcome:
            partition = (attempt["topic"], attempt["partition"])
            with self._lock:
                self._acked_ends[partition] = max(self._acked_ends.get(partition, 0), outcome["acked"] + 1)

    def record_read(self, topic: str, partition: int, start: int, records: list[Json], **fields: object) -> None:
        """Appends a read from offset `start` that has just completed."""
        self.record(
            "read", topic=topic, partition=partition, completed=self.now(), records=records, **{"from": start}, **fields
        )

    def record_offsets(self, event_type: str, offsets: Mapping[int, int], invoked: int, **fields: object) -> None:
        """Appends an offset commit or fetch that has just completed, for each partition. A negative offset means none."""
        completed = self.now()
        for partition, offset in offsets.items():
            stored = offset if offset >= 0 else None
            self.record(event_type, partition=partition, offset=stored, invoked=invoked, completed=completed, **fields)

    def sample(self, operation: Operation, invoked: int, succeeded: bool = True) -> None:
        """Keeps the timing of an operation that has just completed."""
        self.samples.append(Sample(operation, invoked, self.now(), succeeded))

    def acked_end(self, topic: str, partition: int) -> int:
        """Returns the offset after the highest acknowledged record."""
        return self._acked_ends.get((topic, partition), 0)


def payload(value_id: Json) -> Json:
    """Returns the record value that carries an id."""
    return {**value_id, "padding": "x" * 64}


def observed_record(offset: int, key: Any, value: Any) -> Json:
    """Converts a consumed record, whose key and value are parsed JSON. A record with a foreign value gets no id."""
    record: Json = {"offset": offset, "key": key}
    if value is None:
        record["tombstone"] = True
    elif isinstance(value, dict):
        value_id = {"producer": value.get("producer"), "sequence": value.get("sequence")}
        if value == payload(value_id):
            record["value"] = value_id
    return record
