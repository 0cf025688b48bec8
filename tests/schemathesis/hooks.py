"""Adapts schemathesis to MessagePack responses, and to the long poll of a queue."""

import re

import msgpack
import schemathesis

RECEIVE_PATH = "/v1/queues/{group}/receive"
WAIT_MS_MAX = 60_000
TOPIC_NAME = re.compile(r"[a-zA-Z0-9._-]{1,249}")


@schemathesis.deserializer("application/msgpack")
def read(_context: object, response: schemathesis.Response) -> object:
    """Decodes a MessagePack response, so that it is checked like one in JSON."""
    return msgpack.unpackb(response.content)


@schemathesis.hook
def before_call(_context: object, case: schemathesis.Case, **_kwargs: object) -> None:
    """Makes a valid receive request read an existing topic without waiting. Invalid values stay."""
    body = case.body
    if case.operation.path != RECEIVE_PATH or not isinstance(body, dict):
        return
    topic, wait_ms = body.get("topic"), body.get("wait_ms")
    if isinstance(topic, str) and TOPIC_NAME.fullmatch(topic):
        body["topic"] = "flights"
    if wait_ms is None or (type(wait_ms) is int and 0 < wait_ms <= WAIT_MS_MAX):
        body["wait_ms"] = 0
