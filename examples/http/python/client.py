"""The request function that the other programs share."""

import json
import logging
import os
import time
from http.client import HTTPException
from typing import Any, NamedTuple
from urllib.error import HTTPError
from urllib.request import Request, urlopen

SERVER = os.environ.get("TRIMARAN_SERVER", "http://localhost:8082")


class Response(NamedTuple):
    status: int
    body: Any = None


def send(request: Request) -> tuple[int, str]:
    """Returns the status and the body of the response, whatever its status."""
    try:
        response = urlopen(request, timeout=40)
    except HTTPError as error:
        response = error
    with response:
        return response.status, response.read().decode(errors="replace")


def is_retriable(status: int, text: str) -> bool:
    """Returns whether a failed request may succeed later. A proxy's error has no `retriable` field."""
    try:
        return bool(json.loads(text)["retriable"])
    except ValueError, KeyError, TypeError:
        return status >= 500 or status in (408, 429)


def call(
    method: str, path: str, body: Any = None, headers: dict[str, str] | None = None, allow: tuple[int, ...] = ()
) -> Response:
    """Repeats a request until it gets a final response. Raises an error unless that is a success or in `allow`."""
    data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
    request = Request(SERVER + path, data, {"Content-Type": "application/json"} | (headers or {}), method=method)
    delay = 0.1
    while True:
        try:
            status, text = send(request)
        except (OSError, HTTPException) as error:
            text = str(error)
        else:
            if status < 300:
                return Response(status, json.loads(text or "null"))
            if status in allow:
                return Response(status)
            if not is_retriable(status, text):
                raise RuntimeError(f"{method} {path}: {text}")
        logging.warning("retrying %s %s: %s", method, path, text)
        time.sleep(delay)
        delay = min(2 * delay, 5)
