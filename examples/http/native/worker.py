"""worker.py INPUT OUTPUT GROUP NAME: writes exactly one output record for each input record.

Give each worker of a group its own name. A worker that restarts under its name keeps its partitions.
"""

import json
import sys
from base64 import b64decode
from typing import Any

from client import call

source, target, group, name = sys.argv[1:]
consumer = f"/consumers/{group}/instances/{name}"
# The outputs of a poll must fit into one transaction of 8 MiB.
records = f"{consumer}/records?timeout=10000&max_bytes=1000000"
settings = {
    "name": name,
    # Unlike "json", this format can deliver every record.
    "format": "binary",
    "auto.offset.reset": "earliest",
    "auto.commit.enable": False,
    "isolation.level": "read_committed",
    "max.poll.records": 250,
    # The others take over the partitions of a worker that has been silent for this long.
    "consumer.instance.timeout.ms": 30_000,
}


def process(record: dict[str, Any]) -> dict[str, Any]:
    """Do the work here. It may run again after a failure, but only one result is committed."""
    try:
        output = {"input": json.loads(b64decode(record["value"] or "")), "worker": name}
        # Python accepts NaN and infinite numbers, but JSON does not.
        json.dumps(output, allow_nan=False)
    except (ValueError, RecursionError) as error:
        output = {"error": str(error), "partition": record["partition"], "offset": record["offset"]}
    return {"topic": target, "key": record["key"], "key_format": "binary", "value": output}


while True:
    # This fails if the output topic is missing, so that a transaction's 404 cannot repeat forever.
    call("GET", f"/topics/{target}")
    # 409: the consumer exists already.
    call("POST", f"/consumers/{group}", settings, allow=(409,))
    call("POST", f"{consumer}/subscription", {"topics": [source]}, allow=(404,))
    token = "start"
    # 404: the consumer has expired.
    while (poll := call("GET", f"{records}&token={token}", allow=(404,))).status == 200:
        token = poll.token
        if not poll.body:
            continue
        outputs = [process(record) for record in poll.body]
        transaction = {"records": outputs, "consumer": {"group": group, "instance": name, "token": token}}
        # A repeated request takes effect once. After 404 or 409, start again at the group's committed offsets.
        if call("POST", "/v1/transactions", transaction, allow=(404, 409)).status != 200:
            break
        print(f"committed {len(outputs)} records", flush=True)
