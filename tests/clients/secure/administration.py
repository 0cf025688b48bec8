"""Checks of Kafka's administrative tools, of quotas, and of the client files of `trimaran dev --secure`."""

import re
import secrets
import time

from launcher import DevCluster

from .clients import JAVA, SCRAM_256, SCRAM_512, Client, Fixture, Login, expect_records, lines, numbered
from .logins import curl, expect_rejection
from .nodes import ADMIN, BROKERS
from .processes import expect, run

TOOLS = "org.apache.kafka.tools"
QUOTA_BYTES_PER_SECOND = 20_000


def run_tool(fixture: Fixture, name: str, *arguments: str) -> str:
    """Runs one of Kafka's tools as the administrator, and waits until both brokers have applied its changes."""
    cluster = fixture.cluster
    config = cluster.folder / "admin.properties"
    config.write_text(JAVA.encoded_settings(fixture, Login(SCRAM_512, ADMIN)))
    connection = ["--bootstrap-server", cluster.servers("SASL_SSL"), "--command-config", str(config)]
    output = fixture.jvm.run(f"{TOOLS}.{name}", [*connection, *arguments]).succeeded()
    cluster.synchronize()
    return output


def kafka_configs(fixture: Fixture, user: str, *arguments: str) -> str:
    return run_tool(fixture, "ConfigCommand", "--entity-type", "users", "--entity-name", user, *arguments)


def kafka_acls(fixture: Fixture) -> None:
    user, topic = "acl-user", "invoices"
    fixture.cluster.add_user(user)
    fixture.cluster.create_topic(topic)
    login = Login(SCRAM_512, user)
    producer = ["--allow-principal", f"User:{user}", "--producer", "--topic", topic]
    consumer = ["--allow-principal", f"User:{user}", "--consumer", "--topic", topic, "--group", topic]

    def expect_operations(resource: str, *expected: str) -> None:
        listing = run_tool(fixture, "AclCommand", "--list", resource, topic)
        found = re.findall(rf"principal=User:{user}, host=\*, operation=(\w+), permissionType=ALLOW", listing)
        expect(sorted(found) == sorted(expected), f"expected {expected} in: {listing}")

    run_tool(fixture, "AclCommand", "--add", *producer)
    run_tool(fixture, "AclCommand", "--add", *consumer)
    expect_operations("--topic", "WRITE", "CREATE", "DESCRIBE", "READ")
    expect_operations("--group", "READ")
    JAVA.round_trip(fixture, login, topic, numbered(topic))

    run_tool(fixture, "AclCommand", "--remove", "--force", *producer)
    expect_operations("--topic", "READ")
    # As in Kafka, a user who may write to no topic at all is already denied a producer id.
    expect_rejection(fixture, JAVA, login, "produce", topic, "ClusterAuthorizationException")
    run_tool(fixture, "AclCommand", "--remove", "--force", *consumer)
    expect_operations("--topic")
    expect_operations("--group")


def kafka_configs_users(fixture: Fixture) -> None:
    user, topic, password = "scram-user", "receipts", secrets.token_hex(16)
    fixture.cluster.create_topic(topic)
    fixture.cluster.cli("acl", "add", "--principal", user, "--producer", "--topic", topic)
    iterations = {SCRAM_256: 8192, SCRAM_512: 4096}
    for mechanism, count in iterations.items():
        kafka_configs(fixture, user, "--alter", "--add-config", f"{mechanism}=[iterations={count},password={password}]")
    description = kafka_configs(fixture, user, "--describe")
    for mechanism, count in iterations.items():
        expect(f"{mechanism}=iterations={count}" in description, f"{mechanism} is missing in: {description}")
        JAVA.step(fixture, Login(mechanism, user, password), "produce", topic, [mechanism]).succeeded()
    for mechanism in iterations:
        kafka_configs(fixture, user, "--alter", "--delete-config", mechanism)
        expect_rejection(fixture, JAVA, Login(mechanism, user, password), "produce", topic, JAVA.authentication_error)
    expect(user not in fixture.cluster.cli("user", "list"), "the user still exists")
    expect_records(list(iterations), fixture.cluster.read(topic))


