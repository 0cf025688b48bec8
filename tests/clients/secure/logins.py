"""Checks of logins and permissions, with Kafka clients and curl."""

import json
import time
from collections import Counter
from pathlib import Path

from .clients import (
    CERTIFICATE,
    DENIED_TOPIC,
    FRANZ,
    JAVA,
    OAUTHBEARER,
    PLAIN,
    SCRAM_512,
    Client,
    Fixture,
    Login,
    expect_records,
    numbered,
)
from .nodes import BROKERS
from .processes import PATIENCE, Result, expect, finish, run, started, wait_until
from .provider import OTHER_AUDIENCE, SHORT_LIVED, expiry_of, without_signature

CURL_USER = "curl"
# Shorter than the clients' own timeouts, which are 30 seconds or more.
REJECTION_SECONDS = min(10 * PATIENCE, 25)


def produce_and_consume(fixture: Fixture, client: Client, mechanism: str) -> None:
    topic = f"{client.user}-{mechanism.lower()}"
    fixture.cluster.create_topic(topic)
    fixture.cluster.synchronize()
    client.round_trip(fixture, Login(mechanism, client.user), topic, numbered(topic))
    event = {"event": "login", "principal": f"User:{client.user}", "mechanism": mechanism}
    wait_until(lambda: fixture.cluster.audit_events(**event), f"the audit log has {event}")


def transactions(fixture: Fixture, client: Client) -> None:
    cluster, topic = fixture.cluster, f"{client.user}-transactions"
    values = numbered(topic)
    cluster.create_topic(topic)
    cluster.create_topic(f"{topic}-copy")
    cluster.synchronize()
    login = Login(client.mechanisms[0], client.user)
    client.step(fixture, login, "produce", topic, values).succeeded()
    client.step(fixture, login, "transactions", topic, values).succeeded()
    # The coordinator writes the markers after it has acknowledged the commit.
    wait_until(lambda: len(cluster.read(f"{topic}-copy")) >= len(values), "the copies are committed")
    expect_records(values, cluster.read(f"{topic}-copy"))


def expect_rejection(fixture: Fixture, client: Client, login: Login, step: str, topic: str, error: str) -> None:
    if client is JAVA:
        fixture.jvm.start()
    start = time.monotonic()
    client.step(fixture, login, step, topic, ["rejected"]).failed_with(error)
    seconds = time.monotonic() - start
    expect(seconds < REJECTION_SECONDS, f"the client took {seconds:.0f} s to report {error}")


def wrong_password(fixture: Fixture, client: Client) -> None:
    for mechanism in (client.mechanisms[0], PLAIN):
        login = Login(mechanism, client.user, "wrong-password")
        expect_rejection(fixture, client, login, "produce", f"{client.user}-unused", client.authentication_error)


def denied_topic(fixture: Fixture, client: Client) -> None:
    for step in ("produce", "group"):
        login = Login(client.mechanisms[0], client.user)
        expect_rejection(fixture, client, login, step, DENIED_TOPIC, client.authorization_error)
    expect_records([], fixture.cluster.read(DENIED_TOPIC))


def reauthentication(fixture: Fixture) -> None:
    """A Java producer keeps its connection to each broker for several sessions, and stores every record once."""
    cluster, topic = fixture.cluster, f"{JAVA.user}-reauthentication"
    cluster.create_topic(topic)
    cluster.synchronize()
    command, environment = JAVA.program.command()
    environment |= {"CLIENT_SETTINGS": JAVA.encoded_settings(fixture, Login(SCRAM_512, JAVA.user))}
    values: list[str] = []

    def has_reauthenticated() -> bool:
        events = cluster.audit_events(event="login", listener="REAUTH")
        logins_by_connection = Counter((event["node"], event["address"]) for event in events)
        return len({node for (node, _), logins in logins_by_connection.items() if logins >= 3}) == len(BROKERS)

    with started([*command, "produce", cluster.servers("REAUTH"), topic], environment) as producer:

        def produce_until_done() -> bool:
            if producer.poll() is not None:
                return True
            values.append(f"value-{len(values)}")
            print(values[-1], file=producer.stdin, flush=True)
            return has_reauthenticated()

        wait_until(produce_until_done, "a connection to each broker has authenticated three times")
        finish(producer).succeeded()
    expect_records(values, cluster.read(topic))


def curl(*arguments: str | Path) -> Result:
    """Runs curl without the user's configuration. An HTTP error status is a failure."""
    return run(["curl", "--disable", "--silent", "--show-error", "--fail-with-body", "--noproxy", "*", *arguments])


def curl_as(fixture: Fixture, login: Login, url: str, *arguments: str) -> Result:
    if login.mechanism == CERTIFICATE:
        credentials = ["--cert", str(fixture.cluster.keystore(login.user))]
    elif login.mechanism == OAUTHBEARER:
        credentials = ["--oauth2-bearer", login.credential(fixture)]
    else:
        credentials = ["--user", f"{login.user}:{login.credential(fixture)}"]
    return curl("--cacert", fixture.cluster.ca_file, *credentials, *arguments, url)


