"""Produces and consumes with librdkafka until its input has a line. Arguments: SERVERS TOPIC."""

import select
import sys

from confluent_kafka import Consumer, Producer

servers, topic = sys.argv[1:]
producer = Producer({"bootstrap.servers": servers, "client.id": "telemetry-librdkafka-producer"})
name = "telemetry-librdkafka-consumer"
consumer = Consumer({"bootstrap.servers": servers, "client.id": name, "group.id": name})
consumer.subscribe([topic])
while not select.select([sys.stdin], [], [], 0.05)[0]:
    producer.produce(topic, "value")
    producer.flush()
    consumer.consume(100, 0)
consumer.close()
