"""Starts the two clusters whose brokers 2 and 3 a case may stop. Broker 1 and the only controller always run."""

import contextlib
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

from launcher import Node, PortBlock, Process, properties

from .cases import ClusterKind
from .clusters import BROKER_IDS, BrokerProcess, Cluster, run_kafka_nodes

# The address of broker 1, and the processes of all brokers in the order of `BROKER_IDS`.
Brokers = tuple[str, Sequence[Process]]

# Small internal topics let a broker start sooner.
BROKER_SETTINGS = {"offsets.topic.num.partitions": 1, "transaction.state.log.num.partitions": 1}
# Leaders change only when a case causes it.
CONTROLLER_SETTINGS = {"auto.leader.rebalance.enable": "false"}
# The replication settings and the heartbeat interval are Trimaran's defaults. Kafka applies a changed
# `unclean.leader.election.enable` in a periodic task, whose default interval is five minutes.
KAFKA_SETTINGS = {
    "controller.listener.names": "CONTROLLER",
    "default.replication.factor": 3,
    "min.insync.replicas": 2,
    "broker.heartbeat.interval.ms": 250,
    "unclean.leader.election.interval.ms": 100,
    "share.coordinator.state.topic.num.partitions": 1,
    "log.cleaner.dedupe.buffer.size": 16777216,
}


@contextlib.contextmanager
def _run_kafka(folder: Path) -> Iterator[Brokers]:
    """Runs three brokers, of which the first is also the controller."""
    folder.mkdir(parents=True)
    with PortBlock() as ports:
        controller, addresses = ports.next_address(), {node: ports.next_address() for node in BROKER_IDS}
        configs = {node: folder / f"kafka-{node}.properties" for node in BROKER_IDS}
        for node, file in configs.items():
            listener = f"PLAINTEXT://{addresses[node]}"
            own = {
                "node.id": node,
                "process.roles": "broker,controller" if node == 1 else "broker",
                "log.dirs": folder / str(node),
                "listeners": f"{listener},CONTROLLER://{controller}" if node == 1 else listener,
                "advertised.listeners": listener,
                "controller.quorum.voters": f"1@{controller}",
            }
            file.write_text(properties({**BROKER_SETTINGS, **CONTROLLER_SETTINGS, **KAFKA_SETTINGS, **own}))
        with run_kafka_nodes(list(configs.values()), quorum=[]) as processes:
            yield addresses[1], processes


@contextlib.contextmanager
def _run_trimaran(folder: Path) -> Iterator[Brokers]:
    """Runs one controller and three brokers."""
    with PortBlock() as ports, contextlib.ExitStack() as stack:
        quorum, addresses = ports.next_address(), {node: ports.next_address() for node in BROKER_IDS}
        controller = Node("controller", 1, folder, quorum)
        own = {"listeners": f"CONTROLLER://{quorum}", "controller.quorum.voters": f"1@{quorum}"}
        controller.configure(CONTROLLER_SETTINGS | own)
        brokers = [Node("broker", node, folder, ports.next_address()) for node in BROKER_IDS]
        for broker in brokers:
            listeners = f"PLAINTEXT://{addresses[broker.id]},INTER_NODE://{ports.next_address()},HTTP://{broker.http_address}"
            broker.configure({**BROKER_SETTINGS, "listeners": listeners, "controller.quorum.bootstrap.servers": quorum})
        for node in [stack.enter_context(node) for node in (controller, *brokers)]:
            node.wait_until_ready()
        yield addresses[1], brokers


@contextlib.contextmanager
def start_restartable_pair(parent: Path) -> Iterator[tuple[Cluster, Cluster]]:
    """Yields Kafka and Trimaran. The options that name a running cluster do not apply, because cases need the processes."""
    folder = parent / ClusterKind.RESTARTABLE
    with ThreadPoolExecutor(max_workers=1) as starter, contextlib.ExitStack() as stack:

        def connect(name: str, brokers: contextlib.AbstractContextManager[Brokers]) -> Cluster:
            address, processes = stack.enter_context(brokers)
            restartable = {
                node: BrokerProcess(process, starter) for node, process in zip(BROKER_IDS, processes, strict=True) if node != 1
            }
            return replace(Cluster.connect(name, address), restartable=restartable)

        yield connect("Kafka", _run_kafka(folder / "kafka")), connect("Trimaran", _run_trimaran(folder / "trimaran"))
