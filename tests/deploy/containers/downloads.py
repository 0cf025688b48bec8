"""Downloads the base image and the Java libraries on first use. `check --get` runs this module to do so in advance."""

import hashlib
import os
from pathlib import Path

from support.programs import run

HERE = Path(__file__).parent
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "trimaran"


def digest(path: Path) -> str:
    """Returns a short hash, so that a cache entry is rebuilt when its recipe changes."""
    return hashlib.sha256(path.read_bytes()).hexdigest()[:12]


def base_archive() -> Path:
    """Returns a root file system made by debootstrap, which needs root."""
    archive = CACHE / f"image-base-{digest(HERE / 'build-base')}.tar"
    if not archive.exists():
        CACHE.mkdir(parents=True, exist_ok=True)
        run(HERE / "build-base", archive, timeout=1200)
    return archive


def java_libraries() -> Path:
    """Returns a directory with the dependencies of the programs in java/."""
    pom = HERE / "java/pom.xml"
    jars = CACHE / f"image-jars-{digest(pom)}"
    if not (jars / "complete").exists():
        run("mvn", "-q", "-B", "-f", pom, "dependency:copy-dependencies", f"-DoutputDirectory={jars}", timeout=1200)
        (jars / "complete").touch()
    return jars


if __name__ == "__main__":
    java_libraries()
    base_archive()
