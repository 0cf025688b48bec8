"""The secured part of tests/clients/check: real clients over TLS, with logins, ACLs and quotas.

The clients' users have only the producer and consumer roles of `trimaran acl add`.
"""

import contextlib
import sys
import time
import traceback
from collections.abc import Callable, Collection, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from typing import Any

import install
from launcher import CommandError, scratch_directory

from . import administration, logins, provider
from .clients import CERTIFICATE, CLIENTS, CONFLUENT, DENIED_TOPIC, FRANZ, JAVA, KCAT, OAUTHBEARER, PLAIN, Fixture
from .nodes import SecureCluster
from .processes import CheckFailed, Jvm

TOOLS, PROVIDER = "Kafka's own tools 4.4", "oidc-provider 9.16"
# The shared JVM runs the Java client with the libraries of Kafka's tools.
JVM = (JAVA.name, TOOLS)
PROGRAMS: dict[str, Any] = {client.name: client.program for client in CLIENTS}
PROGRAMS |= {TOOLS: install.CLIENTS[TOOLS], PROVIDER: provider.PACKAGE}
USERS = [client.user for client in CLIENTS] + [logins.CURL_USER]


@dataclass(frozen=True)
class Check:
    name: str
    function: Callable[[Fixture], None]
    # The programs without which the check is skipped.
    requires: Sequence[str]

    def passes(self, fixture: Fixture) -> bool:
        start, failure = time.monotonic(), ""
        try:
            self.function(fixture)
        except (CheckFailed, CommandError) as error:
            failure = str(error)
        except OSError, ValueError, LookupError:
            failure = traceback.format_exc()
        outcome = f"FAILED: {failure}" if failure else "ok"
        print(f"secure: {self.name} ({time.monotonic() - start:.1f} s): {outcome}\n", end="", flush=True)
        return not failure


OUTAGE = Check("tokens, provider outage", logins.provider_outage, [FRANZ.name, PROVIDER])


def all_checks() -> Iterator[Check]:
    for client in CLIENTS:
        programs = JVM if client is JAVA else (client.name,)
        for mechanism in client.mechanisms:
            function = partial(logins.produce_and_consume, client=client, mechanism=mechanism)
            yield Check(
                f"{client.name}, {mechanism}", function, [*programs, PROVIDER] if mechanism == OAUTHBEARER else programs
            )
        if client.has_transactions:
            yield Check(f"{client.name}, transactions", partial(logins.transactions, client=client), programs)
        yield Check(f"{client.name}, wrong password", partial(logins.wrong_password, client=client), programs)
        yield Check(f"{client.name}, denied topic", partial(logins.denied_topic, client=client), programs)
        if client in (JAVA, CONFLUENT):
            function = partial(logins.token_for_other_audience, client=client)
            yield Check(f"{client.name}, token for another audience", function, [*programs, PROVIDER])
        if client in (JAVA, KCAT):
            yield Check(f"{client.name}, byte quotas", partial(administration.byte_quotas, client=client), programs)
    yield Check(f"{JAVA.name}, re-authentication", logins.reauthentication, [JAVA.name])
    yield Check("curl, Basic", partial(logins.curl_produce_and_consume, mechanism=PLAIN), [])
    yield Check("curl, Bearer", partial(logins.curl_produce_and_consume, mechanism=OAUTHBEARER), [PROVIDER])
    yield Check("curl, certificate", partial(logins.curl_produce_and_consume, mechanism=CERTIFICATE), [])
    yield Check("curl, wrong password", logins.curl_without_login, [])
    yield Check("tokens, invalid", logins.invalid_tokens, [FRANZ.name, PROVIDER])
    yield Check("kafka-acls", administration.kafka_acls, JVM)
    yield Check("kafka-configs, users", administration.kafka_configs_users, JVM)
    yield Check("kafka-configs, quotas", administration.kafka_configs_quotas, JVM)
    yield Check("trimaran dev --secure", administration.development_cluster, [*JVM, KCAT.name])
    yield OUTAGE


def set_up(stack: contextlib.ExitStack, has_provider: bool) -> Fixture:
    folder = stack.enter_context(scratch_directory())
    oidc = provider.Provider(stack, USERS) if has_provider else None
    cluster = SecureCluster(stack, folder, oidc)
    cluster.create_topic(DENIED_TOPIC)
    for user in USERS:
        cluster.add_user(user)
        prefix = f"{user}-"
        role = ["acl", "add", "--principal", user, "--prefix", "--topic", prefix]
        cluster.cli(*role, "--producer", "--transactional-id", prefix)
        # A program names its group after the topic, and only the topic is to be denied.
        cluster.cli(*role, "--consumer", "--group", prefix, "--group", DENIED_TOPIC)
    cluster.synchronize()
    class_path = f"{JAVA.program.folder}:{PROGRAMS[TOOLS].folder}/*"
    return Fixture(cluster, oidc, Jvm(stack, class_path, oidc.token_url if oidc else ""))


def run(installed: Collection[str], wanted: Sequence[str]) -> list[str]:
    """Runs the checks with one of `wanted` in their names, or all of them, and returns those that failed."""
    checks = [check for check in all_checks() if not wanted or any(part in check.name for part in wanted)]
    if not checks:
        sys.exit(f"no check has such a name; there are: {'; '.join(check.name for check in all_checks())}")
    checks = [check for check in checks if all(program in installed for program in check.requires)]
    # The workers are shut down after the processes, so that an interrupted run does not wait for its clients.
    jvm_worker, workers = ThreadPoolExecutor(1), ThreadPoolExecutor(3)
    with jvm_worker, workers, contextlib.ExitStack() as stack:
        try:
            fixture = set_up(stack, PROVIDER in installed)
        except (CheckFailed, CommandError) as failure:
            return [f"secure: setting up the cluster: {failure}"]
        for executor in (jvm_worker, workers):
            stack.callback(executor.shutdown, wait=False, cancel_futures=True)
        futures = {
            check.name: (jvm_worker if TOOLS in check.requires else workers).submit(check.passes, fixture)
            for check in checks
            if check is not OUTAGE
        }
        results = {name: future.result() for name, future in futures.items()}
        if OUTAGE in checks:
            results[OUTAGE.name] = OUTAGE.passes(fixture)
    return [f"secure: {name}" for name, passed in results.items() if not passed]
