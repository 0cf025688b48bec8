"""A real OpenID Connect provider (npm's oidc-provider) on loopback."""

import base64
import contextlib
import json
import secrets
import urllib.request
from collections.abc import Iterable

import install

from .processes import CheckFailed, deadline, finish, kill, started

PACKAGE = install.Node("oidc-provider", "9.16.1", "secure/provider.mjs", oldest=(22, 22))
AUDIENCE = "trimaran"
# The provider's clients whose tokens the brokers must reject.
OTHER_AUDIENCE, SHORT_LIVED = "other-audience", "short-lived"


def basic_authorization(user: str, password: str) -> str:
    return "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()


def expiry_of(token: str) -> int:
    return int(json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))["exp"])


def without_signature(token: str) -> str:
    """Returns an unsecured JWT with the same claims, as Kafka's default login handler would create it."""
    header = base64.urlsafe_b64encode(b'{"alg":"none"}').decode().rstrip("=")
    return f"{header}.{token.split('.')[1]}."


class Provider:
    """Has a client for each user, whose id becomes the subject of its tokens. All clients share one secret."""

    def __init__(self, stack: contextlib.ExitStack, users: Iterable[str]) -> None:
        self.secret = secrets.token_hex(16)
        usual = {"secret": self.secret, "audience": AUDIENCE, "lifetime": 3600}
        clients = [usual | {"id": user} for user in users]
        clients += [usual | {"id": OTHER_AUDIENCE, "audience": "billing"}, usual | {"id": SHORT_LIVED, "lifetime": 1}]
        command, environment = PACKAGE.command()
        self._process = stack.enter_context(started([*command, json.dumps(clients)], environment))
        assert self._process.stdout
        with deadline(self._process):
            self.issuer = next((line.strip() for line in self._process.stdout if line.startswith("http://")), "")
        if not self.issuer:
            raise CheckFailed(f"the provider did not start: {finish(self._process)}")
        self.token_url, self.jwks_url = f"{self.issuer}/token", f"{self.issuer}/jwks"

    def token(self, client: str) -> str:
        headers = {"Authorization": basic_authorization(client, self.secret)}
        request = urllib.request.Request(self.token_url, b"grant_type=client_credentials", headers)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as response:
            return str(json.load(response)["access_token"])

    def stop(self) -> None:
        kill(self._process)
        self._process.wait()
