"""confluent-kafka's serialisers for Avro, Protobuf and JSON Schema. Called as `check` says.

Each format writes a value whose schema has a reference, once with the id as a prefix and once with the GUID in a
header. The broker validates both records, and the broker and a second client decode them.
"""

import base64
import json
import os
import sys
import urllib.request
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory, text_format, timestamp_pb2

SERVERS, PREFIX = sys.argv[2:4]
URLS = os.environ["REGISTRY_URLS"].split(",")
TIMEOUT_SECONDS = 30
ORDER = {"id": 7, "address": {"city": "Tromsø"}}

ADDRESS_PROTO = """
    name: "shop/address.proto" package: "shop" syntax: "proto3"
    message_type { name: "Address" field { name: "city" number: 1 label: LABEL_OPTIONAL type: TYPE_STRING } }
"""
# Order is the second message, so that its records carry message indexes.
ORDER_PROTO = """
    name: "shop/order.proto" package: "shop" syntax: "proto3"
    dependency: ["shop/address.proto", "google/protobuf/timestamp.proto"]
    message_type {
        name: "Delivery"
        field { name: "at" number: 1 label: LABEL_OPTIONAL type: TYPE_MESSAGE type_name: ".google.protobuf.Timestamp" }
    }
    message_type {
        name: "Order"
        field { name: "id" number: 1 label: LABEL_OPTIONAL type: TYPE_INT32 }
        field { name: "address" number: 2 label: LABEL_OPTIONAL type: TYPE_MESSAGE type_name: ".shop.Address" }
    }
"""

# The two clients have separate caches, and use different brokers.
writer = SchemaRegistryClient({"url": URLS[0]})
reader = SchemaRegistryClient({"url": URLS[1]})


@dataclass
class Format:
    """A schema format, and ORDER as its serialiser takes it."""

    schema_type: str
    value: Any
    serializer: Callable[[dict[str, Any]], Any]
    deserializer: Any


def with_reference(schema_type: str, schema: dict[str, Any], name: str, referenced: dict[str, Any]) -> Schema:
    """Registers `referenced`, and returns `schema` with a reference to it."""
    subject = f"{PREFIX}-address-{schema_type}"
    writer.register_schema(subject, Schema(json.dumps(referenced), schema_type))
    return Schema(json.dumps(schema), schema_type, [SchemaReference(name, subject, 1)])


def avro_record(name: str, **fields: str) -> dict[str, Any]:
    declared = [{"name": field, "type": field_type} for field, field_type in fields.items()]
    return {"type": "record", "name": name, "namespace": "shop", "fields": declared}


def avro() -> Format:
    order = avro_record("Order", id="int", address="shop.Address")
    schema = with_reference("AVRO", order, "shop.Address", avro_record("Address", city="string"))
    return Format("AVRO", ORDER, lambda conf: AvroSerializer(writer, schema, conf=conf), AvroDeserializer(reader))


def json_schema() -> Format:
    address = {"type": "object", "properties": {"city": {"type": "string"}}, "required": ["city"]}
    properties = {"id": {"type": "integer"}, "address": {"$ref": "address.json"}}
    order = {"title": "Order", "type": "object", "properties": properties}
    schema = with_reference("JSON", order, "address.json", address)
    deserializer = JSONDeserializer(None, schema_registry_client=reader)
    return Format("JSON", ORDER, lambda conf: JSONSerializer(schema, writer, conf=conf), deserializer)


def protobuf() -> Format:
    """The serialiser registers the imported file itself, and sends both files as descriptors."""
    pool = descriptor_pool.DescriptorPool()
    pool.AddSerializedFile(timestamp_pb2.DESCRIPTOR.serialized_pb)
    for text in (ADDRESS_PROTO, ORDER_PROTO):
        pool.AddSerializedFile(text_format.Parse(text, descriptor_pb2.FileDescriptorProto()).SerializeToString())
    order = message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order"))
    value = json_format.ParseDict(ORDER, order())
    deserializer = ProtobufDeserializer(order, schema_registry_client=reader)
    return Format("PROTOBUF", value, lambda conf: ProtobufSerializer(order, writer, conf), deserializer)


def produce(producer: Producer, topic: str, value: bytes, headers: list[tuple[str, bytes]]) -> KafkaError | None:
    """Sends one record in a batch of its own, and returns its error."""
    errors = []
    producer.produce(topic, value, headers=headers, on_delivery=lambda error, _: errors.append(error))
    producer.flush(TIMEOUT_SECONDS)
    return errors[0]


def decoded_by_broker(topic: str) -> list[Any]:
    body = json.dumps({"direction": "forward", "decode": True}).encode()
    request = urllib.request.Request(f"{URLS[2]}/v1/topics/{topic}/search", body, {"Content-Type": "application/json"})
    with urllib.request.urlopen(request, timeout=TIMEOUT_SECONDS) as response:
        records = json.load(response)["records"]
    return [json.loads(base64.b64decode(record["value"]["decoded"]["base64"])) for record in records]


def round_trip(admin: AdminClient, producer: Producer, consumer: Consumer, under_test: Format) -> None:
    topic = f"{PREFIX}-{under_test.schema_type}"
    settings = {"value.schema.payload.validation": "true"}
    admin.create_topics([NewTopic(topic, num_partitions=1, config=settings)])[topic].result()
    # The second serialiser must find the schema that the first one has registered.
    for conf in ({}, {"schema.id.serializer": header_schema_id_serializer, "auto.register.schemas": False}):
        headers: list[tuple[str, bytes]] = []
        payload = under_test.serializer(conf)(under_test.value, SerializationContext(topic, MessageField.VALUE, headers))
        assert len(headers) == (1 if conf else 0), (topic, headers)
        error = produce(producer, topic, payload, headers)
        assert error is None, (topic, error)
        error = produce(producer, topic, payload[:-1], headers)
        assert error is not None, f"{topic} accepted a truncated payload"
        assert error.code() == KafkaError.INVALID_RECORD, (topic, error)

    consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
    values = [
        under_test.deserializer(record.value(), SerializationContext(topic, MessageField.VALUE, record.headers()))
        for record in consumer.consume(2, TIMEOUT_SECONDS)
    ]
    assert values == [under_test.value] * 2, (topic, values)
    decoded = decoded_by_broker(topic)
    assert decoded == [ORDER] * 2, (topic, decoded)

    latest = reader.get_latest_version(f"{topic}-value")
    assert (latest.version, latest.schema.schema_type) == (1, under_test.schema_type), latest
    assert len(latest.schema.references) == 1, latest


def evolve() -> None:
    subject = f"{PREFIX}-address-AVRO"
    incompatible = Schema(json.dumps(avro_record("Address", city="string", street="string")), "AVRO")
    assert not reader.test_compatibility(subject, incompatible)
    rejection = None
    try:
        reader.register_schema(subject, incompatible)
    except SchemaRegistryError as error:
        rejection = (error.http_status_code, "street" in error.error_message)
    assert rejection == (409, True), rejection
    writer.set_compatibility(subject, "FORWARD")
    reader.register_schema(subject, incompatible)
    assert writer.get_versions(subject) == [1, 2]


def main() -> None:
    common = {"bootstrap.servers": SERVERS}
    admin, producer = AdminClient(common), Producer(common)
    consumer = Consumer(common | {"group.id": PREFIX, "enable.auto.commit": False})
    for under_test in (avro(), protobuf(), json_schema()):
        round_trip(admin, producer, consumer, under_test)
    consumer.close()
    evolve()


if __name__ == "__main__":
    main()
