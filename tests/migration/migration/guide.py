"""Runs the commands of docs/operate/mirroring.md."""

from collections.abc import Mapping
from enum import StrEnum

from chaos.guide import Page, Shell

from migration.trimaran import TrimaranCluster

PAGE = Page("mirroring.md")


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
    STANDBY = "Keep a standby"
    FAIL_OVER = "Fail over"
    REVERSE = "Reverse"
    FAIL_BACK = "Fail back"


class Guide(Shell):
    """A `Shell` for this page. `variables` name other clusters."""

    def __init__(self, cluster: TrimaranCluster, variables: Mapping[str, str] | None = None) -> None:
        super().__init__(PAGE, cluster, variables)
