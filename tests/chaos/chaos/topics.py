"""The topics and groups of a trial."""

import random
from collections.abc import Sequence

from chaos.admin import ClusterAdmin
from chaos.cluster import REPLICATION_FACTOR
from chaos.history import History
from chaos.waiting import RECOVERY_SECONDS, Unavailable, retry
from launcher import Node

PARTITIONS = 3
# Kafka and HTTP producers write this topic, and every group reads it.
EVENTS = "events"
# Transactions copy each record of `EVENTS` to this topic.
COPIES = "copies"
COMPACTED = "compacted"
COMPACTION = ["cleanup.policy=compact", "min.cleanable.dirty.ratio=0.01", "delete.retention.ms=3000"]
TOPICS = [EVENTS, COPIES, COMPACTED]
# Only the brokers write this topic, so the history has no reads of it.
DEAD_LETTERS = "dead-letters"
INTERNAL_TOPICS = ["__consumer_offsets", "__transaction_state"]

CLASSIC_GROUP, CONSUMER_GROUP, HTTP_GROUP, COPY_GROUP = GROUPS = ["classic-group", "consumer-group", "http-group", "copy-group"]
QUEUE_GROUP = "workers"


def create(cluster: ClusterAdmin[Node], history: History, rng: random.Random) -> None:
    """Creates the topics with segments that roll every few seconds, so that the cleaner and the scrub have work."""
    for topic in [*TOPICS, DEAD_LETTERS]:
        settings = [f"segment.ms={rng.choice([2000, 5000])}", f"segment.bytes={rng.choice([16384, 1048576])}"]
        if topic == COMPACTED:
            settings += COMPACTION
        create_topic(cluster, history, topic, PARTITIONS, settings)


def create_topic(cluster: ClusterAdmin[Node], history: History, topic: str, partitions: int, settings: Sequence[str]) -> None:
    """Creates a topic with settings of the form KEY=VALUE, and records it."""
    options = [f"--partitions={partitions}", f"--replication-factor={REPLICATION_FACTOR}"]
    options += [f"--config={setting}" for setting in settings]

    def attempt() -> None:
        try:
            cluster.run("topic", "create", topic, *options)
        except Unavailable:
            # An attempt may have succeeded without a response.
            if topic not in cluster.get("/topics"):
                raise

    retry(f"the creation of {topic}", RECOVERY_SECONDS, attempt)
    history.record("topic", topic=topic, compacted=topic == COMPACTED)
