"""Runs a command line with Kafka's Java tool on Kafka, and with Trimaran's script on Trimaran. This module has no cases."""

import atexit
import base64
import functools
import os
import re
import shlex
import subprocess
import tempfile
import threading
from collections.abc import Callable, Sequence
from pathlib import Path

from harness import Session
from harness.clusters import JVM_OPTIONS
from launcher import program

TIMEOUT_SECONDS = 120
CLASSES = {
    "acls": "AclCommand",
    "configs": "ConfigCommand",
    "console-consumer": "consumer.ConsoleConsumer",
    "console-producer": "ConsoleProducer",
    "consumer-groups": "consumer.group.ConsumerGroupCommand",
    "get-offsets": "GetOffsetShell",
    "topics": "TopicCommand",
}
# Starting a JVM takes far longer than a command, so one JVM runs them all. A request is a line with the class, the input and
# the arguments. The response has the status and the output at the tool's first attempt to exit. Texts are in Base64.
TOOL_SERVER = """
import java.io.*;
import java.nio.charset.StandardCharsets;
import java.util.*;
import org.apache.kafka.common.utils.internals.Exit;

public class ToolServer {
    static String response;

    static void finish(int status, ByteArrayOutputStream output) {
        if (response == null) response = status + " " + Base64.getEncoder().encodeToString(output.toByteArray());
    }

    public static void main(String[] unused) throws Exception {
        var requests = new BufferedReader(new InputStreamReader(System.in));
        var responses = System.out;
        for (String line; (line = requests.readLine()) != null; response = null) {
            var fields = Arrays.stream(line.split(" ", -1))
                .map(field -> new String(Base64.getDecoder().decode(field), StandardCharsets.UTF_8))
                .toArray(String[]::new);
            var output = new ByteArrayOutputStream();
            var shutdownHooks = new ArrayList<Runnable>();
            System.setIn(new ByteArrayInputStream(fields[1].getBytes(StandardCharsets.UTF_8)));
            System.setOut(new PrintStream(output, true, StandardCharsets.UTF_8));
            Exit.setShutdownHookAdder((name, hook) -> shutdownHooks.add(hook));
            Exit.setExitProcedure((status, message) -> {
                finish(status, output);
                throw new Error("exit");
            });
            var main = Class.forName(fields[0]).getMethod("main", String[].class);
            try {
                main.invoke(null, (Object) Arrays.copyOfRange(fields, 2, fields.length));
                finish(0, output);
            } catch (java.lang.reflect.InvocationTargetException uncaught) {
                finish(1, output);
            }
            shutdownHooks.forEach(Runnable::run);
            responses.println(response);
        }
        Runtime.getRuntime().halt(0);
    }
}
"""
# Trimaran's scripts omit these notices, which Kafka mixes into the records on standard output.
DEPRECATION = re.compile(r"^(Option|Warning:) --\S+ is deprecated .*\n", re.MULTILINE)
# Values that each cluster chooses, and their replacements.
GENERATED = {
    r"(?<=\tTopicId: )[\w-]{22}": "<topic id>",
    r"127\.0\.0\.1:\d+  \(\d\) *": "<coordinator> ",
    r"COORDINATOR \(ID\) *": "COORDINATOR (ID) ",
}

_java_lock = threading.Lock()


@functools.cache
def _directory() -> Path:
    directory = tempfile.TemporaryDirectory()
    atexit.register(directory.cleanup)
    return Path(directory.name)


@functools.cache
def _tool_server() -> subprocess.Popen[str]:
    source = _directory() / "ToolServer.java"
    source.write_text(TOOL_SERVER)
    command = ["java", *JVM_OPTIONS, "-Dlog4j2.level=OFF", "-cp", os.environ["KAFKA_JARS"] + "/*", source]
    with (_directory() / "java.log").open("w") as log:
        server = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True)
    atexit.register(server.kill)
    return server


def _run_java(name: str, arguments: Sequence[str], stdin: str) -> tuple[int, str]:
    fields = [f"org.apache.kafka.tools.{CLASSES[name]}", stdin, *arguments]
    with _java_lock:
        server = _tool_server()
        watchdog = threading.Timer(TIMEOUT_SECONDS, server.kill)
        watchdog.start()
        try:
            print(*(base64.b64encode(field.encode()).decode() for field in fields), file=server.stdin, flush=True)
            response = server.stdout.readline()
        finally:
            watchdog.cancel()
        if not response:
            _tool_server.cache_clear()
            raise RuntimeError(f"Kafka's {name} crashed or timed out: {(_directory() / 'java.log').read_text()[-2000:]}")
    status, output = response.split(" ")
    return int(status), base64.b64decode(output).decode(errors="replace")


def _run_script(name: str, arguments: Sequence[str], stdin: str) -> tuple[int, str]:
    result = subprocess.run(
        [f"kafka-{name}.sh", *arguments],
        executable=program("trimaran"),
        env={},
        input=stdin.encode(),
        capture_output=True,
        timeout=TIMEOUT_SECONDS,
    )
    return result.returncode, result.stdout.decode(errors="replace")


class Scripts:
    """Runs command lines such as `topics --list` on the cluster of a session. `@` stands for the prefix of its names.

    Standard error is not compared, because Kafka's has log lines and stack traces.
    """

    def __init__(self, s: Session) -> None:
        cluster = s._cluster
        self._session = s
        self._execute = _run_java if cluster.name == "Kafka" else _run_script
        self._connection = ["--bootstrap-server", "{}:{}".format(*cluster.brokers[1])]
        if admin := cluster.admin:
            module = "org.apache.kafka.common.security.plain.PlainLoginModule"
            login = f'sasl.jaas.config={module} required username="{admin.user}" password="{admin.password}";'
            file = self.file(f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n{login}\n")
            self._connection += ["--command-config", file]

    def file(self, text: str) -> str:
        """Returns the path of a new file with this content."""
        with _java_lock:
            directory = _directory()
        with tempfile.NamedTemporaryFile("w", dir=directory, delete=False) as file:
            file.write(text.replace("@", self._session.prefix))
        return file.name

    def run(self, line: str, stdin: str = "", status: int = 0) -> str:
        """Returns the output without recording it. Requiring a status keeps a mistyped line from failing alike on both."""
        name, *arguments = shlex.split(line.replace("@", self._session.prefix))
        actual, output = self._execute(name, [*self._connection, *arguments], stdin)
        if actual != status:
            raise RuntimeError(f"`{line}` exited with status {actual} instead of {status}: {output[:1000]}")
        return DEPRECATION.sub("", output)

    def compare(
        self,
        line: str,
        stdin: str = "",
        *,
        status: int = 0,
        view: Callable[[str], Sequence[str]] = lambda text: text.split("\n"),
    ) -> str:
        """Records the lines of the output, or the part of it that `view` selects."""
        output = text = self.run(line, stdin, status)
        for pattern, replacement in GENERATED.items():
            text = re.sub(pattern, replacement, text)
        # Paths and topic ids differ between the clusters, but the labels of a step must not.
        label = re.sub(r"(?<= )/\S+|(?<=--topic-id=)\S+", "…", line)
        self._session.observe(label, {"Output": tuple(view(text))})
        return output

    def rejects(self, *lines: str, stdin: str = "") -> None:
        """Requires status 1. The wording of the error is not compared."""
        for line in lines:
            self.compare(line, stdin, status=1, view=lambda _: ())
