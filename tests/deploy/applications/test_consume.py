"""Compares every form of `trimaran consume` with a Kafka consumer, through faults and changes of the topic."""

import contextlib
import csv
import itertools
import json
import os
import random
import signal
import subprocess
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from launcher import CommandError, DevCluster, Process, program
from launcher.programs import isolated_environment
from support.wait import wait_until

pytestmark = pytest.mark.short

SEEDS = range(1, 11) if os.environ.get("TRIMARAN_LONG") else [1]
TEMPLATE = r"--template=%p %o %v\n"
# Every value has a hyphen, so the filter matches all records.
FORMS = {"plain": [], "filter": ["--filter=text=-"], "group": ["--group"]}
# The partitions of `single` have one replica, so some are offline whenever a broker is.
ISOLATION = {"replicated": "read_committed", "single": "read_uncommitted"}


@pytest.fixture
def own_cluster(tmp_path: Path) -> Iterator[DevCluster]:
    options = ["--set=offsets.topic.num.partitions=3", "--set=transaction.state.log.num.partitions=1"]
    with DevCluster(tmp_path, "--controllers=1", *options) as running:
        yield running


def read_with_kafka(cluster: DevCluster, topic: str, isolation: str = "read_committed") -> list[Message]:
    settings = {"group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True, "isolation.level": isolation}
    consumer = Consumer({"bootstrap.servers": cluster.bootstrap_servers, **settings})
    unfinished = set(consumer.list_topics(topic, 60).topics[topic].partitions)
    consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in unfinished])
    messages = []
    while unfinished:
        message = consumer.poll(120)
        assert message is not None, f"partitions {unfinished} of {topic} did not end"
        if (error := message.error()) is None:
            messages.append(message)
        elif error.code() == KafkaError._PARTITION_EOF:
            unfinished.discard(message.partition())
    consumer.close()
    return sorted(messages, key=lambda message: message.partition() or 0)


def by_partition(output: str) -> list[str]:
    """Keeps the order within each partition."""
    return sorted(output.splitlines(), key=lambda line: int(line.split()[0]))


def arguments(topic: str, form: str, group: str) -> list[str]:
    options = [*FORMS[form], f"{topic}-{group}"] if form == "group" else FORMS[form]
    return ["consume", topic, TEMPLATE, f"--isolation={ISOLATION.get(topic, 'read_committed')}", *options]


def follower(cluster: DevCluster, topic: str, form: str, *options: str) -> Process:
    command = [str(program("trimaran")), *arguments(topic, form, "following"), "--follow", *options]
    log = cluster.directory / f"{topic}-{form}.log"
    return Process(command, log, isolated_environment(cluster.directory), cluster.directory, log.with_suffix(".out"))


def wait_for_lines(process: Process, expected: list[str]) -> None:
    output = process.log.with_suffix(".out")
    process.wait_until("at the end", lambda: output.read_text().count("\n") >= len(expected))
    assert by_partition(output.read_text()) == expected, process.log_tail()


def write(cluster: DevCluster, topic: str, values: list[str], transaction: str | None = None) -> None:
    settings = {"transactional.id": topic} if transaction else {"enable.idempotence": "true"}
    producer = Producer({"bootstrap.servers": cluster.bootstrap_servers, "log_level": 0, **settings})
    if transaction:
        producer.init_transactions(120)
        producer.begin_transaction()
    for value in values:
        producer.produce(topic, value, key=value)
    assert producer.flush(120) == 0
    if transaction:
        (producer.commit_transaction if transaction == "commit" else producer.abort_transaction)(120)


def start(cluster: DevCluster, node: str) -> None:
    cluster.cli("dev", "start", node)
    cluster.cli("health", "--wait=100s")


def check_offline_partition_is_no_success(cluster: DevCluster, form: str, node: str) -> None:
    wait_until("a partition is offline", lambda: "WITHOUT LEADER" in cluster.cli("topic", "describe", "single"))
    for options in ([], ["--follow"]):
        with pytest.raises(CommandError, match="cannot read single"):
            cluster.cli(*arguments("single", form, f"without-{node}-{len(options)}"), "--timeout-s=0", *options)


