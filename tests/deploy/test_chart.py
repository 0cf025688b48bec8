"""Checks the Helm chart without a cluster. test_chart_cluster.py installs and runs it."""

import tomllib
from pathlib import Path

import pytest
import yaml

from kubernetes.container import check_fields
from kubernetes.control_plane import CHART, Json
from kubernetes.values import BUCKET, PLAINTEXT, VALUE_SETS
from support.programs import REPOSITORY, run

pytestmark = pytest.mark.short


def render(*values: str, options: tuple[str | Path, ...] = ()) -> dict[str, Json]:
    """Returns the rendered objects by KIND/NAME."""
    text = run("helm", "template", "trimaran", CHART, *(f"--set={value}" for value in values), *options)
    return {f"{it['kind']}/{it['metadata']['name']}": it for it in yaml.safe_load_all(text) if it}


@pytest.mark.parametrize("name", VALUE_SETS)
def test_lint_passes(name: str) -> None:
    run("helm", "lint", "--strict", CHART, *(f"--set={value}" for value in VALUE_SETS[name]))


def test_chart_has_the_version_of_the_programs() -> None:
    version = tomllib.loads((REPOSITORY / "Cargo.toml").read_text())["workspace"]["package"]["version"]
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    assert (chart["version"], chart["appVersion"]) == (version, version)


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ("controllers.replicas=4", "must be odd"),
        (r"config.broker.default\.replication\.factor=4", "default.replication.factor is 4 .* brokers.replicas is 3"),
        (r"brokers.replicas=1,config.broker.min\.insync\.replicas=2", "min.insync.replicas is 2"),
        ("tls.enabled=false", "set both to false"),
        ("auth.enabled=false", "set both to false"),
        ("config.broker.listeners=PLAINTEXT://:9092", "config.broker contains listeners"),
        (r"config.controller.node\.id=7", "config.controller contains node.id"),
        (r"rackAwareness.enabled=true,config.broker.broker\.rack=a", "config.broker contains broker.rack"),
        ("tls.nodeCertificatesSecret=nodes,tls.existingSecret=ca", "Remove tls.existingSecret"),
        ("monitoring.enabled=true,tls.existingSecret=ca", "set monitoring.existingSecret"),
        ("external.enabled=true,external.addresses={a.example}", "each of the 3 brokers, but has 1"),
        ("external.enabled=true,external.type=LoadBalancer", "Set external.domain or external.addresses"),
        ("external.addresses={a.example:9092}", "addresses"),
        ("tieredStorage.url=bucket/prefix", "tieredStorage.url"),
        ("tieredStorage.url=file:///bucket", "a volume that all brokers share"),
        ("tieredStorage.existingSecret=keys", "Set tieredStorage.url"),
        (",".join([*VALUE_SETS["tiered"], "tieredStorage.existingServiceAccount=own"]), "Annotate it yourself"),
        ("brokers.replica=5", "replica"),
    ],
)
def test_unsafe_or_misspelt_values_are_rejected(values: str, message: str) -> None:
    with pytest.raises(AssertionError, match=f"(?s)Error: .*{message}"):
        render(values)


def test_settings_reach_the_properties_file_unchanged(tmp_path: Path) -> None:
    settings = {"log.retention.ms": 604800000, "a.ratio": 0.5, "a.flag": False, "a.list": ["a", "b"], "a.rule": "^(\\w+)\n$"}
    (tmp_path / "values.yaml").write_text(yaml.safe_dump({"config": {"broker": settings}}))
    objects = render(*PLAINTEXT, options=("--values", tmp_path / "values.yaml"))
    lines = objects["ConfigMap/trimaran-broker"]["data"]["server.properties"].splitlines()
    assert lines[-5:] == ["a.flag=false", "a.list=a,b", "a.ratio=0.5", r"a.rule=^(\\w+)\n$", "log.retention.ms=604800000"]


def test_only_brokers_get_the_bucket_and_its_credentials() -> None:
    objects = render(*VALUE_SETS["tiered"])

    def bucket_access(role: str) -> tuple[bool, Json | None, str | None]:
        settings = objects[f"ConfigMap/trimaran-{role}"]["data"]["server.properties"].splitlines()
        pod = objects[f"StatefulSet/trimaran-{role}"]["spec"]["template"]["spec"]
        has_url = "remote.log.storage.url=file:///mnt/bucket" in settings
        return has_url, pod["containers"][0].get("envFrom", [None])[0], pod.get("serviceAccountName")

    assert bucket_access("broker") == (True, {"secretRef": {"name": "keys"}}, "trimaran-broker")
    assert bucket_access("controller") == (False, None, None)
    assert objects["ServiceAccount/trimaran-broker"]["metadata"]["annotations"] == {"role": "brokers"}


def test_existing_service_account_is_used_but_not_created() -> None:
    objects = render(*BUCKET, "tieredStorage.existingServiceAccount=own")
    assert objects["StatefulSet/trimaran-broker"]["spec"]["template"]["spec"]["serviceAccountName"] == "own"
    assert not [name for name in objects if name.startswith("ServiceAccount/")]


@pytest.mark.parametrize(
    ("change", "restarted"),
    [
        ("brokers.replicas=5", []),
        (r"config.broker.num\.partitions=6", ["broker"]),
        (r"config.controller.logging\.level=debug", ["controller"]),
        (",".join(BUCKET), ["broker"]),
        ("tls.extraAuthorities=PEM", []),
        ("brokers.replicas=1", []),
    ],
)
def test_change_restarts_only_the_pods_that_it_affects(change: str, restarted: list[str]) -> None:
    old, new = render(*VALUE_SETS["own-secrets"]), render(*VALUE_SETS["own-secrets"], change)
    templates = {
        role: [it[f"StatefulSet/trimaran-{role}"]["spec"]["template"] for it in (old, new)] for role in ("broker", "controller")
    }
    assert [role for role, (before, after) in templates.items() if before != after] == restarted


@pytest.mark.parametrize("name", ["own-secrets", "ready-made"])
def test_rendering_is_reproducible_with_own_secrets(name: str) -> None:
    assert render(*VALUE_SETS[name]) == render(*VALUE_SETS[name])


@pytest.mark.parametrize(("wait", "period"), [("600", 650), ("0", 50), ("null", 350)])
def test_waiting_to_stop_does_not_shorten_the_shutdown(wait: str, period: int) -> None:
    objects = render(*PLAINTEXT, f"brokers.stopWaitSeconds={wait}", "brokers.terminationGracePeriodSeconds=50")
    pod = objects["StatefulSet/trimaran-broker"]["spec"]["template"]["spec"]
    assert pod["terminationGracePeriodSeconds"] == period
    assert ("lifecycle" in pod["containers"][0]) == (wait != "0")


def test_only_the_bootstrap_service_depends_on_readiness() -> None:
    objects = render(*PLAINTEXT, "external.enabled=true")
    services = {name: item["spec"] for name, item in objects.items() if item["kind"] == "Service"}
    assert [name for name, spec in services.items() if not spec.get("publishNotReadyAddresses")] == ["Service/trimaran"]


def test_kubelet_imitation_rejects_unknown_fields() -> None:
    spec = render(*PLAINTEXT)["StatefulSet/trimaran-broker"]["spec"]["template"]["spec"]
    check_fields(spec)
    spec["containers"][0]["volumeMounts"][0]["subPath"] = "data"
    with pytest.raises(AssertionError, match="spec.containers.volumeMounts.subPath"):
        check_fields(spec)
