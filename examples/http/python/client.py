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
    token: str = ""


def call(
    method: str, path: str, body: Any = None, headers: dict[str, str] | None = None, allow: tuple[int, ...] = ()
) -> Response:
    """Repeats a request until it gets a final response. Raises an error unless that is a success or in `allow`."""
    data = None if body is None else json.dumps(body).encode()
    request = Request(SERVER + path, data, {"Content-Type": "application/json"} | (headers or {}), method=method)
    delay = 0.1
    while True:
        try:
            with urlopen(request, timeout=40) as response:
                return Response(
                    response.status, json.loads(response.read() or "null"), response.headers.get("Consumer-Token", "")
                )
        except (OSError, HTTPException) as error:
            if isinstance(error, HTTPError) and error.code < 500 and error.code not in (408, 429):
                if error.code in allow:
                    return Response(error.code)
                raise RuntimeError(f"{method} {path}: {error.read().decode()}") from error
            logging.warning("retrying %s %s: %s", method, path, error)
        time.sleep(delay)
        delay = min(2 * delay, 5)
