"""The lifecycle of delegation tokens, who may see and change them, and logins with them."""

import base64

from harness import Connection, Login, Message, Session, case
from harness.sasl import Scram

from .security_setup import Acl, Fields, Operation, create_acls, create_users, principal, wait_for_broker

DELEGATION_TOKEN, USER = 6, 7
# A time this close counts as the current one, and so is equal on both clusters.
LIFETIME_MS = 55_000


def user(login: Login) -> Fields:
    return {"PrincipalType": "User", "PrincipalName": login.user}


def without_secret(token: Fields) -> Fields:
    return {**token, "TokenId": bool(token["TokenId"]), "Hmac": len(token["Hmac"])}


def create(s: Session, caller: Connection, label: str, version: int | None = None, **fields: object) -> Message:
    token = s.send(
        "CreateDelegationToken", version, to=caller, label=label, view=without_secret, MaxLifetimeMs=LIFETIME_MS, **fields
    )
    wait_for_broker(s)
    return token


def describe(s: Session, caller: Connection, label: str, owners: list[Fields] | None, version: int | None = None) -> None:
    def view(response: Message) -> Fields:
        return {**response, "Tokens": [without_secret(token) for token in response.Tokens]}

    s.send("DescribeDelegationToken", version, to=caller, label=label, view=view, Owners=owners)


@case(secure=True)
def owner_and_renewer_manage_a_token(s: Session) -> None:
    logins = [Login(s.name(name)) for name in ("owner", "renewer", "other")]
    owner, renewer, other = create_users(s, logins)
    for version in s.versions("CreateDelegationToken"):
        hmac = create(s, owner, "own token", version, Renewers=[user(logins[1])]).Hmac
        for label, caller in {"owner": owner, "renewer": renewer, "other": other}.items():
            describe(s, caller, f"all, as {label}", None, version)
            describe(s, caller, f"none, as {label}", [], version)
            describe(s, caller, f"by renewer, as {label}", [user(logins[1])], version)
            s.send("RenewDelegationToken", to=caller, label=label, Hmac=hmac, RenewPeriodMs=-1)
            s.send("ExpireDelegationToken", to=caller, label=label, Hmac=hmac, ExpiryTimePeriodMs=2**63 - 1)
        for label in ("removal", "second removal"):
            s.send("ExpireDelegationToken", to=renewer, label=label, Hmac=hmac, ExpiryTimePeriodMs=-1)
            wait_for_broker(s)
    hmac = create(s, owner, "to expire").Hmac
    s.send("ExpireDelegationToken", to=owner, label="now", Hmac=hmac, ExpiryTimePeriodMs=0)
    wait_for_broker(s)
    s.send("RenewDelegationToken", to=owner, label="expired", Hmac=hmac, RenewPeriodMs=-1)
    s.send("ExpireDelegationToken", to=owner, label="expired", Hmac=hmac, ExpiryTimePeriodMs=1)
    s.send("ExpireDelegationToken", to=owner, label="removal of an expired token", Hmac=hmac, ExpiryTimePeriodMs=-1)


@case(secure=True)
def acls_govern_the_tokens_of_other_owners(s: Session) -> None:
    owner = Login(s.name("owner"))
    logins = [Login(s.name(name)) for name in ("requester", "owner-reader", "token-reader")]
    acls = [
        Acl(principal(logins[0]), Operation.CREATE_TOKENS, USER, principal(owner)),
        Acl(principal(logins[1]), Operation.DESCRIBE_TOKENS, USER, principal(owner)),
    ]
    requester, owner_reader, token_reader = create_users(s, logins, acls)
    fields = {"OwnerPrincipalType": "User", "OwnerPrincipalName": owner.user}
    create(s, owner_reader, "denied", **fields)
    token = create(s, requester, "allowed", **fields)
    s.send("RenewDelegationToken", to=requester, label="requester", Hmac=token.Hmac, RenewPeriodMs=-1)
    describe(s, token_reader, "without a permission", None)
    create_acls(s, [Acl(principal(logins[2]), Operation.DESCRIBE, DELEGATION_TOKEN, token.TokenId)])
    for label, caller in {"requester": requester, "DescribeTokens": owner_reader, "Describe": token_reader}.items():
        describe(s, caller, label, None)


@case(secure=True)
def session_of_a_token_cannot_manage_tokens(s: Session) -> None:
    (owner,) = create_users(s, [Login(s.name("owner"))])
    token = create(s, owner, "own token")
    login = Login(token.TokenId, base64.b64encode(token.Hmac).decode())
    session = s.connect_as(None)
    session.call("SaslHandshake", 1, Mechanism=login.mechanism)
    scram = Scram(login, extensions=",tokenauth=true")
    challenge = session.call("SaslAuthenticate", 2, AuthBytes=scram.first_message()).AuthBytes
    response = session.call("SaslAuthenticate", 2, AuthBytes=scram.final_message(challenge))
    s.observe("login", (response.ErrorCode, response.AuthBytes == scram.expected_verifier, response.SessionLifetimeMs > 0))
    create(s, session, "with a token")
    describe(s, session, "with a token", None)
    s.send("RenewDelegationToken", to=session, Hmac=token.Hmac)
    s.send("ExpireDelegationToken", to=session, Hmac=token.Hmac)
