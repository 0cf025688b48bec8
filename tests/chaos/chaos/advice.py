"""`Operator`: follows the advice that `trimaran health` prints, and does nothing else (P-REMEDY).

It knows where each node keeps its files, and which machines are gone. It reads no log and no manual.
"""

import logging
import re
import shlex
import shutil
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from chaos.cluster import Node
from chaos.machines import Machines, is_running, stop
from chaos.waiting import PATIENCE, Violation
from launcher import CommandError, cli

LIMIT_SECONDS = 300 * PATIENCE
POLL_SECONDS = 1
# How long advice must stand before the operator follows it. A step that can lose data waits longer.
PROMPTLY, RELUCTANTLY = 3, 15 * PATIENCE
# A node that has exited after this many starts cannot start.
STARTS_MAX = 2
# A command can meet a cluster that has just changed, so only a repeated rejection counts.
REJECTIONS_MAX = 3

ACCEPT = "create the file accept-data-loss"

log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Rule:
    """`action` gets the groups of `pattern`, and returns whether the advice has applied."""

    pattern: str
    action: Callable[..., bool]
    delay: float = PROMPTLY


class Operator:
    """Repairs the cluster after one disaster. `steps` lists what it has done."""

    def __init__(self, machines: Machines) -> None:
        self.steps: list[str] = []
        self._machines = machines
        self._cluster = machines.cluster
        # The nodes that have given the last report.
        self._servers = machines.cluster.brokers
        self._starts: Counter[Node] = Counter()
        self._rejections: Counter[str] = Counter()
        node = r"trimaran-(broker|controller)@(\d+)"
        # The first rule that applies wins, so the gentle steps come first.
        self._rules = [
            Rule(rf"systemctl start {node}   \(on the machine of", self._start),
            Rule(r"try: (trimaran quorum add \S+)$", self._run),
            Rule(r"(trimaran quorum remove \d+) && (trimaran quorum add \S+)$", self._run),
            Rule(r"stop all nodes and run: trimaran quorum recover CONTROLLER_DIR --image \S+(?!.*only if)", self._recover_all),
            Rule(r"systemctl restart trimaran-broker@(\d+)", self._restart, 2 * PROMPTLY),
            Rule(r"(trimaran quorum remove (\d+))   \(if ", self._remove_controller),
            Rule(
                r"start controller (\d+) without its old metadata log and with (\S+), then: trimaran quorum add",
                self._add_empty,
            ),
            Rule(r"trimaran quorum recover DIR --dry-run", self._recover_survivor, RELUCTANTLY),
            Rule(r"(trimaran broker (?:drain|remove) (\d+))   \(if it is permanently lost", self._retire_broker),
            Rule(
                r"start a new broker with node.id=(\d+) and empty log.dirs   \(if it is permanently lost", self._replace_broker
            ),
            Rule(r"try: (trimaran elect --recover [^(]+)$", self._run),
            Rule(rf"^broker (\d+): replicas are out of service: .*\n  why: (\S+): .*{ACCEPT}", self._accept_loss, RELUCTANTLY),
            Rule(
                rf"^broker (\d+): the only (?:in-sync )?replica of ([\w-]+).*\n.*\n.*{ACCEPT}", self._accept_loss, RELUCTANTLY
            ),
            Rule(r"(trimaran elect \S+ --unclean) --dry-run", self._run_after_dry_run, RELUCTANTLY),
            Rule(r"(trimaran elect --discard [^(]+)", self._run, 2 * RELUCTANTLY),
            Rule(r"add --restore to return .*: (trimaran log compare \S+)$", self._restore_log),
            Rule(r"(trimaran log compare \S+ --discard --yes)$", self._run),
        ]

    def repair(self) -> None:
        """Returns once the cluster is healthy and no advice applies. Raises `Violation` if that takes too long."""
        deadline, healthy_since = time.monotonic() + LIMIT_SECONDS, None
        first_seen: dict[tuple[Rule, tuple[str, ...]], float] = {}
        while True:
            report, now = self._read_health(), time.monotonic()
            found = [(rule, it.groups()) for rule in self._rules for it in re.finditer(rule.pattern, report, re.MULTILINE)]
            first_seen = {advice: first_seen.get(advice, now) for advice in found}
            for (rule, groups), since in first_seen.items():
                if now - since >= rule.delay and rule.action(*groups):
                    log.info("followed this report:\n%s", report)
                    first_seen, healthy_since = {}, None
                    break
            else:
                healthy_since = (healthy_since or now) if report.startswith("HEALTHY") else None
            if healthy_since and now - healthy_since > 2 * PROMPTLY:
                log.info("finished with this report:\n%s", report)
                return
            if now > deadline:
                raise Violation(f"P-REMEDY: the advice has not led to a healthy cluster:\n{report}")
            time.sleep(POLL_SECONDS)

    def _command(self, command: str) -> str:
        urls = ",".join(f"http://{it.http_address}" for it in self._servers)
        arguments = shlex.split(command)[1:]
        return cli(self._cluster.directory, *arguments, variables={"TRIMARAN_SERVER": urls}, timeout=LIMIT_SECONDS)

    def _read_health(self) -> str:
        """Asks the brokers, and also the controllers if no broker gives a verdict."""
        reports = []
        for servers in (self._cluster.brokers, self._cluster.controllers):
            self._servers = servers
            try:
                return self._command("trimaran health")
            except CommandError as error:
                reports.append(str(error))
            if "exited with status 3" not in reports[-1]:
                break
        return "\n".join(reports)

    def _note(self, step: str) -> bool:
        log.info("operator: %s", step)
        self.steps.append(step)
        return True

    def _run(self, *commands: str) -> bool:
        for command in map(str.strip, commands):
            self._note(command)
            try:
                log.info("%s", self._command(command))
            except CommandError as error:
                log.info("%s", error)
                self._rejections[command] += 1
                if self._rejections[command] >= REJECTIONS_MAX:
                    raise Violation(f"P-REMEDY: health keeps printing a command that fails: {error}") from error
                break
        return True

    def _run_after_dry_run(self, command: str) -> bool:
        return self._run(f"{command} --dry-run", command)

    def _restore_log(self, command: str) -> bool:
        return self._run(f"{command} --restore", f"{command} --discard --yes")

    def _is_gone(self, node: Node) -> bool:
        return node in self._machines.lost or (not is_running(node) and self._starts[node] >= STARTS_MAX)

    def _start(self, role: str, node_id: str) -> bool:
        node = self._machines.node(role, node_id)
        if self._is_gone(node) or is_running(node):
            return False
        self._starts[node] += 1
        node.start()
        return self._note(f"start {node.name}")

    def _restart(self, broker_id: str) -> bool:
        broker = self._machines.node("broker", broker_id)
        if not is_running(broker):
            return False
        stop([broker], gracefully=True)
        broker.start()
        return self._note(f"restart {broker.name}")

    def _start_empty(self, node: Node) -> None:
        stop([node], gracefully=True)
        shutil.rmtree(node.data, ignore_errors=True)
        self._machines.lost.discard(node)
        self._starts[node] = 0
        node.start()
        self._note(f"start {node.name} with an empty disk")

    def _remove_controller(self, command: str, controller_id: str) -> bool:
        return self._is_gone(self._machines.node("controller", controller_id)) and self._run(command)

    def _add_empty(self, controller_id: str, voters: str) -> bool:
        controller = self._machines.node("controller", controller_id)
        member = f"{controller_id}@{controller.http_address}"
        voters = re.sub(rf"\b{controller_id}@[^,]+", member, voters)
        controller.config.write_text(re.sub(r"controller.quorum.voters=.*", voters, controller.config.read_text()))
        self._start_empty(controller)
        time.sleep(PROMPTLY)
        return self._run(f"trimaran quorum add {member}")

    def _retire_broker(self, command: str, broker_id: str) -> bool:
        return self._machines.node("broker", broker_id) in self._machines.lost and self._run(command)

    def _replace_broker(self, broker_id: str) -> bool:
        broker = self._machines.node("broker", broker_id)
        if is_lost := broker in self._machines.lost:
            self._start_empty(broker)
        return is_lost

    def _accept_loss(self, broker_id: str, partition: str) -> bool:
        path = self._machines.node("broker", broker_id).data / "logs" / partition / "accept-data-loss"
        path.touch()
        return self._note(f"create {path}") and self._restart(broker_id)

    def _recover(self, images: list[Path]) -> None:
        """Recovers on the first controller that has a disk. The others stay down."""
        survivor = next(it for it in self._cluster.controllers if it.data.exists())
        options = [f"--image={image}" for image in images]
        self._run(shlex.join(["trimaran", "quorum", "recover", str(survivor.data), *options, "--yes"]))
        self._starts[survivor] = 0
        survivor.start()

    def _recover_survivor(self) -> bool:
        controllers = self._cluster.controllers
        if 2 * sum(map(self._is_gone, controllers)) < len(controllers):
            return False
        stop(controllers, gracefully=True)
        self._recover([])
        return True

    def _recover_all(self) -> bool:
        stop(self._cluster.brokers, gracefully=True)
        stop(self._cluster.controllers, gracefully=True)
        brokers = [broker for broker in self._cluster.brokers if broker not in self._machines.lost]
        self._recover([broker.data for broker in brokers if broker.data.exists()])
        for broker in brokers:
            broker.start()
        return True
