"""Runs each case against Kafka and Trimaran and compares the responses. Suites import what they need from here."""

from .cases import case
from .errors import RETRY_COORDINATOR, RETRY_LEADER, Error, error_codes
from .records import Record, batch
from .sasl import Login
from .session import Session, Topic
from .transport import Connection
from .wire import ZERO_UUID, Message

__all__ = [
    "RETRY_COORDINATOR",
    "RETRY_LEADER",
    "ZERO_UUID",
    "Connection",
    "Error",
    "Login",
    "Message",
    "Record",
    "Session",
    "Topic",
    "batch",
    "case",
    "error_codes",
]
