"""Tests what a passing suite cannot show: that the launcher reports failures and keeps clusters apart."""

import http.client
import json
import os
import shutil
import signal
import socket
import unittest
from unittest import mock

from launcher import ClusterError, DevCluster, Node, PortBlock, Process, program, scratch_directory
from launcher.manual import code_blocks, sections

PANIC = "thread 'worker' panicked at leader.rs:1:1:\nthe high watermark decreased\n"
SMALL = ("--controllers=1", "--brokers=1")


class LauncherTest(unittest.TestCase):
    def setUp(self) -> None:
        self.directory = self.enterContext(scratch_directory())

    def test_reserved_block_is_not_reserved_again(self) -> None:
        with PortBlock() as block, self.assertRaisesRegex(ClusterError, "is free"):
            PortBlock([block.ports.start - 1])

    def test_block_with_a_port_in_use_is_skipped(self) -> None:
        with PortBlock() as block:
            self.enterContext(socket.create_server(("127.0.0.1", block.ports[-1])))
        with self.assertRaisesRegex(ClusterError, "is free"):
            PortBlock([block.ports.start - 1])

    def test_missing_program_is_named(self) -> None:
        with mock.patch.dict(os.environ, TRIMARAN_BIN_DIR="", CARGO_TARGET_DIR=str(self.directory)):
            self.assertRaisesRegex(ClusterError, f"{self.directory.name}/debug/trimaran:", program, "trimaran")

    def test_panic_of_a_running_process_fails_and_keeps_its_log(self) -> None:
        with self.assertRaisesRegex(ClusterError, "high watermark"), scratch_directory() as directory:
            self.addCleanup(shutil.rmtree, directory)
            with Process(["sh", "-c", 'echo "$0"; exec sleep 600', PANIC], directory / "node.log") as process:
                process.wait_until("started", lambda: PANIC in process.read_log())
        self.assertIn(PANIC, process.read_log())

    def test_rejected_setting_ends_the_wait_with_its_message(self) -> None:
        address = self.enterContext(PortBlock()).next_address()
        node = Node("controller", 1, self.directory, address)
        node.configure({"controller.quorum.voters": f"1@{address}", "controller.quorum.election.timeout.ms": "soon"})
        with self.assertRaisesRegex(ClusterError, "(?s)exited by itself.*soon"), node:
            node.wait_until_ready()

    def test_panic_in_a_dev_cluster_fails_even_after_a_restart(self) -> None:
        with self.assertRaisesRegex(ClusterError, "broker-1 panicked"), DevCluster(self.directory, *SMALL) as cluster:
            with (cluster.data / "logs/broker-1.log").open("a") as log:
                log.write(PANIC)
            cluster.restart()

    def test_unexpected_exit_in_a_dev_cluster_fails(self) -> None:
        with self.assertRaisesRegex(ClusterError, "broker-1 exited by itself"), DevCluster(self.directory, *SMALL) as cluster:

            def broker_pid() -> int | None:
                nodes = json.loads(cluster.cli("dev", "status", "--json"))
                pids: dict[str, int | None] = {node["node"]: node["pid"] for node in nodes}
                return pids["broker-1"]

            pid = broker_pid()
            assert pid
            os.kill(pid, signal.SIGKILL)
            self.assertTrue(any(broker_pid() is None for _ in range(1000)))

    def test_dev_cluster_uses_only_its_block(self) -> None:
        with DevCluster(self.directory, *SMALL) as cluster:
            cluster.cli("dev", "add-broker")
            addresses = [*cluster.urls, *cluster.bootstrap_servers.split(","), *cluster.addresses("controller").values()]
        self.assertEqual(len({int(address.rpartition(":")[2]) // 100 for address in addresses}), 1, addresses)

    def test_brokers_have_four_threads_except_in_benchmarks(self) -> None:
        node = Node("broker", 1, self.directory, "unused")
        with mock.patch.dict(os.environ, TRIMARAN_TEST_NETWORK_THREADS="default"):
            node.configure({})
            self.assertNotIn("num.network.threads", node.config.read_text())
        with mock.patch.dict(os.environ, TRIMARAN_TEST_NETWORK_THREADS=""), DevCluster(self.directory, *SMALL) as cluster:
            node.configure({})
            self.assertIn("num.network.threads=4", node.config.read_text())
            connection = http.client.HTTPConnection(cluster.addresses("broker")["broker-1"])
            self.addCleanup(connection.close)
            connection.request("GET", "/metrics")
            self.assertEqual(connection.getresponse().read().count(b"network_thread_busy_seconds_total{"), 4)


class ManualTest(unittest.TestCase):
    PAGE = "# Start\n```sh\n# a comment\nfirst\n```\n## Stop\n1. A step:\n\n   ```sh\n   second\n   ```\n```shell\nthird\n```\n"

    def test_blocks_of_one_language_are_found_by_section(self) -> None:
        found = {heading: code_blocks(text, "sh") for heading, text in sections(self.PAGE).items()}
        self.assertEqual(found, {"Start": ["# a comment\nfirst\n"], "Stop": ["second\n"]})
