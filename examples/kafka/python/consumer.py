"""consumer.py TOPIC GROUP: prints this member's share of the records, and commits them afterwards."""

import logging
import os
import signal
import sys

from confluent_kafka import Consumer, KafkaException

topic, group = sys.argv[1:]
servers = os.environ.get("BOOTSTRAP_SERVERS", "localhost:9092")
# On SIGTERM, as on Ctrl-C, the consumer leaves its group before it exits.
signal.signal(signal.SIGTERM, lambda *_: sys.exit())

with Consumer(
    {"bootstrap.servers": servers, "group.id": group, "auto.offset.reset": "earliest", "enable.auto.commit": False}
) as consumer:
    consumer.subscribe([topic])
    while True:
        messages = consumer.consume(500, timeout=0.2)
        for message in messages:
            if message.error():
                raise KafkaException(message.error())
            print((message.value() or b"").decode())  # Process the record here.
        sys.stdout.flush()  # Unlike print, this also fails if there is no standard output.
        try:
            if messages:
                consumer.commit(asynchronous=False)
        except KafkaException as error:
            logging.warning("some records may be delivered again: %s", error)
