"""Generates clients from /openapi.json. With each, a program in generated/ uses the REST Proxy API, a queue, and every
operation for records, groups and topics.
"""

import json
import re
import shutil
import sys
from pathlib import Path

import pytest

from containers.downloads import CACHE
from launcher import DevCluster
from support.programs import run

pytestmark = pytest.mark.short

PROGRAMS = Path(__file__).parent / "generated"
GENERATOR_VERSION = "7.27.0"
NPM_PACKAGES = ["openapi-typescript@7.13.0", "openapi-fetch@0.17.0", "typescript@5.9.3"]
# Each program prints what its consumer and its worker received, the committed offset, and the acknowledged records.
EXPECTED = [[{"id": 1}, "text", 3], [{"id": 1}, "text", 3], 3, 3]
# It then prints what it has observed in the native API.
EXPECTED_NATIVE = {
    "lists_routes": True,
    "partitions": [1, 2],
    "read": ["output"],
    "received": [{"id": 1}, {"id": 1}, {"id": 2}],
    "lag": 1,
    "lists_group": True,
    "moved": [2, 0],
    "lists_token": True,
}


@pytest.fixture
def document(cluster: DevCluster, tmp_path: Path) -> Path:
    run("curl", "-sSf", "-O", f"{cluster.urls[0]}/openapi.json", cwd=tmp_path)
    return tmp_path / "openapi.json"


def check(cluster: DevCluster, topic: str, directory: Path, *command: str | Path) -> None:
    output = run(*command, cluster.urls[0], topic, env={"PYTHONPATH": str(directory)})
    assert [json.loads(line) for line in output.splitlines()] == [EXPECTED, EXPECTED_NATIVE]
    assert f"{topic}-native" not in cluster.cli("topic", "list") + cluster.cli("group", "list")


def test_each_program_calls_every_operation_for_records_groups_and_topics(document: Path) -> None:
    operations = [
        (method, path, operation["operationId"].replace("-", "_"))
        for path, item in json.loads(document.read_text())["paths"].items()
        for method, operation in item.items()
        if "tags" in operation and operation["tags"][0] in ("records", "groups", "topics")
    ]
    assert len(operations) > 15
    for program in PROGRAMS.glob("with*"):
        source = program.read_text()
        for method, path, name in operations:
            call = rf"{name}(\.sync|\()" if program.suffix == ".py" else re.escape(f'.{method.upper()}("{path}"')
            assert re.search(call, source), f"{program.name} does not call {name}"


def test_openapi_generator(cluster: DevCluster, topic: str, document: Path, tmp_path: Path) -> None:
    jar = CACHE / f"openapi-generator-cli-{GENERATOR_VERSION}.jar"
    if not jar.exists():
        artifact = f"-Dartifact=org.openapitools:openapi-generator-cli:{GENERATOR_VERSION}"
        run("mvn", "-q", "-B", "dependency:copy", artifact, f"-DoutputDirectory={CACHE}", timeout=900)
    run("java", "-XX:TieredStopAtLevel=1", "-jar", jar, "generate", "-i", document, "-g", "python", "-o", tmp_path)
    check(cluster, topic, tmp_path, sys.executable, PROGRAMS / "with_openapi_generator.py")


def test_openapi_python_client(cluster: DevCluster, topic: str, document: Path, tmp_path: Path) -> None:
    run("openapi-python-client", "generate", "--path", document, "--meta=none", "--fail-on-warning", cwd=tmp_path)
    check(cluster, topic, tmp_path, sys.executable, PROGRAMS / "with_openapi_python_client.py")


def test_openapi_typescript(cluster: DevCluster, topic: str, document: Path, tmp_path: Path) -> None:
    run("npm", "install", "--prefix", tmp_path, "--prefer-offline", "--no-audit", *NPM_PACKAGES, timeout=900)
    run("npx", "openapi-typescript", document, "-o", "api.d.ts", cwd=tmp_path)
    program = Path(shutil.copy(PROGRAMS / "with-openapi-typescript.mts", tmp_path))
    run("npx", "tsc", "--strict", "--module", "nodenext", program, cwd=tmp_path)
    check(cluster, topic, tmp_path, "node", program.with_suffix(".mjs"))
