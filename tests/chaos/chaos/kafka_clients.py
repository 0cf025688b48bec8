"""Clients that use the Kafka protocol, through confluent-kafka."""

import itertools
import json
import logging
import re
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future
from contextlib import closing, contextmanager, suppress
from functools import partial
from typing import Any

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

from chaos.client import Client
from chaos.history import SECOND, History, Json, Operation, observed_record, payload
from chaos.topics import COMPACTED, COPIES, COPY_GROUP, EVENTS, PARTITIONS
from chaos.waiting import RECOVERY_SECONDS, Unavailable, Violation

REQUEST_SECONDS = 4
TRANSACTION_SECONDS = 10
RETRY_BACKOFF_MS = 200
# librdkafka varies its backoff by 20%. A call that returns sooner than this has sent only one request.
FIRST_RETRY = RETRY_BACKOFF_MS * 800
COMPACTED_KEYS = 60
COPIER_SETTINGS = {"transactional.id": "copier", "transaction.timeout.ms": TRANSACTION_SECONDS * 1000}
# The probability that another producer fences the copier before it writes a record.
FENCING_PROBABILITY = 0.0005

log = logging.getLogger(__name__)
# Of librdkafka's debug messages, this keeps those that explain a new epoch, which is the usual cause of duplicates.
producer_log = log.getChild("producer")
producer_log.setLevel(logging.DEBUG)
producer_log.addFilter(lambda it: it.levelno > logging.DEBUG or re.search("ERRSEQ|bump", it.getMessage()) is not None)


def common_settings(client: Client) -> dict[str, Any]:
    """Returns timeouts that are shorter than most faults, so that the clients abandon connections and retry."""
    return {
        "bootstrap.servers": client.endpoints.bootstrap_servers,
        **client.endpoints.kafka_login,
        "socket.timeout.ms": REQUEST_SECONDS * 1000,
        "socket.connection.setup.timeout.ms": REQUEST_SECONDS * 1000,
        "reconnect.backoff.max.ms": 1000,
        "retry.backoff.ms": RETRY_BACKOFF_MS,
        "topic.metadata.refresh.interval.ms": 3000,
    }


class RecordingProducer:
    """An idempotent producer that records the outcome of every record."""

    def __init__(self, client: Client, settings: Mapping[str, Any], operation: Operation | None = None) -> None:
        codec = client.rng.choice(["none", "gzip", "snappy", "lz4", "zstd"])
        idempotent = {"enable.idempotence": True, "request.timeout.ms": REQUEST_SECONDS * 1000, "compression.type": codec}
        self.producer = Producer({**common_settings(client), **idempotent, **settings})
        self.id = client.history.new_id()
        self._history = client.history
        self._operation = operation
        self._sequences = itertools.count()
        self._pending: dict[int, Json] = {}
        self._reports: list[tuple[int, KafkaError | None, Message]] = []

    def send(
        self,
        topic: str,
        partition: int,
        key: int | None = None,
        tombstone: bool = False,
        padding: bytes = b"",
        **fields: object,
    ) -> None:
        """Queues a record with a new id. `padding` becomes a header, and `fields` are added to its event."""
        sequence = next(self._sequences)
        value_id = {"producer": self.id, "sequence": sequence}
        attempt = {"topic": topic, "partition": partition, "value": value_id, "key": key, "tombstone": tombstone, **fields}
        self._pending[sequence] = {**attempt, "idempotence": "sequenced", "invoked": self._history.now()}
        value = None if tombstone else json.dumps(payload(value_id))
        encoded_key = None if key is None else str(key)
        delivered = partial(self._delivered, sequence)
        self.producer.produce(topic, value, encoded_key, partition, delivered, headers={"padding": padding} if padding else {})

    def poll(self, seconds: float) -> None:
        """Waits for delivery reports, and records them. Raises `KafkaException` for a fatal error."""
        with self._recording_reports():
            self.producer.poll(seconds)

    def flush(self, seconds: float) -> bool:
        """Like `poll`, but waits for every record. Returns whether all of them completed in time."""
        with self._recording_reports():
            return self.producer.flush(seconds) == 0

    def close(self) -> None:
        """Abandons the records that have no response yet."""
        self.producer.purge()
        # A fenced producer raises its fatal error again.
        with suppress(KafkaException):
            self.poll(0)
        for sequence in list(self._pending):
            self._complete(sequence, {"unknown": "the producer was closed"})
        # After a fatal error, the library leaks frames that refer to this object. The connections would stay open.
        del self.producer

    def _delivered(self, sequence: int, error: KafkaError | None, message: Message) -> None:
        # After a fatal error, the library runs this callback with an exception pending, which interrupts it at any call.
        self._reports.append((sequence, error, message))

    @contextmanager
    def _recording_reports(self) -> Iterator[None]:
        try:
            yield
        except SystemError as error:
            # This is how Python reports the pending exception of `_delivered`.
            if isinstance(error.__cause__, KafkaException):
                raise error.__cause__ from None
            raise
        finally:
            for sequence, failure, message in self._reports:
                self._complete(sequence, delivery_outcome(failure, message.offset()))
            self._reports.clear()

    def _complete(self, sequence: int, outcome: Json) -> None:
        attempt = self._pending.pop(sequence)
        self._history.record_produce(attempt, outcome)
        if self._operation:
            self._history.sample(self._operation, attempt["invoked"], "acked" in outcome)


