"""One run with one seed. It is the first process of its PID namespace, so its exit ends every node."""

import logging
import os
import random
import sys
import threading
from collections.abc import Mapping

from chaos import network, options, queues, topics
from chaos.client import Client
from chaos.cluster import Cluster
from chaos.faults import POWER_CUT, Injector
from chaos.history import SECOND, History
from chaos.plot import Plot
from chaos.read_back import read_back
from chaos.verdict import Verdict
from chaos.waiting import Violation
from chaos.workloads import Workloads
from launcher import ClusterError

log = logging.getLogger(__name__)


class Trial:
    """The cluster, the clients and the faults of one seed."""

    def __init__(self, settings: options.Options, broker_settings: Mapping[str, object] | None = None) -> None:
        self._options = settings
        network.create_bridge()
        has_volumes = POWER_CUT in settings.faults
        self._cluster = Cluster(settings.directory, self._rng("cluster"), broker_settings or {}, has_volumes=has_volumes)
        self._history = History(settings.directory / "history.jsonl")
        self._workloads = Workloads(self._cluster.endpoints, self._history, self._rng("workloads"))
        self._injector = Injector(self._cluster, self._history, self._rng("faults"), settings.faults)

    def run(self) -> None:
        """Runs the trial, and writes its verdict and plot."""
        settings, history = self._options, self._history
        replay = " ".join(["tests/chaos/run", *settings.replay_arguments()])
        verdict = Verdict(settings.seed, settings.seconds, replay, faults=self._injector.injections)
        try:
            self._exercise()
        except (Violation, ClusterError) as violation:
            log.exception("the trial ended early")
            verdict.failures.append(str(violation))
        verdict.failures += self._workloads.failures
        verdict.check_logs(node.log for node in self._cluster.nodes)
        verdict.check_history(history.path)
        self._judge(verdict)
        (settings.directory / "plot.svg").write_text(
            Plot(history.samples, verdict.faults).svg(f"Chaos test, {verdict.summary()}")
        )
        verdict.write(settings.directory / "verdict.json")

    def _exercise(self) -> None:
        cluster, history, workloads = self._cluster, self._history, self._workloads
        cluster.start()
        queues.configure(Client(cluster.endpoints, history, self._rng("queue"), threading.Event()))
        self._create_topics()
        workloads.start()
        try:
            workloads.wait_for_progress()
            self._inject_faults()
            log.info("waiting for the cluster and the clients to recover")
            cluster.wait_until_healthy()
            workloads.wait_for_progress()
        finally:
            log.info("stopping the clients")
            workloads.stop()
        log.info("reading every replica, and draining the queue")
        self._read_back()
        log.info("stopping the nodes")
        for node in reversed(cluster.nodes):
            node.kill()

    def _create_topics(self) -> None:
        topics.create(self._cluster, self._history, self._rng("topics"))

    def _inject_faults(self) -> None:
        end = self._history.now() + self._options.seconds * SECOND
        while self._history.now() < end and not self._workloads.failures:
            self._run_round()

    def _run_round(self) -> None:
        self._injector.run_round(self._options.fault_seconds)

    def _read_back(self) -> None:
        read_back(self._cluster, Client(self._cluster.endpoints, self._history, self._rng("read-back"), threading.Event()))

    def _judge(self, verdict: Verdict) -> None:
        verdict.check_coverage(self._history.samples)

    def _rng(self, purpose: str) -> random.Random:
        return random.Random(f"{self._options.seed} {purpose}")


def main(kind: type[Trial]) -> None:
    """Runs a trial with this process's arguments, and exits."""
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(threadName)s: %(message)s")
    kind(options.parse(sys.argv[1:])).run()
    # A regular exit would run librdkafka's destructors, which can wait for brokers that are gone.
    os._exit(0)


if __name__ == "__main__":
    main(Trial)
