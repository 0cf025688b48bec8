"""Turns a pod's specification into files, variables and command lines."""

import base64
import os
import re
import shlex
import tempfile
from pathlib import Path
from typing import Any

from kubernetes.control_plane import Json
from launcher import program
from support.programs import REPOSITORY

# All processes of a pod share this directory, like a volume.
SHARED_MEMORY = "/dev/shm"

# The ConfigMaps and Secrets of a namespace, by their resource type and name.
Objects = dict[tuple[str, str], Json]


def _fields(names: str, **nested: Json) -> Json:
    return dict.fromkeys(names.split()) | nested


_PROBE = _fields(
    "periodSeconds timeoutSeconds failureThreshold successThreshold terminationGracePeriodSeconds",
    httpGet=_fields("path port scheme"),
)
_CONTAINER = _fields(
    # The second line has no effect here.
    "name command ports image imagePullPolicy resources terminationMessagePath terminationMessagePolicy",
    env=_fields("name value", valueFrom=_fields("fieldRef configMapKeyRef secretKeyRef")),
    lifecycle=_fields("", preStop=_fields("exec")),
    volumeMounts=_fields("name mountPath readOnly"),
    securityContext=_fields("allowPrivilegeEscalation readOnlyRootFilesystem", capabilities=_fields("drop")),
    startupProbe=_PROBE,
    livenessProbe=_PROBE,
    readinessProbe=_PROBE,
)
_POD = _fields(
    # The second and third lines have no effect here.
    "hostname subdomain restartPolicy terminationGracePeriodSeconds "
    "affinity topologySpreadConstraints tolerations nodeName schedulerName priority preemptionPolicy dnsPolicy "
    "serviceAccount serviceAccountName automountServiceAccountToken enableServiceLinks",
    initContainers=_CONTAINER,
    containers=_CONTAINER,
    securityContext=_fields("runAsNonRoot runAsUser runAsGroup fsGroup fsGroupChangePolicy seccompProfile"),
    volumes=_fields(
        "name emptyDir persistentVolumeClaim",
        configMap=_fields("name defaultMode"),
        secret=_fields("secretName defaultMode optional"),
    ),
)


def check_fields(value: Any, known: Json = _POD, path: str = "spec") -> None:
    """Fails if a pod's specification has a field that this imitation does not know."""
    for item in value if isinstance(value, list) else [value]:
        for name, child in item.items():
            assert name in known, f"the kubelet imitation does not understand {path}.{name}"
            if known[name] is not None:
                check_fields(child, known[name], f"{path}.{name}")


def _data(objects: Objects, kind: str, name: str, is_optional: bool) -> dict[str, str]:
    if is_optional and (kind, name) not in objects:
        return {}
    data = objects[kind, name]["data"]
    return {key: base64.b64decode(text).decode() if kind == "secrets" else text for key, text in data.items()}


def create_volumes(pod: Json, directory: Path, claims: Path, objects: Objects) -> dict[str, Path]:
    """Creates the pod's volumes, which belong to root and to the group fsGroup."""
    paths = {SHARED_MEMORY: directory / ".shm"}
    paths[SHARED_MEMORY].mkdir(parents=True)
    paths[SHARED_MEMORY].chmod(0o1777)
    for volume in pod["spec"].get("volumes", []):
        claim = volume.get("persistentVolumeClaim")
        path = paths[volume["name"]] = claims / claim["claimName"] if claim else directory / volume["name"]
        path.mkdir(parents=True, exist_ok=True)
        os.chown(path, 0, pod["spec"]["securityContext"]["fsGroup"])
        path.chmod(0o2770)
        if claim:
            (path / "lost+found").mkdir(mode=0o700, exist_ok=True)
    update_volumes(pod, paths, objects)
    return paths


