"""Where the clients come from, and how each one's program is called."""

import functools
import hashlib
import os
import shutil
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
CACHE = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache")) / "trimaran" / "clients"
# Maven's own folder takes one writer at a time, and a program that several clients need is fetched once.
ONE_BY_ONE = threading.Lock()


class Cannot(Exception):
    """A client cannot be had here."""


def run(*command, fetches=True, **options):
    """What fetches nothing fails by our own fault, which is no reason to skip a client."""
    print("$", *command, file=sys.stderr)
    try:
        done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, **options)
    except OSError as error:
        raise Cannot(f"`{command[0]}` cannot be run: {error.strerror}") from error
    if done.returncode != 0:
        said = done.stdout.strip().splitlines() or ["it says nothing"]
        raise (Cannot if fetches else RuntimeError)(f"`{command[0]}` has failed: " + " / ".join(said[-3:])[-400:])


@functools.cache
def digest(folder):
    """Of all files in a folder, so that what was built of others is not taken for them."""
    files = sorted(path for path in folder.rglob("*") if path.is_file())
    return hashlib.sha256(b"".join(path.read_bytes() for path in files)).hexdigest()[:12]


@dataclass
class Python:
    """A package of PyPI, in an environment of its own."""

    package: str
    version: str
    program: str
    slowness: int = 1
    extras: tuple = ()

    @property
    def folder(self):
        return CACHE / "-".join([self.package, *self.extras, self.version])

    def install(self):
        extras = f"[{','.join(self.extras)}]" if self.extras else ""
        requirement = f"{self.package}{extras}=={self.version}"
        run(HERE.parents[1] / ".ci/python-env", "--in", self.folder, requirement)

    def command(self):
        return [self.folder / "bin/python", HERE / self.program], {}


@dataclass
class Node:
    """A package of npm, with the oldest Node.js that it runs on."""

    package: str
    version: str
    program: str
    oldest: tuple
    slowness = 1

    @property
    def folder(self):
        return CACHE / f"{self.package.strip('@').replace('/', '-')}-{self.version}"

    def install(self):
        self.folder.mkdir(parents=True)
        npm = Path(node(self.oldest)).parent / "npm"
        quiet = ["--no-fund", "--no-audit", "--loglevel=error"]
        path = f"{npm.parent}:{os.environ['PATH']}"
        run(npm, "install", *quiet, f"{self.package}@{self.version}", cwd=self.folder, env=os.environ | {"PATH": path})

    def command(self):
        return [node(self.oldest), HERE / self.program], {"NODE_PATH": str(self.folder / "node_modules")}


@dataclass
class Debian:
    """A package of Debian."""

    package: str
    program: str
    folder = CACHE / "debian"
    slowness = 1

    def install(self):
        if not shutil.which(self.package):
            sudo = [] if os.geteuid() == 0 else ["sudo"]
            run(*sudo, "apt-get", "install", "-y", "--no-install-recommends", self.package)
        self.folder.mkdir(exist_ok=True)

    def command(self):
        return [HERE / self.program], {}


def maven(pom, folder, *settings):
    """Copies what a pom names, and what that needs, into a folder."""
    with ONE_BY_ONE:
        run("mvn", "-q", "-B", "-f", pom, "dependency:copy-dependencies", f"-DoutputDirectory={folder}", *settings)


@dataclass
class Tools:
    """Apache Kafka's own tools."""

    version: str
    program: str
    # Each of its steps starts Java several times.
    slowness = 4

    @property
    def folder(self):
        return CACHE / f"kafka-tools-{self.version}"

    def install(self):
        maven(HERE / "pom.xml", self.folder, f"-Dkafka.version={self.version}")

    def command(self):
        return [HERE / self.program], {"KAFKA_TOOLS": str(self.folder)}


@dataclass
class Java:
    """A program of the folder `java`, with Kafka's client of this version."""

    version: str
    program: str
    slowness: int = 2

    @property
    def folder(self):
        return CACHE / f"java-{self.version}-{digest(HERE / 'java')}"

    def install(self):
        maven(HERE / "java/pom.xml", self.folder, f"-Dkafka.version={self.version}")
        programs = (HERE / "java").glob("*.java")
        run("javac", "-nowarn", "-cp", f"{self.folder}/*", "-d", self.folder, *programs, fetches=False)

    def command(self):
        # One that lives for a second compiles little.
        quick = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
        return ["java", *quick, "-cp", f"{self.folder}:{self.folder}/*", self.program], {}


@dataclass
class Go:
    """A program of the module beside this file, which names the versions."""

    program: str
    slowness = 1

    @property
    def folder(self):
        return CACHE / f"go-{digest(HERE / 'go')}"

    def install(self):
        own = program("go", "go", lambda version: "go1." in version)
        run(own, "mod", "download", cwd=HERE / "go")
        self.folder.mkdir()
        build = [own, "build", "-buildvcs=false", "-o", self.folder, "./..."]
        run(*build, fetches=False, cwd=HERE / "go", env=os.environ | {"GOPROXY": "off"})

    def command(self):
        return [self.folder / self.program], {}


