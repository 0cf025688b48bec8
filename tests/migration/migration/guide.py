"""Runs the commands of docs/operate/mirroring.md and standby.md."""

from collections.abc import Mapping
from enum import StrEnum

from chaos.guide import Page, Shell
from migration.trimaran import TrimaranCluster

PAGES = [Page("mirroring.md"), Page("standby.md")]


class Section(StrEnum):
    """The headings of the sections that have commands."""

    CHECK = "Check the source"
    CREATE = "Create a mirror"
    VERIFY = "Watch and verify"
    CUT_OVER = "Cut over"
    FINISH = "Find forgotten producers"
    ACCEPT_LOSS = "Resume a stopped partition"
    COPY_AGAIN = "Copy a topic again"
    ABANDON = "Go back before the promotion"
    MIRROR_MAKER = "Go back to Kafka after the promotion"
    STANDBY = "Create the standby"
    FAIL_OVER = "Fail over"
    REVERSE = "Reverse"
    FAIL_BACK = "Fail back"


class Guide:
    """A `Shell` for each of these pages. `variables` name other clusters."""

    def __init__(self, cluster: TrimaranCluster, variables: Mapping[str, str] | None = None) -> None:
        self._cluster = cluster
        self._variables = variables

    def shell(self, section: Section) -> Shell:
        """Returns a shell for the page that has a section."""
        (page,) = (page for page in PAGES if section in page.scripts)
        return Shell(page, self._cluster, self._variables)

    def run(self, section: Section) -> str:
        """Runs the commands of a section, and returns their output."""
        return self.shell(section).run(section)