class RecordingConsumer:
    """A `read_committed` consumer of one topic that records every record and every offset that it fetches."""

    def __init__(self, client: Client, topic: str, group: str, settings: Mapping[str, Any] | None = None) -> None:
        manual = {"enable.auto.commit": False, "auto.offset.reset": "error", "isolation.level": "read_committed"}
        self.consumer = Consumer({**common_settings(client), "group.id": group, **manual, **(settings or {})})
        # The offset after the last record of each partition, since it was assigned.
        self.positions: dict[int, int] = {}
        self._history = client.history
        self._id = client.history.new_id()
        self._topic = topic
        self._group = group
        self._is_member = False

    def subscribe(self) -> None:
        """Joins the group."""

        def forget(_: Consumer, partitions: list[TopicPartition]) -> None:
            for partition in partitions:
                self.positions.pop(partition.partition, None)

        self._is_member = True
        self.consumer.subscribe([self._topic], on_assign=forget, on_revoke=forget, on_lost=forget)

    def assign(self, offsets: Mapping[int, int]) -> None:
        """Reads the partitions from these offsets, without joining the group."""
        self.positions = dict(offsets)
        self.consumer.assign(topic_partitions(self._topic, offsets))

    def poll(self, seconds: float) -> tuple[int, int] | None:
        """Returns the partition and the offset of the next record, if one arrives in time."""
        invoked = self._history.now()
        message = self.consumer.poll(seconds)
        if message is None:
            return None
        if error := message.error():
            self._handle_error(error, message.partition())
            return None
        partition, offset = message.partition(), message.offset()
        assert partition is not None and offset is not None
        record = observed_record(offset, json.loads(message.key() or "null"), json.loads(message.value() or "null"))
        fields = {"consumer": self._id, "read_committed": True, "group": self._group if self._is_member else None}
        self._history.record_read(self._topic, partition, self.positions.get(partition, offset), [record], **fields)
        self._history.sample(Operation.KAFKA_READ, invoked)
        self.positions[partition] = offset + 1
        return partition, offset

    def fetch_offsets(self, is_final: bool = False) -> dict[int, int]:
        """Returns the group's committed offsets, with 0 for none. Raises `Unavailable` if the request fails."""
        invoked = self._history.now()
        try:
            results = self.consumer.committed([TopicPartition(self._topic, it) for it in range(PARTITIONS)], REQUEST_SECONDS)
        except KafkaException as error:
            raise Unavailable(f"OffsetFetch for {self._group} failed: {error}") from error
        if errors := [result.error for result in results if result.error]:
            raise Unavailable(f"OffsetFetch for {self._group} failed: {errors[0]}")
        offsets = {result.partition: result.offset for result in results}
        fields = {"group": self._group, "topic": self._topic, "stable": True, "is_final": is_final}
        self._history.record_offsets("offset_fetch", offsets, invoked, **fields)
        return {partition: max(offset, 0) for partition, offset in offsets.items()}

    def commit(self) -> None:
        """Commits the positions. Raises `KafkaException` if that fails for any partition."""

        def send(offsets: list[TopicPartition]) -> None:
            for result in self.consumer.commit(offsets=offsets, asynchronous=False):
                if result.error:
                    raise KafkaException(result.error)

        record_commit(self._history, self._group, self.positions, send)

    def close(self) -> None:
        """Leaves the group."""
        self.consumer.close()

    def _handle_error(self, error: KafkaError, partition: int | None) -> None:
        log.info("consumer %d of %s: %s", self._id, self._group, error)
        if error.fatal() or error.code() in (KafkaError._AUTO_OFFSET_RESET, KafkaError._LOG_TRUNCATION):
            raise Violation(f"a consumer of {self._topic}-{partition} cannot continue from {self.positions}: {error}")


