"""SASL logins, re-authentication, and the addresses of named listeners."""

import struct
from dataclasses import replace

from harness import Connection, Login, Message, Session, case
from harness.sasl import PLAIN, SCRAM_SHA_256, SCRAM_SHA_512, Scram, scram_attributes
from harness.secure_clusters import ADMIN, LISTENERS, PLAIN_USER

from .framing import SOFTWARE, sized, summary
from .security_setup import Acl, Fields, Operation, Resource, create_users, principal, require_success, wait_for_broker

SCRAM_MECHANISMS = (SCRAM_SHA_256, SCRAM_SHA_512)


def create_plain_user(s: Session) -> None:
    create_users(s, [replace(PLAIN_USER, mechanism=SCRAM_SHA_256)])


def probe(s: Session, connection: Connection, label: str) -> None:
    """Records whether the connection is open and logged in, and by the authorised operations as whom."""
    s.send("DescribeCluster", to=connection, label=label, IncludeClusterAuthorizedOperations=True)


def handshake(s: Session, mechanism: str, version: int = 1, listener: str = "FIRST") -> Connection:
    connection = s.connect_as(None, listener)
    s.send("SaslHandshake", version, to=connection, Mechanism=mechanism)
    return connection


def authenticate(s: Session, connection: Connection, token: bytes, label: str, version: int = 2) -> bytes | None:
    """Sends one token, and returns the broker's token unless it failed. Tokens contain nonces, and are not compared."""

    def view(response: Message) -> Fields:
        return {**response, "AuthBytes": bool(response.AuthBytes)}

    response = s.send("SaslAuthenticate", version, to=connection, label=label, view=view, AuthBytes=token)
    return response.AuthBytes if response.get("ErrorCode") == 0 else None


def finish_scram(s: Session, connection: Connection, scram: Scram, label: str, version: int = 2, **changes: str) -> None:
    if challenge := authenticate(s, connection, scram.first_message(), f"{label}, first message", version):
        attributes = scram_attributes(challenge)
        s.observe(label, {**attributes, "r": attributes["r"].startswith(scram.nonce)})
        verifier = authenticate(s, connection, scram.final_message(challenge, **changes), label, version)
        s.observe(label, verifier == scram.expected_verifier)
    probe(s, connection, label)


@case(secure=True)
def mechanisms(s: Session) -> None:
    for listener in ("FIRST", "EXPIRING"):
        for version in s.versions("SaslHandshake"):
            for mechanism in ("GSSAPI", "OAUTHBEARER", "plain", "SCRAM-SHA-1", ""):
                probe(s, handshake(s, mechanism, version, listener), "after an unsupported mechanism")
            for mechanism in (PLAIN, *SCRAM_MECHANISMS):
                handshake(s, mechanism, version, listener).close()


@case(secure=True)
def plain(s: Session) -> None:
    create_plain_user(s)
    user, password = PLAIN_USER.user, PLAIN_USER.password
    for version in s.versions("SaslAuthenticate"):
        for label, token in {
            "right password": f"\0{user}\0{password}",
            "super user": ADMIN.plain_token().decode(),
            "own authorisation id": f"{user}\0{user}\0{password}",
            "other authorisation id": f"{ADMIN.user}\0{user}\0{password}",
            "wrong password": f"\0{user}\0wrong",
            "another user's password": f"\0{ADMIN.user}\0{password}",
            "name in upper case": f"\0{user.upper()}\0{password}",
            "unknown user": f"\0{s.name('unknown')}\0{password}",
            "empty user": f"\0\0{password}",
            "empty password": f"\0{user}\0",
            "two parts": f"{user}\0{password}",
            "four parts": f"\0{user}\0{password}\0",
            "empty token": "",
        }.items():
            connection = handshake(s, PLAIN)
            authenticate(s, connection, token.encode(), label, version)
            probe(s, connection, label)


