"""worker.py INPUT OUTPUT GROUP NAME: writes exactly one output record for each input record.

Give each worker of a group its own name. A worker that restarts under its name keeps its partitions.
"""

import json
import logging
import sys
import time
from base64 import b64decode
from typing import Any

from client import call

LEASE_SECONDS = 30

source, target, group, name = sys.argv[1:]
settings = {
    "topic": source,
    "member": name,
    "lease_ms": LEASE_SECONDS * 1000,
    # The outputs of a response must fit into one transaction of 8 MiB.
    "max_bytes": 1_000_000,
    # Every record has these formats.
    "format": "binary",
    "key_format": "binary",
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


def commit(records: list[dict[str, Any]], receipt: str) -> bool:
    """Processes the records, and stores their outputs unless the lease ends first."""
    outputs, leased_at = [], time.monotonic()
    for record in records:
        if time.monotonic() - leased_at > LEASE_SECONDS / 3:
            if call("POST", f"/v1/groups/{group}/extend", {"receipt": receipt}, allow=(409,)).status == 409:
                return False
            leased_at = time.monotonic()
        outputs.append(process(record))
    # A repeated request takes effect once.
    return call("POST", "/v1/transactions", {"records": outputs, "acknowledge": receipt}, allow=(409,)).status != 409


while True:
    received = call("POST", f"/v1/groups/{group}/receive", settings).body
    if not received["records"]:
        continue
    if commit(received["records"], received["receipt"]):
        print(f"committed {len(received['records'])} records", flush=True)
    else:
        logging.warning("the lease has ended, so the last records will be delivered again")