@pytest.mark.parametrize("seed", SEEDS)
def test_every_form_reads_what_a_kafka_consumer_reads(own_cluster: DevCluster, seed: int) -> None:
    cluster, rng, partitions = own_cluster, random.Random(seed), 3
    cluster.cli("topic", "create", "replicated", "--partitions=3")
    cluster.cli("topic", "create", "single", "--partitions=3", "--replication-factor=1")
    events, offline_forms = ["kill", "stop", "kill", "restart", "grow", "commit", "abort"], list(FORMS)
    rng.shuffle(events)
    with contextlib.ExitStack() as stack:
        pairs = [(topic, form) for topic in ISOLATION for form in FORMS]
        followers = {pair: stack.enter_context(follower(cluster, *pair)) for pair in pairs}
        # A command that has not reached the cluster yet does not wait for it.
        for topic in ISOLATION:
            write(cluster, topic, ["first-record"])
        for process in followers.values():
            process.wait_until("reading", process.log.with_suffix(".out").read_text)
        for step, event in enumerate([*events, rng.choice(["commit", "abort"])]):
            values = [f"{step}-{number}" for number in range(rng.randint(20, 200))]
            if event in ("kill", "stop"):
                node = f"broker-{rng.randint(1, 3)}"
                cluster.cli("dev", event, node)
                write(cluster, "replicated", [f"{value}-down" for value in values])
                check_offline_partition_is_no_success(cluster, offline_forms.pop(), node)
                start(cluster, node)
            elif event == "restart":
                cluster.restart()
            elif event == "grow":
                partitions += rng.randint(1, 2)
            for topic in ISOLATION:
                if event == "grow":
                    cluster.cli("topic", "alter", topic, f"--partitions={partitions}")
                write(cluster, topic, values, event if event in ("commit", "abort") else None)
        for topic, isolation in ISOLATION.items():
            write(cluster, topic, [f"last-{number}" for number in range(50)], "commit")
            write(cluster, topic, ["last-aborted"], "abort")
            messages = read_with_kafka(cluster, topic, isolation)
            expected = [f"{message.partition()} {message.offset()} {(message.value() or b'').decode()}" for message in messages]
            for form in FORMS:
                wait_for_lines(followers[topic, form], expected)
                assert by_partition(cluster.cli(*arguments(topic, form, "once"))) == expected, form
            assert cluster.cli(*arguments(topic, "group", "once")) == ""


def create_on(cluster: DevCluster, brokers: list[int]) -> None:
    settings = {"min.insync.replicas": "1", "unclean.leader.election.enable": "true"}
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap_servers, "log_level": 0})
    admin.create_topics([NewTopic("t", 1, replica_assignment=[brokers], config=settings)])["t"].result(120)


def test_followers_report_replaced_and_deleted_records_and_a_new_topic(own_cluster: DevCluster) -> None:
    cluster = own_cluster
    create_on(cluster, [1, 2])
    expected = ["0 0 a-0", "0 1 lost-1", "0 2 lost-2"]
    with follower(cluster, "t", "plain") as plain, follower(cluster, "t", "filter") as search:

        @contextlib.contextmanager
        def missed_by_followers(warning: str, lines: list[str]) -> Iterator[None]:
            for process in (plain, search):
                wait_for_lines(process, expected)
                process.send_signal(signal.SIGSTOP)
            yield
            expected.extend(lines)
            for process in (plain, search):
                process.send_signal(signal.SIGCONT)
                wait_for_lines(process, expected)
                assert warning in process.read_log()

        write(cluster, "t", ["a-0"])
        cluster.cli("dev", "kill", "broker-2")
        write(cluster, "t", ["lost-1", "lost-2"])
        with missed_by_followers("offsets 1 to 2 of t-0 were lost", ["0 1 b-1", "0 2 b-2", "0 3 b-3"]):
            cluster.cli("dev", "kill", "broker-1")
            cluster.cli("dev", "start", "broker-2")
            write(cluster, "t", ["b-1", "b-2", "b-3"])
        with missed_by_followers("offsets 4 to 5 of t-0 were deleted", ["0 6 c-6"]):
            # The restart ends the long poll, which would otherwise return the records before their deletion.
            cluster.cli("dev", "kill", "broker-2")
            cluster.cli("dev", "start", "broker-2")
            write(cluster, "t", ["c-4", "c-5", "c-6"])
            cluster.cli("topic", "delete-records", "t", "--partition=0", "--before=6")
        # The new log is longer than the old one, so only the topic's id shows the change.
        with missed_by_followers("was created again", [f"0 {offset} d-{offset}" for offset in range(9)]):
            cluster.cli("topic", "delete", "t", "--yes", "--purge")
            create_on(cluster, [2])
            write(cluster, "t", [f"d-{offset}" for offset in range(9)])


def post(cluster: DevCluster, path: str, body: dict[str, object]) -> Any:
    request = urllib.request.Request(cluster.urls[2] + path, json.dumps(body).encode(), {"Content-Type": "application/json"})
    with wait_until(f"{path} succeeds", lambda: urllib.request.urlopen(request)) as response:
        return json.load(response)