@case(secure=True)
def scram(s: Session) -> None:
    for mechanism, other in (SCRAM_MECHANISMS, SCRAM_MECHANISMS[::-1]):
        alice, escaped = (Login(s.name(f"{name}-{mechanism}"), "pässwörd ª", mechanism) for name in ("alice", "a=b,c"))
        create_users(s, [alice, escaped], [Acl(principal(escaped), Operation.DESCRIBE, Resource.CLUSTER)])
        for version in s.versions("SaslAuthenticate"):
            finish_scram(s, handshake(s, mechanism), Scram(alice), "right password", version)
            finish_scram(s, handshake(s, mechanism), Scram(replace(alice, password="wrong")), "wrong password", version)
        for label, exchange in {
            "escaped name": Scram(escaped),
            "own authorisation id": Scram(alice, f"n,a={alice.user},"),
            "other authorisation id": Scram(alice, f"n,a={ADMIN.user},"),
            "unknown extension": Scram(alice, extensions=",color=blue"),
            "client supports channel binding": Scram(alice, "y,,"),
            "client requires channel binding": Scram(alice, "p=tls-unique,,"),
            "proof of another mechanism": Scram(replace(alice, mechanism=other)),
        }.items():
            finish_scram(s, handshake(s, mechanism), exchange, label)
        for label, nonce in {"client's nonce": "{client}", "longer nonce": "{server}x", "foreign prefix": "x{server}"}.items():
            finish_scram(s, handshake(s, mechanism), Scram(alice), label, nonce_format=nonce)
        for token in (b"", b"n,,", b"n,,n=a", b"n,,r=a,n=a", b"n,,n=a=b,r=a", b"n,,n=,r=a", b"\xff"):
            authenticate(s, handshake(s, mechanism), token, f"first message {token!r}")
        for token in (b"", b"c=biws", b"c=biws,r=a,p=!", Scram(alice).first_message()):
            connection = handshake(s, mechanism)
            authenticate(s, connection, Scram(alice).first_message(), "first message")
            authenticate(s, connection, token, "malformed final message")


def can_log_in(s: Session, login: Login) -> bool:
    try:
        s.connect_as(login).open()
    except ConnectionError:
        return False
    return True


@case(secure=True)
def changed_credentials(s: Session) -> None:
    old = Login(s.name("alice"), "old")
    new, other_mechanism = replace(old, password="new"), replace(old, mechanism=SCRAM_SHA_512)
    logins = {"old": old, "new": new, "other mechanism": other_mechanism}
    s.observe("before the creation", can_log_in(s, old))
    (connection,) = create_users(s, [old])
    connection.open()
    for label, login in logins.items():
        create_users(s, [login])
        s.observe(f"stored: {label}", {name: can_log_in(s, attempt) for name, attempt in logins.items()})
        probe(s, connection, "after a change of the password")
    for mechanism, label in ((1, "one credential deleted"), (2, "user deleted")):
        require_success(s.call("AlterUserScramCredentials", Deletions=[{"Name": old.user, "Mechanism": mechanism}]))
        wait_for_broker(s)
        s.observe(label, {name: can_log_in(s, attempt) for name, attempt in logins.items()})
        probe(s, connection, label)


@case(secure=True)
def deliberate_differences(s: Session) -> None:
    alice = Login(s.name("alice"))
    authenticate(s, handshake(s, SCRAM_SHA_256), Scram(alice).first_message(), "first message of an unknown user")
    create_users(s, [alice])
    connection, exchange = handshake(s, SCRAM_SHA_256), Scram(alice)
    challenge = authenticate(s, connection, exchange.first_message(), "first message") or b""
    authenticate(s, connection, exchange.final_message(challenge, "{client}{server}"), "doubled nonce")


@case(secure=True)
def tokens_without_a_header_after_handshake_v0(s: Session) -> None:
    def exchange(connection: Connection, token: bytes) -> bytes | None:
        connection.write_bytes(sized(token))
        return connection.read_frame()

    create_plain_user(s)
    alice = Login(s.name("alice"))
    create_users(s, [alice])
    for label, change in {"right password": {}, "wrong password": {"password": "wrong"}}.items():
        connection = handshake(s, PLAIN, 0)
        s.observe(f"PLAIN, {label}", exchange(connection, replace(PLAIN_USER, **change).plain_token()))
        probe(s, connection, label)
        connection, client = handshake(s, SCRAM_SHA_256, 0), Scram(replace(alice, **change))
        verifier = exchange(connection, client.final_message(exchange(connection, client.first_message()) or b""))
        s.observe(f"SCRAM, {label}", verifier and verifier == client.expected_verifier)
        probe(s, connection, label)
    authenticate(s, handshake(s, PLAIN, 0), PLAIN_USER.plain_token(), "token with a header")


