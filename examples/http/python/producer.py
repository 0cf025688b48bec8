"""producer.py TOPIC: stores each line of JSON from the standard input once."""

import sys
import uuid

from client import call

for line in sys.stdin.buffer:
    # All attempts have the same key, so a retry is not stored again.
    headers = {"Content-Type": "application/x-ndjson", "Idempotency-Key": str(uuid.uuid4())}
    call("POST", f"/v1/topics/{sys.argv[1]}/records", line, headers)
