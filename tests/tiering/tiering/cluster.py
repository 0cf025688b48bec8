"""`TieredCluster`: a cluster whose brokers have a bucket, and the state of its disks and its backup."""

import contextlib
import json
import logging
import random
import re
import time
import uuid
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from confluent_kafka import Producer

from chaos import records
from chaos.loopback import LoopbackCluster
from chaos.waiting import RECOVERY_SECONDS, Unavailable, retry
from launcher import CommandError, Node, PortBlock
from tiering.azure import ACCOUNT, Container, account_key
from tiering.proxy import Proxy, run_proxy
from tiering.s3 import ACCESS_KEY, BUCKET, REGION, SECRET_KEY, Bucket

# The default intervals are minutes, and deletions wait for a day.
SETTINGS = {
    "remote.log.manager.task.interval.ms": 200,
    "remote.log.upload.interval.ms": 1000,
    "remote.log.backup.interval.ms": 1000,
    "remote.log.backup.retention.ms": 0,
    "log.retention.check.interval.ms": 300,
    "log.segment.delete.delay.ms": 0,
}
SEGMENT_BYTES = 16384
# The settings of a topic whose brokers keep about two small segments.
TIERED = {"remote.storage.enable": "true", "segment.bytes": SEGMENT_BYTES, "local.retention.bytes": SEGMENT_BYTES}
VALUE_BYTES = 1000

log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Store:
    """A prefix in a bucket. The tests use `bucket` directly, and the brokers use it through `proxy`."""

    bucket: Bucket
    prefix: str
    proxy: Proxy


@contextlib.contextmanager
def new_store(bucket: Bucket) -> Iterator[Store]:
    """Yields an unused prefix, and runs its proxy during the block."""
    with run_proxy(bucket.address) as proxy:
        yield Store(bucket, uuid.uuid4().hex[:8], proxy)


