"""Runs one trial for each seed, and prints the verdicts."""

import json
import os
import shutil
import subprocess
import sys
from collections import Counter
from contextlib import suppress
from dataclasses import replace

from chaos import network, options
from chaos.waiting import PATIENCE, PATIENCE_VARIABLE, RECOVERY_SECONDS
from launcher import ClusterError, program

PROGRAMS = ["trimaran", "trimaran-broker", "trimaran-controller", "check-history"]
# Each tool, and the Debian package that provides it.
TOOLS = {
    "cc": "gcc",
    "ip": "iproute2",
    "tc": "iproute2",
    "iptables": "iptables",
    "mount": "mount",
    "nsenter": "util-linux",
    "setpriv": "util-linux",
    "unshare": "util-linux",
}
PRINTED_PROBLEMS = 10
SOAK_PATIENCE = 5


def missing_support() -> str | None:
    """Returns the reason why trials cannot run on this machine, if there is one."""
    if packages := sorted({package for tool, package in TOOLS.items() if not shutil.which(tool)}):
        return f"install the packages {', '.join(packages)}"
    probe = subprocess.run(network.isolated(sys.executable, "-m", "chaos.network"), capture_output=True, text=True)
    if probe.returncode != 0:
        cause = next(iter(probe.stderr.splitlines()), f"exit status {probe.returncode}")
        return f"cannot build a network of namespaces ({cause}); run as root, or allow unprivileged user namespaces"
    return None


def run_trial(settings: options.Options) -> Counter[str]:
    """Runs one seed, prints its verdict, and returns its counts."""
    directory = settings.directory
    shutil.rmtree(directory, ignore_errors=True)
    (directory / "logs").mkdir(parents=True)
    log = directory / "logs/trial.log"
    activity = "disasters" if settings.remedies else f"faults for {settings.seconds} s"
    print(f"seed {settings.seed}: injecting {activity}, in {directory}", flush=True)
    module = "chaos.soak" if settings.soak else "chaos.remedies" if settings.remedies else "chaos.trial"
    patience = SOAK_PATIENCE if settings.soak else 1
    environment = {**os.environ, PATIENCE_VARIABLE: str(patience * PATIENCE)}
    command = network.isolated(sys.executable, "-m", module, f"--output={settings.output}", *settings.replay_arguments())
    with log.open("w") as output, suppress(subprocess.TimeoutExpired):
        timeout = settings.seconds + 2 * settings.fault_seconds + 10 * patience * RECOVERY_SECONDS
        subprocess.run(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=environment, timeout=timeout)
    if not (directory / "verdict.json").exists():
        print(f"seed {settings.seed} failed: the trial crashed or timed out. The end of {log}:")
        print(*log.read_text(errors="replace").splitlines()[-PRINTED_PROBLEMS:], sep="\n", flush=True)
        return Counter()
    verdict = json.loads((directory / "verdict.json").read_text())
    print(*verdict["measurements"], verdict["summary"], sep="\n", flush=True)
    if verdict["result"] == "passed":
        shutil.rmtree(directory / "data")
    else:
        for problem in (verdict["failures"] or verdict["shortfalls"])[:PRINTED_PROBLEMS]:
            print(f"  {problem}")
        print(f"  Details are in {directory / 'verdict.json'}. To repeat the run: {verdict['replay']}", flush=True)
    return Counter({verdict["result"]: 1, "operations": sum(verdict["operations"].values()), "faults": len(verdict["faults"])})


def main() -> int:
    """Returns the exit status."""
    settings = options.parse(sys.argv[1:])
    if reason := missing_support():
        print(f"The chaos test cannot run here: {reason}", file=sys.stderr)
        return 3
    try:
        for name in PROGRAMS:
            program(name)
    except ClusterError as error:
        print(error, file=sys.stderr)
        return 2
    totals = Counter(runs=settings.runs)
    for run in range(settings.runs):
        totals += run_trial(replace(settings, seed=settings.seed + run))
    print("{passed} of {runs} runs passed: {operations} operations, {faults} faults".format_map(totals))
    return 0 if totals["passed"] == settings.runs else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
