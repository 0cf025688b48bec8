"""ApiVersions, SaslHandshake, unsupported versions and malformed frames."""

import io
import struct

from harness import Message, Session, case
from harness.wire import Codec

METADATA, API_VERSIONS = 3, 18
SOFTWARE = {"ClientSoftwareName": "conformance", "ClientSoftwareVersion": "1.0"}
EMPTY_ARRAY = struct.pack(">i", 0)


def sized(payload: bytes) -> bytes:
    return struct.pack(">i", len(payload)) + payload


def request(key: int, version: int, body: bytes = b"", client_id: bytes = b"\xff\xff") -> bytes:
    return sized(struct.pack(">hhi", key, version, 7) + client_id + body)


def exchange(s: Session, data: bytes) -> bytes | None:
    """Sends bytes on a new connection, and returns the response frame, or None if the broker closes the connection."""
    connection = s.connect()
    connection.write_bytes(data)
    frame = connection.read_frame()
    connection.close()
    return frame


def summary(response: Message) -> dict[str, object]:
    """The two products serve different sets of APIs and features, so this keeps only what must agree."""
    common = ("eligible.leader.replicas.version", "group.version", "transaction.version")
    finalized = [feature for feature in response.get("FinalizedFeatures", []) if feature.Name in common]
    return {
        "ErrorCode": response.ErrorCode,
        "ThrottleTimeMs": response.get("ThrottleTimeMs"),
        "MinVersions": [
            (api.ApiKey, api.MinVersion) for api in response.ApiKeys if api.ApiKey in (0, 1, 2, METADATA, API_VERSIONS)
        ],
        "FinalizedFeatures": finalized,
        "HasEpoch": response.get("FinalizedFeaturesEpoch", -1) >= 0,
    }


@case()
def api_versions(s: Session) -> None:
    for version in s.versions("ApiVersions"):
        s.send("ApiVersions", version, view=summary, **SOFTWARE)
    for text in ("a", "a-b.c", "", "-a", "a.", "a b", "a_b", "é"):
        for field in SOFTWARE:
            s.send("ApiVersions", view=summary, label=f"{field} {text!r}", **{**SOFTWARE, field: text})
    for version in (-1, 99):
        frame = exchange(s, request(API_VERSIONS, version, b"\0")) or b""
        s.observe(f"version {version}", summary(Codec("ApiVersionsResponse", 0).decode(io.BytesIO(frame[4:]))))


@case()
def api_versions_checks_the_cluster_and_node(s: Session) -> None:
    own = s.call("DescribeCluster").ClusterId
    for label, cluster_id in {"no": None, "own": own, "other": "other", "empty": ""}.items():
        for node_id in (-2, -1, 1, 2):
            fields = {"ClusterId": cluster_id, "NodeId": node_id, **SOFTWARE}
            s.send("ApiVersions", to=1, view=summary, label=f"{label} cluster id, node {node_id}", **fields)
    s.send("ApiVersions", view=summary, label="other cluster and no software name", ClusterId="other", NodeId=1)


@case()
def sasl_handshake(s: Session) -> None:
    for version in s.versions("SaslHandshake"):
        for mechanism in ("PLAIN", "SCRAM-SHA-512", ""):
            s.send("SaslHandshake", version, Mechanism=mechanism)


@case()
def malformed_frames(s: Session) -> None:
    long_name = b"\x81\x80\x02" + b"a" * 32_768
    for label, data in {
        "valid": request(METADATA, 1, EMPTY_ARRAY),
        "empty frame": sized(b""),
        "negative length": struct.pack(">i", -1),
        "length over the limit": struct.pack(">i", 2**31 - 1),
        "truncated header": sized(b"\0\3\0"),
        "no client id": sized(struct.pack(">hhi", METADATA, 1, 7)),
        "unknown key": request(9999, 0),
        "negative key": request(-1, 0),
        "controller key": request(62, 0, b"\0"),
        "removed key": request(4, 0),
        "version too new": request(METADATA, 99, b"\0" * 8),
        "negative version": request(METADATA, -1, EMPTY_ARRAY),
        "removed Fetch version": request(1, 3, struct.pack(">iiiii", -1, 0, 0, 1, 0)),
        "removed ListOffsets version": request(2, 0, struct.pack(">ii", -1, 0)),
        "removed Produce version": request(0, 2, struct.pack(">hii", 1, 1000, 0)),
        "no body": request(METADATA, 1),
        "trailing bytes": request(METADATA, 1, EMPTY_ARRAY + b"extra"),
        "array longer than the frame": request(METADATA, 1, struct.pack(">i", 1000)),
        "huge array": request(METADATA, 1, struct.pack(">i", 2**31 - 1)),
        "array length below -1": request(METADATA, 1, struct.pack(">i", -2)),
        "null array that is not nullable": request(METADATA, 0, struct.pack(">i", -1)),
        "null string that is not nullable": request(METADATA, 1, struct.pack(">ih", 1, -1)),
        "string longer than the frame": request(METADATA, 1, struct.pack(">ih", 1, 50)),
        "string over the limit": request(METADATA, 9, b"\0\2" + long_name + b"\0\0\0\0\0"),
        "topic name that is not UTF-8": request(METADATA, 4, struct.pack(">ih", 1, 1) + b"\xff\0"),
        "client id that is not UTF-8": request(METADATA, 1, EMPTY_ARRAY, b"\0\4caf\xe9"),
        "client id length below -1": request(METADATA, 1, EMPTY_ARRAY, b"\xff\xfe"),
        "unknown tagged fields": request(METADATA, 9, b"\1\x09\2ab" + b"\1\0\0\0" + b"\1\x09\2ab"),
        "truncated tagged field": request(METADATA, 9, b"\0" + b"\1\0\0\0" + b"\1\x09\x20ab"),
        "missing tagged fields": request(METADATA, 9, b"\0" + b"\1\0\0\0"),
        "endless varint": request(METADATA, 9, b"\0" + b"\xff" * 10),
        "ApiVersions without its body": request(API_VERSIONS, 3, b"\0"),
    }.items():
        frame = exchange(s, data)
        s.observe(label, {"CorrelationId": frame and int.from_bytes(frame[:4])})


@case()
def pipelined_requests_keep_their_order(s: Session) -> None:
    connection = s.connect()
    pending = [s.start("SaslHandshake", to=connection, Mechanism="PLAIN"), s.start("DescribeClientQuotas", to=connection)]
    pending.append(s.start("ListOffsets", to=connection, ReplicaId=-1))
    for finish in pending:
        finish()
