"""HTTP and Kafka workers that share one queue on `EVENTS`. They sometimes outlast their leases, or die with them."""

import json
import logging
from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

from confluent_kafka import AcknowledgeType, KafkaException, Message, ShareConsumer

from chaos.client import Client
from chaos.history import SECOND, Json, Operation, observed_record
from chaos.http_clients import request
from chaos.kafka_clients import REQUEST_SECONDS, common_settings
from chaos.topics import DEAD_LETTERS, EVENTS, PARTITIONS, QUEUE_GROUP
from chaos.waiting import RECOVERY_SECONDS, Unavailable, Violation, retry

PATH = f"/v1/queues/{QUEUE_GROUP}"
LEASE_SECONDS = 3
RECORDS_MAX = 50
HTTP_OPERATIONS = {"accept": "acknowledge", "release": "release", "reject": "reject"}

log = logging.getLogger(__name__)


@dataclass(frozen=True)
class HeldRecord:
    """A record that a worker has received. Only HTTP workers have receipts."""

    partition: int
    offset: int
    holder: int
    receipt: str = ""

    def event_fields(self) -> Json:
        """Returns the fields that its delivery and its acknowledgements share in the history."""
        return {
            "group": QUEUE_GROUP,
            "topic": EVENTS,
            "partition": self.partition,
            "offset": self.offset,
            "holder": self.holder,
        }


def configure(client: Client) -> None:
    """Stores the group's settings. Call it before `EVENTS` exists, so that no broker knows the topic without them."""
    settings = {
        "share.record.lock.duration.ms": LEASE_SECONDS * 1000,
        "share.delivery.count.limit": 4,
        "share.retry.backoff.ms": client.rng.choice([0, 100]),
        "share.auto.offset.reset": "earliest",
        "share.heartbeat.interval.ms": 1000,
        "share.session.timeout.ms": 6000,
        "errors.deadletterqueue.topic.name": DEAD_LETTERS,
    }
    retry("the queue's settings", RECOVERY_SECONDS, lambda: request(client, "PUT", f"{PATH}/settings", settings).success())


def draw_disposition(client: Client, record: HeldRecord) -> str:
    """Draws the result of processing a record. Some offsets have poison records, which always fail."""
    if record.offset % 199 == 7:
        return "release"
    return client.rng.choices(["accept", "release", "reject"], [96, 3, 1])[0]


def work_over_http(client: Client) -> None:
    """Receives and acknowledges records. A worker that dies never uses its receipts."""
    rng = client.rng
    while client.pause(0.2):
        with suppress(Unavailable):
            records = receive(client, RECORDS_MAX)
            if not records or rng.random() < 0.05:
                continue
            if rng.random() < 0.1:
                lease_ms = rng.choice([1000, 5000])
                send_receipts(client, "extend", records, {"extend": lease_ms * 1000}, lease_ms=lease_ms)
            if rng.random() < 0.03:
                client.pause(LEASE_SECONDS)
            dispositions = defaultdict(list)
            for record in records:
                dispositions[draw_disposition(client, record)].append(record)
            for disposition, selected in dispositions.items():
                delay = {"delay_ms": rng.choice([0, 500])} if disposition == "release" and rng.random() < 0.5 else {}
                send_receipts(client, HTTP_OPERATIONS[disposition], selected, disposition, **delay)


def receive(client: Client, records_max: int) -> list[HeldRecord]:
    """Receives records over HTTP, and records their deliveries."""
    history = client.history
    holder, invoked = history.new_id(), history.now()
    body = {"topic": EVENTS, "max_records": records_max, "wait_ms": 200}
    response = request(client, "POST", f"{PATH}/receive", body).success()
    timing = {"lease": response["lease_ms"] * 1000, "invoked": invoked, "completed": history.now()}
    records = []
    for it in response["records"]:
        record = HeldRecord(it["partition"], it["offset"], holder, it["receipt"])
        value = observed_record(record.offset, None, it["value"]).get("value")
        history.record("delivery", **record.event_fields(), value=value, delivery_count=it["delivery_count"], **timing)
        records.append(record)
    return records


