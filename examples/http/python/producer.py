"""producer.py TOPIC: stores each line of JSON from the standard input once."""

import json
import logging
import sys
import time
import uuid

from client import call

for line in sys.stdin:
    # All attempts have the same key, so a retry is not stored again.
    headers = {"Content-Type": "application/vnd.kafka.json.v2+json", "Idempotency-Key": str(uuid.uuid4())}
    body = {"records": [{"value": json.loads(line)}]}
    while (result := call("POST", f"/topics/{sys.argv[1]}", body, headers).body["offsets"][0])["error"]:
        # With status 200, a record can still fail. Only error code 50003 is retriable.
        if result["error_code"] != 50003:
            raise RuntimeError(result["error"])
        logging.warning("retrying: %s", result["error"])
        time.sleep(1)