def health(cluster: DevCluster) -> str:
    with urllib.request.urlopen(f"{cluster.urls[2]}/v1/health") as response:
        return str(json.load(response))


def committed_offsets(cluster: DevCluster, group: str) -> list[int | None]:
    with urllib.request.urlopen(f"{cluster.urls[2]}/v1/groups/{group}") as response:
        return [partition["offset"] for partition in json.load(response)["partitions"]]


def test_group_fails_at_replaced_records_until_it_returns_to_them(own_cluster: DevCluster) -> None:
    cluster = own_cluster
    create_on(cluster, [1, 2])
    write(cluster, "t", ["a-0"])
    # This creates the groups' topic while all brokers run.
    assert cluster.cli(*arguments("t", "group", "stopped")) == "0 0 a-0\n"
    cluster.cli("health", "--wait=100s")
    cluster.cli("dev", "kill", "broker-2")
    write(cluster, "t", ["lost-1", "lost-2"])
    assert cluster.cli(*arguments("t", "group", "stopped")) == "0 1 lost-1\n0 2 lost-2\n"
    receipt = post(cluster, "/v1/groups/t-worker/receive", {"topic": "t"})["receipt"]
    post(cluster, "/v1/groups/t-worker/receive", {"topic": "t", "acknowledge": receipt, "wait_ms": 0})
    with follower(cluster, "t", "group") as running:
        wait_for_lines(running, ["0 0 a-0", "0 1 lost-1", "0 2 lost-2"])
        wait_until("the last record is committed", lambda: committed_offsets(cluster, "t-following") == [3])
        running.send_signal(signal.SIGSTOP)
        cluster.cli("dev", "kill", "broker-1")
        cluster.cli("dev", "start", "broker-2")
        write(cluster, "t", ["b-1"])
        advice = "group seek t-worker --topic t --partition 0 --to 1"
        wait_until("health advises a seek", lambda: advice in health(cluster))
        write(cluster, "t", ["b-2", "b-3"])
        running.send_signal(signal.SIGCONT)
        assert running.wait(120) == 1 and "--partition 0 --to 1" in running.read_log(), running.log_tail()
    for group in ("stopped", "worker"):
        with pytest.raises(CommandError, match="--partition 0 --to 1"):
            cluster.cli(*arguments("t", "group", group))
    cluster.cli("group", "seek", "t-stopped", "--topic=t", "--partition=0", "--to=1")
    assert cluster.cli(*arguments("t", "group", "stopped")) == "0 1 b-1\n0 2 b-2\n0 3 b-3\n"


def test_group_prints_a_new_topic_whole_after_a_rejected_commit(cluster: DevCluster, topic: str) -> None:
    write(cluster, topic, [f"old-{number}-{'x' * 1000}" for number in range(100)])
    command = [str(program("trimaran")), "consume", topic, f"--group={topic}", "--follow"]
    environment = isolated_environment(cluster.directory)
    with subprocess.Popen(
        ["timeout", "120", *command], cwd=cluster.directory, env=environment, stdout=subprocess.PIPE
    ) as process:
        assert process.stdout
        # The records exceed the pipe's capacity, so the command commits them only after the topic is gone.
        process.stdout.readline()
        cluster.cli("topic", "delete", topic, "--yes", "--purge")
        cluster.cli("topic", "create", topic, "--partitions=1")
        values = [f"new-{number}" for number in range(150)]
        write(cluster, topic, values)
        lines = (line.decode().strip() for line in process.stdout if line.startswith(b"new"))
        assert [*itertools.takewhile(lambda line: line != values[-1], lines)] == values[:-1]
        process.terminate()


def test_from_latest_applies_only_to_the_start_of_a_group(cluster: DevCluster, topic: str) -> None:
    write(cluster, topic, ["before-start"])
    with follower(cluster, topic, "group", "--from=latest") as running:
        wait_until("the start is committed", lambda: committed_offsets(cluster, f"{topic}-following") == [1])
        write(cluster, topic, ["after-start"])
        wait_for_lines(running, ["0 1 after-start"])
        wait_until("the record is committed", lambda: committed_offsets(cluster, f"{topic}-following") == [2])
        write(cluster, topic, ["after-commit"])
        wait_for_lines(running, ["0 1 after-start", "0 2 after-commit"])
        running.send_signal(signal.SIGSTOP)
        cluster.cli("topic", "alter", topic, "--partitions=2")
        cluster.cli("produce", topic, "--partition=1", "--format=text", stdin="in-new-partition")
        running.send_signal(signal.SIGCONT)
        running.wait_until("at the end", lambda: "1 0 in-new-partition" in running.log.with_suffix(".out").read_text())


