"""JSON requests to the HTTP listener of a node."""

import http.client
import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from chaos.waiting import PATIENCE, Unavailable

TIMEOUT_SECONDS = 3 * PATIENCE


@dataclass(frozen=True)
class Response:
    """A response with any status. `body` is None if it is empty."""

    status: int
    body: Any
    headers: http.client.HTTPMessage

    def success(self) -> Any:
        """Returns the body, or raises `Unavailable` if the status is an error."""
        if self.status >= 300:
            raise Unavailable(f"status {self.status}: {self.body}")
        return self.body


def request(
    server: str,
    method: str,
    path: str,
    body: object = None,
    headers: Mapping[str, str] | None = None,
    timeout: float = TIMEOUT_SECONDS,
) -> Response:
    """Sends a request to `host:port` on a new connection. Raises `Unavailable` if no complete response arrives."""
    connection = http.client.HTTPConnection(server, timeout=timeout)
    try:
        encoded = None if body is None else json.dumps(body).encode()
        connection.request(method, path, encoded, {"Content-Type": "application/json", **(headers or {})})
        response = connection.getresponse()
        content = response.read()
    except (OSError, http.client.HTTPException) as error:
        raise Unavailable(f"no response from {server}: {error!r}") from error
    finally:
        connection.close()
    is_json = content and "json" in response.headers.get("Content-Type", "")
    return Response(response.status, json.loads(content) if is_json else content.decode() or None, response.headers)
