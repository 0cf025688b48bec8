"""Follows the manual's instructions for six machines and for six processes, in a private network."""

import contextlib
import re
from pathlib import Path

import pytest

from launcher import bin_directory
from launcher.manual import code_blocks, read_page, sections
from support.machines import PROGRAM, Machine
from support.network import Network
from support.programs import REPOSITORY, run

pytestmark = pytest.mark.short

PAGE = "docs/operate/machines.md"


def write_archive(directory: Path, staging: Path) -> None:
    """Writes the part of the release archive that the page uses. test_packages.py tests the whole archive."""
    root = staging / "trimaran-test"
    (root / "deploy").mkdir(parents=True)
    # Unpacking and installing the program itself on seven hosts would take most of the test's time.
    (root / "trimaran").write_text(f'#!/bin/bash\nexec -a "$0" {PROGRAM} "$@"\n')
    run("cp", "-r", REPOSITORY / "deploy/systemd", root / "deploy")
    run("tar", "-czf", directory / f"{root.name}.tar.gz", "-C", staging, root.name)


def apply_firewall(machines: dict[str, list[Machine]]) -> None:
    """Drops every connection to a node that the page's table of ports does not allow."""
    rules = re.findall(r"^\| (brokers|controllers) \| (\d+) \| (.*?) \|", (REPOSITORY / PAGE).read_text(), re.MULTILINE)
    assert len(rules) == 4
    for role, port, callers in rules:
        sources = ",".join(caller.host.address for kind in machines if kind in callers for caller in machines[kind])
        for machine in machines[role]:
            machine.shell(f"iptables -A INPUT -p tcp --dport {port} -s {sources} -j ACCEPT")
    for machine in machines["brokers"] + machines["controllers"]:
        machine.shell("iptables -A INPUT -i eth0 -p tcp --syn -j DROP")


def follow_page(machines: dict[str, list[Machine]]) -> str:
    """Runs each block on the machines that its first line names, and returns all output."""
    targets = {
        "# On the workstation": machines["workstation"],
        "# On every node": machines["controllers"] + machines["brokers"],
        "# On each controller": machines["controllers"],
        "# On each broker": machines["brokers"],
        "# On a broker with further disks": [],
    }
    output = ""
    for block in code_blocks(read_page(PAGE), "bash"):
        place, first_command, rest = block.split("\n", 2)
        for number, machine in enumerate(targets[place], start=1):
            # The reader adapts the variables in this line to each node.
            first = first_command.replace("1", str(number)) if first_command.startswith("id=") else first_command
            printed = machine.shell(f"{first}\n{rest}")
            print(f"{machine.host.name}: {first}\n{printed}")
            output += printed
    return output


def add_application(workstation: Machine) -> str:
    """Follows the page's link to the security guide, with a broker's name for `localhost`, and returns all output."""
    guide = sections(read_page("docs/operate/security.md"))
    blocks = code_blocks(guide["Give an application access"] + guide["Connect a client"], "sh")
    return workstation.shell("".join(blocks).replace("localhost", "broker-1.example.com"))


def test_page_leads_from_the_archive_to_a_secured_cluster(tmp_path: Path) -> None:
    with Network(tmp_path) as network, contextlib.ExitStack() as services:
        machines = {
            f"{role}s": [Machine(network, f"{role}-{number}.example.com", tmp_path, services) for number in (1, 2, 3)]
            for role in ("controller", "broker")
        }
        workstation = Machine(network, "workstation", tmp_path, services)
        machines["workstation"] = [workstation]
        write_archive(workstation.home, tmp_path)
        apply_firewall(machines)

        output = follow_page(machines)

        for expected in ["3 of 3 voters reachable", "3 brokers in service", "zone-3"]:
            assert expected in output
        assert output.endswith('{"text":"hello"}\n')
        assert '"value":"a boat"' in add_application(workstation)
        assert workstation.shell("kcat -F shop.conf -C -t orders -e -q").endswith("a boat\n")
        request = "curl -s -o /dev/null -w '%{http_code}' --cacert certs/ca.pem https://broker-3.example.com:8082/v1/whoami"
        assert workstation.shell(request) == "401"
        assert workstation.shell(request.replace("v1/whoami", "metrics") + ' -u "shop:$(cat shop.password)"') == "403"


def test_six_processes_on_one_machine_form_a_cluster(tmp_path: Path) -> None:
    (block,) = [block for block in code_blocks(read_page("deploy/README.md"), "sh") if "deploy/broker-$n.toml" in block]
    (tmp_path / "deploy").symlink_to(REPOSITORY / "deploy")
    script = f"trap 'kill -KILL $(jobs -p); wait' EXIT\n{block}"
    with Network(tmp_path) as network:
        shell = ["env", "-i", f"PATH={bin_directory()}:/usr/bin:/bin", "bash", "-euc", script]
        assert "3 brokers in service; 3 of 3 controllers" in run(*network.gateway.command(*shell, cwd=tmp_path))
