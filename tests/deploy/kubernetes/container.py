"""Turns a pod's specification into files, variables and command lines."""

import base64
import os
import re
import shlex
from collections.abc import Callable
from pathlib import Path
from typing import Any

from launcher import program

from kubernetes.control_plane import Json
from support.programs import REPOSITORY


def _fields(names: str, **nested: Json) -> Json:
    return dict.fromkeys(names.split()) | nested


_PROBE = _fields("periodSeconds timeoutSeconds failureThreshold successThreshold", httpGet=_fields("path port scheme"))
_CONTAINER = _fields(
    # The second line has no effect here.
    "name command ports image imagePullPolicy resources terminationMessagePath terminationMessagePolicy",
    env=_fields("name value", valueFrom=_fields("fieldRef")),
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
        "name emptyDir persistentVolumeClaim", configMap=_fields("name defaultMode"), secret=_fields("secretName defaultMode")
    ),
)


def check_fields(value: Any, known: Json = _POD, path: str = "spec") -> None:
    """Fails if a pod's specification has a field that this imitation does not know."""
    for item in value if isinstance(value, list) else [value]:
        for name, child in item.items():
            assert name in known, f"the kubelet imitation does not understand {path}.{name}"
            if known[name] is not None:
                check_fields(child, known[name], f"{path}.{name}")


def create_volumes(pod: Json, directory: Path, claims: Path, get: Callable[[str], Json]) -> dict[str, Path]:
    """Creates the pod's volumes, which belong to root and to the group fsGroup. `get` reads an object of the namespace."""
    paths = {}
    for volume in pod["spec"]["volumes"]:
        claim = volume.get("persistentVolumeClaim")
        path = paths[volume["name"]] = claims / claim["claimName"] if claim else directory / volume["name"]
        path.mkdir(parents=True, exist_ok=True)
        os.chown(path, 0, pod["spec"]["securityContext"]["fsGroup"])
        path.chmod(0o2770)
        files = {}
        if claim:
            (path / "lost+found").mkdir(mode=0o700, exist_ok=True)
        elif source := volume.get("configMap"):
            files = {name: text.encode() for name, text in get(f"configmaps/{source['name']}")["data"].items()}
        elif source := volume.get("secret"):
            files = {name: base64.b64decode(text) for name, text in get(f"secrets/{source['secretName']}")["data"].items()}
        for name, content in files.items():
            (path / name).write_bytes(content)
            (path / name).chmod(source["defaultMode"] | 0o440)
    return paths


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
    binds.append((program("trimaran-server").parent, "/usr/local/bin", True))
    binds += [(volumes[it["name"]], it["mountPath"], it.get("readOnly", False)) for it in container["volumeMounts"]]
    steps = [["mount", "-t", "tmpfs", "-o", "mode=755", "root", str(root)]]
    for source, path, read_only in binds:
        target = f"{root}{path}"
        steps.append(["mkdir", "-p", target] if source.is_dir() else ["install", "-D", "/dev/null", target])
        steps.append(["mount", "--bind", "-o", "ro" if read_only else "rw", str(source), target])
    steps += [["mount", "-t", "tmpfs", "shm", f"{root}/dev/shm"], ["mount", "-o", "remount,ro", str(root)]]

    identity, variables = pod["spec"]["securityContext"], _variables(pod, container)
    environment = {"PATH": "/usr/local/bin:/usr/bin:/bin", **_image_variables(), **variables}
    steps.append(
        ["exec", "chroot", str(root), "setpriv", "--no-new-privs", "--bounding-set=-all"]
        + [f"--reuid={identity['runAsUser']}", f"--regid={identity['runAsGroup']}", f"--groups={identity['fsGroup']}"]
        + ["env", "-i", *(f"{name}={value}" for name, value in environment.items())]
        + ([_expand(word, variables) for word in container["command"]] if command is None else command)
    )
    return ["unshare", "--mount", "sh", "-ec", "\n".join(map(shlex.join, steps)) + ' "$@"', "sh"]
