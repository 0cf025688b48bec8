"""A trial in which disasters strike, and an operator follows only the advice of `trimaran health`."""

import itertools
import logging
import os
import random
import sys
import threading
import time
from contextlib import suppress
from functools import partial
from typing import Any

from chaos import network, options, rest
from chaos.advice import Operator
from chaos.cluster import Cluster
from chaos.disasters import Outage, strike
from chaos.machines import MARKER, Machines, is_running, stop
from chaos.verdict import Verdict
from chaos.waiting import RECOVERY_SECONDS, Unavailable, Violation, retry
from launcher import ClusterError

ROUNDS = 2
# The topics, each with one partition, and their replication factors.
TOPICS = {"single": 1, "double": 2, "triple": 3, "second-triple": 3}
WRITE_INTERVAL_SECONDS = 0.1
# This exceeds the time in which brokers store their high watermarks and their metadata.
PROGRESS_SECONDS = 7

log = logging.getLogger(__name__)


class RemedyTrial:
    """The cluster, the writers and the disasters of one seed."""

    def __init__(self, settings: options.Options) -> None:
        self._options = settings
        self._rng = random.Random(f"{settings.seed} disasters")
        network.create_bridge()
        self._cluster = Cluster(settings.directory, self._rng, {}, brokers=self._rng.choice([3, 4]))
        self._machines = Machines(self._cluster)
        self._numbers = itertools.count()
        self._written_at = dict.fromkeys(TOPICS, 0.0)
        self._verdict = Verdict(settings.seed, settings.seconds, " ".join(["tests/chaos/run", *settings.replay_arguments()]))

    def run(self) -> None:
        """Runs the trial, and writes its verdict."""
        try:
            self._start()
            for _ in range(ROUNDS):
                self._run_round()
        except (Violation, ClusterError) as violation:
            log.exception("the trial ended early")
            self._verdict.failures.append(str(violation))
        self._verdict.operations = {"surviving records": len(self._machines.surviving_records())}
        self._verdict.check_logs(node.log for node in [*self._cluster.nodes, *self._machines.copies])
        self._verdict.write(self._options.directory / "verdict.json")

    def _start(self) -> None:
        self._cluster.start()
        for topic, replicas in TOPICS.items():
            self._cluster.run("topic", "create", topic, f"--replication-factor={replicas}", "--config=segment.bytes=2048")
            threading.Thread(target=self._write, args=[topic], daemon=True).start()

    def _request(self, method: str, path: str, body: object = None) -> rest.Response:
        return rest.request(random.choice(self._cluster.brokers).http_address, method, path, body)

    def _get(self, path: str) -> Any:
        return self._request("GET", path).success()

    def _write(self, topic: str) -> None:
        while True:
            time.sleep(WRITE_INTERVAL_SECONDS)
            marker, sent_at = f"record-{next(self._numbers)}-end", time.monotonic()
            with suppress(Unavailable):
                if self._request("POST", f"/v1/topics/{topic}/records", {"marker": marker}).status == 200:
                    self._machines.acknowledge(marker.encode())
                    self._written_at[topic] = sent_at

    def _run_round(self) -> None:
        machines, snapshots = self._machines, self._options.directory / "data/snapshots"
        # A lost broker may have been retired.
        self._cluster.retain_nodes(is_running)
        time.sleep(PROGRESS_SECONDS)
        for node in self._cluster.nodes:
            machines.snapshot(node, snapshots / node.name)
        self._change_leaders()
        time.sleep(PROGRESS_SECONDS)
        disasters, operator = strike(Outage(machines, self._rng, snapshots, set())), Operator(machines)
        log.info("injected %s", "; ".join(disasters))
        for description in disasters:
            self._verdict.add_fault(*description.split(": ", 1))
        try:
            operator.repair()
        finally:
            self._verdict.measurements.append(f"{'; '.join(disasters)}: {len(operator.steps)} steps")
        self._check_records()

    def _change_leaders(self) -> None:
        """Restarts a broker and a controller, so that the snapshots lack elections of both kinds."""
        for role in ("broker", "controller"):
            node = self._rng.choice([node for node in self._cluster.nodes if node.role == role])
            stop([node], gracefully=True)
            node.start()
            node.wait_until_ready()

    def _check_records(self) -> None:
        """Every topic accepts writes, and clients can read every acknowledged record of which a copy has survived."""
        began, expected = time.monotonic(), self._machines.surviving_records()

        def check_writes() -> None:
            if stalled := [topic for topic, written_at in self._written_at.items() if written_at < began]:
                raise Unavailable(f"the cluster is healthy, but {', '.join(stalled)} accepts no write")

        retry("writes", RECOVERY_SECONDS, check_writes)
        if missing := expected - {marker for topic in TOPICS for marker in self._read(topic)}:
            stored = len(missing & self._machines.stored_records())
            raise Violation(f"P-KEEP: {len(missing)} records are unreadable, such as {min(missing)!r}; {stored} are on a disk")

    def _read(self, topic: str) -> list[bytes]:
        markers: list[bytes] = []
        cursor = ""
        while True:
            path = f"/v1/topics/{topic}/records?max_records=10000{cursor}"
            page = retry(f"a read of {topic}", RECOVERY_SECONDS, partial(self._get, path))
            markers += MARKER.findall(str(page["records"]).encode())
            if not page["records"]:
                return markers
            cursor = f"&cursor={page['cursor']}"


if __name__ == "__main__":
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s")
    RemedyTrial(options.parse(sys.argv[1:])).run()
    sys.stdout.flush()
    # The writers never end.
    os._exit(0)
