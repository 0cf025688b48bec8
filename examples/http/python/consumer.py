"""consumer.py TOPIC GROUP: prints this member's share of the records, and commits them afterwards."""

import json
import signal
import sys
import uuid
from threading import Thread

from client import call

topic, group = sys.argv[1:]
name = str(uuid.uuid4())
consumer = f"/consumers/{group}/instances/{name}"
settings = {
    "name": name,
    "format": "json",
    "key.format": "binary",
    "auto.offset.reset": "earliest",
    "auto.commit.enable": False,
}
# On SIGTERM, as on Ctrl-C, the consumer leaves its group before it exits.
signal.signal(signal.SIGTERM, lambda *_: sys.exit())

try:
    while True:
        # 409: an earlier attempt has created the consumer.
        call("POST", f"/consumers/{group}", settings, allow=(409,))
        call("POST", f"{consumer}/subscription", {"topics": [topic]})
        token = "start"
        # 404: the consumer has expired.
        while (poll := call("GET", f"{consumer}/records?timeout=10000&token={token}", allow=(404,))).status == 200:
            token = poll.token
            for record in poll.body:
                print(json.dumps(record["value"]))  # Process the record here.
            sys.stdout.flush()  # Unlike print, this also fails if there is no standard output.
            if poll.body:
                # 404, 409: some of the records will be delivered again.
                call("POST", f"{consumer}/offsets?token={token}", allow=(404, 409))
finally:
    # A consumer that cannot leave its group in time expires later.
    leave = Thread(target=lambda: call("DELETE", consumer, allow=(404,)), daemon=True)
    leave.start()
    leave.join(timeout=5)
