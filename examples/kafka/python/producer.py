"""producer.py TOPIC: stores each line of the standard input once."""

import os
import sys

from confluent_kafka import KafkaError, KafkaException, Message, Producer


def check(error: KafkaError | None, _: Message) -> None:
    """The client has already retried for five minutes when it reports an error."""
    if error:
        raise KafkaException(error)


# Without idempotence, which is off by default in this client, a retry can store a record twice.
producer = Producer({"bootstrap.servers": os.environ.get("BOOTSTRAP_SERVERS", "localhost:9092"), "enable.idempotence": True})
for line in sys.stdin:
    producer.produce(sys.argv[1], line.rstrip("\n").encode(), on_delivery=check)
    producer.poll(1 if len(producer) > 10_000 else 0)
producer.flush()
