"""Builds the archive, the wheel and the npm package from the program under test, and uses them outside the checkout."""

import json
import os
import re
import shutil
import site
import subprocess
import sys
from pathlib import Path

import pytest

from launcher import bin_directory
from launcher.manual import code_blocks, read_page
from support.network import Network
from support.programs import REPOSITORY, background, run
from support.readme import run_three_steps
from support.wait import wait_until

pytestmark = pytest.mark.short

GUIDE = "docs/build/testing.md"
# `make release` tests the packages that it has built.
RELEASE = os.environ.get("TRIMARAN_PACKAGES")


@pytest.fixture(scope="module")
def packages(tmp_path_factory: pytest.TempPathFactory) -> Path:
    output = tmp_path_factory.mktemp("dist")
    if RELEASE:
        for name in ["SHA256SUMS", *Path(RELEASE, "SHA256SUMS").read_text().split()[1::2]]:
            shutil.copy(Path(RELEASE, name), output)
    else:
        run(REPOSITORY / ".ci/dist", bin_directory(), output, env={"PACKAGE_GZIP_LEVEL": "1"}, timeout=600)
    assert run("sha256sum", "--check", "SHA256SUMS", cwd=output).count(": OK") == 3
    return output


@pytest.fixture(scope="module")
def unpacked(packages: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("unpacked")
    run("tar", "-xzf", *packages.glob("*.tar.gz"), "-C", directory, "--strip-components=1")
    return directory


@pytest.fixture(scope="module")
def wheel_programs(packages: Path) -> Path:
    """Installs the wheel without a network, in an environment that also sees this one's packages."""
    venv = packages / "venv"
    run(sys.executable, "-m", "venv", venv)
    (next(venv.glob("lib/*/site-packages")) / "tests.pth").write_text(site.getsitepackages()[0])
    variables = {"PATH": f"{venv}/bin:{os.environ['PATH']}", "PIP_NO_INDEX": "1"}
    run("sh", "-ec", code_blocks(read_page(GUIDE), "sh")[0], env=variables, cwd=packages)
    return venv / "bin"


@pytest.fixture(scope="module")
def npm_programs(packages: Path) -> Path:
    (packages / "package.json").write_text("{}")
    run("sh", "-ec", code_blocks(read_page(GUIDE), "sh")[1], env={"npm_config_offline": "true"}, cwd=packages)
    return packages / "node_modules/.bin"


@pytest.mark.parametrize("installation", ["unpacked", "wheel_programs", "npm_programs"])
def test_three_steps_of_the_readme(installation: str, request: pytest.FixtureRequest, tmp_path: Path) -> None:
    run_three_steps(request.getfixturevalue(installation), tmp_path)


@pytest.mark.parametrize("installation", ["unpacked", "wheel_programs", "npm_programs"])
@pytest.mark.parametrize("name", ["trimaran-server", "trimaran-broker", "trimaran-controller"])
def test_node_programs_are_installed(installation: str, name: str, request: pytest.FixtureRequest) -> None:
    assert f"Usage: {name}" in run(request.getfixturevalue(installation) / name, "--help")


@pytest.mark.skipif(not RELEASE, reason="only `make dist` links the libraries statically")
def test_release_needs_only_the_c_library(packages: Path, unpacked: Path) -> None:
    assert not re.search("libssl|libcrypto|libstdc", run("ldd", unpacked / "trimaran"))
    assert list(packages.glob("*-manylinux_2_34_*.whl")), "deploy/README.md promises glibc 2.34"


def test_python_examples_pass(wheel_programs: Path, tmp_path: Path) -> None:
    (tmp_path / "test_guide.py").write_text("\n".join(code_blocks(read_page(GUIDE), "python")))
    assert "3 passed" in run(wheel_programs / "python", "-m", "pytest", env={"TMPDIR": str(tmp_path)}, cwd=tmp_path)
    assert not list(tmp_path.glob("trimaran-*"))


def test_javascript_example_passes(packages: Path, npm_programs: Path, tmp_path: Path) -> None:
    (packages / "guide.test.mjs").write_text(code_blocks(read_page(GUIDE), "js")[0])
    assert "pass 1" in run("node", "--test", "guide.test.mjs", env={"TMPDIR": str(tmp_path)}, cwd=packages)
    assert not list(tmp_path.glob("trimaran-*"))


def test_invalid_setting_is_named(packages: Path, wheel_programs: Path, npm_programs: Path) -> None:
    with pytest.raises(AssertionError, match="(?s)did not start.*node.id"):
        run(wheel_programs / "python", "-c", "import trimaran; trimaran.Cluster(settings={'node.id': 'first'})")
    with pytest.raises(AssertionError, match="(?s)did not start.*node.id"):
        run("node", "-e", "require('trimaran').start({settings: {'node.id': 'first'}})", cwd=packages)
    with pytest.raises(AssertionError, match="unknown option 'broker'"):
        run("node", "-e", "require('trimaran').start({broker: 3})", cwd=packages)


def test_commands_keep_the_bytes_of_records_and_control_their_own_cluster(packages: Path, tmp_path: Path) -> None:
    run(sys.executable, "-m", "pip", "install", "--no-index", "--target", tmp_path, *packages.glob("*.whl"))
    script = r"""
import confluent_kafka, trimaran
with trimaran.Cluster() as cluster:
    assert cluster.directory.stat().st_mode & 0o777 == 0o700
    assert str(cluster.directory) in cluster.run("dev", "status", "--json")
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap_servers})
    producer.produce("orders", b"a\r\n\xff")
    producer.flush(60)
    assert cluster.run("consume", "orders", "--format=value") == "a\r\n\udcff\n"
"""
    run(sys.executable, "-c", script, cwd=tmp_path)


def test_cluster_takes_its_ports_in_turn_and_lives_as_long_as_a_non_blocking_input(unpacked: Path, tmp_path: Path) -> None:
    counter = tmp_path / ".cache/trimaran/next-port-block"
    counter.parent.mkdir(parents=True)
    counter.write_text("120")
    program = unpacked / "trimaran"
    command = [str(program), "dev", "--ephemeral", "--controllers=1", "--brokers=1"]
    reading, writing = os.pipe2(os.O_NONBLOCK)
    with subprocess.Popen(command, stdin=reading, stdout=subprocess.PIPE, env={"HOME": tmp_path}) as cluster, open(writing):
        os.close(reading)
        assert cluster.stdout
        summary = json.loads(cluster.stdout.readline())
        run(program, "--server", summary["http_urls"][0], "topic", "create", "orders")
    block = int(counter.read_text()) - 121
    assert summary["bootstrap_servers"].endswith(f":{20_067 + 100 * block}")


def test_forked_worker_does_not_keep_the_cluster_of_a_killed_test(wheel_programs: Path) -> None:
    script = """
import os, time, trimaran
cluster = trimaran.Cluster()
if os.fork():
    os._exit(0)
deadline = time.monotonic() + 90
while cluster.directory.exists() and time.monotonic() < deadline:
    time.sleep(0.1)
print(cluster.directory.exists())
"""
    assert subprocess.check_output([wheel_programs / "python", "-c", script]) == b"False\n"


def test_twenty_clusters_start_at_once_and_end_with_their_process(packages: Path, npm_programs: Path, tmp_path: Path) -> None:
    script = """
        for (let number = 0; number < 20; number++) {
            require("trimaran").start().then((cluster) => console.log(cluster.bootstrapServers));
        }
    """
    assert len(set(run("node", "-e", script, env={"TMPDIR": str(tmp_path)}, cwd=packages).split())) == 20
    wait_until("the clusters are deleted", lambda: not list(tmp_path.glob("trimaran-*")))


@pytest.mark.parametrize("program", ["trimaran-server", "trimaran server"])
def test_server_starts_without_configuration_and_stores_records(program: str, unpacked: Path, tmp_path: Path) -> None:
    log = tmp_path / "server.log"
    with Network(tmp_path) as network:

        def command(name: str, *arguments: str) -> list[str]:
            return network.gateway.command("env", "-i", unpacked / name, *arguments, cwd=tmp_path)

        with background(*command(*program.split()), log=log) as server:
            wait_until("the server has started", lambda: "Kafka Server started" in log.read_text())
            run(*command("trimaran", "topic", "create", "orders"))
            run(*command("trimaran", "produce", "orders"), stdin='{"what": "a boat"}\n')
            assert "a boat" in run(*command("trimaran", "consume", "orders"))
            server.terminate(timeout=120)


def test_archive_has_the_files_that_its_readme_names(unpacked: Path) -> None:
    readme = (unpacked / "README.md").read_text()
    links = re.findall(r"\]\(([^)#]+)", readme)
    assert {"deploy/compose", "deploy/helm", "deploy/monitoring"} <= set(links)
    for path in [*links, "trimaran-broker", "trimaran-controller", "deploy/proxy"]:
        assert (unpacked / path).exists(), path
    assert re.search(r"need glibc 2\.\d+ or later", readme)


def test_archive_lists_the_licences_of_libraries(unpacked: Path) -> None:
    licences = (unpacked / "LICENSES-OF-LIBRARIES").read_text()
    assert re.search(r"^tokio v[\d.]+: MIT\n    text \w+$", licences, re.MULTILINE)
    assert "preact, in the web console\n    text LICENSE-preact" in licences
    assert str(REPOSITORY) not in licences
