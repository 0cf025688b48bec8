"""A cluster of real processes on this machine, by `trimaran dev`."""

import base64
import json
import os
import signal
import subprocess
import sys
import tempfile
import urllib.request
from collections import Counter
from pathlib import Path


def programs():
    """The folder of the cluster's programs."""
    cargo = os.environ.get("CARGO_TARGET_DIR", Path.home() / ".cache/trimaran/target")
    folder = Path(os.environ.get("TRIMARAN_BIN_DIR", Path(cargo) / "release"))
    if not (folder / "trimaran").exists():
        sys.exit(f"no programs in {folder}: build them, or set TRIMARAN_BIN_DIR")
    return folder


class Cluster:
    """Runs between `with` and its end; the folder goes with it."""

    def __init__(self):
        self.program = programs() / "trimaran"
        self.folder = tempfile.TemporaryDirectory()
        self.data = Path(self.folder.name) / "cluster"

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.stop()
        self.folder.cleanup()

    def start(self):
        command = [self.program, "--output", "json", "dev", "--data", self.data]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
        told = ""
        # It tells of itself once every node is ready, as one JSON object.
        for line in self.process.stdout:
            told += line
            if line == "}\n":
                break
        else:
            sys.exit("the cluster did not start")
        told = json.loads(told)
        self.servers = told["bootstrap_servers"]
        brokers = [node["address"] for node in told["nodes"] if node["node"].startswith("broker")]
        self.registry_urls = ",".join(f"http://{address}" for address in brokers)
        self.environment = os.environ | {"TRIMARAN_SERVER": ",".join(brokers)}

    def stop(self):
        self.process.send_signal(signal.SIGTERM)
        self.process.wait()

    def restart(self):
        self.stop()
        self.start()

    def ask(self, *arguments, send=""):
        """What `trimaran` answers."""
        command = [self.program, *arguments]
        done = subprocess.run(command, env=self.environment, input=send, capture_output=True, text=True)
        if done.returncode != 0:
            sys.exit(f"trimaran {' '.join(map(str, arguments))}: {done.stderr}")
        return done.stdout

    def create(self, topic):
        self.ask("topic", "create", topic, "--partitions", "3")

    def produce(self, topic, lines):
        """Stores each line as a record, for a client that only reads."""
        self.ask("produce", topic, "--format", "text", send="\n".join(lines))

    def kill_leader(self):
        """Kills the broker that leads most partitions, and starts it again; its name."""
        topics = json.loads(self.ask("--output", "json", "topic", "list"))
        leaders = Counter()
        for topic in topics["topics"]:
            leaders.update(it["leader"] for it in topic["partitions"])
        ((leader, _),) = leaders.most_common(1)
        node = f"broker-{leader}"
        self.ask("dev", "kill", node, "--data", self.data)
        self.ask("dev", "start", node, "--data", self.data)
        return node

    def read_committed(self, topic):
        """The values that readers of committed records see, over HTTP."""
        server = self.environment["TRIMARAN_SERVER"].split(",")[0]
        for partition in range(3):
            offset = 0
            while True:
                query = f"offset={offset}&isolation_level=read_committed&timeout=500"
                url = f"http://{server}/topics/{topic}/partitions/{partition}/records?{query}"
                with urllib.request.urlopen(url) as answer:
                    records = json.load(answer)
                if not records:
                    break
                yield from (base64.b64decode(record["value"]).decode() for record in records)
                offset = records[-1]["offset"] + 1

    def read(self, topic):
        """The values of all records."""
        lines = self.ask("consume", topic, "--from", "earliest", "--format", "value").splitlines()
        return lines
