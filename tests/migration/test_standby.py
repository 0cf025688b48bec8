"""What applications find after a failover or a promotion, besides records: their state, their logins and their queues."""

import json
import logging
from collections.abc import Iterator
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import AcknowledgeType, KafkaException, Producer, ShareConsumer
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource, ResourceType

from chaos import records
from chaos.client import Endpoints
from chaos.loopback import password
from chaos.records import numbered, wait_for, write
from launcher import CommandError
from migration import streams
from migration.kafka import KafkaCluster, complete
from migration.security import ADMIN, TlsCluster, run_tls_cluster
from migration.trimaran import MIRROR, RECOVERY, TrimaranCluster, run_trimaran

log = logging.getLogger(__name__)

JOBS, WORKERS = "jobs", "workers"


@pytest.mark.short
def test_streams_count_is_exact_after_a_consistent_failover(tmp_path: Path) -> None:
    with run_trimaran(tmp_path / "main") as main, run_trimaran(tmp_path / "standby") as standby:
        for topic in (streams.INPUT, streams.OUTPUT):
            main.cli("topic", "create", topic, "--partitions", str(len(streams.PARTITIONS)))
        standby.cli("mirror", "create", RECOVERY, "--source", main.endpoints.bootstrap_servers, "--standby")
        with streams.application(main), streams.continuous_input(main):
            wait_until_purged(main, 1)
            early_inputs = sum(offsets(main, streams.INPUT, it)["end_offset"] for it in streams.PARTITIONS)
            standby.wait_for_new_cut()
            # The application processes and purges records after the cut, and the standby copies the results.
            wait_until_purged(main, offsets(main, streams.REPARTITION)["end_offset"] + 1)
            standby.wait_until_copied(streams.OUTPUT, offsets(main, streams.OUTPUT)["end_offset"], name=RECOVERY)
            for node in reversed(main.nodes):
                node.kill()
        log.info("%s", standby.cli("mirror", "failover", RECOVERY, "--consistent", "--yes"))
        standby.wait_for_state("failed-over", RECOVERY)

        inputs = streams.input_counts(standby)
        counts = streams.final_counts(standby)
        log.info("counted %d for %d inputs", sum(counts.values()), sum(inputs.values()))
        assert counts == inputs
        assert sum(inputs.values()) >= early_inputs
        (diverged,) = (topic for topic in standby.get("/topics") if topic.startswith(f"{streams.INPUT}.diverged-"))
        partitions = [it["partition"] for it in standby.get(f"/topics/{diverged}/partitions")]
        saved = [word for it in partitions for word in records.read_values(standby.endpoints, diverged, it)]
        log.info("saved %d inputs as diverged", len(saved))
        assert saved and set(saved) <= set(streams.WORDS)


def offsets(cluster: TrimaranCluster, topic: str, partition: int = 0) -> dict[str, int]:
    return dict(cluster.get(f"/topics/{topic}/partitions/{partition}/offsets"))


def wait_until_purged(cluster: TrimaranCluster, start: int) -> None:
    wait_for("a purge of processed records", lambda: offsets(cluster, streams.REPARTITION)["beginning_offset"] >= start, True)


@pytest.fixture
def main(tmp_path: Path) -> Iterator[TlsCluster]:
    """A source with one record and the user alice."""
    with run_tls_cluster(tmp_path / "main") as cluster:
        cluster.cli("topic", "create", JOBS, "--partitions", "1")
        write(cluster.endpoints, JOBS, [b"first"])
        cluster.create_user("alice")
        yield cluster


@pytest.fixture
def standby(tmp_path: Path) -> Iterator[TlsCluster]:
    with run_tls_cluster(tmp_path / "standby") as cluster:
        yield cluster