class TieredCluster(LoopbackCluster):
    """One controller and some brokers. The brokers always get an endpoint and keys, so they ask no cloud for either."""

    def __init__(
        self,
        directory: Path,
        ports: PortBlock,
        store: Store,
        brokers: int,
        secured: bool,
        bucket: str,
        settings: Mapping[str, object],
    ) -> None:
        self._store = store
        if isinstance(store.bucket, Container):
            self.location = f"az://{bucket}/{store.prefix}"
            url = f"{self.location}?endpoint=http://{store.proxy.address}/{ACCOUNT}&account_name={ACCOUNT}"
        else:
            self.location = f"s3://{bucket}/{store.prefix}"
            url = f"{self.location}?endpoint=http://{store.proxy.address}&region={REGION}"
        super().__init__(directory, ports, 1, brokers, secured, {**SETTINGS, "remote.log.storage.url": url, **settings})

    def set_secret_key(self, secret_key: str) -> None:
        """Sets the brokers' credentials for their next start."""
        assert secret_key, "a broker without keys would ask the cloud's metadata service"
        for broker in self.brokers:
            broker.set_variables({"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": secret_key})
            broker.set_variables({"AZURE_STORAGE_ACCOUNT_KEY": account_key(secret_key)})

    def json(self, *arguments: str) -> Any:
        """Returns the JSON output of a command. Raises `Unavailable` if it fails."""
        self.check_alive()
        try:
            return json.loads(self.cli("--json", *arguments))
        except CommandError as error:
            raise Unavailable(str(error)) from error

    def create_topic(self, topic: str, settings: Mapping[str, object], partitions: int = 1, replicas: int = 0) -> None:
        """Creates a topic, by default with a replica on every broker."""
        options = [f"--partitions={partitions}", f"--replication-factor={replicas or len(self.brokers)}"]
        self.cli("topic", "create", topic, *options, *(f"--config={name}={value}" for name, value in settings.items()))

    def fill(self, topic: str, count: int, batch_bytes: int = SEGMENT_BYTES // 4) -> list[bytes]:
        """Writes `count` incompressible values to the first partition, and returns them."""
        values = [random.randbytes(VALUE_BYTES) for _ in range(count)]
        producer = Producer(records.client_settings(self.endpoints, {"enable.idempotence": True, "batch.size": batch_bytes}))
        records.send(producer, topic, ({"value": value} for value in values))
        return values

    def leader(self, topic: str, partition: int = 0) -> Node:
        """Waits until a partition has a running leader, and returns it."""

        def probe() -> Node:
            leader = self.partition(topic, partition)["leader"]
            if leader is None or not self.brokers[leader - 1].is_started:
                raise Unavailable(f"the leader is {leader}")
            return self.brokers[int(leader) - 1]

        return retry(f"a leader of {topic}-{partition}", RECOVERY_SECONDS, probe)

    def offsets(self, topic: str, partition: int = 0) -> range:
        """Returns the offsets that clients see in a partition."""
        path = f"/topics/{topic}/partitions/{partition}/offsets"
        found = retry(f"the offsets of {topic}-{partition}", RECOVERY_SECONDS, partial(self.get, path))
        return range(found["beginning_offset"], found["end_offset"])

    def wait_until_trimmed(self, topic: str, bytes_max: int = 3 * SEGMENT_BYTES, partition: int = 0) -> None:
        """Waits until no running replica has the partition's first segment, or more than `bytes_max` of it."""

        def probe() -> None:
            self.check_alive()
            for broker in (self.brokers[it - 1] for it in self.partition(topic, partition)["replicas"]):
                segments = local_segments(broker, topic, partition)
                if broker.is_started and (min(segments, default=0) == 0 or sum(segments.values()) > bytes_max):
                    raise Unavailable(f"{broker.name} has the segments {segments}")

        retry(f"the deletion of local segments of {topic}-{partition}", RECOVERY_SECONDS, probe)

    def wait_for_backup(self, topics: Sequence[str]) -> Any:
        """Waits until the backup has the current metadata and offsets and all records of `topics`, and returns its status."""
        since = time.time() * 1000

        def probe() -> Any:
            status = self.json("backup", "status")
            if not status["is_own"] or (status["contents"]["offsets_at"] or 0) <= since:
                raise Unavailable(f"the backup has {status['contents']}")
            saved = {topic["name"]: topic["partitions"] for topic in status["topics"]}
            for topic in topics:
                for it in saved[topic]:
                    if it["error"] or it["end_offset"] < self.offsets(topic, it["partition"]).stop:
                        raise Unavailable(f"the backup of {topic} has {it}")
            return status

        return retry("a complete backup", RECOVERY_SECONDS, probe)

    def wait_for_problem(self, pattern: str) -> str:
        """Waits until `trimaran health` fails with a report that matches a regular expression, and returns the report."""
        report = self.wait_for_failure(pattern, "health")
        log.info("%s", report)
        return report

    def wait_for_failure(self, pattern: str, *command: str) -> str:
        """Repeats a command until it fails with an output that matches a regular expression, and returns that output."""

        def probe() -> str:
            self.check_alive()
            try:
                output = self.cli(*command)
            except CommandError as error:
                # Reports wrap their lines.
                if re.search(pattern, output := " ".join(str(error).split())):
                    return output
            raise Unavailable(output)

        return retry(f"a failure with '{pattern}'", RECOVERY_SECONDS, probe)

    def folder(self, topic: str) -> str:
        """Returns the prefix of the keys of a topic's objects."""
        return f"{self._store.prefix}/topics/{self.get(f'/v1/topics/{topic}')['topic_id']}/"

    def remote_segments(self, topic: str) -> dict[str, int]:
        """Returns the size of each segment object of a topic by its key, in the order of partitions and offsets."""
        sizes = self._store.bucket.sizes(self.folder(topic))
        return {key: size for key, size in sizes.items() if key.endswith(".segment")}

    def destroy(self) -> None:
        """Kills all nodes, and deletes their disks."""
        for node in self.nodes:
            if node.is_started:
                node.kill()
        for node in self.nodes:
            node.wipe()


def base_offset(key: str) -> int:
    """Returns the first offset of a segment object."""
    return int(Path(key).name.partition("-")[0])


def local_segments(broker: Node, topic: str, partition: int = 0) -> dict[int, int]:
    """Returns the size of each segment file on a broker's disk, by its base offset."""
    segments = {}
    for path in sorted(broker.data.glob(f"logs/{topic}-{partition}/*.log")):
        with contextlib.suppress(FileNotFoundError):
            segments[int(path.stem)] = path.stat().st_size
    return segments


def restore(command: Callable[[], str]) -> str:
    """Repeats a restore while the old cluster's last backup is too recent, and returns its output."""

    def attempt() -> str:
        try:
            return command()
        except CommandError as error:
            if "may still be running" in str(error):
                raise Unavailable(str(error)) from error
            raise

    return retry("the restore", RECOVERY_SECONDS, attempt)


@contextlib.contextmanager
def run_cluster(
    directory: Path,
    store: Store,
    brokers: int = 1,
    secured: bool = False,
    bucket: str = BUCKET,
    secret_key: str = SECRET_KEY,
    settings: Mapping[str, object] | None = None,
) -> Iterator[TieredCluster]:
    """Runs a cluster until the end of the block, and fails if a node panics."""
    with PortBlock() as ports:
        cluster = TieredCluster(directory, ports, store, brokers, secured, bucket, settings or {})
        cluster.set_secret_key(secret_key)
        with cluster.running():
            yield cluster
