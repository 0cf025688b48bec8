"""Replaces the values that any two clusters choose differently, so that the rest of a response can be compared."""

import hashlib
import time
import uuid
from collections.abc import Collection
from typing import Any

from .errors import error_name
from .wire import ZERO_UUID

# Identifiers that the cluster generates. Each is replaced by its kind and the order of its first appearance, so two
# fields that are equal on one cluster must be equal on the other.
_GENERATED = {
    "ProducerId": "producer",
    "OngoingTxnProducerId": "producer",
    "MemberId": "member",
    "Leader": "member",
    "ClusterId": "cluster",
    "SessionId": "session",
}
# Fields of which only the presence of a value is compared.
_ADDRESSES = {"Host", "Port", "LogDir"}
# Messages are written for people, and clients do not interpret them.
_NOT_COMPARED = {"ErrorMessage", "AcknowledgeErrorMessage", "BatchIndexErrorMessage", "Documentation"}
# The protocol defines an order only for these arrays. All others are sorted.
_ORDERED = {"Records", "Entries", "Headers", "ReplicaNodes", "Replicas", "Synonyms", "RecordErrors"}
# Fields that identify an element of an array. Sorting by them first pairs the same elements of two responses.
_KEYS = (
    *("Name", "Topic", "TopicName", "ResourceName", "GroupId", "TransactionalId", "Key", "ApiKey", "TopicId"),
    *("PartitionIndex", "Partition", "PartitionId", "Index", "NodeId", "BrokerId", "MemberId"),
)
_BYTES_SHOWN_MAX = 200


class Normaliser:
    """Normalises the responses of one case on one cluster."""

    def __init__(self, prefix: str) -> None:
        self._prefix = prefix
        self._aliases: dict[tuple[str, Any], str] = {}
        self._started_ms = int(time.time() * 1000)

    def alias(self, kind: str, value: Any) -> str:
        number = 1 + sum(known == kind for known, _ in self._aliases)
        return self._aliases.setdefault((kind, value), f"<{kind} {number}>")

    def normalise(self, value: Any, ignore: Collection[str], name: str = "", *, assign: bool = True) -> Any:
        """`name` is the field that holds `value`. With `assign=False`, new identifiers do not get an alias yet."""
        if isinstance(value, dict):
            fields = [field for field in value if field not in _NOT_COMPARED and field not in ignore]
            return {field: self.normalise(value[field], ignore, _role(value, field), assign=assign) for field in fields}
        if isinstance(value, set | frozenset) or isinstance(value, list) and name not in _ORDERED:
            value = sorted(value, key=lambda item: _sort_key(self.normalise(item, ignore, name, assign=False)))
        if isinstance(value, list | tuple):
            return [self.normalise(item, ignore, name, assign=assign) for item in value]
        kind = "uuid" if isinstance(value, uuid.UUID) else _GENERATED.get(name)
        if kind and _is_generated(kind, value):
            return self.alias(kind, value) if assign else self._aliases.get((kind, value), f"<{kind}>")
        return self._scalar(name, value)

    def _scalar(self, name: str, value: Any) -> Any:
        if name.endswith("ErrorCode"):
            return error_name(value)
        if name in _ADDRESSES and value not in (None, "", -1, 0):
            return f"<{name.lower()}>"
        if isinstance(value, int) and self._started_ms - 60_000 <= value <= time.time() * 1000 + 60_000:
            return "<current time>"
        if isinstance(value, uuid.UUID):
            return "<no uuid>"
        if isinstance(value, str):
            return value.replace(self._prefix, "*")
        if isinstance(value, bytes) and len(value) > _BYTES_SHOWN_MAX:
            return f"<{len(value)} bytes, SHA-256 {hashlib.sha256(value).hexdigest()[:12]}>"
        return value


def _role(parent: dict[str, Any], field: str) -> str:
    """Renames the fields that share their name with an unrelated one, so that its rule does not apply to them."""
    if field == "Host" and "Principal" in parent:
        return "AclHost"
    if field == "Entries" and "ThrottleTimeMs" in parent:
        return "QuotaEntries"
    return field


def _is_generated(kind: str, value: Any) -> bool:
    if kind == "producer":
        return bool(value >= 0)
    if kind == "member":
        return isinstance(value, str) and value != ""
    return value not in (None, "", 0, ZERO_UUID)


def _sort_key(value: Any) -> tuple[list[tuple[int, str]], str]:
    keys = [value[key] for key in _KEYS if key in value] if isinstance(value, dict) else [value]
    return [(key, "") if isinstance(key, int) else (0, repr(key)) for key in keys], repr(value)
