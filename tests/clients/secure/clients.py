"""The Kafka clients of the secured part, and how each one is configured for a login."""

import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import install
from launcher import properties

from .nodes import SecureCluster
from .processes import Jvm, Result, expect, run
from .provider import Provider

PLAIN, SCRAM_256, SCRAM_512, OAUTHBEARER = "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"
# Not a SASL mechanism: the client connects to the SSL listener.
CERTIFICATE = "certificate"
# An existing topic on which no user has a permission.
DENIED_TOPIC = "payroll"


@dataclass(frozen=True)
class Fixture:
    """What the checks share."""

    cluster: SecureCluster
    provider: Provider | None
    jvm: Jvm

    @property
    def oidc(self) -> Provider:
        assert self.provider, "the check must require the provider"
        return self.provider


@dataclass(frozen=True)
class Login:
    mechanism: str
    user: str
    # A password or a token. By default, the user's password or a new token from the provider.
    secret: str | None = None
    # Further settings, in the client's own terms.
    extra: Mapping[str, object] = field(default_factory=dict)

    def credential(self, fixture: Fixture) -> str:
        if self.secret:
            return self.secret
        return fixture.oidc.token(self.user) if self.mechanism == OAUTHBEARER else fixture.cluster.passwords[self.user]


def java_settings(fixture: Fixture, login: Login) -> dict[str, object]:
    settings: dict[str, object] = {"ssl.truststore.type": "PEM", "ssl.truststore.location": fixture.cluster.ca_file}
    if login.mechanism == CERTIFICATE:
        keystore = fixture.cluster.keystore(login.user)
        return settings | {"security.protocol": "SSL", "ssl.keystore.type": "PEM", "ssl.keystore.location": keystore}
    settings |= {"security.protocol": "SASL_SSL", "sasl.mechanism": login.mechanism}
    package = "org.apache.kafka.common.security"
    if login.mechanism == OAUTHBEARER:
        return settings | {
            "sasl.jaas.config": f"{package}.oauthbearer.OAuthBearerLoginModule required;",
            "sasl.login.callback.handler.class": f"{package}.oauthbearer.OAuthBearerLoginCallbackHandler",
            "sasl.oauthbearer.token.endpoint.url": fixture.oidc.token_url,
            "sasl.oauthbearer.client.credentials.client.id": login.user,
            "sasl.oauthbearer.client.credentials.client.secret": fixture.oidc.secret,
        }
    module = "plain.PlainLoginModule" if login.mechanism == PLAIN else "scram.ScramLoginModule"
    jaas = f'{package}.{module} required username="{login.user}" password="{login.credential(fixture)}";'
    return settings | {"sasl.jaas.config": jaas}


def librdkafka_settings(fixture: Fixture, login: Login) -> dict[str, object]:
    settings: dict[str, object] = {"ssl.ca.location": str(fixture.cluster.ca_file)}
    if login.mechanism == CERTIFICATE:
        keystore = str(fixture.cluster.keystore(login.user))
        return settings | {"security.protocol": "SSL", "ssl.certificate.location": keystore, "ssl.key.location": keystore}
    settings |= {"security.protocol": "SASL_SSL", "sasl.mechanism": login.mechanism}
    if login.mechanism == OAUTHBEARER:
        return settings | {
            "sasl.oauthbearer.method": "oidc",
            "sasl.oauthbearer.token.endpoint.url": fixture.oidc.token_url,
            "sasl.oauthbearer.client.id": login.user,
            "sasl.oauthbearer.client.secret": fixture.oidc.secret,
        }
    return settings | {"sasl.username": login.user, "sasl.password": login.credential(fixture)}


def kafka_python_settings(fixture: Fixture, login: Login) -> dict[str, object]:
    settings: dict[str, object] = {
        "security_protocol": "SASL_SSL",
        "ssl_cafile": str(fixture.cluster.ca_file),
        "sasl_mechanism": login.mechanism,
    }
    if login.mechanism == OAUTHBEARER:
        return settings | {"token": login.credential(fixture)}
    return settings | {"sasl_plain_username": login.user, "sasl_plain_password": login.credential(fixture)}


def kafkajs_settings(fixture: Fixture, login: Login) -> dict[str, object]:
    ssl, sasl = {"ca": fixture.cluster.ca_file.read_text()}, {"mechanism": login.mechanism.lower()}
    if login.mechanism == OAUTHBEARER:
        return {"ssl": ssl, "sasl": sasl, "token": login.credential(fixture)}
    return {"ssl": ssl, "sasl": sasl | {"username": login.user, "password": login.credential(fixture)}}


