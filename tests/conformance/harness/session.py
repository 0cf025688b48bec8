"""`Session`: what a case uses to talk to one cluster. It records each response for the comparison."""

import contextlib
import random
import time
import uuid
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from typing import Any, TypeVar

from .clusters import Cluster
from .errors import RETRY_COORDINATOR, error_codes
from .normalise import Normaliser
from .records import Record, batch
from .sasl import Login
from .transport import Connection
from .wire import Message

WAIT_SECONDS = 40
T = TypeVar("T")
# A broker id or an open connection.
Target = int | Connection


@dataclass(frozen=True)
class Step:
    """One recorded response or observation."""

    api: str
    version: int | None
    label: str
    request: Any
    response: Any

    def title(self) -> str:
        version = "" if self.version is None else f" v{self.version}"
        return f"{self.api}{version}" + (f" ({self.label})" if self.label else "")


@dataclass(frozen=True)
class Topic:
    name: str
    id: uuid.UUID
    # The replicas of each partition; the first one leads.
    replicas: Sequence[Sequence[int]]

    def leader(self, partition: int = 0) -> int:
        return self.replicas[partition][0]


class Session:
    """Both clusters have the brokers 1, 2 and 3. A case gets the same `prefix`, `now` and `random` on both.

    In a `secure` case there is only broker 1, and a request acts as the super user unless it is sent to a `connect_as`. A
    case that `restarts` brokers may stop brokers 2 and 3.
    """

    def __init__(self, cluster: Cluster, served: dict[str, range], prefix: str, now: int, seed: int) -> None:
        self.prefix = prefix
        # A record timestamp ten minutes in the past, which cannot be mistaken for one that a broker assigned.
        self.now = now - 600_000
        self.random = random.Random(seed)
        self.steps: list[Step] = []
        self._cluster = cluster
        self._served = served
        self._normaliser = Normaliser(prefix)
        self._shared: dict[int, Connection] = {}
        self._connections: list[Connection] = []
        self._topic_ids: dict[str, uuid.UUID] = {}

    def name(self, suffix: str) -> str:
        """A topic, group or transactional id that no other case uses. Topics with such names are deleted afterwards."""
        return f"{self.prefix}-{suffix}"

    def topic_id(self, name: str) -> uuid.UUID:
        """The id of the topic that `create_topic` last created with this name, or else an id that no topic has."""
        return self._topic_ids.get(name, uuid.uuid5(uuid.NAMESPACE_OID, name))

    def apis(self) -> set[str]:
        """The APIs that Trimaran serves."""
        return set(self._served)

    def versions(self, api: str) -> range:
        """The versions of an API that both clusters serve."""
        return self._served[api]

    def connect(self, broker: int = 1) -> Connection:
        """A new connection, for requests that block or that must come from another client."""
        self._connections.append(self._cluster.connection(broker))
        return self._connections[-1]

    def connect_as(self, login: Login | None, listener: str = "FIRST") -> Connection:
        """A new connection to a secure cluster. It logs in before its first request, unless `login` is None."""
        self._connections.append(Connection(self._cluster.listeners[listener], login.authenticate if login else None))
        return self._connections[-1]

    def call(
        self, api: str, version: int | None = None, *, to: Target = 1, retry: Collection[int] = (), **fields: Any
    ) -> Message:
        """Sends a request without recording it, and repeats it while the response has one of the errors in `retry`."""
        version = self._version(api, version)
        deadline = time.monotonic() + WAIT_SECONDS
        while True:
            response = self._connection(to).call(api, version, **fields)
            if time.monotonic() > deadline or not any(code in retry for code in error_codes(response)):
                return response
            time.sleep(0.05)

    def send(
        self,
        api: str,
        version: int | None = None,
        *,
        to: Target = 1,
        retry: Collection[int] = (),
        label: str = "",
        ignore: Collection[str] = (),
        view: Callable[[Message], Any] | None = None,
        **fields: Any,
    ) -> Message:
        """Like `call`, but records the last response. The default version is the newest that both clusters serve.

        `ignore` names fields that depend on timing or placement, and `view` selects the part to compare. Neither is for
        differences in behaviour, which belong in differences.toml.
        """
        version = self._version(api, version)
        response = self.call(api, version, to=to, retry=retry, **fields)
        compared = view(response) if view and "ConnectionClosed" not in response else response
        self._record(api, version, label, fields, compared, ignore)
        return response

    def start(self, api: str, version: int | None = None, *, to: Connection, **fields: Any) -> Callable[..., Message]:
        """Sends a request that may block. Calling the result waits for the response and records it."""
        chosen = self._version(api, version)
        to.write(api, chosen, fields)

        def finish(label: str = "", ignore: Collection[str] = ()) -> Message:
            response = to.read(api, chosen)
            self._record(api, chosen, label, fields, response, ignore)
            return response

        return finish

    def observe(self, label: str, value: Any, ignore: Collection[str] = ()) -> None:
        """Records a value that the case derived from responses."""
        self._record("observation", None, label, None, value, ignore)

    def until(self, what: str, probe: Callable[[], T]) -> T:
        """Polls `probe` until it returns a true value, and returns that."""
        deadline = time.monotonic() + WAIT_SECONDS
        while not (result := probe()):
            if time.monotonic() > deadline:
                raise TimeoutError(f"timed out waiting for {what}")
            time.sleep(0.05)
        return result

    def create_topic(
        self, suffix: str = "t", replicas: Sequence[Sequence[int]] = ((1, 2, 3),), configs: dict[str, str] | None = None
    ) -> Topic:
        """Creates a topic with one partition for each replica list, and waits until it is ready on all brokers."""
        request = {
            "Name": self.name(suffix),
            "NumPartitions": -1,
            "ReplicationFactor": -1,
            "Assignments": [{"PartitionIndex": index, "BrokerIds": ids} for index, ids in enumerate(replicas)],
            "Configs": [{"Name": name, "Value": value} for name, value in (configs or {}).items()],
        }
        (created,) = self.call("CreateTopics", Topics=[request], timeoutMs=30_000).Topics
        if created.ErrorCode:
            raise RuntimeError(f"CreateTopics failed: {created}")
        topic = Topic(created.Name, created.TopicId, replicas)
        self._topic_ids[topic.name] = topic.id
        self.wait_for_topic(topic)
        return topic

    def wait_for_topic(self, topic: Topic) -> None:
        """Waits until every broker has the topic's metadata and every leader serves its partition."""

        def is_known_to(broker: int) -> bool:
            response = self.call("Metadata", to=broker, Topics=[{"Name": topic.name}], AllowAutoTopicCreation=False)
            return not any(error_codes(response)) and len(response.Topics[0].Partitions) == len(topic.replicas)

        def is_led(index: int) -> bool:
            request = {"Name": topic.name, "Partitions": [{"PartitionIndex": index, "Timestamp": -1}]}
            return not any(error_codes(self.call("ListOffsets", to=topic.leader(index), ReplicaId=-1, Topics=[request])))

        self.until(f"the metadata of {topic.name}", lambda: all(map(is_known_to, self._cluster.brokers)))
        self.until(f"the leaders of {topic.name}", lambda: all(map(is_led, range(len(topic.replicas)))))

    def produce(self, topic: Topic, records: Sequence[Record] | bytes, partition: int = 0) -> int:
        """Appends records or an encoded batch with acks=all, without recording the response. Returns the base offset."""
        data = records if isinstance(records, bytes) else batch(records, self.now)
        topics = [{"Name": topic.name, "PartitionData": [{"Index": partition, "Records": data}]}]
        response = self.call("Produce", 9, to=topic.leader(partition), Acks=-1, TimeoutMs=30_000, TopicData=topics)
        if any(error_codes(response)):
            raise RuntimeError(f"Produce failed: {response}")
        return int(response.Responses[0].PartitionResponses[0].BaseOffset)

    def coordinator(self, key: str, *, transactional: bool = False) -> int:
        """The broker that coordinates a group or a transactional id."""
        response = self.call("FindCoordinator", 3, retry=RETRY_COORDINATOR, Key=key, KeyType=int(transactional))
        if response.ErrorCode:
            raise RuntimeError(f"FindCoordinator failed: {response}")
        return int(response.NodeId)

    def stop_broker(self, broker: int, *, crash: bool = False) -> None:
        """Shuts a broker down, or kills it if `crash` is set, and waits until the controller has fenced it."""
        target = self._cluster.restartable[broker]
        if crash:
            target.process.kill()
        else:
            target.stop()
        if broker in self._shared:
            self._shared[broker].close()
        self.until(f"broker {broker} to be fenced", lambda: broker not in self._unfenced_brokers(1))

    def start_broker(self, broker: int) -> None:
        """Starts a stopped broker with its data, and waits until it is unfenced and serves requests."""
        target = self._cluster.restartable[broker]
        target.start()
        target.process.wait_until("unfenced", lambda: all(broker in self._unfenced_brokers(it) for it in (1, broker)))

    def close(self) -> None:
        """Starts the brokers that this case left stopped, closes all connections and deletes the topics of this case."""
        for broker, target in self._cluster.restartable.items():
            if not target.process.is_started:
                self.start_broker(broker)
        for connection in self._connections:
            connection.close()
        names = [topic.Name for topic in self.call("Metadata", 9, Topics=None).Topics if self.prefix in topic.Name]
        if names:
            self.call("DeleteTopics", 5, TopicNames=names, TimeoutMs=30_000)
        self._connection(1).close()

    def _unfenced_brokers(self, asked: int) -> set[int]:
        with contextlib.closing(self._cluster.connection(asked)) as connection:
            brokers = connection.call("DescribeCluster", 2, IncludeFencedBrokers=True).get("Brokers", [])
        return {broker.BrokerId for broker in brokers if not broker.IsFenced}

    def _version(self, api: str, version: int | None) -> int:
        return self._served[api][-1] if version is None else version

    def _connection(self, target: Target) -> Connection:
        if isinstance(target, Connection):
            return target
        if target not in self._shared:
            self._shared[target] = self.connect(target)
        return self._shared[target]

    def _record(self, api: str, version: int | None, label: str, request: Any, value: Any, ignore: Collection[str]) -> None:
        self.steps.append(Step(api, version, label, request, self._normaliser.normalise(value, ignore)))