def curl_produce_and_consume(fixture: Fixture, mechanism: str) -> None:
    """Uses a consumer through both brokers, so that one of them forwards the requests to the coordinator."""
    cluster, topic = fixture.cluster, f"{CURL_USER}-{mechanism.lower()}"
    cluster.create_topic(topic)
    cluster.synchronize()
    login, values, found = Login(mechanism, CURL_USER), numbered(topic), list[str]()
    json_records = "application/vnd.kafka.json.v2+json"

    def post(broker: int, path: str, body: object, content_type: str = "application/vnd.kafka.v2+json") -> Result:
        return curl_as(fixture, login, cluster.url(broker, path), "-H", f"Content-Type: {content_type}", "-d", json.dumps(body))

    records = {"records": [{"value": value} for value in values]}
    post(1, f"/topics/{topic}", records, json_records).succeeded()
    post(1, f"/consumers/{topic}", {"name": "reader", "format": "json", "auto.offset.reset": "earliest"}).succeeded()
    consumer = f"/consumers/{topic}/instances/reader"
    post(2, f"{consumer}/subscription", {"topics": [topic]}).succeeded()

    def poll() -> bool:
        response = curl_as(fixture, login, cluster.url(1, f"{consumer}/records"), "-H", f"Accept: {json_records}")
        found.extend(record["value"] for record in json.loads(response.succeeded()))
        return len(found) >= len(values)

    wait_until(poll, "the consumer has read all records")
    expect_records(values, found)
    curl_as(fixture, login, cluster.url(2, consumer), "-X", "DELETE").succeeded()
    post(1, f"/topics/{DENIED_TOPIC}", records, json_records).failed_with("40301")


def curl_without_login(fixture: Fixture) -> None:
    url = fixture.cluster.url(1, "/topics")
    curl("--cacert", fixture.cluster.ca_file, url).failed_with("40101")
    curl_as(fixture, Login(PLAIN, CURL_USER, "wrong-password"), url).failed_with("40101")


def invalid_tokens(fixture: Fixture) -> None:
    cluster, provider = fixture.cluster, fixture.oidc
    expired = provider.token(SHORT_LIVED)
    wait_until(lambda: time.time() > expiry_of(expired) + 1, "the token has expired")
    for token, cause in [
        (provider.token(OTHER_AUDIENCE), "is not in sasl.oauthbearer.expected.audience"),
        (expired, "the token expired"),
        (without_signature(provider.token(FRANZ.user)), "the token is unsigned"),
    ]:
        login = Login(OAUTHBEARER, FRANZ.user, token)
        expect_rejection(fixture, FRANZ, login, "produce", f"{FRANZ.user}-unused", FRANZ.authentication_error)
        curl_as(fixture, login, cluster.url(1, "/v1/whoami")).failed_with("40101")
        for listener in ("SASL_SSL", "HTTPS"):
            wait_for_log_line(fixture, listener, cause)
        expect(token.split(".")[1] not in cluster.log(), "a broker has logged a token")


def wait_for_log_line(fixture: Fixture, *parts: str) -> None:
    def is_logged() -> bool:
        return any(all(part in line for part in parts) for line in fixture.cluster.log().splitlines())

    wait_until(is_logged, f"a broker has logged {parts}")


def token_for_other_audience(fixture: Fixture, client: Client) -> None:
    """The client obtains the token by itself, and reports the broker's error."""
    login = Login(OAUTHBEARER, OTHER_AUDIENCE)
    expect_rejection(fixture, client, login, "produce", f"{client.user}-unused", client.authentication_error)


def provider_outage(fixture: Fixture) -> None:
    """Stops the provider for good, so this check must be the last."""
    cluster, topic = fixture.cluster, f"{FRANZ.user}-outage"
    cluster.create_topic(topic)
    cluster.synchronize()
    # No broker has seen this token, so they need their cached keys to verify it.
    token = Login(OAUTHBEARER, FRANZ.user, fixture.oidc.token(FRANZ.user))
    fixture.oidc.stop()
    wait_until(
        lambda: all(fixture.oidc.jwks_url in cluster.get(broker, "/v1/problems") for broker in BROKERS),
        "both brokers report that they cannot refresh the keys",
    )
    for login in (token, Login(SCRAM_512, FRANZ.user), Login(PLAIN, FRANZ.user)):
        FRANZ.round_trip(fixture, login, topic, numbered(login.mechanism))
        identity = json.loads(curl_as(fixture, login, cluster.url(1, "/v1/whoami")).succeeded())
        expect(identity["principal"] == f"User:{FRANZ.user}", f"unexpected identity {identity}")
