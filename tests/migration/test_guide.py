"""The sections of mirroring.md and standby.md that need no Kafka as a source. The other tests run the remaining sections."""

import shlex
from functools import partial
from pathlib import Path

import pytest
from confluent_kafka import KafkaException, Producer

from chaos import records
from chaos.records import numbered, read, read_values, wait_for, write
from launcher import Process
from migration.guide import PAGES, Guide, Section
from migration.kafka import KafkaCluster, java
from migration.trimaran import MIRROR, RECOVERY, TrimaranCluster, run_trimaran

ORDERS = "orders"


@pytest.mark.short
def test_every_command_of_the_guide_has_a_test(tmp_path: Path) -> None:
    assert {section for page in PAGES for section in page.scripts} == set(Section)
    tests = "".join(path.read_text() for path in Path(__file__).parent.glob("test_*.py"))
    assert [section for section in Section if f"(Section.{section.name})" not in tests] == []
    # The short form runs only some sections, but it can parse the commands of all.
    for page in PAGES:
        page.parse_commands(tmp_path)


def test_standby_fails_over_reverses_and_fails_back(tmp_path: Path) -> None:
    with run_trimaran(tmp_path / "main") as main, run_trimaran(tmp_path / "standby") as standby:
        guide = Guide(main, {"MAIN": main.endpoints.bootstrap_servers, "STANDBY": standby.endpoints.bootstrap_servers})
        for name, cluster in (("main", main), ("standby", standby)):
            main.cli("profile", "add", name, "--server", cluster.urls)
        main.cli("topic", "create", ORDERS, "--partitions", "1")
        write(main.endpoints, ORDERS, numbered("copied", 10), idempotent=True)
        records.commit(main.endpoints, "billing", ORDERS, 4)
        guide.run(Section.STANDBY)
        standby.wait_until_copied(ORDERS, 10, name=RECOVERY)
        wait_for("the group's offset", partial(records.committed, standby.endpoints, "billing", ORDERS), 4)
        standby.wait_for_new_cut()

        standby.brokers[0].terminate()
        write(main.endpoints, ORDERS, numbered("diverged", 3), idempotent=True)
        main.brokers[0].kill()
        standby.brokers[0].start()
        standby.brokers[0].wait_until_ready()
        guide.run(Section.FAIL_OVER)
        write(standby.endpoints, ORDERS, numbered("standby", 5), idempotent=True)
        records.commit(standby.endpoints, "billing", ORDERS, 12)

        main.brokers[0].start()
        main.brokers[0].wait_until_ready()
        guide.run(Section.REVERSE)
        main.wait_until_copied(ORDERS, 15, name=RECOVERY)
        with pytest.raises(KafkaException, match="POLICY_VIOLATION"):
            write(main.endpoints, ORDERS, [b"rejected"])
        saved = read(main.endpoints, main.wait_for_state("mirroring", RECOVERY)["topics"][0]["diverged_topic"])
        assert [record.value for record in saved] == numbered("diverged", 3)
        assert [dict(record.headers)["trimaran.original.offset"] for record in saved] == [b"10", b"11", b"12"]

        guide.run(Section.FAIL_BACK)
        assert records.committed(main.endpoints, "billing", ORDERS) == 12
        write(main.endpoints, ORDERS, numbered("main", 2), idempotent=True)
        standby.wait_until_copied(ORDERS, 17, name=RECOVERY)
        assert read_values(main.endpoints, ORDERS) == numbered("copied", 10) + numbered("standby", 5) + numbered("main", 2)
        assert read(standby.endpoints, ORDERS) == read(main.endpoints, ORDERS)
        assert main.get("/v1/mirrors")["mirrors"] == []


def test_mirror_maker_moves_records_and_offsets_back_to_kafka(tmp_path: Path) -> None:
    # MirrorMaker's own topics need three brokers on both sides.
    with KafkaCluster(tmp_path / "kafka", "4.4", 3) as kafka, run_trimaran(tmp_path / "trimaran", brokers=3) as trimaran:
        kafka.wait_until_ready()
        move_to_trimaran(kafka, trimaran)
        kafka.delete_topic(ORDERS)
        script = trimaran.directory / "connect-mirror-maker.sh"
        command = java("mirror-maker", "org.apache.kafka.connect.mirror.MirrorMaker")
        script.write_text(f'#!/bin/sh\nexec {shlex.join(map(str, command))} "$@"\n')
        script.chmod(0o755)
        guide = Guide(trimaran, {"KAFKA": kafka.bootstrap_servers, "TRIMARAN": trimaran.endpoints.bootstrap_servers})
        shell = guide.shell(Section.MIRROR_MAKER)
        with Process(shell.command(Section.MIRROR_MAKER), tmp_path / "mm2.log", shell.environment, shell.directory) as process:
            process.wait_until("copying", lambda: ORDERS in kafka.admin.list_topics(timeout=30).topics)
            wait_for(
                "the records", partial(read_values, kafka.endpoints, ORDERS), numbered("kafka", 10) + numbered("moved", 10)
            )
            wait_for("the group's offset", partial(records.committed, kafka.endpoints, "billing", ORDERS), 20)


def move_to_trimaran(kafka: KafkaCluster, trimaran: TrimaranCluster) -> None:
    """Leaves Trimaran with ten records from Kafka, an aborted transaction, ten new records, and a group that has read all."""
    kafka.create_topic(ORDERS)
    write(kafka.endpoints, ORDERS, numbered("kafka", 10))
    trimaran.cli("mirror", "create", MIRROR, "--source", kafka.bootstrap_servers)
    trimaran.wait_until_copied(ORDERS, 10)
    trimaran.cli("mirror", "promote", MIRROR, "--yes")
    trimaran.wait_for_state("promoted")
    Guide(trimaran).run(Section.FINISH)
    producer = Producer(records.client_settings(trimaran.endpoints, {"transactional.id": "aborted"}))
    producer.init_transactions(60)
    producer.begin_transaction()
    records.send(producer, ORDERS, [{"value": b"aborted"}])
    producer.abort_transaction(60)
    wait_for("the marker", lambda: trimaran.get(f"/topics/{ORDERS}/partitions/0/offsets")["end_offset"], 12)
    write(trimaran.endpoints, ORDERS, numbered("moved", 10))
    records.commit(trimaran.endpoints, "billing", ORDERS, 22)
