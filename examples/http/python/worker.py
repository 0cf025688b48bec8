"""worker.py TOPIC QUEUE: prints records of a queue, and acknowledges each afterwards."""

import json
import logging
import sys

from client import call

topic, queue = sys.argv[1:]

while True:
    # The record of a lost response returns when its lease ends.
    for record in call("POST", f"/v1/queues/{queue}/receive", {"topic": topic}).body["records"]:
        try:
            result = json.dumps(record["value"])  # Do the work here.
        except Exception:
            logging.exception("delivery %d failed", record["delivery_count"])
            outcome = "release"
        else:
            # An output error stops the worker, because it would repeat for every record.
            print(result)
            sys.stdout.flush()
            outcome = "acknowledge"
        # 409: the lease has ended, so another worker may get the record.
        call("POST", f"/v1/queues/{queue}/{outcome}", {"receipts": [record["receipt"]]}, allow=(409,))
