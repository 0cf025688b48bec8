#!/usr/bin/env python3
"""Builds the Python wheel and the npm package from an unpacked release archive. `make dist` runs this script."""

import argparse
import base64
import gzip
import hashlib
import io
import json
import os
import re
import stat
import subprocess
import tarfile
import zipfile
from pathlib import Path

HERE = Path(__file__).parent
LICENCES = ["LICENSE", "LICENSES-OF-LIBRARIES"]
NODE_PROGRAMS = ["trimaran-server", "trimaran-broker", "trimaran-controller"]
SUMMARY = "A Kafka-compatible cluster for development and tests"
NPM_PROCESSORS = {"x86_64": "x64", "aarch64": "arm64"}
COMPRESSION_LEVEL = int(os.environ.get("PACKAGE_GZIP_LEVEL", "9"))


def file_mode(name: str) -> int:
    return 0o755 if name.endswith("/trimaran") else 0o644


def python_version(version: str) -> str:
    """Converts a semantic version such as 0.3.0-rc.1 into the form of PEP 440."""
    parts = re.fullmatch(r"([\d.]+)(?:-(dev|alpha|beta|rc)\.?(\d*))?", version)
    if not parts:
        raise SystemExit(f"Python has no equivalent of the version {version}; use the suffix dev, alpha, beta or rc")
    release, stage, number = parts.groups()
    if not stage:
        return release
    return release + {"dev": ".dev", "alpha": "a", "beta": "b", "rc": "rc"}[stage] + (number or "0")


def record_line(name: str, contents: bytes) -> str:
    digest = base64.urlsafe_b64encode(hashlib.sha256(contents).digest()).rstrip(b"=").decode()
    return f"{name},sha256={digest},{len(contents)}\n"


def wheel_platform(program: Path) -> str:
    """Names the oldest glibc that runs the program, unless that needs a library which manylinux does not promise."""
    headers = subprocess.check_output(["objdump", "-p", program], text=True)
    libraries = re.findall(r"NEEDED\s+lib(\S+?)\.so", headers)
    if not set(libraries) <= {"c", "dl", "gcc_s", "m", "pthread", "rt"}:
        return "linux"
    glibc = max(int(minor) for minor in re.findall(r"GLIBC_2\.(\d+)", headers))
    return f"manylinux_2_{glibc}"


def build_wheel(release: Path, version: str, processor: str, output: Path) -> None:
    tag = f"py3-none-{wheel_platform(release / 'trimaran')}_{processor}"
    information = f"trimaran-{version}.dist-info"
    descriptions = {
        "METADATA": f"Metadata-Version: 2.1\nName: trimaran\nVersion: {version}\nSummary: {SUMMARY}\n"
        "License: Apache-2.0\nRequires-Python: >=3.10\n",
        "WHEEL": f"Wheel-Version: 1.0\nGenerator: trimaran\nRoot-Is-Purelib: false\nTag: {tag}\n",
        "entry_points.txt": "[pytest11]\ntrimaran = trimaran.pytest_plugin\n\n[console_scripts]\n"
        + "".join(f"{name} = trimaran._programs:run_node\n" for name in NODE_PROGRAMS),
    }
    files = {f"trimaran/{path.name}": path.read_bytes() for path in sorted(HERE.glob("python/trimaran/*.py"))}
    files["trimaran/py.typed"] = b""
    files[f"trimaran-{version}.data/scripts/trimaran"] = (release / "trimaran").read_bytes()
    files |= {f"{information}/{name}": (release / name).read_bytes() for name in LICENCES}
    files |= {f"{information}/{name}": text.encode() for name, text in descriptions.items()}
    record = "".join(record_line(name, contents) for name, contents in files.items())
    files[f"{information}/RECORD"] = f"{record}{information}/RECORD,,\n".encode()
    with zipfile.ZipFile(output / f"trimaran-{version}-{tag}.whl", "w") as wheel:
        for name, contents in files.items():
            entry = zipfile.ZipInfo(name)
            entry.external_attr = (stat.S_IFREG | file_mode(name)) << 16
            wheel.writestr(entry, contents, zipfile.ZIP_DEFLATED, COMPRESSION_LEVEL)


def build_npm_package(release: Path, version: str, processor: str, output: Path) -> None:
    manifest = json.loads((HERE / "npm/package.json").read_text())
    manifest |= {"version": version, "description": SUMMARY, "os": ["linux"], "cpu": [processor], "libc": ["glibc"]}
    # The program takes its role from the name of the link.
    manifest["bin"] |= dict.fromkeys(NODE_PROGRAMS, "bin/trimaran")
    files = {"package.json": json.dumps(manifest, indent=2).encode(), "bin/trimaran": (release / "trimaran").read_bytes()}
    files |= {path.name: path.read_bytes() for path in sorted(HERE.glob("npm/index.*"))}
    files |= {name: (release / name).read_bytes() for name in LICENCES}
    with (
        gzip.GzipFile(output / f"trimaran-{version}-linux-{processor}.tgz", "w", COMPRESSION_LEVEL, mtime=0) as compressed,
        tarfile.open(fileobj=compressed, mode="w") as package,
    ):
        for name, contents in files.items():
            entry = tarfile.TarInfo(f"package/{name}")
            entry.size = len(contents)
            entry.mode = file_mode(name)
            package.addfile(entry, io.BytesIO(contents))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("release", type=Path, help="the archive's directory, whose name has the version and the target")
    parser.add_argument("output", type=Path, help="an existing directory")
    arguments = parser.parse_args()
    name = re.fullmatch(r"trimaran-(.+)-(x86_64|aarch64)-unknown-linux-gnu", arguments.release.name)
    if not name:
        parser.error(f"{arguments.release} is not a release for Linux on x86_64 or aarch64")
    version, processor = name.groups()
    build_wheel(arguments.release, python_version(version), processor, arguments.output)
    build_npm_package(arguments.release, version, NPM_PROCESSORS[processor], arguments.output)


if __name__ == "__main__":
    main()
