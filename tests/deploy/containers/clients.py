"""Kafka and HTTP clients that run on the engine's host or in a container's network."""

import json
from dataclasses import dataclass, field
from pathlib import Path

from containers.key_material import PASSWORD
from support.programs import run

# These options shorten the start of a JVM that runs for only a few seconds.
JAVA = ("java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn")


@dataclass
class Security:
    """The settings with which kcat and the Java client authenticate. `|` combines TLS and SASL."""

    kcat: dict[str, str] = field(default_factory=dict)
    java: dict[str, str] = field(default_factory=dict)

    def __or__(self, other: Security) -> Security:
        protocol = {"security.protocol": "SASL_SSL"}
        return Security(self.kcat | other.kcat | protocol, self.java | other.java | protocol)


def sasl(mechanism: str, user: str, password: str) -> Security:
    """Logs in with PLAIN or SCRAM."""
    common = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": mechanism}
    module = "plain.PlainLoginModule" if mechanism == "PLAIN" else "scram.ScramLoginModule"
    jaas = f'org.apache.kafka.common.security.{module} required username="{user}" password="{password}";'
    return Security(common | {"sasl.username": user, "sasl.password": password}, common | {"sasl.jaas.config": jaas})


def tls(secrets: Path, with_certificate: bool = False) -> Security:
    """Uses the files of `key_material.generate`. The brokers' certificate has no host name that a client could verify."""
    common = {"security.protocol": "SSL"}
    kcat = {"ssl.ca.location": f"{secrets}/ca.pem", "ssl.endpoint.identification.algorithm": "none"}
    java = {
        "ssl.truststore.location": f"{secrets}/truststore.jks",
        "ssl.truststore.password": PASSWORD,
        "ssl.endpoint.identification.algorithm": "",
    }
    if with_certificate:
        common |= {"ssl.keystore.location": f"{secrets}/client.p12", "ssl.keystore.password": PASSWORD}
    return Security(common | kcat, common | java)


@dataclass
class Client:
    """A place in the network, given as a command prefix, and the addresses that the brokers have from there."""

    prefix: list[str]
    brokers: list[str]
    security: Security = field(default_factory=Security)

    def kcat(self, *arguments: str, stdin: str = "") -> str:
        """Runs kcat. It bootstraps from the first broker only, so it must use the advertised addresses of the others."""
        settings = (f"-X{key}={value}" for key, value in self.security.kcat.items())
        return run(*self.prefix, "kcat", "-b", self.brokers[0], *settings, *arguments, stdin=stdin)

    def sees_all_brokers(self) -> bool:
        """Checks that a Metadata response lists exactly the expected addresses."""
        advertised = sorted(broker["name"] for broker in json.loads(self.kcat("-L", "-J"))["brokers"])
        assert advertised == self.brokers, advertised
        return True

    def in_sync_replica_counts(self, topic: str) -> list[int]:
        """Returns the size of each partition's ISR."""
        [metadata] = json.loads(self.kcat("-L", "-J", "-t", topic))["topics"]
        return [len(partition["isrs"]) for partition in metadata["partitions"]]

    def produce(self, topic: str, values: list[str]) -> None:
        """Produces with kcat. Each value is also its key, which spreads the values over the partitions."""
        lines = "".join(f"{value}:{value}\n" for value in values)
        self.kcat("-P", "-t", topic, "-K:", "-Xenable.idempotence=true", stdin=lines)

    def consume(self, topic: str) -> list[str]:
        """Consumes a whole topic with kcat, and returns its values, sorted."""
        return sorted(self.kcat("-C", "-t", topic, "-e", "-q", "-Xfetch.wait.max.ms=50").split())

    def java_round_trip(self, class_path: str, topic: str, values: list[str], count: int) -> list[str]:
        """Produces with the Java client, consumes `count` values in a group, and returns them, sorted."""
        settings = (f"-Dclient.{key}={value}" for key, value in self.security.java.items())
        arguments = [self.brokers[0], topic, str(count), *values]
        return sorted(run(*self.prefix, *JAVA, *settings, "-cp", class_path, "RoundTrip", *arguments).split())

    def run(self, *command: str | Path, stdin: str = "") -> str:
        """Runs any other program in this place."""
        return run(*self.prefix, *command, stdin=stdin)
