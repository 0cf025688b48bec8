"""worker.py TOPIC QUEUE: prints records of a queue, and acknowledges each afterwards."""

import logging
import os
import signal
import sys

from confluent_kafka import AcknowledgeType, KafkaException, ShareConsumer

topic, queue = sys.argv[1:]
servers = os.environ.get("BOOTSTRAP_SERVERS", "localhost:9092")
# On SIGTERM, as on Ctrl-C, the worker leaves its group before it exits.
signal.signal(signal.SIGTERM, lambda *_: sys.exit())

with ShareConsumer({"bootstrap.servers": servers, "group.id": queue, "share.acknowledgement.mode": "explicit"}) as worker:
    worker.subscribe([topic])
    while True:
        for message in worker.poll(1):
            if message.error():
                raise KafkaException(message.error())
            try:
                result = (message.value() or b"").decode()  # Do the work here.
            except Exception:
                logging.exception("delivery %s failed", message.delivery_count())
                worker.acknowledge(message, AcknowledgeType.RELEASE)
            else:
                # An output error stops the worker, because it would repeat for every record.
                print(result)
                sys.stdout.flush()
                worker.acknowledge(message, AcknowledgeType.ACCEPT)
        for error in filter(None, worker.commit_sync().values()):
            logging.warning("some records may be delivered again: %s", error)
