"""consumer.py TOPIC GROUP: prints this member's share of the records, and commits them afterwards."""

import json
import logging
import sys

from client import call

topic, group = sys.argv[1:]
receipt = None

while True:
    request = {"topic": topic, "acknowledge": receipt, "lease_ms": 10_000}
    response = call("POST", f"/v1/groups/{group}/receive", request, allow=(409,) if receipt else ())
    if response.status == 409:
        logging.warning("the lease has ended, so the last records will be delivered again")
        receipt = None
        continue
    receipt = response.body["receipt"]
    try:
        for record in response.body["records"]:
            print(json.dumps(record["value"]))  # Process the record here.
        sys.stdout.flush()  # Unlike print, this also fails if there is no standard output.
    except Exception:
        # The other members then need not wait for the end of the lease.
        call("POST", f"/v1/groups/{group}/release", {"receipt": receipt, "leave": True})
        raise
