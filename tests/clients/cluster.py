"""The operations that the client tests need on a cluster of `trimaran dev`."""

import base64
import json
import urllib.request
from collections import Counter

from launcher import DevCluster


class Cluster(DevCluster):
    def create(self, topic):
        self.cli("topic", "create", topic, "--partitions", "3")

    def produce(self, topic, lines):
        """Stores each line as a record, for a client that only reads."""
        self.cli("produce", topic, "--format", "text", stdin="\n".join(lines))

    def kill_leader(self):
        """Kills the broker that leads most partitions, and starts it again; its name."""
        topics = json.loads(self.cli("--output", "json", "topic", "list"))
        leaders = Counter()
        for topic in topics["topics"]:
            leaders.update(it["leader"] for it in topic["partitions"])
        ((leader, _),) = leaders.most_common(1)
        node = f"broker-{leader}"
        self.cli("dev", "kill", node)
        self.cli("dev", "start", node)
        return node

    def read_committed(self, topic):
        """The values that readers of committed records see, over HTTP."""
        for partition in range(3):
            offset = 0
            while True:
                query = f"offset={offset}&isolation_level=read_committed&timeout=500"
                url = f"{self.urls[0]}/topics/{topic}/partitions/{partition}/records?{query}"
                with urllib.request.urlopen(url) as answer:
                    records = json.load(answer)
                if not records:
                    break
                yield from (base64.b64decode(record["value"]).decode() for record in records)
                offset = records[-1]["offset"] + 1

    def read(self, topic):
        """The values of all records."""
        lines = self.cli("consume", topic, "--from", "earliest", "--format", "value").splitlines()
        return lines