def kafka_configs_quotas(fixture: Fixture) -> None:
    user = "quota-user"
    quotas = {"producer_byte_rate": 1024, "consumer_byte_rate": 2048, "request_percentage": 50}

    def described() -> dict[str, float]:
        found = re.findall(r"(\w+_(?:rate|percentage))=([\d.]+)", kafka_configs(fixture, user, "--describe"))
        return {key: float(value) for key, value in found}

    # The tool also describes the user's credentials.
    fixture.cluster.add_user(user)
    kafka_configs(fixture, user, "--alter", "--add-config", ",".join(f"{key}={value}" for key, value in quotas.items()))
    expect((found := described()) == quotas, f"expected {quotas}, found {found}")
    kafka_configs(fixture, user, "--alter", "--delete-config", ",".join(quotas))
    expect(not (found := described()), f"quotas remain: {found}")


def throttled_requests(fixture: Fixture, quota: str) -> int:
    pages = "".join(fixture.cluster.get(broker, "/metrics") for broker in BROKERS)
    return sum(int(count) for count in re.findall(rf'^\w+_total{{quota="{quota}"}} (\d+)', pages, re.MULTILINE))


def byte_quotas(fixture: Fixture, client: Client) -> None:
    """A producer and a consumer each transfer more than their quota allows at once, are delayed, and lose nothing."""
    cluster = fixture.cluster
    user = topic = f"throttled-{client.user}"
    cluster.add_user(user)
    # Each broker counts by itself, so the topic has one partition.
    cluster.create_topic(topic, partitions=1)
    cluster.cli("acl", "add", "--principal", user, "--producer", "--topic", topic)
    cluster.cli("acl", "add", "--principal", user, "--consumer", "--topic", topic, "--group", topic)
    rate = str(QUOTA_BYTES_PER_SECOND)
    cluster.cli("quota", "set", "--for-user", user, "--produce", rate, "--fetch", rate)
    cluster.synchronize()

    # The records amount to 15 seconds of the quota, of which a broker allows 10 at once. It also serves the request that
    # exceeds the quota, so the requests are small. The Java program sends each value as the key too.
    size = 500 if client is JAVA else 1000
    values = [value.ljust(size, "x") for value in numbered("value", 15 * QUOTA_BYTES_PER_SECOND // 1000)]
    login = Login(SCRAM_512, user, extra={"batch.size": 8192, "max.partition.fetch.bytes": 8192})
    for step, quota in [("produce", "producer_byte_rate"), ("group", "consumer_byte_rate")]:
        before, start = throttled_requests(fixture, quota), time.monotonic()
        output = client.step(fixture, login, step, topic, values).succeeded()
        seconds = time.monotonic() - start
        expect(seconds > 3, f"{quota} did not delay the client, which took {seconds:.1f} s")
        expect(throttled_requests(fixture, quota) > before, f"no request has exceeded {quota}")
    expect_records(values, output.splitlines())


def development_cluster(fixture: Fixture) -> None:
    """Kafka's tools, kcat and curl each produce with their file, and kcat and Kafka's tools read the records."""
    with DevCluster(fixture.cluster.folder / "dev", "--secure", "--controllers=1", "--brokers=1") as cluster:
        files, topic = cluster.data / "client", "greetings"
        tool = ["--bootstrap-server", cluster.bootstrap_servers, "--command-config", str(files / "client.properties")]
        tool += ["--topic", topic]
        fixture.jvm.run(f"{TOOLS}.TopicCommand", [*tool, "--create"]).succeeded()
        # Without --sync, the tool sends its last records only when the JVM exits.
        fixture.jvm.run(f"{TOOLS}.ConsoleProducer", [*tool, "--sync"], lines(["tools"])).succeeded()
        kcat = ["kcat", "-F", str(files / "kcat.conf"), "-t", topic]
        run([*kcat, "-P"], stdin=lines(["kcat"])).succeeded()
        body = ["-H", "Content-Type: application/vnd.kafka.json.v2+json", "-d", '{"records": [{"value": "curl"}]}']
        curl("-K", files / "curl.conf", *body, f"{cluster.urls[0]}/topics/{topic}").succeeded()

        values = ["tools", "kcat", '"curl"']
        expect_records(values, run([*kcat, "-C", "-e", "-q"]).succeeded().splitlines())
        consumed = fixture.jvm.run(f"{TOOLS}.consumer.ConsoleConsumer", [*tool, "--from-beginning", "--max-messages", "3"])
        expect_records(values, consumed.succeeded().splitlines())
