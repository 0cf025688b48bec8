"""Installs the last commit with the documented Cargo command, which reads no configuration of the checkout."""

import json
from pathlib import Path

from launcher.manual import code_blocks, read_page
from support.programs import REPOSITORY, run
from support.readme import run_three_steps


def test_cargo_installs_every_name_of_the_program(tmp_path: Path) -> None:
    (command,) = [block for block in code_blocks(read_page("deploy/README.md"), "sh") if block.startswith("cargo install")]
    host = run("rustc", "--print", "host-tuple", cwd=REPOSITORY).strip()
    metadata = json.loads(
        run("cargo", "metadata", "--locked", "--format-version=1", f"--filter-platform={host}", cwd=REPOSITORY)
    )
    (rocksdb,) = [
        Path(package["manifest_path"]).parent for package in metadata["packages"] if package["name"] == "librocksdb-sys"
    ]
    variables = {
        "CARGO_INSTALL_ROOT": str(tmp_path),
        "CARGO_TARGET_DIR": str(tmp_path / "target"),
        "RUSTUP_TOOLCHAIN": run("rustc", "--version", cwd=REPOSITORY).split()[1],
        # This library and --debug only shorten the build.
        "ROCKSDB_LIB_DIR": run(REPOSITORY / "raft-store/compile-rocksdb", rocksdb, "debug", timeout=3600).strip(),
        "CARGO_INCREMENTAL": "0",
    }
    run(*command.replace("URL", REPOSITORY.as_uri()).split(), "--debug", env=variables, cwd=tmp_path, timeout=7200)
    for name in ["trimaran-broker", "trimaran-controller", "trimaran-server"]:
        assert run(tmp_path / "bin" / name, "--version").split()[0] == name
    run_three_steps(tmp_path / "bin", tmp_path)
