"""Clients of the REST API. Each request goes to a random broker."""

import itertools
import logging
from collections import defaultdict
from collections.abc import Mapping
from contextlib import suppress

from chaos import rest
from chaos.client import Client
from chaos.history import Json, Operation, observed_record, payload
from chaos.topics import EVENTS, HTTP_GROUP
from chaos.waiting import Unavailable, Violation

JSON_RECORDS = "application/vnd.kafka.json.v2+json"

log = logging.getLogger(__name__)


def request(
    client: Client, method: str, path: str, body: object = None, headers: Mapping[str, str] | None = None
) -> rest.Response:
    """Sends a request to a random broker."""
    return rest.request(client.rng.choice(client.endpoints.http_servers), method, path, body, headers)


def read_page(server: str, topic: str, partition: int, start: int) -> tuple[list[Json], int]:
    """Returns the committed records from offset `start`, and the offset of the next read.

    The caller has reached `start` by reading and nothing is deleted, so an offset that is out of range is a violation.
    """
    path = f"/topics/{topic}/partitions/{partition}/records?offset={start}&timeout=200&isolation_level=read_committed"
    response = rest.request(server, "GET", path, headers={"Accept": JSON_RECORDS})
    if isinstance(response.body, dict) and response.body.get("kafka_error") == "OFFSET_OUT_OF_RANGE":
        raise Violation(f"{server} rejected offset {start} of {topic}-{partition}: {response.body}")
    records = [observed_record(record["offset"], record["key"], record["value"]) for record in response.success()]
    return records, int(response.headers["Kafka-Next-Offset"])


def produce(client: Client, partition: int) -> None:
    """Writes to one partition of `EVENTS`, and repeats each request with its idempotency key until it is acknowledged."""
    history = client.history
    producer = history.new_id()
    for sequence in itertools.count():
        value_id = {"producer": producer, "sequence": sequence}
        attempt = {"topic": EVENTS, "partition": partition, "value": value_id, "idempotence": "keyed"}
        if not client.pause(0.1):
            return
        began = history.now()
        while True:
            invoked = history.now()
            outcome = send_record(client, partition, value_id)
            history.record_produce({**attempt, "invoked": invoked}, outcome)
            if "acked" in outcome or not client.pause(0.1):
                break
        history.sample(Operation.HTTP_PRODUCE, began, "acked" in outcome)


def send_record(client: Client, partition: int, value_id: Json) -> Json:
    """Sends one produce request, and returns its outcome for the history."""
    headers = {"Content-Type": JSON_RECORDS, "Idempotency-Key": f"{value_id['producer']}-{value_id['sequence']}"}
    body = {"records": [{"value": payload(value_id)}]}
    try:
        response = request(client, "POST", f"/topics/{EVENTS}/partitions/{partition}", body, headers)
    except Unavailable as error:
        return {"unknown": str(error)}
    if response.status == 200:
        (result,) = response.body["offsets"]
        if result.get("error_code") is None:
            return {"acked": result["offset"]}
    else:
        result = response.body.get("details") or {}
    return {"rejected" if result.get("outcome") == "nothing-written" else "unknown": str(response.body)}


def read(client: Client, topic: str, partition: int) -> None:
    """Reads one partition from its beginning."""
    history = client.history
    consumer, position = history.new_id(), 0
    while client.pause(0.2):
        invoked = history.now()
        with suppress(Unavailable):
            records, next_position = read_page(client.rng.choice(client.endpoints.http_servers), topic, partition, position)
            if records:
                history.record_read(topic, partition, position, records, consumer=consumer, read_committed=True)
                history.sample(Operation.HTTP_READ, invoked)
            position = next_position


def consume_in_group(client: Client) -> None:
    """Reads `EVENTS` with manual commits, and creates a new consumer whenever the previous one is gone."""
    while client.pause(0.2):
        consumer = client.history.new_id()
        path = f"/consumers/{HTTP_GROUP}/instances/member-{consumer}"
        settings = {"auto.offset.reset": "earliest", "auto.commit.enable": False, "consumer.instance.timeout.ms": 6000}
        try:
            body = {"name": f"member-{consumer}", "format": "json", **settings}
            request(client, "POST", f"/consumers/{HTTP_GROUP}", body).success()
            request(client, "POST", f"{path}/subscription", {"topics": [EVENTS]}).success()
        except Unavailable as error:
            log.info("cannot create HTTP consumer %d: %s", consumer, error)
            continue
        poll_and_commit(client, consumer, path)


def poll_and_commit(client: Client, consumer: int, path: str) -> None:
    """Uses one consumer until a broker rejects its poll. A poll without a response is repeated under the same number."""
    number = 1
    while client.pause(0.2):
        with suppress(Unavailable):
            response = request(client, "GET", f"{path}/records?timeout=200&read={number}", headers={"Accept": JSON_RECORDS})
            if 400 <= response.status < 500:
                log.info("replacing HTTP consumer %d: %s", consumer, response.body)
                return
            partitions = defaultdict(list)
            for record in response.success():
                partitions[record["partition"]].append(observed_record(record["offset"], record["key"], record["value"]))
            number += 1
            for partition, records in partitions.items():
                client.history.record_read(
                    EVENTS, partition, records[0]["offset"], records, consumer=consumer, group=HTTP_GROUP
                )
            if partitions:
                commit(client, path, {partition: records[-1]["offset"] + 1 for partition, records in partitions.items()})
                fetch_offsets(client, path)


def commit(client: Client, path: str, offsets: Mapping[int, int]) -> None:
    """Commits the next offset of each partition."""
    history = client.history
    body = {
        "partitions": [{"topic": EVENTS, "partition": partition, "offset": offset} for partition, offset in offsets.items()]
    }
    invoked = history.now()
    outcome: str | Json = "acked"
    try:
        request(client, "POST", f"{path}/offsets", body).success()
    except Unavailable as error:
        outcome = {"unknown": str(error)}
    history.record_offsets("offset_commit", offsets, invoked, group=HTTP_GROUP, topic=EVENTS, outcome=outcome)
    history.sample(Operation.HTTP_COMMIT, invoked, outcome == "acked")


def fetch_offsets(client: Client, path: str) -> None:
    """Records the group's committed offsets."""
    invoked = client.history.now()
    offsets = {entry["partition"]: entry["offset"] for entry in request(client, "GET", f"{path}/offsets").success()["offsets"]}
    client.history.record_offsets("offset_fetch", offsets, invoked, group=HTTP_GROUP, topic=EVENTS)
