"""Kafka and HTTP clients that run on the engine's host or in a container's network."""

import json
from dataclasses import dataclass
from pathlib import Path

from support.programs import run

# These options shorten the start of a JVM that runs for only a few seconds.
JAVA = ("java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn")


@dataclass
class Client:
    """A place in the network, given as a command prefix, and the addresses that the brokers have from there."""

    prefix: list[str]
    brokers: list[str]

    def kcat(self, *arguments: str, stdin: str = "") -> str:
        """Runs kcat. It bootstraps from the first broker only, so it must use the advertised addresses of the others."""
        return run(*self.prefix, "kcat", "-b", self.brokers[0], *arguments, stdin=stdin)

    def sees_all_brokers(self) -> bool:
        """Checks that a Metadata response lists exactly the expected addresses."""
        advertised = sorted(broker["name"] for broker in json.loads(self.kcat("-L", "-J"))["brokers"])
        assert advertised == self.brokers, advertised
        return True

    def produce(self, topic: str, values: list[str]) -> None:
        """Produces with kcat. Each value is also its key, which spreads the values over the partitions."""
        lines = "".join(f"{value}:{value}\n" for value in values)
        self.kcat("-P", "-t", topic, "-K:", "-Xenable.idempotence=true", stdin=lines)

    def consume(self, topic: str) -> list[str]:
        """Consumes a whole topic with kcat, and returns its values, sorted."""
        return sorted(self.kcat("-C", "-t", topic, "-e", "-q", "-Xfetch.wait.max.ms=50").split())

    def java_round_trip(self, class_path: str, topic: str, values: list[str], count: int) -> list[str]:
        """Produces with the Java client, consumes `count` values in a group, and returns them, sorted."""
        return sorted(
            run(*self.prefix, *JAVA, "-cp", class_path, "RoundTrip", self.brokers[0], topic, str(count), *values).split()
        )

    def run(self, *command: str | Path, stdin: str = "") -> str:
        """Runs any other program in this place."""
        return run(*self.prefix, *command, stdin=stdin)
