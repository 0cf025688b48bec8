"""Gives an HTTP group and a Kafka group the same seeded history, and compares the records that they receive.

usage: same_history.py BOOTSTRAP_SERVERS URL[,URL...] SEED

The history has a busy partition and idle ones, members that join and leave, trims and added partitions.
"""

import itertools
import json
import random
import sys
import threading
import time
import urllib.request
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from typing import Any

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewPartitions, NewTopic

SERVERS, URLS, SEED = sys.argv[1], sys.argv[2].split(","), int(sys.argv[3])
TOPIC = f"same-history-{SEED}"
TIMEOUT_SECONDS = 60
MEMBERS_MAX = 4
THREADS = ThreadPoolExecutor(2 * MEMBERS_MAX)

# A key, and a number that grows with each record.
Record = tuple[str, int]


class Member:
    """Calls `work` in a thread, from `start` to `stop`."""

    def __init__(self, name: str, received: list[Record]) -> None:
        self.name, self.received = name, received
        self.stopping = threading.Event()
        self.running: Future[None] | None = None

    def work(self) -> None:
        raise NotImplementedError

    def start(self) -> None:
        self.stopping.clear()
        self.running = THREADS.submit(self.work)

    def stop(self) -> None:
        self.stopping.set()
        if self.running:
            self.running.result()

    def leave(self) -> None:
        self.stop()


class HttpMember(Member):
    """Polls with tokens at any broker, and commits each response. It remains a member while it is stopped."""

    def __init__(self, name: str, received: list[Record]) -> None:
        super().__init__(name, received)
        self.random = random.Random(f"{SEED} {name}")
        self.path, self.token = f"/consumers/{TOPIC}-http/instances/{name}", "start"
        settings = {"format": "json", "key.format": "text", "auto.offset.reset": "earliest", "auto.commit.enable": False}
        self.request("POST", f"/consumers/{TOPIC}-http", {"name": name} | settings)
        self.request("POST", f"{self.path}/subscription", {"topics": [TOPIC]})

    def request(self, method: str, path: str, body: object = None) -> tuple[Any, str]:
        data = None if body is None else json.dumps(body).encode()
        url = self.random.choice(URLS) + path
        request = urllib.request.Request(url, data, {"Content-Type": "application/json"}, method=method)
        with urllib.request.urlopen(request, timeout=TIMEOUT_SECONDS) as response:
            return json.loads(response.read() or "null"), response.headers.get("Consumer-Token", "")

    def work(self) -> None:
        while not self.stopping.is_set():
            query = f"timeout=200&max_records={self.random.choice([7, 40, 500])}&token={self.token}"
            records, self.token = self.request("GET", f"{self.path}/records?{query}")
            if records:
                # Members join while these records are being processed.
                time.sleep(self.random.uniform(0, 0.1))
                self.received.extend([(record["key"], record["value"]) for record in records])
                self.request("POST", f"{self.path}/offsets?token={self.token}")

    def leave(self) -> None:
        self.stop()
        self.request("DELETE", self.path)


class KafkaMember(Member):
    """Leaves its group while it is stopped, because it would fetch ahead otherwise."""

    def work(self) -> None:
        consumer = Consumer(
            {
                "bootstrap.servers": SERVERS,
                "group.id": f"{TOPIC}-kafka",
                "auto.offset.reset": "earliest",
                "heartbeat.interval.ms": 200,
                "topic.metadata.refresh.interval.ms": 500,
                "log_level": 0,
            }
        )
        consumer.subscribe([TOPIC])
        while not self.stopping.is_set():
            message = consumer.poll(0.1)
            if message is None:
                continue
            if message.error():
                raise KafkaException(message.error())
            self.received.append((bytes(message.key() or b"").decode(), int(message.value() or b"")))
        consumer.close()