def delivery_outcome(error: KafkaError | None, offset: int | None) -> Json:
    """Converts a delivery report. No error proves that the record is absent: an earlier attempt may have been appended."""
    if error is None and offset is not None and offset >= 0:
        return {"acked": offset}
    return {"unknown": str(error or "no offset was reported")}


def topic_partitions(topic: str, offsets: Mapping[int, int]) -> list[TopicPartition]:
    """Converts offsets by partition to the library's form."""
    return [TopicPartition(topic, partition, offset) for partition, offset in offsets.items()]


def record_commit(
    history: History, group: str, positions: Mapping[int, int], send: Callable[[list[TopicPartition]], None], **fields: object
) -> None:
    """Commits offsets of `EVENTS` with `send`, and records the attempts that the library may have made."""
    offsets, invoked = dict(positions), history.now()
    record = partial(history.record_offsets, "offset_commit", offsets, invoked, group=group, topic=EVENTS, **fields)
    try:
        send(topic_partitions(EVENTS, offsets))
    except KafkaException as error:
        record(outcome={"unknown": str(error)})
        raise
    if history.now() - invoked >= FIRST_RETRY:
        record(outcome={"unknown": "the library may have retried"})
    record(outcome="acked")


def produce(client: Client, topic: str) -> None:
    """Writes about 30 records a second, whether or not earlier ones are acknowledged."""
    operation = Operation.COMPACTED_PRODUCE if topic == COMPACTED else Operation.KAFKA_PRODUCE
    # After a delivery timeout, librdkafka resends other records with a new epoch, which can duplicate them.
    settings = {"delivery.timeout.ms": 0, "debug": "eos", "logger": producer_log}
    with closing(RecordingProducer(client, settings, operation)) as producer:
        while not client.stop.is_set():
            key = client.rng.randrange(COMPACTED_KEYS)
            if topic == COMPACTED:
                producer.send(topic, key % PARTITIONS, key, tombstone=client.rng.random() < 0.2)
            else:
                producer.send(topic, key % PARTITIONS)
            next_send = time.monotonic() + client.rng.uniform(0, 0.066)
            while (remaining := next_send - time.monotonic()) > 0:
                producer.poll(max(remaining, 0.001))
        producer.flush(RECOVERY_SECONDS / 2)


def read(client: Client, topic: str) -> None:
    """Reads a topic from its beginning, outside any group."""
    with closing(RecordingConsumer(client, topic, "readers")) as consumer:
        consumer.assign(dict.fromkeys(range(PARTITIONS), 0))
        while not client.stop.is_set():
            consumer.poll(0.2)


def list_offsets(client: Client) -> None:
    """Queries the end offsets of `EVENTS`."""
    history = client.history
    with closing(
        Consumer({**common_settings(client), "group.id": "readers", "isolation.level": "read_uncommitted"})
    ) as consumer:
        while client.pause(0.2):
            partition, invoked = client.rng.randrange(PARTITIONS), history.now()
            with suppress(KafkaException):
                _, end = consumer.get_watermark_offsets(TopicPartition(EVENTS, partition), REQUEST_SECONDS)
                history.record(
                    "end_offset", topic=EVENTS, partition=partition, end=end, invoked=invoked, completed=history.now()
                )
                history.sample(Operation.LIST_OFFSETS, invoked)


def consume_in_group(client: Client, group: str, protocol: str) -> None:
    """Reads `EVENTS` and commits twice a second. The member is replaced regularly, which forces rebalances."""
    history = client.history
    operation = Operation.CLASSIC_COMMIT if protocol == "classic" else Operation.CONSUMER_COMMIT
    settings: dict[str, Any] = {"group.protocol": protocol, "auto.offset.reset": "earliest"}
    if protocol == "classic":
        settings |= {"session.timeout.ms": 6000, "heartbeat.interval.ms": 1000, "max.poll.interval.ms": 10000}
    while not client.stop.is_set():
        leave_at = history.now() + client.rng.uniform(10, 40) * SECOND
        with closing(RecordingConsumer(client, EVENTS, group, settings)) as member:
            member.subscribe()
            while not client.stop.is_set() and history.now() < leave_at:
                commit_at = history.now() + SECOND // 2
                while history.now() < commit_at:
                    member.poll(0.1)
                if member.positions:
                    commit_and_fetch(history, member, operation)


