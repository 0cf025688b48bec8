"""Runs the commands of docs/operate/tiered-storage.md and backup.md."""

from enum import StrEnum

from chaos.guide import Page, Shell
from launcher.manual import code_blocks
from tiering.cluster import TieredCluster

BACKUP = Page("backup.md")
PAGES = [Page("tiered-storage.md"), BACKUP]


class Section(StrEnum):
    """The headings of the sections that have commands."""

    ENABLE = "Tier a topic"
    DISABLE = "Stop tiering a topic"
    ALL_TOPICS = "Back up every topic"
    UNDO = "Undo a mistake"
    REPAIR = "Repair the backup"
    CHECK = "Check the backup"
    RESTORE = "Restore a cluster"
    RESTORE_TOPIC = "Restore one topic"
    ACCEPT_LOSS = "A missing or corrupt object"


def rehearsal_steps() -> list[str]:
    """Returns the commands of each step of the rehearsal, from step 0. They must run in one shell."""
    section = BACKUP.text.partition("\n## Rehearse a restore\n")[2].partition("\n## ")[0]
    return code_blocks(section, "bash")


class Guide:
    """A `Shell` for each of these pages."""

    def __init__(self, cluster: TieredCluster, **variables: str) -> None:
        self._cluster = cluster
        self._variables = {"URL": cluster.location, **variables}

    def run(self, section: Section) -> str:
        """Runs the commands of a section, and returns their output."""
        (page,) = (page for page in PAGES if section in page.scripts)
        return Shell(page, self._cluster, self._variables).run(section)