def update_volumes(pod: Json, paths: dict[str, Path], objects: Objects) -> None:
    """Writes the mounted ConfigMaps and Secrets. As with the kubelet, one symbolic link switches all files of a volume."""
    for volume in pod["spec"].get("volumes", []):
        if source := volume.get("configMap"):
            files = _data(objects, "configmaps", source["name"], False)
        elif source := volume.get("secret"):
            files = _data(objects, "secrets", source["secretName"], source.get("optional", False))
        else:
            continue
        path = paths[volume["name"]]
        version = Path(tempfile.mkdtemp(prefix="..", dir=path))
        version.chmod(0o2755)
        for name, content in files.items():
            (version / name).write_text(content)
            (version / name).chmod(source["defaultMode"] | 0o440)
            if not (path / name).is_symlink():
                (path / name).symlink_to(f"..data/{name}")
        (path / "..next").symlink_to(version.name)
        (path / "..next").replace(path / "..data")


def resolve_references(pod: Json, objects: Objects) -> None:
    """Replaces the variables that refer to ConfigMaps and Secrets with their values."""
    for container in pod["spec"]["containers"]:
        for variable in list(container.get("env", [])):
            for field, kind in (("configMapKeyRef", "configmaps"), ("secretKeyRef", "secrets")):
                if source := variable.get("valueFrom", {}).get(field):
                    data = _data(objects, kind, source["name"], source.get("optional", False))
                    if source["key"] not in data and source.get("optional"):
                        container["env"].remove(variable)
                    else:
                        variable["value"] = data[source["key"]]


def _image_variables() -> dict[str, str]:
    dockerfile = (REPOSITORY / "Dockerfile").read_text().replace("\\\n", " ")
    return dict(pair.split("=", 1) for line in re.findall(r"^ENV (.*)", dockerfile, re.MULTILINE) for pair in line.split())


def _expand(text: str, variables: dict[str, str]) -> str:
    return re.sub(r"\$\((\w+)\)", lambda match: variables[match[1]], text)


def _variables(pod: Json, container: Json) -> dict[str, str]:
    assert pod["spec"]["enableServiceLinks"] is False
    variables: dict[str, str] = {}
    for variable in container.get("env", []):
        if "value" in variable:
            value = _expand(variable["value"], variables)
        elif label := re.fullmatch(r"metadata\.labels\['(.*)'\]", field := variable["valueFrom"]["fieldRef"]["fieldPath"]):
            value = pod["metadata"]["labels"].get(label[1], "")
        else:
            section, name = field.split(".")
            value = pod[section][name]
        variables[variable["name"]] = value
    return variables


def command_line(
    pod: Json, container: Json, volumes: dict[str, Path], root: Path, command: list[str] | None = None
) -> list[str]:
    """Returns a command line that runs the container's command, or `command`, in a root file system of its own.

    That file system is read-only, and has the machine's /usr in place of the image. `root` is an empty directory.
    """
    binds = [(Path(path), path, True) for path in ("/usr", "/etc/hosts", "/etc/nsswitch.conf", "/dev", "/proc")]
    binds += [(Path(path), path, True) for path in ("/bin", "/lib", "/lib64") if Path(path).exists()]
    binds.append((volumes[SHARED_MEMORY], SHARED_MEMORY, False))
    binds.append((program("trimaran-server").parent, "/usr/local/bin", True))
    binds += [(volumes[it["name"]], it["mountPath"], it.get("readOnly", False)) for it in container.get("volumeMounts", [])]
    steps = [["mount", "-t", "tmpfs", "-o", "mode=755", "root", str(root)]]
    for source, path, read_only in binds:
        target = f"{root}{path}"
        steps.append(["mkdir", "-p", target] if source.is_dir() else ["install", "-D", "/dev/null", target])
        steps.append(["mount", "--bind", "-o", "ro" if read_only else "rw", str(source), target])
    steps.append(["mount", "-o", "remount,ro", str(root)])

    identity, variables = pod["spec"]["securityContext"], _variables(pod, container)
    environment = {"PATH": "/usr/local/bin:/usr/bin:/bin", **_image_variables(), **variables}
    steps.append(
        ["exec", "chroot", str(root), "setpriv", "--no-new-privs", "--bounding-set=-all"]
        + [f"--reuid={identity['runAsUser']}", f"--regid={identity['runAsGroup']}", f"--groups={identity['fsGroup']}"]
        + ["env", "-i", *(f"{name}={value}" for name, value in environment.items())]
        + ([_expand(word, variables) for word in container["command"]] if command is None else command)
    )
    return ["unshare", "--mount", "sh", "-ec", "\n".join(map(shlex.join, steps)) + ' "$@"', "sh"]
