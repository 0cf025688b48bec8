"""Uses `trimaran` as a person does: on a narrow terminal, and with the completion of a shell."""

import contextlib
import os
import subprocess
import termios

import pytest

from launcher import DevCluster, bin_directory, program
from launcher.programs import isolated_environment

pytestmark = pytest.mark.short


def on_terminal(cluster: DevCluster, *arguments: str) -> list[str]:
    """Returns the lines of a command's output on a terminal with 80 columns."""
    reading, writing = os.openpty()
    termios.tcsetwinsize(writing, (24, 80))
    environment = isolated_environment(cluster.directory) | {"NO_COLOR": "1"}
    output = b""
    with subprocess.Popen([program("trimaran"), *arguments], stdout=writing, env=environment, cwd=cluster.directory) as process:
        os.close(writing)
        # Reading fails once the command has closed the terminal.
        with contextlib.suppress(OSError):
            while chunk := os.read(reading, 65536):
                output += chunk
    os.close(reading)
    assert process.returncode == 0 and output, arguments
    return output.decode().splitlines()


def test_help_and_tables_fit_80_columns(cluster: DevCluster, topic: str) -> None:
    cluster.cli("produce", topic, stdin="1")
    cluster.cli("consume", topic, f"--group={topic}")
    commands = ["quorum", "broker list", "topic list", f"topic describe {topic}", f"group describe {topic}", "metadata log"]
    commands += [f"config list --topic {topic}", "dev status", "--help", "consume --help", "produce -h", "mirror --help"]
    for command in commands:
        assert [line for line in on_terminal(cluster, *command.split()) if len(line) > 80] == [], command


def test_metadata_log_folds_similar_changes_only_in_its_table(cluster: DevCluster, topic: str) -> None:
    cluster.cli("topic", "alter", topic, "--partitions=21")
    folded, whole = (cluster.cli("metadata", "log", *options) for options in ([], ["--all"]))
    (line,) = [line for line in folded.splitlines() if f"{topic}-1" in line]
    assert line.endswith("and 19 similar partitions (--all)")
    assert all(f"{topic}-{partition} " in whole for partition in range(21))
    assert "similar partitions" not in cluster.cli("metadata", "log", "--json")


def test_bash_completes_topics_and_groups(cluster: DevCluster, topic: str) -> None:
    cluster.cli("produce", topic, stdin="1")
    cluster.cli("consume", topic, f"--group=of {topic}")
    script = """
        source <(trimaran completion bash)
        read -ra COMP_WORDS <<<"$0"
        COMP_LINE=$0 COMP_POINT=${#0} COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
        _trimaran_with_names trimaran "${COMP_WORDS[-1]}" "${COMP_WORDS[-2]}"
        printf '%s\\n' "${COMPREPLY[@]}"
    """
    environment = isolated_environment(cluster.directory) | {"PATH": f"{bin_directory()}:{os.environ['PATH']}"}
    for line, expected in [
        (f"trimaran --server {cluster.urls[0]} consume {topic[:-1]}", topic),
        ("trimaran group lag of", f"of\\ {topic}"),
        ("trimaran consume --fol", "--follow"),
    ]:
        output = subprocess.check_output(["bash", "--norc", "-c", script, line], env=environment, cwd=cluster.directory)
        assert expected in output.decode().splitlines(), line