def test_group_reads_the_partitions_of_a_killed_command(cluster: DevCluster, topic: str) -> None:
    cluster.cli("topic", "alter", topic, "--partitions=4")
    write(cluster, topic, ["first-record"])
    with follower(cluster, topic, "group") as killed:
        killed.wait_until("reading", killed.log.with_suffix(".out").read_text)
        killed.kill()
    values = [f"v-{number}" for number in range(40)]
    write(cluster, topic, values)
    output = cluster.cli(*arguments(topic, "group", "following"))
    assert set(values) <= {line.split()[2] for line in output.splitlines()}


def test_range_ends_at_an_offset_or_a_time(cluster: DevCluster, topic: str) -> None:
    producer = Producer({"bootstrap.servers": cluster.bootstrap_servers})
    cluster.cli("config", "set", "--topic", topic, "retention.ms=-1")
    for number in range(5):
        producer.produce(topic, f"v-{number}", timestamp=1_700_000_000_000 + number)
    assert producer.flush(60) == 0
    for form in ([], FORMS["filter"]):
        for end, expected in [("--to=3", "12"), ("--to=-1", "123"), ("--to=9", "1234"), ("--to-time=1700000000002", "1")]:
            assert cluster.cli("consume", topic, "--from=1", end, "--template=%o", *form) == expected


def warnings_of(cluster: DevCluster, *arguments: str | Path) -> str:
    command = [program("trimaran"), *arguments]
    environment = isolated_environment(cluster.directory)
    return subprocess.run(command, cwd=cluster.directory, env=environment, capture_output=True, text=True, check=True).stderr


def test_start_among_deleted_records_is_reported(cluster: DevCluster, topic: str) -> None:
    write(cluster, topic, [f"v-{number}" for number in range(6)])
    groups = {f"{topic}-once": [], f"{topic}-following": ["--follow", "--count=1"]}
    for group in groups:
        assert "deleted" not in warnings_of(cluster, "consume", topic, "--group", group, "--count=1")
    assert "deleted" not in warnings_of(cluster, "consume", topic, "--from=-10")
    cluster.cli("topic", "delete-records", topic, "--partition=0", "--before=4")
    assert "deleted" not in warnings_of(cluster, "consume", topic, "--from=-2")
    assert "those before offset 4 were deleted" in warnings_of(cluster, "consume", topic, "--from=-3")
    for group, options in groups.items():
        warnings = warnings_of(cluster, "consume", topic, "--group", group, *options)
        assert warnings.count(f"offsets 1 to 3 of {topic}-0 were deleted") == 1, warnings


def test_group_with_an_offset_outside_the_log_skips_no_records(cluster: DevCluster, topic: str) -> None:
    write(cluster, topic, [f"v-{number}" for number in range(6)])
    for offset, options, cause in [(1, ["--from=latest"], "would skip the remaining"), (100, [], "beyond the end offset 6")]:
        group = f"{topic}-{offset}"
        consumer = Consumer({"bootstrap.servers": cluster.bootstrap_servers, "group.id": group})
        consumer.commit(offsets=[TopicPartition(topic, 0, offset)], asynchronous=False)
        consumer.close()
        cluster.cli("topic", "delete-records", topic, "--partition=0", "--before=4")
        with pytest.raises(CommandError, match=cause):
            cluster.cli("consume", topic, "--group", group, *options)


def test_lag_is_incomplete_while_a_partition_has_records_but_no_commit(cluster: DevCluster, topic: str) -> None:
    def are_totals_incomplete() -> set[bool]:
        reports = [json.loads(cluster.cli("group", command, topic, "--json")) for command in ("lag", "describe")]
        with urllib.request.urlopen(f"{cluster.urls[0]}/v1/groups/{topic}") as response:
            return {report["is_incomplete"] for report in [*reports, json.load(response)]}

    write(cluster, topic, ["v-0"])
    cluster.cli("consume", topic, "--group", topic)
    cluster.cli("topic", "alter", topic, "--partitions=2")
    wait_until("the lag is known", lambda: are_totals_incomplete() == {False})
    cluster.cli("produce", topic, "--partition=1", stdin="1\n")
    assert are_totals_incomplete() == {True}