@pytest.mark.short
def test_passwords_and_deletions_follow_before_and_after_a_reversal(main: TlsCluster, standby: TlsCluster) -> None:
    for user in ("bob", "carol"):
        main.create_user(user)
    standby.cli("mirror", "create", RECOVERY, *main.source_options(), "--standby")
    for user in ("alice", "bob", "carol"):
        wait_for_login(standby, user, password(user), True)
    assert not omits_credentials(standby.wait_for_new_cut())
    with pytest.raises(CommandError, match="standby"):
        set_password(standby, "alice", "local-password")

    set_password(main, "alice", "second-password")
    main.cli("user", "delete", "bob")
    wait_for_login(standby, "alice", "second-password", True)
    wait_for_login(standby, "bob", password("bob"), False)
    assert not standby.accepts_login("alice", password("alice"))

    standby.wait_until_copied(JOBS, 1, name=RECOVERY)
    main.brokers[0].kill()
    standby.cli("mirror", "failover", RECOVERY, "--yes")
    assert standby.accepts_login("alice", "second-password")
    set_password(standby, "alice", "third-password")
    standby.cli("user", "delete", "carol")
    standby.create_user("dave")

    main.brokers[0].start()
    main.brokers[0].wait_until_ready()
    main.cli("profile", "add", "standby", "--server", standby.urls)
    main.cli("mirror", "reverse", RECOVERY, *standby.source_options(), "--source-profile", "standby", "--yes")
    wait_for_login(main, "alice", "third-password", True)
    wait_for_login(main, "dave", password("dave"), True)
    wait_for_login(main, "carol", password("carol"), False)
    for cluster, other in ((main, standby), (standby, main)):
        assert user_names(cluster) == {ADMIN, "alice", "dave"}
        assert not cluster.accepts_login("alice", "second-password")
        assert cluster.accepts_login(ADMIN, cluster.admin_password)
        assert not cluster.accepts_login(ADMIN, other.admin_password)


@pytest.mark.short
def test_rejoin_aborts_an_open_transaction(main: TlsCluster, standby: TlsCluster) -> None:
    standby.cli("mirror", "create", RECOVERY, *main.source_options(), "--standby")
    standby.wait_for_new_cut()
    standby.cli("mirror", "failover", RECOVERY, "--yes")
    producer = Producer(records.client_settings(standby.endpoints, {"transactional.id": "drill"}))
    producer.init_transactions(60)
    producer.begin_transaction()
    records.send(producer, JOBS, [{"value": b"unfinished"}])
    standby.cli("mirror", "resume", RECOVERY, "--rejoin", "--yes")
    with pytest.raises(KafkaException):
        producer.commit_transaction(60)
    assert records.read_values(standby.endpoints, JOBS) == [b"first"]


@pytest.mark.parametrize(
    ("protocol", "user"),
    [
        pytest.param("SASL_PLAINTEXT", ADMIN, id="without-tls", marks=pytest.mark.short),
        pytest.param("SASL_SSL", "operator", id="no-super-user", marks=pytest.mark.short),
        pytest.param("SSL", "", id="anonymous-super-user"),
    ],
)
def test_credentials_need_tls_and_a_named_super_user(main: TlsCluster, standby: TlsCluster, protocol: str, user: str) -> None:
    main.create_user("operator")
    allow = ("acl", "add", "--principal", "operator", "--operation")
    main.cli(*allow, "read,describe-configs", "--topic", "*")
    main.cli(*allow, "describe", "--group", "*")
    main.cli(*allow, "describe,describe-configs,alter", "--cluster")
    standby.create_user("local")
    standby.cli("mirror", "create", RECOVERY, *main.source_options(protocol, user), "--standby")
    standby.wait_until_copied(JOBS, 1, name=RECOVERY)
    wait_for("the ACLs", partial(standby.cli, "acl", "list"), main.cli("acl", "list"))
    status = standby.wait_for_mirror("the users that differ", lambda it: "user alice" in str(it["errors"]), RECOVERY)
    assert omits_credentials(status)
    assert status["failover"]["verdict"] == "lossy"
    assert user_names(standby) == {ADMIN, "local"}
    assert not standby.accepts_login("alice", password("alice"))
    assert standby.accepts_login(ADMIN, standby.admin_password)


