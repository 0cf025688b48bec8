"""Users and ACLs for the secure suites. This module has no cases."""

from collections.abc import Collection, Sequence
from enum import IntEnum
from typing import Any, NamedTuple

from harness import Connection, Login, Message, Session, error_codes
from harness.sasl import SCRAM_SHA_256, SCRAM_SHA_512

Fields = dict[str, Any]
ANY = 1
MATCH, LITERAL, PREFIXED = 2, 3, 4
DENY, ALLOW = 2, 3
CLUSTER_NAME = "kafka-cluster"
MECHANISM_CODES = {SCRAM_SHA_256: 1, SCRAM_SHA_512: 2}
SALT = b"the salt of a conformance case"


class Resource(IntEnum):
    TOPIC = 2
    GROUP = 3
    CLUSTER = 4
    TRANSACTIONAL_ID = 5


class Operation(IntEnum):
    ALL = 2
    READ = 3
    WRITE = 4
    CREATE = 5
    DELETE = 6
    ALTER = 7
    DESCRIBE = 8
    CLUSTER_ACTION = 9
    DESCRIBE_CONFIGS = 10
    ALTER_CONFIGS = 11
    IDEMPOTENT_WRITE = 12
    CREATE_TOKENS = 13
    DESCRIBE_TOKENS = 14
    TWO_PHASE_COMMIT = 15


class Acl(NamedTuple):
    """An ACL, or with None and `ANY` a filter."""

    principal: str | None
    operation: int
    resource: int
    name: str | None = CLUSTER_NAME
    pattern: int = LITERAL
    permission: int = ALLOW
    host: str | None = "*"

    def creation(self) -> Fields:
        resource = {"ResourceType": self.resource, "ResourceName": self.name, "ResourcePatternType": self.pattern}
        return {**resource, "Principal": self.principal, "Host": self.host, **self._access()}

    def filter(self) -> Fields:
        resource = {"ResourceTypeFilter": self.resource, "ResourceNameFilter": self.name, "PatternTypeFilter": self.pattern}
        return {**resource, "PrincipalFilter": self.principal, "HostFilter": self.host, **self._access()}

    def _access(self) -> Fields:
        return {"Operation": self.operation, "PermissionType": self.permission}


EVERY_ACL = Acl(None, ANY, ANY, None, ANY, ANY, None)


def principal(login: Login) -> str:
    return f"User:{login.user}"


def require_success(response: Message) -> Message:
    if "ConnectionClosed" in response or any(error_codes(response)):
        raise RuntimeError(f"a preparatory request failed: {response}")
    return response


def upsertion(login: Login, iterations: int = 4096) -> Fields:
    credential = {"Iterations": iterations, "Salt": SALT, "SaltedPassword": login.salted_password(SALT, iterations)}
    return {"Name": login.user, "Mechanism": MECHANISM_CODES[login.mechanism], **credential}


def wait_for_broker(s: Session) -> None:
    """Waits until the broker has applied all earlier changes, which it does in the order of the metadata log.

    Kafka applies the changes of one batch kind by kind, and ACLs last, so the marker is an ACL.
    """
    marker = Acl(f"User:marker-{s.prefix[1:]}", Operation.READ, Resource.GROUP, "marker")
    for api, fields, expected in [
        ("CreateAcls", {"Creations": [marker.creation()]}, 1),
        ("DeleteAcls", {"Filters": [marker.filter()]}, 0),
    ]:
        require_success(s.call(api, **fields))
        s.until("the marker", lambda count=expected: len(s.call("DescribeAcls", **marker.filter()).Resources) == count)


def create_users(s: Session, logins: Sequence[Login], acls: Collection[Acl] = ()) -> list[Connection]:
    """Stores the credentials and the ACLs, and returns a connection for each user."""
    require_success(s.call("AlterUserScramCredentials", Upsertions=[upsertion(login) for login in logins]))
    create_acls(s, acls)
    return [s.connect_as(login) for login in logins]


def create_acls(s: Session, acls: Collection[Acl]) -> None:
    require_success(s.call("CreateAcls", Creations=[acl.creation() for acl in acls]))
    wait_for_broker(s)


def delete_acls(s: Session, filters: Collection[Acl]) -> None:
    require_success(s.call("DeleteAcls", Filters=[acl.filter() for acl in filters]))
    wait_for_broker(s)