def send_receipts(
    client: Client, operation: str, records: Sequence[HeldRecord], disposition: str | Json, **fields: int
) -> None:
    """Sends the receipts once with `fields`, and records the outcome of each."""
    history, receipts = client.history, [record.receipt for record in records]
    invoked = history.now()
    try:
        response = request(client, "POST", f"{PATH}/{operation}", {"receipts": receipts, **fields})
        if response.status == 409:
            errors = {failure["receipt"]: failure["cause"] for failure in response.body["details"]["failures"]}
        else:
            response.success()
            errors = {}
    except Unavailable as error:
        errors = dict.fromkeys(receipts, str(error))
    for record in records:
        record_acknowledgement(client, record, disposition, invoked, errors.get(record.receipt))
    history.sample(Operation.HTTP_ACKNOWLEDGE, invoked, not errors)


def record_acknowledgement(client: Client, record: HeldRecord, disposition: str | Json, invoked: int, error: object) -> None:
    """Records an acknowledgement. No error proves that it had no effect, because brokers retry at the coordinator."""
    outcome = "acked" if error is None else {"unknown": str(error)}
    fields = {"disposition": disposition, "invoked": invoked, "completed": client.history.now(), "outcome": outcome}
    client.history.record("acknowledgement", **record.event_fields(), **fields)


def work_over_kafka(client: Client) -> None:
    """Runs one share consumer after another. Each is closed while it holds records."""
    history = client.history
    settings = {"group.id": QUEUE_GROUP, "share.acknowledgement.mode": "explicit", "max.poll.records": RECORDS_MAX}
    while client.pause(0.2):
        holder, created = history.new_id(), history.now()
        die_at = created + client.rng.uniform(5, 20) * SECOND
        consumer = ShareConsumer({**common_settings(client), **settings})
        try:
            consumer.subscribe([EVENTS])
            while client.pause(0.1):
                records = [record_message(client, message, holder, created) for message in consumer.poll(0.2)]
                if records and history.now() > die_at:
                    break
                if records:
                    acknowledge(client, consumer, records)
        except KafkaException as error:
            if error.args[0].fatal():
                raise Violation(f"a share consumer cannot continue: {error}") from error
            log.info("replacing share consumer %d: %s", holder, error)
        finally:
            with suppress(KafkaException):
                consumer.close()


def record_message(client: Client, message: Message, holder: int, created: int) -> HeldRecord:
    """Records a delivery. The library hides its fetches and sessions, so only the consumer's creation bounds the lease."""
    if error := message.error():
        raise KafkaException(error)
    partition, offset = message.partition(), message.offset()
    assert partition is not None and offset is not None
    record = HeldRecord(partition, offset, holder)
    value = observed_record(offset, None, json.loads(message.value() or "null")).get("value")
    timing = {"in_session": True, "lease": 0, "invoked": created, "completed": client.history.now()}
    client.history.record("delivery", **record.event_fields(), value=value, delivery_count=message.delivery_count(), **timing)
    return record


def acknowledge(client: Client, consumer: ShareConsumer, records: Sequence[HeldRecord]) -> None:
    """Acknowledges all records of a poll, and records the outcome of each."""
    if client.rng.random() < 0.03:
        client.pause(LEASE_SECONDS)
    dispositions = {record: draw_disposition(client, record) for record in records}
    invoked = client.history.now()
    errors: dict[int, object] = {record.partition: "the commit has no result" for record in records}
    try:
        for record, disposition in dispositions.items():
            consumer.acknowledge_offset(EVENTS, record.partition, record.offset, AcknowledgeType[disposition.upper()])
        errors.update({it.partition: error for it, error in consumer.commit_sync(REQUEST_SECONDS).items()})
    finally:
        for record, disposition in dispositions.items():
            record_acknowledgement(client, record, disposition, invoked, errors[record.partition])
        client.history.sample(Operation.KAFKA_ACKNOWLEDGE, invoked, all(error is None for error in errors.values()))


def drain(client: Client) -> None:
    """Accepts all remaining records, until the queue reports no backlog. The producers must have stopped."""

    def attempt() -> None:
        if records := receive(client, 10_000):
            send_receipts(client, "acknowledge", records, "accept")
        queue = request(client, "GET", PATH).success()
        if queue["totals"]["backlog"] != 0 or len(queue["partitions"]) < PARTITIONS:
            raise Unavailable(f"it reports {queue}")

    retry("an empty queue", RECOVERY_SECONDS, attempt)
