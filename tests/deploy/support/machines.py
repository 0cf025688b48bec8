"""Hosts of a private network on which a page of the manual can install software as root."""

import contextlib
import re
from pathlib import Path

from launcher import bin_directory
from support.network import Network
from support.programs import background, run

# Where every host sees the program under test. The service's user may be unable to reach the build directory.
PROGRAM = "/usr/lib/trimaran-under-test"

# Changes to the system's directories go to memory that only this host sees. The new /etc hides the host's own files.
PRIVATE_SYSTEM = """
    umask 022
    mount -t tmpfs tmpfs "$1"
    cp /etc/nsswitch.conf "$1"
    for directory in /etc /usr /var/lib; do
        mkdir -p "$1/upper$directory" "$1/work$directory"
        mount -t overlay overlay -o "lowerdir=$directory,upperdir=$1/upper$directory,workdir=$1/work$directory" $directory
    done
    mount --bind "$1/nsswitch.conf" /etc/nsswitch.conf
    mount --bind "$2" /etc/hosts
    touch "$4"
    mount --bind -o ro "$3" "$4"
"""

# The hosts have neither an SSH server nor systemd. Their home directories are siblings, named like the hosts.
STAND_INS = """
    sudo() { "$@"; }
    scp() { local target=${*: -1}; cp "${@:1:$#-1}" "../${target%:}"; }
    systemctl() { [ "$*" = daemon-reload ] || { [ "$1 $2" = "enable --now" ] && echo "$3" >~/enabled-unit; }; }
"""


class Machine:
    """A host with its own /etc, /usr, /var/lib and home directory. `services` stops the service that it starts."""

    def __init__(self, network: Network, name: str, directory: Path, services: contextlib.ExitStack) -> None:
        self.host = network.add_host(name)
        self.home = directory / name
        self.log = directory / f"{name}.log"
        self._services = services
        layers = directory / f"{name}.layers"
        self.home.mkdir()
        layers.mkdir()
        arguments = [str(layers), str(self.host.hosts_file), str(bin_directory() / "trimaran"), PROGRAM]
        run(*self.host.command("sh", "-ec", PRIVATE_SYSTEM, "sh", *arguments))

    def shell(self, script: str) -> str:
        """Runs a script as root in the home directory, and then starts the unit that it has enabled, if any."""
        environment = ["env", "-i", f"HOME={self.home}", "PATH=/usr/sbin:/usr/bin:/sbin:/bin"]
        output = run(*self.host.command(*environment, "bash", "-euo", "pipefail", "-c", STAND_INS + script, cwd=self.home))
        enabled = self.home / "enabled-unit"
        if enabled.exists():
            self._start(enabled.read_text().strip())
            enabled.unlink()
        return output

    def _start(self, unit: str) -> None:
        """Runs the installed unit's command as its user and with its state directory, but without its sandbox."""
        template, instance = unit.split("@")
        text = run(*self.host.command("cat", f"/etc/systemd/system/{template}@.service")).replace("%i", instance)
        settings = dict(re.findall(r"^(\w+)=(.*)$", text, re.MULTILINE))
        user, group = settings["User"], settings["Group"]
        state = f"/var/lib/{settings['StateDirectory']}"
        run(*self.host.command("install", "-d", "-m", settings["StateDirectoryMode"], "-o", user, "-g", group, state))
        as_user = ["setpriv", f"--reuid={user}", f"--regid={group}", "--init-groups", "--reset-env"]
        command = self.host.command(*as_user, *settings["ExecStart"].split())
        self._services.enter_context(background(*command, log=self.log))
