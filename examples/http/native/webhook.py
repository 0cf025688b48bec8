"""webhook.py TOPIC: prints the webhooks that are signed with WEBHOOK_SECRET, as Standard Webhooks defines it.

The first run prints the URL for the sender. The brokers store its deliveries, also while this program is not running.
"""

import hmac
import logging
import os
import sys
from base64 import b64decode, b64encode
from pathlib import Path

from client import SERVER, call

YEAR_MS = 365 * 24 * 3600 * 1000
SECRET = b64decode(os.environ["WEBHOOK_SECRET"].removeprefix("whsec_"))


def is_signed(headers: dict[str, str], body: bytes) -> bool:
    content = f"{headers.get('webhook-id')}.{headers.get('webhook-timestamp')}.".encode() + body
    expected = b"v1," + b64encode(hmac.digest(SECRET, content, "sha256"))
    return any(hmac.compare_digest(it, expected) for it in headers.get("webhook-signature", "").encode().split())


(topic,) = sys.argv[1:]
records, cursor = f"/v1/topics/{topic}/records", Path(f"{topic}.cursor")

if not cursor.exists():
    token = call("POST", "/v1/tokens", {"topic": topic, "permission": "write", "expires_in_ms": YEAR_MS}).body["token"]
    # The sender's retries have the same webhook-id, so they are stored once.
    query = f"idempotency_header=webhook-id&keep_headers=webhook-timestamp,webhook-signature&access_token={token}"
    print(f"Send webhooks to {SERVER}{records}?{query}", flush=True)
    cursor.touch()

while True:
    # The signature covers the exact bytes of the body.
    page = call("GET", f"{records}?format=binary&wait_ms=30000&cursor={cursor.read_text()}").body
    for record in page["records"]:
        headers = {it["name"]: it["value"] or "" for it in record.get("headers", [])}
        body = b64decode(record.get("value") or "")
        if is_signed(headers, body):
            print(body.decode(), flush=True)  # Handle the webhook here.
        else:
            logging.warning("ignoring offset %d of partition %d: invalid signature", record["offset"], record["partition"])
    # A crash before the rename repeats this page.
    staged = cursor.with_suffix(".staged")
    staged.write_text(page["cursor"])
    staged.replace(cursor)
