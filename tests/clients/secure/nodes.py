"""A secured cluster of one controller and two brokers, set up as docs/operate/security.md describes."""

import contextlib
import itertools
import json
import secrets
import ssl
import urllib.request
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Any

from launcher import Node, PortBlock, cli

from .processes import STEP_SECONDS, wait_until
from .provider import AUDIENCE, Provider, basic_authorization

ADMIN = "admin"
BROKERS = (1, 2)
# REAUTH is a second SASL_SSL listener, whose sessions last SESSION_MS.
LISTENERS = ("SASL_SSL", "SSL", "REAUTH", "HTTPS", "INTER_NODE")
SESSION_MS = 2000


class SecureCluster:
    """Runs until `stack` closes. Without a provider, it accepts no tokens."""

    def __init__(self, stack: contextlib.ExitStack, folder: Path, provider: Provider | None) -> None:
        self.folder = folder
        self.ca_file = folder / "certs/ca.pem"
        self.passwords = {ADMIN: secrets.token_urlsafe()}
        (folder / "admin.password").write_text(self.passwords[ADMIN])
        ports = stack.enter_context(PortBlock())
        controller = ports.next_address("localhost")
        self._addresses = {broker: {name: ports.next_address("localhost") for name in LISTENERS} for broker in BROKERS}
        self._markers = itertools.count()

        self._certs("create-ca")
        tls = ssl.create_default_context(cafile=self.ca_file)
        self._http = urllib.request.build_opener(urllib.request.HTTPSHandler(context=tls), urllib.request.ProxyHandler({}))
        self._start(stack, Node("controller", 1, folder, controller), {"controller.quorum.voters": f"1@{controller}"})
        self._brokers = [Node("broker", broker, folder, self._addresses[broker]["HTTPS"]) for broker in BROKERS]
        quorum = {"controller.quorum.bootstrap.servers": controller}
        for node in self._brokers:
            self._start(stack, node, self._broker_settings(node.id, provider) | quorum)
        for node in self._brokers:
            node.wait_until_ready(tls)
            node.wait_until("accepting the administrator's login", partial(self.get, node.id, "/v1/whoami"))

    def _broker_settings(self, broker: int, provider: Provider | None) -> dict[str, object]:
        settings: dict[str, object] = {
            "listeners": ",".join(f"{name}://{address}" for name, address in self._addresses[broker].items()),
            "listener.security.protocol.map": "REAUTH:SASL_SSL",
            "listener.name.reauth.connections.max.reauth.ms": SESSION_MS,
            "listener.name.ssl.ssl.client.auth": "required",
            "listener.name.https.ssl.client.auth": "requested",
            "ssl.principal.mapping.rules": "RULE:^CN=([^,]+)$/$1/,DEFAULT",
            "bootstrap.admin.user": ADMIN,
            "bootstrap.admin.password.file": self.folder / "admin.password",
            "audit.log": self.folder / f"broker-{broker}.audit",
            "offsets.topic.num.partitions": 4,
            "transaction.state.log.num.partitions": 4,
        }
        if provider:
            settings |= {
                "sasl.oauthbearer.jwks.endpoint.url": provider.jwks_url,
                "sasl.oauthbearer.jwks.endpoint.refresh.ms": 2000,
                "sasl.oauthbearer.expected.issuer": provider.issuer,
                "sasl.oauthbearer.expected.audience": AUDIENCE,
                "sasl.oauthbearer.clock.skew.seconds": 0,
            }
        return settings

    def _start(self, stack: contextlib.ExitStack, node: Node, settings: Mapping[str, object]) -> None:
        self._certs("create-node", node.name, "--host", "localhost")
        node.configure({"ssl.keystore.location": self.keystore(node.name), "ssl.truststore.location": self.ca_file, **settings})
        stack.enter_context(node)

    def _certs(self, *arguments: str) -> None:
        cli(self.folder, "certs", *arguments, "--dir", self.folder / "certs")

    def servers(self, listener: str) -> str:
        return ",".join(addresses[listener] for addresses in self._addresses.values())

    def url(self, broker: int, path: str) -> str:
        return f"https://{self._addresses[broker]['HTTPS']}{path}"

    def get(self, broker: int, path: str) -> str:
        """Returns the body of the response to an administrator's request."""
        headers = {"Authorization": basic_authorization(ADMIN, self.passwords[ADMIN])}
        with self._http.open(urllib.request.Request(self.url(broker, path), headers=headers), timeout=STEP_SECONDS) as response:
            return str(response.read().decode())

    def cli(self, *arguments: str, stdin: str = "") -> str:
        """Runs `trimaran` as the administrator, and returns its output."""
        environment = {
            "TRIMARAN_SERVER": ",".join(self.url(broker, "") for broker in BROKERS),
            "TRIMARAN_CA_FILE": str(self.ca_file),
            "TRIMARAN_USER": ADMIN,
            "TRIMARAN_PASSWORD": self.passwords[ADMIN],
        }
        return cli(self.folder, *arguments, stdin=stdin, variables=environment, timeout=STEP_SECONDS)

    def add_user(self, user: str) -> None:
        """Creates a password and a certificate for `user`."""
        self.passwords[user] = secrets.token_urlsafe()
        self.cli("user", "create", user, "--password-stdin", stdin=self.passwords[user])
        self._certs("create-client", user)

    def keystore(self, user: str) -> Path:
        return self.folder / f"certs/{user}.pem"

    def create_topic(self, topic: str, partitions: int = 3) -> None:
        self.cli("topic", "create", topic, "--partitions", str(partitions))

    def read(self, topic: str) -> list[str]:
        """Returns the committed values of a topic."""
        return self.cli("consume", topic, "--isolation", "read_committed").splitlines()

    def synchronize(self) -> None:
        """Waits until both brokers have applied all earlier changes, by waiting for a later one."""
        marker = f"marker-{next(self._markers)}."
        self.cli("quota", "set", "--for-client-id", marker, "--produce", "1GiB")
        wait_until(lambda: all(marker in self.get(broker, "/v1/quotas") for broker in BROKERS), "the brokers have caught up")

    def log(self) -> str:
        """Returns the logs of both brokers."""
        return "".join(node.read_log() for node in self._brokers)

    def audit_events(self, **fields: str) -> list[dict[str, Any]]:
        """Returns the events in the brokers' audit logs that have these fields."""
        texts = [(self.folder / f"broker-{broker}.audit").read_text() for broker in BROKERS]
        # The text after the last line break may be an incomplete event.
        events = [json.loads(line) for text in texts for line in text.split("\n")[:-1]]
        return [event for event in events if fields.items() <= event.items()]
