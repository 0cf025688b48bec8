"""Lints the GitHub workflows, and runs the release steps that need neither GitHub nor a registry."""

import shutil
import tomllib
from pathlib import Path

import pytest
import yaml

from support.programs import REPOSITORY, run

pytestmark = pytest.mark.short

WORKFLOWS = REPOSITORY / ".github/workflows"
VERSION = tomllib.loads((REPOSITORY / "Cargo.toml").read_text())["workspace"]["package"]["version"]


def run_release_step(job: str, step_id: str, cwd: Path, **variables: str) -> None:
    steps = yaml.safe_load((WORKFLOWS / "release.yml").read_text())["jobs"][job]["steps"]
    (script,) = [step["run"] for step in steps if step.get("id") == step_id]
    run("bash", "-eo", "pipefail", "-c", script, env=variables, cwd=cwd)


def test_workflows_pass_actionlint() -> None:
    # Without shellcheck, actionlint silently skips the scripts.
    assert shutil.which("shellcheck")
    run("actionlint", WORKFLOWS / "ci.yml", WORKFLOWS / "release.yml", cwd=REPOSITORY)


def test_release_accepts_only_the_tag_of_the_version(tmp_path: Path) -> None:
    output = tmp_path / "output"
    variables = {"GITHUB_OUTPUT": str(output), "GITHUB_REPOSITORY": "Owner/Name", "GITHUB_EVENT_NAME": "push"}
    with pytest.raises(AssertionError, match="The tag is v0.0.1, but"):
        run_release_step("names", "names", REPOSITORY, GITHUB_REF_NAME="v0.0.1", **variables)
    run_release_step("names", "names", REPOSITORY, GITHUB_REF_NAME=f"v{VERSION}", **variables)
    assert output.read_text() == f"version={VERSION}\nimage=ghcr.io/owner/name\n"


def test_trial_run_needs_no_tag(tmp_path: Path) -> None:
    output = tmp_path / "output"
    variables = {"GITHUB_OUTPUT": str(output), "GITHUB_EVENT_NAME": "workflow_dispatch", "GITHUB_REF_NAME": "main"}
    run_release_step("names", "names", REPOSITORY, **variables)
    assert output.read_text().startswith(f"version={VERSION}\n")


def test_released_chart_uses_the_released_image(tmp_path: Path) -> None:
    shutil.copytree(REPOSITORY / "deploy/helm", tmp_path / "deploy/helm")
    run_release_step("publish", "chart", tmp_path, IMAGE="ghcr.io/owner/name", VERSION="9.8.7")
    assert run("sha256sum", "--check", "SHA256SUMS", cwd=tmp_path / "dist") == "trimaran-9.8.7.tgz: OK\n"
    assert "ghcr.io/owner/name:9.8.7" in run("helm", "template", tmp_path / "dist/trimaran-9.8.7.tgz")