@dataclass
class Rust:
    """A program of the package beside this file, which names the versions."""

    program: str
    slowness = 1

    @property
    def folder(self):
        return CACHE / f"rust-{digest(HERE / 'rust')}"

    def install(self):
        # Not what the cluster is built with: other flags, and libraries of its own.
        kept = {name: value for name, value in os.environ.items() if not name.startswith(("CARGO_", "RUSTFLAGS"))}
        kept |= {name: os.environ[name] for name in ("CARGO_HOME",) if name in os.environ}
        target, here = CACHE / "rust-target", {"cwd": HERE / "rust", "env": kept}
        run("cargo", "fetch", "--quiet", "--locked", **here)
        build = ["cargo", "build", "--quiet", "--locked", "--offline", "--target-dir", target]
        run(*build, fetches=False, **here)
        self.folder.mkdir()
        for name in ("rdkafka", "rskafka"):
            shutil.copy(target / "debug" / name, self.folder)

    def command(self):
        return [self.folder / self.program], {}


# By the names that docs/reference/tested.md has for them.
CLIENTS = {
    "kcat 1.7": Debian("kcat", "kcat"),
    "confluent-kafka 2.16": Python("confluent-kafka", "2.16.2", "confluent.py"),
    "kafka-python 3.0": Python("kafka-python", "3.0.13", "kafka_python.py"),
    "kafka-python 2.0.2": Python("kafka-python", "2.0.2", "kafka_python.py"),
    "aiokafka 0.15": Python("aiokafka", "0.15.0", "aio.py"),
    "kafkajs 2.2": Node("kafkajs", "2.2.4", "kafkajs.mjs", oldest=(14, 8)),
    "@platformatic/kafka 2.20": Node("@platformatic/kafka", "2.20.0", "platformatic.mjs", oldest=(22, 22)),
    "rdkafka 0.40": Rust("rdkafka"),
    "rskafka 0.6": Rust("rskafka"),
    "franz-go 1.22": Go("franz"),
    "sarama 1.63": Go("sarama"),
    "segmentio/kafka-go 0.4": Go("kafkago"),
    "kafka-clients 3.9": Java("3.9.1", "Client"),
    "kafka-clients 4.4": Java("4.4.0", "Client"),
    "Kafka Streams 4.4": Java("4.4.0", "WordCount"),
    "Kafka's own tools 4.4": Tools("4.4.0", "kafka_tools"),
    "kaskade 5.1": Python("kaskade", "5.1.0", "kaskade_app.py", slowness=2),
}

# What asks as web interfaces do.
INTERFACES = {
    "kafka-ui": Java("3.9.1", "KafkaUi"),
    "Redpanda Console": Go("console"),
}

# The clients of the schema registry.
REGISTRY_CLIENTS = {
    "confluent-kafka 2.16, registry": Python(
        "confluent-kafka", "2.16.2", "registry/confluent_serdes.py", slowness=2, extras=("avro", "json", "protobuf")
    ),
    "@kafkajs/confluent-schema-registry 4.1": Node(
        "@kafkajs/confluent-schema-registry", "4.1.0", "registry/kafkajs.mjs", oldest=(22, 0)
    ),
    "franz-go sr 1.9, registry": Go("sr"),
}
GROUP_COMPARISON = {"confluent-kafka 2.16, groups": Python("confluent-kafka", "2.16.2", "groups/same_history.py")}


def program(name, package, is_new_enough):
    """A program of the system, or else of conda-forge."""
    found = shutil.which(name)
    if found:
        says = [found, "version" if name == "go" else "--version"]
        if is_new_enough(subprocess.run(says, capture_output=True, text=True).stdout):
            return found
    own = CACHE / name
    with ONE_BY_ONE:
        if not (own / "bin" / name).exists():
            if not shutil.which("micromamba"):
                raise Cannot(f"there is no {package}, and no micromamba to get it with")
            run("micromamba", "create", "-y", "-q", "-p", own, "-c", "conda-forge", package)
    return own / "bin" / name


def node(oldest):
    def is_new_enough(version):
        return tuple(map(int, version.strip("v\n").split(".")[:2])) >= oldest

    return program("node", "nodejs>=24.6", is_new_enough)


def all_of(clients):
    """Installs the clients that are not there yet, several at once. Those that cannot be had, with the cause."""
    CACHE.mkdir(parents=True, exist_ok=True)
    folders = {client.folder: client for client in clients.values()}

    def install(client):
        complete = client.folder / ".complete"
        if complete.exists():
            return None
        shutil.rmtree(client.folder, ignore_errors=True)
        try:
            client.install()
        except Cannot as cause:
            return cause
        complete.touch()
        return None

    with ThreadPoolExecutor() as workers:
        causes = dict(zip(folders, workers.map(install, folders.values())))
    return {name: causes[client.folder] for name, client in clients.items() if causes[client.folder]}