class History:
    def __init__(self) -> None:
        self.random = random.Random(SEED)
        self.admin = AdminClient({"bootstrap.servers": SERVERS})
        self.producer = Producer(
            {"bootstrap.servers": SERVERS, "enable.idempotence": True, "topic.metadata.refresh.interval.ms": 200}
        )
        self.partitions = 6
        self.admin.create_topics([NewTopic(TOPIC, self.partitions)])[TOPIC].result()
        self.numbers, self.names = itertools.count(), itertools.count()
        self.ends: Counter[int] = Counter()
        self.expected: list[Record] = []
        self.received: dict[str, list[Record]] = {"HTTP": [], "Kafka": []}
        self.members: list[tuple[Member, Member]] = []

    def write(self, partition: int, count: int) -> list[Record]:
        records = [(f"{partition}-{self.random.randrange(3)}", next(self.numbers)) for _ in range(count)]
        for key, number in records:
            self.producer.produce(TOPIC, str(number), key, partition)
        if self.producer.flush(TIMEOUT_SECONDS):
            raise TimeoutError("records were not acknowledged")
        self.ends[partition] += count
        return records

    def produce(self) -> None:
        self.expected += self.write(0, self.random.randrange(100, 300))
        for partition in self.random.sample(range(1, self.partitions), 2):
            self.expected += self.write(partition, self.random.randrange(1, 20))

    def join(self) -> None:
        if len(self.members) == MEMBERS_MAX:
            self.leave()
        name = f"member-{next(self.names)}"
        self.members.append((HttpMember(name, self.received["HTTP"]), KafkaMember(name, self.received["Kafka"])))
        for member in self.members[-1]:
            member.start()

    def leave(self) -> None:
        if len(self.members) > 1:
            for member in self.members.pop(self.random.randrange(len(self.members))):
                member.leave()

    def trim(self) -> None:
        """Deletes records that neither group has read, while the busy partition has others."""
        self.wait_for_groups()
        for member in self.all_members():
            member.stop()
        partition = self.random.randrange(1, self.partitions)
        self.write(partition, 10)
        (deletion,) = self.admin.delete_records([TopicPartition(TOPIC, partition, self.ends[partition])]).values()
        deletion.result(TIMEOUT_SECONDS)
        self.expected += self.write(partition, 10)
        self.produce()
        for member in self.all_members():
            member.start()

    def add_partitions(self) -> None:
        self.partitions += 2
        self.admin.create_partitions([NewPartitions(TOPIC, self.partitions)])[TOPIC].result()
        for client in (self.producer, self.admin):
            self.wait_until("the clients know the new partitions", partial(self.knows_partitions, client))
        self.expected += self.write(self.partitions - 1, 5)

    def knows_partitions(self, client: Producer | AdminClient) -> bool:
        return len(client.list_topics(TOPIC).topics[TOPIC].partitions) == self.partitions

    def all_members(self) -> list[Member]:
        return [member for pair in self.members for member in pair]

    def wait_until(self, what: str, condition: Callable[[], bool]) -> None:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while not condition():
            for member in self.all_members():
                if member.running and member.running.done():
                    member.running.result()
            if time.monotonic() > deadline:
                raise TimeoutError(f"timed out until {what}")
            time.sleep(0.05)

    def wait_for_groups(self) -> None:
        for protocol in self.received:
            self.wait_until(f"the {protocol} group has all {len(self.expected)} records", partial(self.has_all, protocol))

    def has_all(self, protocol: str) -> bool:
        return set(self.expected) <= set(self.received[protocol])

    def run(self) -> None:
        events = [self.join] * 4 + [self.leave, self.trim, self.add_partitions] * 2
        self.random.shuffle(events)
        try:
            for event in [self.join, *events]:
                self.produce()
                event()
            self.wait_for_groups()
        finally:
            for member in self.all_members():
                member.stopping.set()
        for member in self.all_members():
            member.leave()


def by_key(records: Iterable[Record]) -> dict[str, list[int]]:
    numbers = defaultdict(list)
    for key, number in records:
        numbers[key].append(number)
    return numbers


def main() -> None:
    history = History()
    history.run()
    expected = by_key(history.expected)
    # The Kafka client's commit can lose a race with a rebalance. The HTTP group may repeat nothing.
    received = {"HTTP": history.received["HTTP"], "Kafka": list(dict.fromkeys(history.received["Kafka"]))}
    for protocol, records in received.items():
        if by_key(records) != expected:
            sys.exit(f"the {protocol} group received {dict(by_key(records))}, but the history has {dict(expected)}")
    print(f"seed {SEED}: both groups received the same {len(history.expected)} records, in order for each key")


main()
