"""consumer.py TOPIC GROUP: prints this member's share of the records, and commits them afterwards."""

import json
import os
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
is_running = True


def stop(*_: object) -> None:
    global is_running
    is_running = False


def consume() -> None:
    while is_running:
        # 409: an earlier attempt has created the consumer.
        call("POST", f"/consumers/{group}", settings, allow=(409,))
        if is_running:
            call("POST", f"{consumer}/subscription", {"topics": [topic]})
        token = "start"
        while is_running:
            poll = call("GET", f"{consumer}/records?timeout=10000&token={token}", allow=(404,))
            if poll.status == 404:
                break  # The consumer has expired.
            token = poll.token
            for record in poll.body:
                print(json.dumps(record["value"]))  # Process the record here.
            sys.stdout.flush()  # Unlike print, this also fails if there is no standard output.
            if poll.body:
                # 404, 409: some of the records will be delivered again.
                call("POST", f"{consumer}/offsets?token={token}", allow=(404, 409))


signal.signal(signal.SIGINT, stop)
signal.signal(signal.SIGTERM, stop)
# If a signal arrives just before a blocking call, Python handles it only after that call. So the main thread sends no requests.
consuming = Thread(target=consume)
consuming.start()
while is_running and consuming.is_alive():
    consuming.join(timeout=0.1)
exit_status = 1 if is_running else 0

# A consumer that cannot leave its group in time expires later.
leaving = Thread(target=lambda: call("DELETE", consumer, allow=(404,)))
leaving.start()
leaving.join(timeout=5)
os._exit(exit_status)  # Unlike sys.exit, this does not wait for the threads.
