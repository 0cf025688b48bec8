"""`Container`: a minimal client of Azure Blob Storage, with the interface of `Bucket`."""

import base64
import hmac
import http.client
from collections.abc import Mapping
from contextlib import closing
from email.utils import formatdate
from urllib.parse import quote, urlencode
from xml.etree import ElementTree

from chaos.waiting import RECOVERY_SECONDS
from tiering.s3 import BUCKET, SECRET_KEY, Bucket

ACCOUNT = "tieringtest"
API_VERSION = "2023-11-03"
# The standard headers that a Shared Key signature covers, in its order.
SIGNED_HEADERS = ["content-encoding", "content-language", "content-length", "content-md5", "content-type", "date"]
SIGNED_HEADERS += ["if-modified-since", "if-match", "if-none-match", "if-unmodified-since", "range"]


class Container(Bucket):
    """The container of the Azurite server at `address`."""

    def create(self) -> None:
        """Creates the container."""
        self._request("PUT", "", {"restype": "container"})

    def put(self, key: str, content: bytes) -> None:
        """Creates or replaces a blob."""
        self._request("PUT", key, body=content, headers={"x-ms-blob-type": "BlockBlob"})

    def sizes(self, prefix: str) -> dict[str, int]:
        """Returns the size of each blob whose key starts with `prefix`, sorted by key."""
        sizes: dict[str, int] = {}
        query = {"restype": "container", "comp": "list", "prefix": prefix}
        while True:
            page = ElementTree.fromstring(self._request("GET", "", query))
            for blob in page.iterfind("Blobs/Blob"):
                sizes[blob.findtext("Name", "")] = int(blob.findtext("Properties/Content-Length", ""))
            if not (marker := page.findtext("NextMarker")):
                return dict(sorted(sizes.items()))
            query["marker"] = marker

    def _request(
        self, method: str, key: str, query: Mapping[str, str] = {}, body: bytes = b"", headers: Mapping[str, str] = {}
    ) -> bytes:
        path = quote(f"/{ACCOUNT}/{BUCKET}/{key}".rstrip("/"))
        signed = {**headers, "x-ms-date": formatdate(usegmt=True), "x-ms-version": API_VERSION}
        if body:
            signed["content-length"] = str(len(body))
        signed["authorization"] = authorization(method, path, query, signed)
        with closing(http.client.HTTPConnection(self.address, timeout=RECOVERY_SECONDS)) as connection:
            connection.request(method, f"{path}?{urlencode(query)}".rstrip("?"), body, signed)
            response = connection.getresponse()
            content = response.read()
        if response.status >= 300:
            raise OSError(f"{method} {path} returned status {response.status}: {content!r}")
        return content


def account_key(secret_key: str) -> str:
    """Encodes a secret as the key of a storage account."""
    return base64.b64encode(secret_key.encode()).decode()


def authorization(method: str, path: str, query: Mapping[str, str], headers: Mapping[str, str]) -> str:
    """Returns the Authorization header of the Shared Key scheme. Header names must be in lower case."""
    lines = [method, *(headers.get(name, "") for name in SIGNED_HEADERS)]
    lines += [f"{name}:{value}" for name, value in sorted(headers.items()) if name.startswith("x-ms-")]
    lines += [f"/{ACCOUNT}{path}", *(f"{name}:{value}" for name, value in sorted(query.items()))]
    signature = hmac.digest(SECRET_KEY.encode(), "\n".join(lines).encode(), "sha256")
    return f"SharedKey {ACCOUNT}:{base64.b64encode(signature).decode()}"
