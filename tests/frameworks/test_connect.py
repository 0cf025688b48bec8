"""Follows the two examples: from PostgreSQL into a topic with Debezium, and from there into an Iceberg table."""

import contextlib
import json
import shlex

from chaos.guide import Page, Shell
from chaos.loopback import LoopbackCluster
from chaos.waiting import Unavailable, retry
from frameworks import JARS, JAVA, PATIENCE_SECONDS
from frameworks.faults import Load, committed_values, kill_each_broker, wait_for_count
from frameworks.postgres import run_postgres
from launcher import CommandError, PortBlock, Process

DATABASE = Page("../../examples/database-to-topic/README.md")
TABLE = Page("../../examples/topic-to-iceberg/README.md")
TOPIC = "shop.public.orders"


def run_until_it_prints(shell: Shell, section: str, expected: str = "") -> str:
    def attempt() -> str:
        try:
            output = shell.run(section)
        except CommandError as error:
            raise Unavailable(str(error)) from error
        # The shell also prints its commands.
        printed = "\n".join(line for line in output.splitlines() if not line.startswith("+"))
        if expected not in printed:
            raise Unavailable(printed)
        return printed

    return retry(section, PATIENCE_SECONDS, attempt)


def test_each_row_reaches_the_topic_and_the_table_once(cluster: LoopbackCluster, ports: PortBlock) -> None:
    directory = cluster.directory
    # Maven has the worker's classes, but not the script of Kafka's distribution that starts them.
    worker_class = "org.apache.kafka.connect.cli.ConnectDistributed"
    java = shlex.join([*JAVA, "-Dlog4j2.level=INFO", "-cp", f"{JARS}/connect/*", worker_class])
    script = directory / "connect-distributed.sh"
    script.write_text(f'#!/bin/sh\nexec {java} "$@"\n')
    script.chmod(0o755)

    with contextlib.ExitStack() as stack:
        postgres = stack.enter_context(run_postgres(ports.next_address(), directory / "postgres.log"))
        variables = postgres.variables | {
            "BROKERS": cluster.endpoints.bootstrap_servers,
            "PLUGINS": str(JARS / "plugins"),
            "WAREHOUSE": str(directory / "warehouse"),
        }
        workers: dict[str, Process] = {}
        for number in (1, 2):
            variables["CONNECT"] = ports.next_address()
            database, table = Shell(DATABASE, cluster, variables), Shell(TABLE, cluster, variables)
            home = directory / f"worker-{number}"
            home.mkdir()
            worker = Process(database.command("Start a worker"), home / "worker.log", database.environment, home)
            workers[variables["CONNECT"]] = stack.enter_context(worker)

        database.run("Prepare the database")
        postgres.execute("truncate orders")
        insert = "insert into orders select id, 'sail' from generate_series({0.start}, {0.stop} - 1) id"
        load = Load(lambda numbers: postgres.execute(insert.format(numbers)))
        load.add(2000)
        run_until_it_prints(database, "Create the connector")
        wait_for_count(cluster, TOPIC, load.count)
        assert '"item":"sail"' in database.run("Read the changes")
        run_until_it_prints(table, "Create the sink")

        with load.running():
            run_until_it_prints(table, "Query the table")
            kill_each_broker(cluster, load, TOPIC)
            status = json.loads(run_until_it_prints(database, "If no records arrive", "RUNNING"))
            worker = workers[status["tasks"][0]["worker_id"]]
            worker.kill()
            wait_for_count(cluster, TOPIC, load.count + 1)
            worker.start()

        wait_for_count(cluster, TOPIC, load.count)
        ids = [[json.loads(value)["after"]["id"] for value in values] for values in committed_values(cluster, TOPIC)]
        assert sorted(sum(ids, [])) == list(range(load.count))
        assert all(partition == sorted(partition) for partition in ids)
        run_until_it_prints(table, "Query the table", f"{load.count},{load.count}")