def commit_and_fetch(history: History, member: RecordingConsumer, operation: Operation) -> None:
    """Commits a member's positions, and reads the group's offsets back."""
    invoked = history.now()
    try:
        member.commit()
    except KafkaException:
        history.sample(operation, invoked, succeeded=False)
        return
    history.sample(operation, invoked)
    with suppress(Unavailable):
        member.fetch_offsets()


def copy(client: Client) -> None:
    """Copies `EVENTS` to `COPIES` exactly once. After any error, a new producer fences the previous one and takes over."""
    while client.pause(0.2):
        with (
            closing(RecordingProducer(client, COPIER_SETTINGS)) as producer,
            closing(RecordingConsumer(client, EVENTS, COPY_GROUP)) as consumer,
        ):
            try:
                init_transactions(client.history, producer)
                consumer.assign(consumer.fetch_offsets())
                while client.pause(0.1):
                    copy_next_records(client, consumer, producer)
            except (KafkaException, Unavailable) as error:
                log.info("replacing transactional producer %d: %s", producer.id, error)


def init_transactions(history: History, producer: RecordingProducer) -> None:
    """Makes `producer` the copier's current instance, which fences all earlier ones."""
    invoked = history.now()
    producer.producer.init_transactions(TRANSACTION_SECONDS)
    history.record("producer_init", transactional_id="copier", instance=producer.id, invoked=invoked, completed=history.now())


def copy_next_records(client: Client, consumer: RecordingConsumer, producer: RecordingProducer) -> None:
    """Copies the available records. A quarter of the transactions abort, and the next one repeats their records."""
    records = list(itertools.islice(iter(partial(consumer.poll, 0.005), None), 200))
    while records:
        commit = client.rng.random() >= 0.25
        run_transaction(client, consumer, producer, records, commit)
        if commit:
            return


def send_offsets(producer: RecordingProducer, consumer: Consumer, offsets: list[TopicPartition]) -> None:
    """Adds a group's offsets to the transaction. After a `KafkaException`, the caller must replace the producer.

    If the group's coordinator leaves the cluster, librdkafka can ignore the timeout and never return (its issues 5456
    and 5511). The call therefore runs in a thread that can be abandoned.
    """
    group = consumer.consumer_group_metadata()
    result: Future[None] = Future()

    def call() -> None:
        try:
            producer.producer.send_offsets_to_transaction(offsets, group, TRANSACTION_SECONDS)
            result.set_result(None)
        except KafkaException as error:
            result.set_exception(error)

    threading.Thread(target=call, daemon=True).start()
    try:
        result.result(TRANSACTION_SECONDS + REQUEST_SECONDS)
    except TimeoutError:
        raise KafkaException(KafkaError(KafkaError._TIMED_OUT, "librdkafka ignored the timeout of TxnOffsetCommit")) from None


def run_transaction(
    client: Client, consumer: RecordingConsumer, producer: RecordingProducer, records: list[tuple[int, int]], commit: bool
) -> None:
    """Writes a copy of each record and the consumer's positions in one transaction. Sometimes it is fenced midway."""
    history = client.history
    transaction, began = history.new_id(), history.now()
    outcome, invoked, succeeded = "aborted", began, False
    try:
        producer.producer.begin_transaction()
        for partition, offset in records:
            if client.rng.random() < FENCING_PROBABILITY:
                with closing(RecordingProducer(client, COPIER_SETTINGS)) as rival:
                    init_transactions(history, rival)
            source = {"group": COPY_GROUP, "topic": EVENTS, "partition": partition, "offset": offset}
            producer.send(COPIES, partition, transaction=transaction, source=source)
        # Without this flush, an abort would discard the records in the client.
        if not producer.flush(TRANSACTION_SECONDS):
            raise Unavailable("the records of the transaction were not acknowledged in time")
        send = partial(send_offsets, producer, consumer.consumer)
        record_commit(history, COPY_GROUP, consumer.positions, send, transaction=transaction)
        invoked = history.now()
        if commit:
            outcome = "unknown"
            producer.producer.commit_transaction(TRANSACTION_SECONDS)
            outcome = "committed"
        else:
            producer.producer.abort_transaction(TRANSACTION_SECONDS)
        succeeded = True
    finally:
        fields = {"id": transaction, "instance": producer.id, "outcome": outcome, "shared_epoch": True}
        history.record("transaction", **fields, invoked=invoked, completed=history.now())
        history.sample(Operation.TRANSACTION_COMMIT if commit else Operation.TRANSACTION_ABORT, began, succeeded)
