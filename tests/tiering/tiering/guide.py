"""Runs the commands of docs/operate/tiered-storage.md."""

from enum import StrEnum

from chaos.guide import Page, Shell

from tiering.cluster import TieredCluster

PAGE = Page("tiered-storage.md")


class Section(StrEnum):
    """The headings of the sections that have commands."""

    ENABLE = "Tier a topic"
    DISABLE = "Stop tiering a topic"
    CHECK = "Check the backup"
    RESTORE = "Restore a cluster"
    RESTORE_TOPIC = "Restore one topic"
    ACCEPT_LOSS = "A missing or corrupt object"


class Guide(Shell):
    """A `Shell` for this page."""

    def __init__(self, cluster: TieredCluster, **variables: str) -> None:
        super().__init__(PAGE, cluster, {"URL": cluster.location, **variables})