def test_partial_export_of_transactions_is_reported(cluster: DevCluster, topic: str) -> None:
    export = ["consume", topic, "--format=json"]
    write(cluster, topic, ["v-0"])
    assert warnings_of(cluster, *export, "--count=1") == ""
    producer = Producer({"bootstrap.servers": cluster.bootstrap_servers, "transactional.id": topic})
    producer.init_transactions(120)
    producer.begin_transaction()
    for number in range(1, 5):
        producer.produce(topic, f"v-{number}")
    assert producer.flush(120) == 0
    assert "ends at offset 1, where a transaction" in warnings_of(cluster, *export, "--isolation=read_committed")
    producer.abort_transaction(120)
    for options in (["--count=2"], ["--to=2"], ["--count=2", *FORMS["filter"]], ["--count=2", "--group", topic]):
        assert "aborted records" in warnings_of(cluster, *export, *options), options


def test_adjusted_positions_are_reported(cluster: DevCluster, topic: str) -> None:
    write(cluster, topic, ["v-0", "v-1"])
    seek = ["group", "seek", topic, "--topic", topic]
    assert "warning" not in warnings_of(cluster, *seek, "--to=-2")
    assert "continues at 0" in warnings_of(cluster, *seek, "--to=-3")
    assert "in the future" in warnings_of(cluster, *seek, "--to-time=2999-01-01")
    assert "is empty" in warnings_of(cluster, "consume", topic, "--from=2", "--to=1")
    with pytest.raises(CommandError, match="no sign"):
        cluster.cli("queue", "seek", topic, "--to=+2", "--yes")


def test_dump_from_beyond_the_end_is_reported(cluster: DevCluster, topic: str) -> None:
    write(cluster, topic, ["v-0"])
    log = max(cluster.directory.glob(f"**/{topic}-0*/*.log"), key=lambda path: path.stat().st_size).parent
    assert "no batch" not in warnings_of(cluster, "log", "dump", log, "--from=0")
    assert "has no batch at or after offset 1" in warnings_of(cluster, "log", "dump", log, "--from=1")


def random_text(rng: random.Random) -> str:
    parts = ["a", "Zoë", "😀", " ", "\t", '"', "'", ",", ";", "\n", "\r\n", "\\", "007", "1.0", "null", "{}", "=1", "\u2028"]
    return "".join(rng.choices(parts, k=rng.randint(0, 4)))


@pytest.mark.parametrize("seed", SEEDS)
def test_random_records_survive_an_export(cluster: DevCluster, topic: str, seed: int) -> None:
    rng = random.Random(seed)

    def data() -> bytes | None:
        as_json = json.dumps(rng.choice([random_text(rng), {"a": [1.50, None]}, None, 7]), indent=rng.choice([None, 1]))
        return rng.choice([None, rng.randbytes(rng.randint(0, 9)), random_text(rng).encode(), as_json.encode()])

    producer = Producer({"bootstrap.servers": cluster.bootstrap_servers})
    for _ in range(1000):
        producer.produce(topic, data(), data(), headers=[(random_text(rng), data()) for _ in range(rng.randint(0, 2))])
    assert producer.flush(60) == 0
    cluster.cli("topic", "create", f"{topic}-copy", "--partitions=1")
    cluster.cli("produce", f"{topic}-copy", stdin=cluster.cli("consume", topic, "--format=json"))
    original, copy = (
        [(message.key(), message.value(), message.headers(), message.timestamp()) for message in read_with_kafka(cluster, name)]
        for name in (topic, f"{topic}-copy")
    )
    assert len(original) == 1000 and copy == original


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize(("suffix", "delimiter"), [("csv", ","), ("csv", ";"), ("tsv", "\t")])
def test_random_tables_arrive_unchanged(
    cluster: DevCluster, topic: str, seed: int, suffix: str, delimiter: str, tmp_path: Path
) -> None:
    rng, path, columns = random.Random(f"{seed}{delimiter}"), tmp_path / f"table.{suffix}", ["a", "b", "c", "d"]
    rows = [{column: random_text(rng) for column in columns} for _ in range(500)]
    # A TSV row is rejected as ambiguous if each of its lines would be a complete row.
    rows = [row for row in rows if suffix == "csv" or "\t" not in "".join(row.values())]
    with path.open("w", newline="", encoding=rng.choice(["utf-8", "utf-8-sig", "utf-16"])) as file:
        writer = csv.DictWriter(file, columns, delimiter=delimiter, lineterminator=rng.choice(["\n", "\r\n"]))
        writer.writeheader()
        writer.writerows(rows)
    cluster.cli("produce", topic, path)
    assert [json.loads(line) for line in cluster.cli("consume", topic).split("\n")[:-1]] == rows
