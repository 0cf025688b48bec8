"""What each version of Kafka stores and reports, and how a mirror reacts when its source misbehaves."""

import json
import struct
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest
from confluent_kafka import KafkaException, Producer, TopicPartition
from confluent_kafka.cimpl import NewPartitions

from chaos import records
from chaos.records import numbered, read, read_values, wait_for, write
from chaos.waiting import RECOVERY_SECONDS, Unavailable, retry
from launcher import CommandError
from migration import security
from migration.guide import Guide, Section
from migration.kafka import KafkaCluster, complete
from migration.trimaran import MIRROR, TrimaranCluster

# The topic of the guide's commands.
ORDERS = "orders"
CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
HOUR_MS = 3_600_000
VERSIONS = ["2.8", "3.9", "4.4"]


@pytest.fixture(scope="module", params=VERSIONS)
def shared_kafka(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[KafkaCluster]:
    with KafkaCluster(tmp_path_factory.mktemp("source") / "kafka", request.param) as cluster:
        cluster.wait_until_ready()
        yield cluster


@pytest.fixture
def kafka(shared_kafka: KafkaCluster) -> KafkaCluster:
    """One broker of each version, without the topics of earlier tests."""
    for topic in shared_kafka.admin.list_topics(timeout=30).topics:
        if not topic.startswith("__"):
            shared_kafka.delete_topic(topic)
    return shared_kafka


def create_mirror(trimaran: TrimaranCluster, kafka: KafkaCluster) -> None:
    trimaran.cli("mirror", "create", MIRROR, "--source", kafka.bootstrap_servers)


def mirror_orders(trimaran: TrimaranCluster, kafka: KafkaCluster) -> list[records.Record]:
    """Mirrors a new topic with ten records, and returns them."""
    kafka.create_topic(ORDERS)
    write(kafka.endpoints, ORDERS, numbered("first", 10))
    create_mirror(trimaran, kafka)
    trimaran.wait_until_copied(ORDERS, 10)
    return read(kafka.endpoints, ORDERS)


def wait_until_stopped(trimaran: TrimaranCluster) -> str:
    """Returns the problem of the first partition, which `health` must report too."""
    problem = trimaran.wait_for_state("stopped")["topics"][0]["partitions"][0]["problem"]
    wait_for("a problem in the health report", partial(has_mirror_problem, trimaran), True)
    return str(problem)


def has_mirror_problem(trimaran: TrimaranCluster) -> bool:
    return f"mirror {MIRROR}" in json.dumps(trimaran.get("/v1/health")["problems"])


def stored_batches(data: Path, topic: str) -> list[tuple[int, int, bytes]]:
    """Returns the offset, the codec and all checksummed bytes of the batches with records in the files of a partition."""
    batches = []
    for segment in sorted(data.glob(f"**/{topic}-0*/*.log")):
        # Kafka keeps the files of a deleted topic for a minute.
        content = b"" if segment.parent.name.endswith("-delete") else segment.read_bytes()
        while any(content):
            offset, length, attributes, count = struct.unpack_from(">qi9xh34xi", content)
            if count:
                batches.append((offset, attributes & 7, content[17 : 12 + length]))
            content = content[12 + length :]
    return batches


def test_check_reports_the_source_and_creates_nothing(kafka: KafkaCluster, trimaran: TrimaranCluster) -> None:
    kafka.create_topic(ORDERS, 2, {"retention.ms": "86400000", "leader.replication.throttled.replicas": "0:1"})
    kafka.create_topic("scratch")
    write(kafka.endpoints, ORDERS, numbered("first", 10))
    write(kafka.endpoints, ORDERS, numbered("second", 5), partition=1)
    records.commit(kafka.endpoints, "checked", ORDERS, 4)
    report = json.loads(trimaran.cli("mirror", "check", "--source", kafka.bootstrap_servers, "--topics", "ord.*", "--json"))
    assert (report["source_cluster_id"], report["source_brokers"]) == (kafka.admin.list_topics(timeout=30).cluster_id, 1)
    (topic,) = report["topics"]
    assert (topic["name"], topic["partitions"], topic["offsets"]) == (ORDERS, 2, 15)
    size = sum(segment.stat().st_size for segment in kafka.directory.glob(f"data-1/{ORDERS}-?/*.log"))
    assert topic["bytes"] == report["required_bytes"] == size
    assert topic["settings"]["retention.ms"] == "86400000"
    assert "leader.replication.throttled.replicas" in topic["skipped_settings"]
    assert "checked" in report["groups"]
    assert report["acls"] is None
    assert trimaran.get("/v1/mirrors")["mirrors"] == []
    assert ORDERS not in trimaran.get("/topics")


def test_compacted_batches_of_every_codec_are_copied_unchanged(kafka: KafkaCluster, trimaran: TrimaranCluster) -> None:
    settings = {"cleanup.policy": "compact", "segment.ms": str(HOUR_MS), "min.cleanable.dirty.ratio": "0.01"}
    kafka.create_topic(ORDERS, settings=settings)
    old = int(time.time() * 1000) - 2 * HOUR_MS

    def write_batch(codec: str, keys: list[str], timestamp: int, value: bytes | None = b"compressible" * 50) -> None:
        producer = Producer(records.client_settings(kafka.endpoints, {"compression.type": codec, "linger.ms": 1000}))
        # Without the partition's leader, the producer would send the first record in a batch of its own.
        producer.list_topics(ORDERS, 30)
        fields = {"value": value, "timestamp": timestamp, "headers": {"codec": codec}}
        records.send(producer, ORDERS, ({"key": key, **fields} for key in keys))

    # Compaction removes the first batch, the batch after each codec's, and the first, middle and last record of those.
    write_batch("none", ["replaced"] * 3, old)
    for codec in CODECS:
        write_batch(codec, ["replaced", f"{codec}-1", "replaced", f"{codec}-2", "replaced"], old)
        write_batch(codec, ["replaced"] * 2, old)
    write_batch("none", ["replaced"], old, value=None)
    # This timestamp rolls the segment, so that the cleaner can compact it.
    write_batch("none", ["last"], old + 2 * HOUR_MS)
    survivors = [3 + 7 * index + position for index in range(len(CODECS)) for position in (1, 3)] + [38, 39]
    wait_for("the compaction", lambda: [record.offset for record in read(kafka.endpoints, ORDERS)], survivors)
    create_mirror(trimaran, kafka)
    trimaran.wait_until_copied(ORDERS, 40)
    assert read(trimaran.endpoints, ORDERS) == read(kafka.endpoints, ORDERS)
    batches = stored_batches(trimaran.brokers[0].data, ORDERS)
    assert batches == stored_batches(kafka.directory, ORDERS)
    assert {codec for _, codec, _ in batches} == set(range(len(CODECS)))
    Guide(trimaran).run(Section.VERIFY)


def test_topics_partitions_settings_and_offsets_follow(kafka: KafkaCluster, trimaran: TrimaranCluster) -> None:
    mirror_orders(trimaran, kafka)
    complete(kafka.admin.create_partitions([NewPartitions(ORDERS, 2)]))
    kafka.alter_topic(ORDERS, "retention.ms", "123456789")
    kafka.create_topic("stamped", settings={"message.timestamp.type": "LogAppendTime"})
    write(kafka.endpoints, "stamped", numbered("stamped", 3))
    write(kafka.endpoints, ORDERS, numbered("added", 3), partition=1)
    records.commit(kafka.endpoints, "followed", ORDERS, 7)
    for topic, partition in (("stamped", 0), (ORDERS, 1)):
        trimaran.wait_until_copied(topic, 3, partition)
        assert read(trimaran.endpoints, topic, partition) == read(kafka.endpoints, topic, partition)
    wait_for("the setting", lambda: trimaran.get(f"/topics/{ORDERS}")["configs"]["retention.ms"], "123456789")
    wait_for("the group's offset", partial(records.committed, trimaran.endpoints, "followed", ORDERS), 7)


@pytest.mark.parametrize("shared_kafka", ["2.8"], indirect=True)
def test_old_message_format_stops_until_its_loss_is_accepted(kafka: KafkaCluster, trimaran: TrimaranCluster) -> None:
    kafka.create_topic(ORDERS, settings={"message.format.version": "0.10.2"})
    write(kafka.endpoints, ORDERS, numbered("old", 10))
    kafka.alter_topic(ORDERS, "message.format.version", "2.8")

    def write_new_format() -> None:
        # Kafka rejects an idempotent producer until it has applied the setting.
        try:
            write(kafka.endpoints, ORDERS, numbered("new", 5), idempotent=True)
        except KafkaException as error:
            raise Unavailable(str(error)) from error

    retry("the new format", RECOVERY_SECONDS, write_new_format)
    create_mirror(trimaran, kafka)
    assert "format" in wait_until_stopped(trimaran)
    assert read(trimaran.endpoints, ORDERS) == []
    Guide(trimaran).run(Section.ACCEPT_LOSS)
    trimaran.wait_until_copied(ORDERS, 15)
    assert read(trimaran.endpoints, ORDERS) == read(kafka.endpoints, ORDERS)[10:]


def test_deleted_records_stop_until_their_loss_is_accepted(kafka: KafkaCluster, trimaran: TrimaranCluster) -> None:
    copied = mirror_orders(trimaran, kafka)
    trimaran.brokers[0].terminate()
    write(kafka.endpoints, ORDERS, numbered("missed", 10))
    complete(kafka.admin.delete_records([TopicPartition(ORDERS, 0, 15)]))
    trimaran.brokers[0].start()
    assert "offsets 10 to 14" in wait_until_stopped(trimaran)
    assert read(trimaran.endpoints, ORDERS) == copied
    Guide(trimaran).run(Section.ACCEPT_LOSS)
    trimaran.wait_until_copied(ORDERS, 20)
    wait_for("the same records", partial(read, trimaran.endpoints, ORDERS), read(kafka.endpoints, ORDERS))


def test_recreated_topic_stops_until_it_is_copied_again(kafka: KafkaCluster, trimaran: TrimaranCluster) -> None:
    copied = mirror_orders(trimaran, kafka)
    kafka.delete_topic(ORDERS)
    kafka.create_topic(ORDERS)
    # A batch of the new topic begins where the copy ends, so the offsets alone reveal nothing.
    write(kafka.endpoints, ORDERS, numbered("second", 10))
    write(kafka.endpoints, ORDERS, numbered("third", 10))
    wait_until_stopped(trimaran)
    assert read(trimaran.endpoints, ORDERS) == copied
    Guide(trimaran).run(Section.COPY_AGAIN)
    trimaran.wait_until_copied(ORDERS, 20)
    assert read(trimaran.endpoints, ORDERS) == read(kafka.endpoints, ORDERS)


def test_forgotten_producer_is_reported_and_not_copied(kafka: KafkaCluster, trimaran: TrimaranCluster) -> None:
    mirror_orders(trimaran, kafka)
    trimaran.cli("mirror", "promote", MIRROR, "--yes")
    trimaran.wait_for_state("promoted")
    write(trimaran.endpoints, ORDERS, numbered("moved", 5), idempotent=True)
    assert not has_mirror_problem(trimaran)
    write(kafka.endpoints, ORDERS, numbered("forgotten", 3))
    trimaran.wait_for_mirror("the forgotten records", lambda status: status["topics"][0]["lag_records"] == 3)
    wait_for("a problem in the health report", partial(has_mirror_problem, trimaran), True)
    Guide(trimaran).run(Section.FINISH)
    wait_for("a clean health report", partial(has_mirror_problem, trimaran), False)
    assert read_values(trimaran.endpoints, ORDERS) == numbered("first", 10) + numbered("moved", 5)


def test_promotion_waits_for_an_open_transaction(kafka: KafkaCluster, trimaran: TrimaranCluster) -> None:
    mirror_orders(trimaran, kafka)
    producer = Producer(records.client_settings(kafka.endpoints, {"transactional.id": "open"}))
    producer.init_transactions(60)
    producer.begin_transaction()
    records.send(producer, ORDERS, [{"value": b"pending"}])
    trimaran.wait_until_copied(ORDERS, 11)
    assert read_values(trimaran.endpoints, ORDERS) == numbered("first", 10)
    with pytest.raises(CommandError, match="transaction"):
        trimaran.cli("mirror", "promote", MIRROR, "--wait", "4s", "--yes")
    producer.commit_transaction(60)
    trimaran.wait_until_copied(ORDERS, 12)
    trimaran.cli("mirror", "promote", MIRROR, "--yes")
    assert read_values(trimaran.endpoints, ORDERS) == [*numbered("first", 10), b"pending"]


def test_fence_without_an_authoriser_is_rejected_and_the_mirror_can_be_abandoned(
    kafka: KafkaCluster, trimaran: TrimaranCluster
) -> None:
    copied = mirror_orders(trimaran, kafka)
    with pytest.raises(CommandError, match="(?i)authori[sz]er"):
        trimaran.cli("mirror", "promote", MIRROR, "--fence-source", "--yes")
    with pytest.raises(KafkaException, match="POLICY_VIOLATION"):
        write(trimaran.endpoints, ORDERS, [b"rejected"])
    Guide(trimaran).run(Section.ABANDON)
    assert trimaran.get("/v1/mirrors")["mirrors"] == []
    assert ORDERS not in trimaran.get("/topics")
    assert read(kafka.endpoints, ORDERS) == copied


def test_fence_keeps_readers_and_a_rejected_promotion_removes_it(tmp_path: Path, trimaran: TrimaranCluster) -> None:
    # With this setting, a topic's first ACL ends everyone's access to it.
    with KafkaCluster(tmp_path / "kafka", "3.9", secured=True, settings={"allow.everyone.if.no.acl.found": "true"}) as kafka:
        kafka.wait_until_ready()
        security.create_users(kafka)
        security.write_source_config(kafka, trimaran.directory / "source.properties")
        kafka.create_topic(ORDERS)
        application = security.application_endpoints(kafka)
        producer = Producer(records.client_settings(application, {"transactional.id": "open"}))
        producer.init_transactions(60)
        producer.begin_transaction()
        records.send(producer, ORDERS, [{"value": b"before"}])
        guide = Guide(trimaran, {"KAFKA": kafka.bootstrap_servers})
        guide.run(Section.CREATE)
        with pytest.raises(CommandError, match="transaction"):
            trimaran.cli("mirror", "promote", MIRROR, "--fence-source", "--wait", "4s", "--yes")
        wait_for("the removal of the fence", partial(security.list_acls, kafka), [])
        records.send(producer, ORDERS, [{"value": b"after"}])
        producer.commit_transaction(60)
        guide.run(Section.CUT_OVER)
        with pytest.raises(KafkaException, match="TOPIC_AUTHORIZATION_FAILED"):
            write(application, ORDERS, [b"fenced"])
        assert read_values(application, ORDERS) == read_values(trimaran.endpoints, ORDERS) == [b"before", b"after"]
        assert json.loads(trimaran.cli("acl", "list", "--json"))["acls"] == []


@pytest.mark.parametrize(("version", "size"), [("2.8", 2), ("4.4", 3)])
def test_unclean_election_stops_and_failover_keeps_the_only_copy(
    tmp_path: Path, trimaran: TrimaranCluster, version: str, size: int
) -> None:
    with KafkaCluster(tmp_path / "kafka", version, size) as kafka:
        kafka.wait_until_ready()
        kafka.create_topic(ORDERS, 1, {"unclean.leader.election.enable": "true", "min.insync.replicas": "1"}, replicas=[1, 2])
        write(kafka.endpoints, ORDERS, numbered("replicated", 10))
        create_mirror(trimaran, kafka)
        kafka.brokers[2].kill()
        kafka.wait_until_ready()
        write(kafka.endpoints, ORDERS, numbered("lost", 10))
        trimaran.wait_until_copied(ORDERS, 20)
        # The mirror misses the moment at which the source's log is shorter than the copy.
        trimaran.brokers[0].terminate()
        kafka.brokers[1].kill()
        kafka.restart(2)
        wait_for("the unclean election", partial(kafka.leader, ORDERS), 2)
        write(kafka.endpoints, ORDERS, numbered("replacing", 10))
        write(kafka.endpoints, ORDERS, numbered("later", 10))
        trimaran.brokers[0].start()
        wait_until_stopped(trimaran)
        with pytest.raises(CommandError, match="offset"):
            trimaran.cli("mirror", "verify", MIRROR)
        with pytest.raises(CommandError, match="stopped"):
            trimaran.cli("mirror", "promote", MIRROR, "--yes")
        trimaran.cli("mirror", "failover", MIRROR, "--yes")
        trimaran.wait_for_state("failed-over")
        write(trimaran.endpoints, ORDERS, [b"moved"])
        assert read_values(trimaran.endpoints, ORDERS) == [*numbered("replicated", 10), *numbered("lost", 10), b"moved"]