def franz_settings(fixture: Fixture, login: Login) -> dict[str, object]:
    return {
        "authority": fixture.cluster.ca_file.read_text(),
        "mechanism": login.mechanism,
        "user": login.user,
        "token" if login.mechanism == OAUTHBEARER else "password": login.credential(fixture),
    }


@dataclass(frozen=True)
class Client:
    """A client's program from the plaintext part. Its user may use the topics and groups that start with `USER-`."""

    name: str
    user: str
    settings: Callable[[Fixture, Login], dict[str, object]]
    encode: Callable[[dict[str, object]], str]
    mechanisms: Sequence[str]
    authentication_error: str
    authorization_error: str
    has_transactions: bool = True

    @property
    def program(self) -> Any:
        return install.CLIENTS[self.name]

    def encoded_settings(self, fixture: Fixture, login: Login) -> str:
        return self.encode({**self.settings(fixture, login), **login.extra})

    def step(self, fixture: Fixture, login: Login, step: str, topic: str, values: Sequence[str]) -> Result:
        """Runs a step that produces `values`, or reads as many records."""
        servers = fixture.cluster.servers("SSL" if login.mechanism == CERTIFICATE else "SASL_SSL")
        arguments = [step, servers, topic, str(len(values))]
        stdin = lines(values) if step == "produce" else ""
        settings = self.encoded_settings(fixture, login)
        if self is JAVA:
            return fixture.jvm.run(self.program.program, arguments, stdin, settings)
        command, environment = self.program.command()
        return run([*command, *arguments], environment | {"CLIENT_SETTINGS": settings}, stdin)

    def round_trip(self, fixture: Fixture, login: Login, topic: str, values: Sequence[str]) -> None:
        """Produces `values`, and expects to read exactly these in a group, which starts at its committed offsets."""
        self.step(fixture, login, "produce", topic, values).succeeded()
        expect_records(values, self.step(fixture, login, "group", topic, values).succeeded().splitlines())


def lines(values: Sequence[str]) -> str:
    return "".join(f"{value}\n" for value in values)


def numbered(prefix: str, count: int = 100) -> list[str]:
    return [f"{prefix}-{number}" for number in range(count)]


def expect_records(expected: Sequence[str], found: Sequence[str]) -> None:
    """Requires every record exactly once, in any order."""
    missing = len(set(expected) - set(found))
    expect(sorted(expected) == sorted(found), f"read {len(found)} records, and {missing} of {len(expected)} are missing")


JAVA = Client(
    "kafka-clients 4.4",
    "java",
    java_settings,
    properties,
    [SCRAM_512, SCRAM_256, PLAIN, OAUTHBEARER, CERTIFICATE],
    authentication_error="SaslAuthenticationException",
    authorization_error="TopicAuthorizationException",
)
# Debian builds librdkafka without the OpenID Connect client.
KCAT = Client(
    "kcat 1.7",
    "kcat",
    librdkafka_settings,
    properties,
    [SCRAM_512, SCRAM_256, PLAIN, CERTIFICATE],
    authentication_error="SASL authentication error",
    authorization_error="Topic authorization failed",
    has_transactions=False,
)
CONFLUENT = Client(
    "confluent-kafka 2.16",
    "confluent",
    librdkafka_settings,
    json.dumps,
    [SCRAM_256, SCRAM_512, PLAIN, OAUTHBEARER],
    authentication_error="code=_AUTHENTICATION",
    authorization_error="code=TOPIC_AUTHORIZATION_FAILED",
)
KAFKA_PYTHON = Client(
    "kafka-python 3.0",
    "python",
    kafka_python_settings,
    json.dumps,
    [SCRAM_512, PLAIN, OAUTHBEARER],
    authentication_error="SaslAuthenticationFailedError",
    authorization_error=f"Topic {DENIED_TOPIC} is not authorized",
)
KAFKAJS = Client(
    "kafkajs 2.2",
    "kafkajs",
    kafkajs_settings,
    json.dumps,
    [SCRAM_256, PLAIN, OAUTHBEARER],
    authentication_error="KafkaJSSASLAuthenticationError",
    authorization_error="TOPIC_AUTHORIZATION_FAILED",
)
FRANZ = Client(
    "franz-go 1.22",
    "franz",
    franz_settings,
    json.dumps,
    [SCRAM_512, SCRAM_256, PLAIN, OAUTHBEARER],
    authentication_error="SASL_AUTHENTICATION_FAILED",
    authorization_error="TOPIC_AUTHORIZATION_FAILED",
)
CLIENTS = [JAVA, KCAT, CONFLUENT, KAFKA_PYTHON, KAFKAJS, FRANZ]
