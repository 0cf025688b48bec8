"""`Bucket`: a minimal S3 client, with which the tests inspect and damage objects."""

import hashlib
import hmac
import http.client
import time
from collections.abc import Mapping
from contextlib import closing
from dataclasses import dataclass
from urllib.parse import quote, urlencode
from xml.etree import ElementTree

from chaos.waiting import RECOVERY_SECONDS

BUCKET = "trimaran"
REGION = "us-east-1"
ACCESS_KEY, SECRET_KEY = "tiering-test", "secret-of-the-tiering-test"


@dataclass(frozen=True)
class Bucket:
    """The bucket of the server at `address`, which is a `host:port`. All methods raise `OSError` if a request fails."""

    address: str

    def create(self) -> None:
        """Creates the bucket."""
        self._request("PUT", "")

    def get(self, key: str, byte_range: range | None = None) -> bytes:
        """Returns an object or a part of it."""
        headers = {"range": f"bytes={byte_range.start}-{byte_range.stop - 1}"} if byte_range else {}
        return self._request("GET", key, headers=headers)

    def put(self, key: str, content: bytes) -> None:
        """Creates or replaces an object."""
        self._request("PUT", key, body=content)

    def delete(self, key: str) -> None:
        """Deletes an object."""
        self._request("DELETE", key)

    def sizes(self, prefix: str) -> dict[str, int]:
        """Returns the size of each object whose key starts with `prefix`, sorted by key."""
        sizes: dict[str, int] = {}
        query = {"list-type": "2", "prefix": prefix}
        while True:
            page = ElementTree.fromstring(self._request("GET", "", query))
            sizes |= {it.findtext("{*}Key", ""): int(it.findtext("{*}Size", "")) for it in page.iterfind("{*}Contents")}
            if not (token := page.findtext("{*}NextContinuationToken")):
                return dict(sorted(sizes.items()))
            query["continuation-token"] = token

    def _request(
        self, method: str, key: str, query: Mapping[str, str] = {}, body: bytes = b"", headers: Mapping[str, str] = {}
    ) -> bytes:
        path = quote(f"/{BUCKET}/{key}".rstrip("/"))
        parameters = urlencode(sorted(query.items()), quote_via=quote)
        with closing(http.client.HTTPConnection(self.address, timeout=RECOVERY_SECONDS)) as connection:
            signed = sign(method, self.address, path, parameters)
            connection.request(method, f"{path}?{parameters}".rstrip("?"), body, {**signed, **headers})
            response = connection.getresponse()
            content = response.read()
        if response.status >= 300:
            raise OSError(f"{method} {path} returned status {response.status}: {content!r}")
        return content


def sign(method: str, host: str, path: str, query: str) -> dict[str, str]:
    """Returns the headers of AWS Signature Version 4, for a request whose body is not signed."""
    now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    headers = {"host": host, "x-amz-content-sha256": "UNSIGNED-PAYLOAD", "x-amz-date": now}
    names, scope = ";".join(headers), f"{now[:8]}/{REGION}/s3/aws4_request"
    request = [method, path, query, *(f"{name}:{value}" for name, value in headers.items()), "", names, "UNSIGNED-PAYLOAD"]
    digest = hashlib.sha256("\n".join(request).encode()).hexdigest()
    signature = f"AWS4{SECRET_KEY}".encode()
    for message in [*scope.split("/"), f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{digest}"]:
        signature = hmac.digest(signature, message.encode(), "sha256")
    fields = f"Credential={ACCESS_KEY}/{scope}, SignedHeaders={names}, Signature={signature.hex()}"
    return {**headers, "authorization": f"AWS4-HMAC-SHA256 {fields}"}
