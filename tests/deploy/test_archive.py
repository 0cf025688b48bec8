"""Builds the release archive from the programs under test, and uses it outside the checkout."""

import re
from pathlib import Path

import pytest
from launcher import bin_directory

from support.network import Network
from support.programs import REPOSITORY, background, run
from support.wait import wait_until


@pytest.fixture(scope="module")
def unpacked(tmp_path_factory: pytest.TempPathFactory) -> Path:
    output, directory = tmp_path_factory.mktemp("package"), tmp_path_factory.mktemp("unpacked")
    package = [REPOSITORY / ".ci/package", bin_directory(), output]
    archive = run(*package, env={"PACKAGE_GZIP_LEVEL": "1"}, timeout=600).strip()
    run("sha256sum", "--check", f"{archive}.sha256", cwd=output)
    run("tar", "-xzf", archive, "-C", directory, "--strip-components=1")
    return directory


def test_server_starts_without_configuration_and_stores_records(unpacked: Path, tmp_path: Path) -> None:
    log = tmp_path / "server.log"
    with Network(tmp_path) as network:

        def command(name: str, *arguments: str) -> list[str]:
            return network.gateway.command("env", "-i", unpacked / name, *arguments, cwd=tmp_path)

        with background(*command("trimaran-server"), log=log) as server:
            wait_until("the server has started", lambda: "Kafka Server started" in log.read_text())
            run(*command("trimaran", "topic", "create", "orders"))
            run(*command("trimaran", "produce", "orders"), stdin='{"what": "a boat"}\n')
            assert "a boat" in run(*command("trimaran", "consume", "orders"))
            server.terminate(timeout=120)


def test_archive_has_the_files_that_its_readme_names(unpacked: Path) -> None:
    readme = (unpacked / "README.md").read_text()
    links = re.findall(r"\]\(([^)#]+)", readme)
    assert {"deploy/compose", "deploy/helm", "deploy/monitoring"} <= set(links)
    for path in [*links, "trimaran-broker", "trimaran-controller"]:
        assert (unpacked / path).exists(), path
    assert re.search(r"need glibc 2\.\d+ or later", readme)


def test_archive_lists_the_licences_of_libraries(unpacked: Path) -> None:
    licences = (unpacked / "LICENSES-OF-LIBRARIES").read_text()
    assert re.search(r"^tokio v[\d.]+: MIT\n    text \w+$", licences, re.MULTILINE)
    assert "preact, in the web console\n    text LICENSE-preact" in licences
    assert str(REPOSITORY) not in licences
