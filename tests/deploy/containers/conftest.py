"""Builds the image once, and gives each test an engine without containers."""

import hashlib
import os
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from containers.engine import Engine, private_engine
from support.programs import REPOSITORY, program, run

HERE = Path(__file__).parent
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "trimaran"


def digest(path: Path) -> str:
    """Returns a short hash, so that a cache entry is rebuilt when its recipe changes."""
    return hashlib.sha256(path.read_bytes()).hexdigest()[:12]


@pytest.fixture(scope="session")
def shared_engine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Engine]:
    with private_engine(tmp_path_factory.mktemp("engine")) as engine:
        yield engine


@pytest.fixture
def engine(shared_engine: Engine) -> Iterator[Engine]:
    """Prints the containers' logs afterwards, which pytest shows for a failed test."""
    yield shared_engine
    for container in shared_engine.containers():
        print(f"--- {container.name}", *container.logs().splitlines()[-30:], sep="\n")
    shared_engine.reset()


@pytest.fixture(scope="session")
def base(shared_engine: Engine) -> str:
    """The name of a base image made by debootstrap."""
    archive = CACHE / f"image-base-{digest(HERE / 'build-base')}.tar"
    if not archive.exists():
        CACHE.mkdir(parents=True, exist_ok=True)
        run(HERE / "build-base", archive, timeout=1200)
    name = "localhost/base:test"
    shared_engine.podman(
        "import", "--change=ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", archive, name
    )
    return name


@pytest.fixture(scope="session")
def image(shared_engine: Engine, base: str) -> str:
    """The name of the image that `make image` builds from the programs under test."""
    name = "localhost/trimaran:test"
    variables = ["ENGINE=podman", f"IMAGE={name}", f"BASE={base}", f"PROGRAMS={program('trimaran-server').parent}"]
    run(*shared_engine.command("make", "-C", REPOSITORY, "image", *variables), timeout=600)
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
    pom = HERE / "java/pom.xml"
    jars = CACHE / f"image-jars-{digest(pom)}"
    if not (jars / "complete").exists():
        run("mvn", "-q", "-B", "-f", pom, "dependency:copy-dependencies", f"-DoutputDirectory={jars}", timeout=1200)
        (jars / "complete").touch()
    classes = tmp_path_factory.mktemp("classes")
    run("javac", "-J-XX:TieredStopAtLevel=1", "-cp", f"{jars}/*", "-d", classes, *pom.parent.glob("*.java"))
    return f"{classes}:{jars}/*"
