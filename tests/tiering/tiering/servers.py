"""Runs SeaweedFS, MinIO or Azurite on loopback, with one empty bucket. With these options, none connects to another host."""

import contextlib
import os
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from launcher import PortBlock, Process
from launcher.ports import LOOPBACK
from tiering.azure import ACCOUNT, Container, account_key
from tiering.s3 import ACCESS_KEY, SECRET_KEY, Bucket


@contextlib.contextmanager
def seaweedfs(directory: Path) -> Iterator[Bucket]:
    """Runs SeaweedFS. In its first 15 seconds, this version blocks all writes after the first."""
    with PortBlock() as block, contextlib.ExitStack() as stack:
        names = [f"{service}.port{suffix}" for service in ("s3", "master", "volume", "filer") for suffix in ("", ".grpc")]
        ports = dict(zip(names, block.ports, strict=False))
        stack.callback(remove_sockets, block.ports)
        command = ["weed", "-logtostderr", "server", "-s3", "-dir=.", f"-ip={LOOPBACK}", "-master.telemetry=false"]
        command += ["-s3.port.iceberg=0", "-master.volumeSizeLimitMB=1024", "-volume.max=100", "-volume.minFreeSpace=256MiB"]
        command += ["-master.peers=none", *(f"-{name}={port}" for name, port in ports.items())]
        variables = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY}
        # By default a bucket gets seven volumes at once.
        variables["WEED_MASTER_VOLUME_GROWTH_COPY_1"] = "1"
        yield stack.enter_context(run(directory, command, variables, Bucket(f"{LOOPBACK}:{ports['s3.port']}")))


@contextlib.contextmanager
def minio(directory: Path) -> Iterator[Bucket]:
    """Runs MinIO."""
    variables = {
        "MINIO_ROOT_USER": ACCESS_KEY,
        "MINIO_ROOT_PASSWORD": SECRET_KEY,
        "MINIO_UPDATE": "off",
        "MINIO_BROWSER": "off",
    }
    with PortBlock() as ports:
        address = ports.next_address()
        with run(directory, ["minio", "server", "data", "--address", address], variables, Bucket(address)) as bucket:
            yield bucket


@contextlib.contextmanager
def azurite(directory: Path) -> Iterator[Bucket]:
    """Runs Azurite, Microsoft's emulator of Azure Blob Storage."""
    variables = {"AZURITE_ACCOUNTS": f"{ACCOUNT}:{account_key(SECRET_KEY)}"}
    with PortBlock() as block:
        port = block.ports[0]
        command = ["azurite-blob", "--disableTelemetry", "--blobHost", LOOPBACK, "--blobPort", str(port)]
        with run(directory, command, variables, Container(f"{LOOPBACK}:{port}")) as container:
            yield container


def remove_sockets(ports: range) -> None:
    """Removes the Unix sockets that SeaweedFS creates for its ports, always in /tmp."""
    for path in Path("/tmp").glob("seaweedfs-*.sock"):
        if any(path.stem.endswith(f"-{port}") for port in ports):
            path.unlink(missing_ok=True)


@contextlib.contextmanager
def run(directory: Path, command: Sequence[str], variables: Mapping[str, str], bucket: Bucket) -> Iterator[Bucket]:
    """Runs a server without the developer's configuration, and yields its bucket once that accepts objects."""
    directory.mkdir(parents=True)
    environment = {"PATH": os.environ["PATH"], "HOME": str(directory), **variables}

    def accepts_objects() -> bool:
        # The bucket may exist since an earlier attempt.
        with contextlib.suppress(OSError):
            bucket.create()
        bucket.put("ready", b"ready")
        bucket.delete("ready")
        return True

    with Process(command, directory / f"{command[0]}.log", environment, directory) as process:
        process.wait_until("accepting objects", accepts_objects)
        yield bucket
