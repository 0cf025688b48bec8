"""Runs a cluster in a temporary directory, for a suite that is not written in Python.

When the cluster is ready, prints one line of JSON with `url`, `bootstrap_servers`, `admin_password`, `directory`, and the
`program` that is the `trimaran` command. Stops the cluster when standard input ends.
Exit status 1: the cluster did not start, or a node panicked or exited by itself.
"""

import argparse
import contextlib
import json
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

from . import ClusterError, DevCluster, Node, PortBlock, exit_on_sigterm, program, scratch_directory

Description = dict[str, object]


@contextlib.contextmanager
def run_dev(directory: Path, options: Sequence[str]) -> Iterator[Description]:
    """Runs `trimaran dev` with further options."""
    with DevCluster(directory, *options) as cluster:
        yield {"url": cluster.urls[0], "bootstrap_servers": cluster.bootstrap_servers, "admin_password": cluster.admin_password}


@contextlib.contextmanager
def run_server(directory: Path, settings: Sequence[str]) -> Iterator[Description]:
    """Runs one `trimaran-server` as broker and controller, with further settings of the form KEY=VALUE."""
    with PortBlock() as ports:
        listeners = {name: ports.next_address() for name in ("HTTP", "PLAINTEXT", "INTER_NODE", "CONTROLLER")}
        node = Node("server", 1, directory, listeners["HTTP"])
        defaults = {
            "process.roles": "broker,controller",
            "listeners": ",".join(f"{name}://{address}" for name, address in listeners.items()),
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": f"1@{listeners['CONTROLLER']}",
        }
        node.configure(defaults | dict(setting.split("=", 1) for setting in settings))
        with node:
            node.wait_until_ready()
            yield {"url": f"http://{node.http_address}", "bootstrap_servers": listeners["PLAINTEXT"], "admin_password": None}


def main() -> None:
    kinds = {"dev": run_dev, "server": run_server}
    parser = argparse.ArgumentParser("tests/launcher/run", description=__doc__)
    parser.add_argument("kind", choices=kinds, help="`trimaran dev`, or one `trimaran-server`")
    parser.add_argument("arguments", nargs=argparse.REMAINDER, help="options of `trimaran dev`, or settings as KEY=VALUE")
    options = parser.parse_args()
    exit_on_sigterm()
    with scratch_directory() as directory, kinds[options.kind](directory, options.arguments) as description:
        description |= {"directory": str(directory), "program": str(program("trimaran"))}
        print(json.dumps(description), flush=True)
        sys.stdin.read()


if __name__ == "__main__":
    try:
        main()
    except ClusterError as error:
        sys.exit("\n".join([str(error), *getattr(error, "__notes__", [])]))
    except KeyboardInterrupt:
        sys.exit(130)