@case(secure=True)
def requests_before_the_login(s: Session) -> None:
    for api in sorted(s.apis() - {"ApiVersions", "SaslHandshake"}):
        s.send(api, to=s.connect_as(None), label="before the handshake")
    for version in s.versions("ApiVersions"):
        connection = s.connect_as(None)
        s.send("ApiVersions", version, to=connection, view=summary, **SOFTWARE)
        ADMIN.authenticate(connection)
        probe(s, connection, "after ApiVersions and a login")
    connection = s.connect_as(None)
    for label, name in (("invalid", ""), ("valid", "a"), ("repeated", "a")):
        s.send("ApiVersions", to=connection, view=summary, label=label, ClientSoftwareName=name, ClientSoftwareVersion="1")
    for label, length in {"over the limit": 524_289, "negative": -1, "zero": 0}.items():
        connection = s.connect_as(None)
        connection.write_bytes(struct.pack(">i", length))
        s.observe(f"frame length {label}", connection.read_frame())


@case(secure=True)
def requests_during_the_login(s: Session) -> None:
    for api, fields in {
        "ApiVersions": {"view": summary, **SOFTWARE},
        "SaslHandshake": {"Mechanism": PLAIN},
        "Metadata": {"Topics": [{"Name": s.name("t")}]},
        "Heartbeat": {},
    }.items():
        connection = handshake(s, PLAIN)
        s.send(api, to=connection, label="after the handshake", **fields)
        probe(s, connection, f"after {api}")


@case(secure=True)
def sasl_requests_after_the_login(s: Session) -> None:
    """Sessions on this listener do not expire, so they cannot be renewed."""
    connection = s.connect_as(ADMIN)
    for version in s.versions("SaslHandshake"):
        s.send("SaslHandshake", version, to=connection, Mechanism=PLAIN)
    for version in s.versions("SaslAuthenticate"):
        authenticate(s, connection, ADMIN.plain_token(), "no handshake", version)
    probe(s, connection, "still logged in")


@case(secure=True)
def reauthentication(s: Session) -> None:
    alice, bob = Login(s.name("alice")), Login(s.name("bob"))
    other_mechanism = replace(alice, mechanism=SCRAM_SHA_512)
    create_users(s, [other_mechanism])
    create_users(s, [alice, bob], [Acl(principal(alice), Operation.DESCRIBE, Resource.CLUSTER)])
    for version in s.versions("SaslAuthenticate"):
        finish_scram(s, handshake(s, SCRAM_SHA_256, listener="SECOND"), Scram(alice), "first login", version)
    for label, login in {
        "same user": alice,
        "other user": bob,
        "wrong password": replace(alice, password="wrong"),
        "other mechanism": other_mechanism,
    }.items():
        connection = s.connect_as(alice, "SECOND")
        s.send("SaslHandshake", to=connection, label=label, Mechanism=login.mechanism)
        finish_scram(s, connection, Scram(login), label)
    s.send("SaslHandshake", to=s.connect_as(alice, "SECOND"), label="unsupported mechanism", Mechanism="GSSAPI")
    authenticate(s, s.connect_as(alice, "SECOND"), Scram(alice).first_message(), "no handshake")
    connection = s.connect_as(alice, "SECOND")
    alice.authenticate(connection)
    s.send("SaslHandshake", to=connection, label="twice within a second", Mechanism=alice.mechanism)
    probe(s, connection, "twice within a second")


@case(secure=True)
def expired_session(s: Session) -> None:
    alice = Login(s.name("alice"))
    create_users(s, [alice])
    idle, busy = s.connect_as(alice, "EXPIRING"), s.connect_as(alice, "EXPIRING")
    idle.open()
    s.until("the end of the session", lambda: "ConnectionClosed" in s.call("DescribeCluster", to=busy))
    s.send("SaslHandshake", to=idle, Mechanism=alice.mechanism)
    finish_scram(s, idle, Scram(alice), "renewal after the expiry")


@case(secure=True)
def addresses_are_those_of_the_listener(s: Session) -> None:
    topic = s.create_topic(replicas=[(1,)])
    listeners = {s.connect_as(None, name).address: name for name in LISTENERS}

    def named(*nodes: Message) -> list[str | None]:
        return [listeners.get((node.Host, node.Port)) for node in nodes]

    for listener in ("FIRST", "SECOND"):
        options = {"to": s.connect_as(ADMIN, listener), "label": listener}
        for version in s.versions("Metadata"):
            s.send("Metadata", version, Topics=[{"Name": topic.name}], view=lambda it: named(*it.Brokers), **options)
        for version in s.versions("DescribeCluster"):
            s.send("DescribeCluster", version, view=lambda it: named(*it.Brokers), **options)
        for version in s.versions("FindCoordinator"):
            for kind in (0, 1):
                keys = {"Key": "key", "CoordinatorKeys": ["key"], "KeyType": kind}
                s.send("FindCoordinator", version, view=lambda it: named(*it.get("Coordinators", [it])), **keys, **options)
