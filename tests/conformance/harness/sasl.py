"""The client side of the SASL mechanisms PLAIN and SCRAM (RFC 4616 and RFC 5802)."""

import base64
import functools
import hashlib
import hmac
import secrets
from dataclasses import dataclass

from .transport import Connection

PLAIN, SCRAM_SHA_256, SCRAM_SHA_512 = "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"
_HASHES = {SCRAM_SHA_256: "sha256", SCRAM_SHA_512: "sha512"}
# Most users have the same password and salt.
_pbkdf2 = functools.cache(hashlib.pbkdf2_hmac)


@dataclass(frozen=True)
class Login:
    user: str
    password: str = "password"
    mechanism: str = SCRAM_SHA_256

    def plain_token(self) -> bytes:
        return f"\0{self.user}\0{self.password}".encode()

    def salted_password(self, salt: bytes, iterations: int) -> bytes:
        return _pbkdf2(_HASHES[self.mechanism], self.password.encode(), salt, iterations)

    def authenticate(self, connection: Connection) -> None:
        """Logs in without recording anything. Raises `ConnectionError` if the broker rejects the login."""

        def exchange(token: bytes) -> bytes:
            response = connection.call("SaslAuthenticate", 2, AuthBytes=token)
            if response.get("ErrorCode") != 0:
                raise ConnectionError(f"{self.user} could not log in: {response}")
            return bytes(response.AuthBytes)

        if (handshake := connection.call("SaslHandshake", 1, Mechanism=self.mechanism)).get("ErrorCode") != 0:
            raise ConnectionError(f"the handshake for {self.mechanism} failed: {handshake}")
        if self.mechanism == PLAIN:
            exchange(self.plain_token())
        else:
            scram = Scram(self)
            exchange(scram.final_message(exchange(scram.first_message())))


class Scram:
    """The messages of one SCRAM exchange. The optional arguments replace parts of a message."""

    def __init__(self, login: Login, header: str = "n,,", extensions: str = "") -> None:
        self.nonce = secrets.token_hex(12)
        # The broker's last message, if it knows the password. `final_message` computes it.
        self.expected_verifier = b""
        self._login, self._header = login, header
        self._first = f"n={login.user.replace('=', '=3D').replace(',', '=2C')},r={self.nonce}{extensions}"

    def first_message(self) -> bytes:
        return (self._header + self._first).encode()

    def final_message(self, challenge: bytes, nonce_format: str = "{server}") -> bytes:
        attributes = scram_attributes(challenge)
        nonce = nonce_format.format(client=self.nonce, server=attributes["r"])
        without_proof = f"c={base64.b64encode(self._header.encode()).decode()},r={nonce}".encode()
        signed = b",".join([self._first.encode(), challenge, without_proof])
        digest = _HASHES[self._login.mechanism]
        salted = self._login.salted_password(base64.b64decode(attributes["s"]), int(attributes["i"]))
        client_key, server_key = (hmac.digest(salted, label, digest) for label in (b"Client Key", b"Server Key"))
        signature = hmac.digest(hashlib.new(digest, client_key).digest(), signed, digest)
        self.expected_verifier = b"v=" + base64.b64encode(hmac.digest(server_key, signed, digest))
        return without_proof + b",p=" + base64.b64encode(bytes(a ^ b for a, b in zip(client_key, signature, strict=True)))


def scram_attributes(message: bytes) -> dict[str, str]:
    return {attribute[0]: attribute[2:] for attribute in message.decode().split(",")}
