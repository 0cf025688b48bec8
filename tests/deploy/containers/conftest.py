"""Builds the image once, and gives each test an engine without containers."""

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from containers.downloads import base_archive, java_libraries
from containers.engine import Engine, private_engine
from launcher import check_for_panic, program
from support.programs import REPOSITORY, run

HERE = Path(__file__).parent


@pytest.fixture(scope="session")
def shared_engine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Engine]:
    with private_engine(tmp_path_factory.mktemp("engine")) as engine:
        yield engine


@pytest.fixture
def engine(shared_engine: Engine) -> Iterator[Engine]:
    """Prints the containers' logs afterwards, which pytest shows for a failed test, and fails if one has a panic."""
    yield shared_engine
    logs = {container.name: container.logs() for container in shared_engine.containers()}
    shared_engine.reset()
    for name, log in logs.items():
        print(f"--- {name}", *log.splitlines()[-30:], sep="\n")
        check_for_panic(name, log)


@pytest.fixture(scope="session")
def base(shared_engine: Engine) -> str:
    """The name of a base image made by debootstrap."""
    archive = base_archive()
    name = "localhost/base:test"
    shared_engine.podman(
        "import", "--change=ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", archive, name
    )
    return name


@pytest.fixture(scope="session")
def image(shared_engine: Engine, base: str) -> str:
    """The name of the image that the script of `make image` builds from the programs under test."""
    name = "localhost/trimaran:test"
    variables = ["ENGINE=podman", f"IMAGE={name}", f"BASE={base}", f"PROGRAMS={program('trimaran-server').parent}"]
    run(*shared_engine.command(*variables, REPOSITORY / "deploy/image/build"), timeout=600)
    return name


@pytest.fixture(scope="session")
def prometheus_image(shared_engine: Engine, base: str, tmp_path_factory: pytest.TempPathFactory) -> str:
    """The name of an image with the machine's Prometheus, and the paths of the official image."""
    context = tmp_path_factory.mktemp("prometheus")
    shutil.copy(shutil.which("prometheus") or "prometheus", context)
    command = '["prometheus", "--config.file=/etc/prometheus/prometheus.yml", "--storage.tsdb.path=/prometheus"]'
    (context / "Dockerfile").write_text(f"FROM {base}\nCOPY prometheus /usr/bin/\nCMD {command}\n")
    name = "localhost/prometheus:test"
    shared_engine.podman("build", "--layers=false", "--tag", name, context)
    shutil.rmtree(context)
    return name


@pytest.fixture(scope="session")
def class_path(tmp_path_factory: pytest.TempPathFactory) -> str:
    """The class path of the compiled programs in java/."""
    jars = java_libraries()
    classes = tmp_path_factory.mktemp("classes")
    run("javac", "-J-XX:TieredStopAtLevel=1", "-cp", f"{jars}/*", "-d", classes, *HERE.glob("java/*.java"))
    return f"{classes}:{jars}/*"