def set_password(cluster: TlsCluster, user: str, secret: str) -> None:
    cluster.cli("user", "password", user, "--password-stdin", stdin=secret)


def wait_for_login(cluster: TlsCluster, user: str, secret: str, is_accepted: bool) -> None:
    wait_for(f"the login of {user} with {secret}", partial(cluster.accepts_login, user, secret), is_accepted)


def user_names(cluster: TlsCluster) -> set[str]:
    return {user["name"] for user in json.loads(cluster.cli("user", "list", "--json"))["users"]}


def omits_credentials(status: Any) -> bool:
    return any("TLS" in omission for omission in status["omissions"])


@pytest.fixture
def kafka(tmp_path: Path, trimaran: TrimaranCluster) -> Iterator[KafkaCluster]:
    """A mirrored Kafka whose share group has finished all of its ten jobs."""
    settings = {f"share.coordinator.state.topic.{name}": 1 for name in ("num.partitions", "replication.factor", "min.isr")}
    with KafkaCluster(tmp_path / "kafka", "4.4", settings=settings) as kafka:
        kafka.wait_until_ready()
        kafka.create_topic(JOBS)
        earliest = ConfigEntry("share.auto.offset.reset", "earliest", incremental_operation=AlterConfigOpType.SET)
        group = ConfigResource(ResourceType.GROUP, WORKERS, incremental_configs=[earliest])
        complete(kafka.admin.incremental_alter_configs([group]))
        trimaran.cli("mirror", "create", MIRROR, "--source", kafka.bootstrap_servers)
        finished = numbered("finished", 10)
        write(kafka.endpoints, JOBS, finished)
        assert finish_jobs(kafka.endpoints, finished[-1]) == finished
        yield kafka


@pytest.mark.short
def test_share_group_of_kafka_continues_at_its_start_offset(kafka: KafkaCluster, trimaran: TrimaranCluster) -> None:
    # Kafka reports the start offset from before the latest acknowledgement, so this job moves it to 10 and runs again.
    write(kafka.endpoints, JOBS, [b"latest"])
    assert finish_jobs(kafka.endpoints, b"latest") == [b"latest"]
    write(kafka.endpoints, JOBS, numbered("waiting", 5))
    assert jobs_after_promotion(trimaran, 16) == [b"latest", *numbered("waiting", 5)]


def test_drained_share_group_of_kafka_repeats_no_job(kafka: KafkaCluster, trimaran: TrimaranCluster) -> None:
    assert jobs_after_promotion(trimaran, 10) == []


def jobs_after_promotion(trimaran: TrimaranCluster, end: int) -> list[bytes | None]:
    """Promotes the mirror when it has reached `end`, and returns the copied jobs that the share group then receives."""
    trimaran.wait_until_copied(JOBS, end)
    trimaran.cli("mirror", "promote", MIRROR, "--yes")
    write(trimaran.endpoints, JOBS, [b"new"])
    return finish_jobs(trimaran.endpoints, b"new")[:-1]


def finish_jobs(endpoints: Endpoints, last: bytes) -> list[bytes | None]:
    """Receives and accepts jobs as a member of the share group until `last` arrives, and returns them."""
    received: list[bytes | None] = []

    def receive() -> bool:
        for message in consumer.poll(1):
            assert not message.error()
            received.append(message.value())
            consumer.acknowledge(message, AcknowledgeType.ACCEPT)
        assert not any(consumer.commit_sync(30).values())
        return last in received

    settings = records.client_settings(endpoints, {"group.id": WORKERS, "share.acknowledgement.mode": "explicit"})
    with closing(ShareConsumer(settings)) as consumer:
        consumer.subscribe([JOBS])
        wait_for("the last job", receive, True)
    return received
